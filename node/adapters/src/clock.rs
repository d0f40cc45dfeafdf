//! The clocks of this machine.

use quorate_env::clock::{MachineClocks, system_time};
use rustix::time::{ClockId, clock_gettime};

pub fn machine_clocks() -> MachineClocks {
    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok();
    MachineClocks { system: Box::new(system_time), since_boot_ms: Box::new(since_boot_ms), boot_id }
}

fn since_boot_ms() -> i64 {
    let time = clock_gettime(ClockId::Boottime);
    time.tv_sec * 1000 + time.tv_nsec / 1_000_000
}
