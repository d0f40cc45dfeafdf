use std::cell::Cell;

use futures_util::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::{advance, sleep};

use super::*;

const IDLE: u32 = 20;
const BUSY: u32 = 90;
const SECONDS: u32 = 10;
const HEAVY: (&str, &str) = ("a", "heavy");
const COLLEAGUE: (&str, &str) = ("a", "colleague");
const STRANGER: (&str, &str) = ("b", "stranger");

/// A node with two processors whose threads work for this share of the time.
fn node(settings: FairSharing, percent: u32) -> RateLimit {
    let start = Instant::now();
    RateLimit::with(settings, 2, Box::new(move || start.elapsed() * percent / 100))
}

/// One connection, whose calls take 10 ms. Returns how many were accepted and refused.
async fn connection(limit: &RateLimit, caller: (&str, &str), bytes: u64, pause_ms: u64) -> (u32, u32) {
    let (end, mut counts) = (Instant::now() + Duration::from_secs(SECONDS.into()), (0, 0));
    while Instant::now() < end {
        if let Ok(turn) = limit.wait(caller, bytes).await {
            sleep(Duration::from_millis(10)).await;
            drop(turn);
            counts.0 += 1;
        } else {
            counts.1 += 1;
        }
        if pause_ms > 0 {
            sleep(Duration::from_millis(pause_ms)).await;
        }
    }
    counts
}

/// The calls per second of 20 connections, which could make 2,000, and their refused calls. Another caller pauses between its calls.
async fn beside(
    limit: &RateLimit,
    heavy: &[(&str, &str)],
    bytes: u64,
    other: (&str, &str),
    pause_ms: u64,
) -> (u32, u32) {
    let heavy = join_all(heavy.iter().cycle().take(20).map(|caller| connection(limit, *caller, bytes, 0)));
    let (heavy, other) = tokio::join!(heavy, connection(limit, other, 0, pause_ms));
    let possible = u64::from(SECONDS) * 1000 / (10 + pause_ms);
    assert!(u64::from(other.0) * 100 >= possible * 80 && other.1 == 0, "the other caller was slowed: {other:?}");
    (heavy.iter().map(|counts| counts.0).sum::<u32>() / SECONDS, heavy.iter().map(|counts| counts.1).sum())
}

#[tokio::test(start_paused = true)]
async fn replicas_with_one_identity_have_no_limit_on_an_idle_node() {
    let (rate, refused) = beside(&node(FairSharing::default(), IDLE), &[HEAVY], 0, STRANGER, 5).await;
    assert!(rate >= 1800 && refused == 0, "{rate}, {refused}");
}

#[tokio::test(start_paused = true)]
async fn an_import_keeps_its_rate_beside_a_light_caller() {
    for other in [COLLEAGUE, STRANGER] {
        let (rate, refused) = beside(&node(FairSharing::default(), BUSY), &[HEAVY], 0, other, 490).await;
        assert!(rate >= 1700 && refused == 0, "{rate}, {refused}");
    }
}

#[tokio::test(start_paused = true)]
async fn uploads_are_not_refused_beside_a_light_caller() {
    let (rate, refused) = beside(&node(FairSharing::default(), BUSY), &[HEAVY], 10 << 20, COLLEAGUE, 490).await;
    assert!(rate >= 340 && refused == 0, "four at a time make 400: {rate}, {refused}");
}

#[tokio::test(start_paused = true)]
async fn a_flood_gets_the_configured_rate_while_others_call_steadily() {
    // The first window is not limited, and adds 100 to the rate.
    for (requests_per_s, expected) in [(200, 200..350), (800, 800..950)] {
        let limit = node(FairSharing { requests_per_s, ..FairSharing::default() }, BUSY);
        let (rate, refused) = beside(&limit, &[HEAVY], 0, COLLEAGUE, 5).await;
        assert!(expected.contains(&rate) && refused == 0, "{rate}, {refused}");
    }
    let off = node(FairSharing { hold_s: 0, ..FairSharing::default() }, BUSY);
    assert!(beside(&off, &[HEAVY], 0, COLLEAGUE, 5).await.0 >= 1800);
}

#[tokio::test(start_paused = true)]
async fn a_flood_uses_the_pauses_of_others() {
    let limit = node(FairSharing::default(), BUSY);
    let start = Instant::now();
    let (limited, end) = (start + Duration::from_secs(2), start + Duration::from_secs(7));
    let other_runs = Cell::new(false);
    let other = async {
        while Instant::now() < end {
            let turn = limit.wait(COLLEAGUE, 0).await;
            other_runs.set(true);
            sleep(Duration::from_millis(30)).await;
            other_runs.set(false);
            drop(turn);
            sleep(Duration::from_millis(20)).await;
        }
    };
    let flood = (0..50).map(async |_| {
        let mut calls = 0;
        while Instant::now() < end {
            let _turn = limit.wait(HEAVY, 0).await;
            if Instant::now() > limited {
                assert!(!other_runs.get());
                calls += 1;
            }
            sleep(Duration::from_millis(10)).await;
        }
        calls
    });
    let calls: u32 = tokio::join!(join_all(flood), other).0.into_iter().sum();
    assert!((950..1100).contains(&calls), "200 a second: {calls}");
}

#[tokio::test(start_paused = true)]
async fn one_connection_gets_the_whole_rate_although_others_never_pause() {
    let limit = node(FairSharing { requests_per_s: 50, ..FairSharing::default() }, BUSY);
    let others = join_all((0..20).map(|n| (n, n.to_string())).map(async |(n, name)| {
        sleep(Duration::from_millis(2 * n)).await;
        connection(&limit, ("a", &name), 0, 30).await
    }));
    let ((calls, refused), _) = tokio::join!(connection(&limit, HEAVY, 0, 0), others);
    assert!((500..600).contains(&calls) && refused == 0, "{calls}, {refused}");
}

#[tokio::test(start_paused = true)]
async fn an_organization_with_many_callers_is_limited_as_a_whole() {
    let names: Vec<_> = (0..20).map(|n| n.to_string()).collect();
    let greedy: Vec<_> = names.iter().map(|name| ("greedy", name.as_str())).collect();
    let (rate, _) = beside(&node(FairSharing::default(), BUSY), &greedy, 0, STRANGER, 5).await;
    assert!((400..550).contains(&rate), "{rate}");
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_large_bodies_makes_the_node_busy_and_is_refused() {
    let limit = node(FairSharing { wait_s: 2, ..FairSharing::default() }, IDLE);
    assert!(beside(&limit, &[HEAVY], 10 << 20, COLLEAGUE, 5).await.1 > 0);
}

/// Calls a node that stores one body after another, at 100 MiB a second. Returns how long the call took.
async fn store(limit: &RateLimit, disk: &Semaphore, caller: (&str, &str), mib: u64) -> Result<Duration, RateExceeded> {
    let start = Instant::now();
    let _turn = limit.wait(caller, mib << 20).await?;
    let _writing = disk.acquire().await;
    sleep(Duration::from_millis(10 * mib)).await;
    Ok(start.elapsed())
}

#[tokio::test(start_paused = true)]
async fn a_flood_of_uploads_builds_no_queue_in_front_of_others() {
    let names: Vec<_> = (0..16).map(|n| n.to_string()).collect();
    let organization = names.iter().map(|name| ("greedy", name.as_str())).collect();
    for (flooders, pause_s) in [(vec![HEAVY], 0), (vec![HEAVY], 3), (organization, 0)] {
        let (limit, disk) = (node(FairSharing::default(), IDLE), Semaphore::new(1));
        // The limit ends three times.
        let end = Instant::now() + Duration::from_secs(100);
        let flood = flooders.iter().cycle().take(300).map(async |caller| {
            while Instant::now() < end {
                let _ = store(&limit, &disk, *caller, 1).await;
            }
        });
        let other = async {
            while Instant::now() < end {
                sleep(Duration::from_millis(10) + Duration::from_secs(pause_s)).await;
                let duration = store(&limit, &disk, STRANGER, 0).await;
                // All 300 uploads take 3 seconds.
                assert!(duration.is_ok_and(|duration| duration < Duration::from_millis(500)), "{duration:?}");
            }
        };
        tokio::join!(join_all(flood), other);
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_alone_is_not_refused_when_its_queue_is_long() {
    let (limit, disk, start) = (node(FairSharing::default(), IDLE), Semaphore::new(1), Instant::now());
    let stored = join_all((0..200).map(|_| store(&limit, &disk, HEAVY, 10))).await;
    assert!(stored.iter().all(Result::is_ok));
    assert_eq!(start.elapsed().as_secs(), 20, "the disk is never idle");
}

#[tokio::test(start_paused = true)]
async fn slow_uploads_do_not_hold_up_small_calls() {
    let (limit, start) = (node(FairSharing::default(), IDLE), Instant::now());
    assert!(limit.wait(HEAVY, 20 << 20).await.is_ok(), "makes the node busy");
    let mut uploads = Vec::new();
    while let Ok(turn) = timeout(WINDOW, limit.wait(HEAVY, 10 << 20)).await {
        uploads.push(turn);
    }
    assert_eq!(uploads.len(), 4);
    assert!(limit.wait(HEAVY, 0).await.is_ok());
    assert_eq!(start.elapsed(), WINDOW);
}

#[tokio::test(start_paused = true)]
async fn invalid_tokens_wait_only_while_others_call() {
    let (limit, start) = (node(FairSharing::default(), IDLE), Instant::now());
    let flood = || join_all((0..100).map(|_| limit.wait_for_address(None)));
    flood().await;
    assert_eq!(start.elapsed(), Duration::ZERO);
    let running = limit.wait(STRANGER, 0).await;
    flood().await;
    assert!(running.is_ok() && start.elapsed() >= Duration::from_millis(95), "80 at once, then one in 5 ms");
}

#[tokio::test(start_paused = true)]
async fn a_request_does_not_wait_for_the_next_tick_of_the_timers() {
    advance(Duration::from_micros(300)).await;
    let (limit, start) = (node(FairSharing::default(), BUSY), Instant::now());
    assert!(limit.wait(HEAVY, 0).await.is_ok());
    limit.wait_for_address(None).await;
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn idle_clients_are_forgotten() {
    let limit = node(FairSharing::default(), BUSY);
    for client in 0..=255_u8 {
        assert!(limit.wait(("a", &client.to_string()), 0).await.is_ok());
        limit.wait_for_address(Some([127, 0, 0, client].into())).await;
    }
    advance(Duration::from_mins(1)).await;
    assert!(limit.wait(HEAVY, 0).await.is_ok());
    assert_eq!(lock(&limit.state).callers.entries(), 1);
}
