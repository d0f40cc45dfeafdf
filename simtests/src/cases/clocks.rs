//! Jumps of the system clock.

use agentprocess::time::Span;

use crate::world::{sleep_ms, world};

/// No other voter ever confirms its clock.
pub async fn cluster_of_one_ignores_a_jump() -> Option<()> {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    let node = world().nodes().pop()?;
    sleep_ms(3000).await;
    node.machine.clock_ahead_ms.with(|ahead| *ahead += YEAR_MS);
    sleep_ms(3000).await;
    let time = node.ask(|node| async move { node.api.clock().now() }).await.ok()?;
    assert!(time < world().now().plus(Span(60_000)), "the node has followed the jump to {time}");
    node.machine.clock_ahead_ms.with(|ahead| *ahead -= YEAR_MS);
    Some(())
}
