//! The clocks of this machine.

use std::time::Duration;

use nix::time::ClockId;
use quorate_env::clock::{MachineClocks, system_time};

pub fn machine_clocks() -> MachineClocks {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
    MachineClocks { system: Box::new(system_time), since_boot_ms: Box::new(since_boot_ms), boot_id }
}

/// Asks the C library, as the time of day does. So a tool that fakes the time there changes both clocks.
fn since_boot_ms() -> i64 {
    let uptime = ClockId::CLOCK_BOOTTIME.now().map_or_default(Duration::from);
    i64::try_from(uptime.as_millis()).unwrap_or(i64::MAX)
}
