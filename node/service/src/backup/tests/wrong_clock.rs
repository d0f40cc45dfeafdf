//! The clock was a year ahead for a moment.

use quorate_proto::catalog::CatalogCommand;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_restore_claims_no_time_of_a_wrong_clock() {
    let (start, engine) = (system_time(), Arc::new(Memory::new()));
    let node = TestNode::start_at(start, Folder::new(), Arc::clone(&engine)).await;
    node.mount();
    node.write(0..1).await;
    node.back_up().await;
    node.clock.advance(Span(365 * DAY.0));
    node.write(1..2).await;
    node.back_up().await;
    let (folder, to) = (node.stop().await, start.plus(Span(60_000)));

    let node = TestNode::start_at(to, folder, Arc::new(engine.crashed())).await;
    node.groups.propose(SHARD, Command::Shard(ShardCommand::ResetClock { to })).await.unwrap().unwrap();
    node.groups.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::ResetClock { to })).await.unwrap().unwrap();
    node.write(2..3).await;
    for _ in 0..3 {
        node.groups.request_backup([]).await;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(node.bases().await.last(), Some(&to), "a base from the future does not count as new");
    let (state, report) = node.restore(None).await;
    assert_eq!((state, report.through()), (node.digest().await, to));

    let (_, report) = node.restore(Some(start.plus(Span(30_000)))).await;
    assert!(report.gaps.iter().any(|gap| gap.contains("a wrong clock said")), "{report:?}");
    assert_eq!(report.through(), start);
}

/// `quorate backup now` would report success before the new writes are stored.
#[tokio::test(start_paused = true)]
async fn a_claim_of_a_wrong_clock_does_not_count() {
    let now = system_time();
    let node = TestNode::start_at(now.plus(Span(30 * 60_000)), Folder::new(), Arc::new(Memory::new())).await;
    node.mount();
    node.write(0..1).await;
    node.back_up().await;
    let storage = node.storage();
    assert_eq!(storage.credible_progress(node.clock.now()).await.unwrap().len(), 2);
    assert_eq!(storage.credible_progress(now).await.unwrap(), []);

    let clock = Arc::new(Clock::test(now));
    let monitor = BackupMonitor::new(Arc::clone(&clock), Duration::from_mins(1));
    monitor.set_stored([(SHARD, Some(node.clock.now()))].into_iter());
    clock.advance(Span(6 * 60_000));
    assert!(monitor.problem().is_some_and(|problem| problem.contains("no new data")));
    node.stop().await;
}
