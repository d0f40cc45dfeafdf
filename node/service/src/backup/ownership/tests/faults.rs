//! A store is slow, fails, or breaks its contract.

use tokio::time::Instant;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_new_call_takes_two_requests() {
    let cluster = World::new().first().await;
    cluster.set(OLD, Behaviour::Slow(100));
    for (name, requests) in [("a1", 2), ("b2", 2), ("a1", 4)] {
        let start = Instant::now();
        assert_eq!(cluster.call(name).await, Call::Made);
        assert_eq!(start.elapsed().as_millis() / 100, requests, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_store_stops_no_start_no_release_and_no_call() {
    for ms in [1700, 2500] {
        let world = World::new();
        let old = world.cluster("a", OLD).await;
        world.back_up(1).await;
        old.set(OLD, Behaviour::Slow(ms));
        let old = old.start().await;
        for name in ["a1", "a1", "b2", "c3"] {
            assert_eq!((old.call(name).await, old.reasons()), (Call::Made, vec![]), "{ms} {name}");
        }
        drop(old);
        let new = world.restore("b", OLD).await;
        new.set(OLD, Behaviour::Slow(ms));
        new.release(TakeoverConsent::None).await.unwrap();
        let new = new.start().await;
        sleep(ROUND).await;
        assert_eq!([new.call("d4").await, new.call("a1").await], [Call::Made, Call::GoesToPerson], "{ms}");
    }
}

#[tokio::test(start_paused = true)]
async fn whatever_stops_a_call_is_in_the_status_with_the_error_of_the_store() {
    for (behaviour, error) in [
        (Behaviour::Throttled, "503 Slow Down"),
        (Behaviour::ReadOnly(""), "403 Access Denied"),
        (Behaviour::ReadOnly("calls/"), "403 Access Denied"),
        (Behaviour::Slow(20_000), "no answer within"),
    ] {
        let cluster = World::new().first().await;
        cluster.set(OLD, behaviour);
        for _ in 0..8 {
            assert_eq!(cluster.call("a1").await, Call::Waits(BlockReason::StoreFails));
            sleep(Duration::from_secs(16)).await;
            let warnings = cluster.stores.groups.problems().await.warnings.concat();
            assert!(warnings.contains(error) && warnings.ends_with("quorate backup waive 's3://old'"), "{warnings}");
        }
        assert!(cluster.acts(), "messages and schedules go on");
        cluster.set(OLD, Behaviour::Works);
        sleep(2 * ROUND).await;
        assert_eq!((cluster.call("a1").await, cluster.reasons()), (Call::Made, vec![]), "{behaviour:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_start_without_the_store_needs_a_waiver_which_ends_by_itself() {
    let cluster = World::new().first().await;
    cluster.set(OLD, Behaviour::Throttled);
    let cluster = cluster.start().await;
    assert!(!cluster.acts() && cluster.stores.groups.problems().await.blocking.is_empty());
    assert_eq!(cluster.call("a1").await, Call::Waits(BlockReason::Unconfirmed));

    cluster.waive(OLD).await;
    let cluster = cluster.start().await;
    assert_eq!((cluster.call("a1").await, cluster.reasons()), (Call::Made, vec![BlockReason::StoreWaived]));
    cluster.set(OLD, Behaviour::Works);
    sleep(ROUND).await;
    assert_eq!(cluster.reasons(), []);
    cluster.set(OLD, Behaviour::Throttled);
    assert_eq!(cluster.call("b2").await, Call::Waits(BlockReason::StoreFails));
}

#[tokio::test(start_paused = true)]
async fn a_node_finds_out_that_its_store_overwrites() {
    let world = World::new();
    assert_eq!(world.first().await.call("a1").await, Call::Made);
    let new = world.successor("b", OLD).await;
    new.set(OLD, Behaviour::Overwrites);
    assert_eq!(new.call("a1").await, Call::GoesToPerson, "before the next test");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(new.reasons(), [BlockReason::NoCreateOnly]);
    assert_eq!(new.call("b2").await, Call::Waits(BlockReason::NoCreateOnly));

    new.waive(OLD).await;
    sleep(Duration::from_mins(3)).await;
    assert_eq!([new.call("a1").await, new.call("b2").await], [Call::GoesToPerson, Call::Made]);
}

#[tokio::test(start_paused = true)]
async fn a_test_from_before_the_waiver_does_not_end_it() {
    let idle = World::new().first().await;
    idle.set(OLD, Behaviour::ReadOnly("calls/"));
    idle.waive(OLD).await;
    sleep(Duration::from_mins(2)).await;
    assert_eq!((idle.call("a1").await, idle.reasons()), (Call::Made, vec![BlockReason::StoreWaived]));
}
