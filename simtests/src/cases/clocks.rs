//! Jumps of the system clock.

use crate::invariants::timers;
use crate::world::{sleep_ms, world};

/// No other voter ever confirms its clock.
pub async fn cluster_of_one_ignores_a_jump() -> Option<()> {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    let machine = world().nodes().first()?.machine;
    sleep_ms(3000).await;
    machine.clock_ahead_ms.with(|ahead| *ahead += YEAR_MS);
    sleep_ms(3000).await;
    timers::check_clocks_are_reset().await;
    machine.clock_ahead_ms.with(|ahead| *ahead -= YEAR_MS);
    Some(())
}
