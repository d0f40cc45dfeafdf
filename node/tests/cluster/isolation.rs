//! One client at its worst, on a real server. `quorate-bench isolation` also measures open streams and floods of requests, with
//! a stricter limit. Their effect depends on the build, so other tests check the limits against them: see `docs/contributors/faults.md`.
#![cfg(target_os = "linux")]

use std::path::Path;
use std::time::Duration;

use quorate_load::attack::Attack;
use quorate_load::isolation::Isolation;

const ROUND: Duration = Duration::from_millis(700);
const ROUNDS: usize = 5;
/// A build can run at the same time, so that two equal measurements can differ by half. Without a limit, each attack delays the
/// others by far more.
const SLOWDOWN_MAX: f64 = 2.0;

async fn check(attack: Attack) {
    let data = std::env::temp_dir().join(format!("quorate-isolation-{}-{}", attack.name(), std::process::id()));
    std::fs::create_dir_all(&data).unwrap();
    let isolation = Isolation::start(Path::new(env!("CARGO_BIN_EXE_quorate")), &data).await.unwrap();
    let mut slowdown = isolation.slowdown(attack, ROUND, ROUNDS).await;
    // A short measurement can be unlucky, so a longer one decides.
    if slowdown.as_ref().is_ok_and(|slowdown| *slowdown >= SLOWDOWN_MAX) {
        slowdown = isolation.slowdown(attack, ROUND, 3 * ROUNDS).await;
    }
    drop(isolation);
    std::fs::remove_dir_all(&data).unwrap();
    let slowdown = slowdown.unwrap();
    assert!(slowdown < SLOWDOWN_MAX, "calls of others take {slowdown:.2} times as long");
}

#[tokio::test]
async fn many_connections_do_not_slow_others() {
    check(Attack::Connections).await;
}

#[tokio::test]
async fn slow_bodies_do_not_slow_others() {
    check(Attack::SlowBodies).await;
}
