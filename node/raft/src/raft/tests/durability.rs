//! Restarts and crashes of a single node.

use futures_util::future::join_all;
use quorate_env::engine::Batch;
use quorate_env::engine::keys::MetaKey;
use quorate_testing::engine::{Late, flush_now};

use super::leader_changes::start_run_with;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_writes_survive_a_crash() {
    let engine = Arc::new(Memory::new());
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    for index in 0..5 {
        write(&groups, index).await.unwrap();
    }
    let restarted = start(Arc::new(engine.crashed())).await.unwrap();
    assert_eq!(written(&restarted, 9).await, [0, 1, 2, 3, 4]);
    assert_eq!(digest_of(&restarted, SHARD).await, digest_of(&groups, SHARD).await);
    shut_down(&[groups, restarted]).await;
}

/// Proves that the previous test can fail: this engine reports a flush before it flushes.
#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_is_acknowledged_before_the_flush_is_lost_in_a_crash() {
    let engine = Arc::new(Memory::new());
    let groups = start(Arc::new(Late(Arc::clone(&engine)))).await.unwrap();
    flush_now(engine.as_ref()).unwrap();
    write(&groups, 0).await.unwrap();
    let restarted = start(Arc::new(engine.crashed())).await.unwrap();
    assert_eq!(written(&restarted, 9).await, [0; 0]);
    shut_down(&[groups, restarted]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_fail_after_a_shutdown() {
    let options = Options { call_timeout: Duration::from_millis(300), ..options(Arc::new(Memory::new())) };
    let groups = RaftGroups::start(options).await.unwrap();
    groups.ready().unwrap();
    groups.shutdown().await;
    assert!(groups.ready().is_err());
    assert!(write(&groups, 0).await.is_err());
    assert!(groups.state(SHARD).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn calls_to_an_unknown_shard_fail() {
    let groups = start(Arc::new(Memory::new())).await.unwrap();
    assert_eq!((groups.shards().total, groups.leads(SHARD), groups.leads(GroupId::Shard(2))), (2, true, false));
    let refused = groups.propose(GroupId::Shard(2), store_chunk(1, vec![1])).await.unwrap_err().0;
    assert!(refused.contains("has not opened shard 2"), "{refused}");
    groups.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_of_another_node_or_with_another_number_of_shards_is_refused() {
    let engine = Arc::new(Memory::new());
    start(Arc::clone(&engine) as _).await.unwrap().shutdown().await;
    let crashed = || Arc::new(engine.crashed());
    let refused = RaftGroups::start(Options { shards: Some(3), ..options(crashed()) }).await.err().unwrap();
    assert_eq!(refused.to_string(), "the data folder was created with shards 2, but 3 was requested");
    let refused = RaftGroups::start(Options { node: 2, ..options(crashed()) }).await.err().unwrap();
    assert_eq!(refused.to_string(), "the data folder was created with node 1, but 2 was requested");
    let refused = RaftGroups::start(Options { shards: Some(0), ..options(crashed()) }).await.err().unwrap();
    assert_eq!(refused, OpenError::Shards(0));

    // As development builds without feature levels wrote it.
    let (engine, mut batch) = (crashed(), Batch::default());
    batch.put(Table::Meta, MetaKey::Store.encode(), quorate_proto::codec::encode(&(6_u32, 1_u64, 2_u16, true)));
    engine.write(batch).unwrap();
    let refused = RaftGroups::start(options(engine)).await.err().unwrap().to_string();
    assert!(refused.contains("was written by another version of Quorate"), "{refused}");
}

/// A new group would be empty.
#[tokio::test(flavor = "multi_thread")]
async fn a_group_that_lost_its_log_is_not_created_again() {
    let engine = Arc::new(Memory::new());
    start(Arc::clone(&engine) as _).await.unwrap().shutdown().await;
    let engine = Arc::new(engine.crashed());
    let mut batch = Batch::default();
    batch.delete_range(Table::Log, keys::log_range(SHARD, 0, None));
    batch.delete(Table::Meta, MetaKey::Vote(SHARD).encode());
    batch.delete(Table::Meta, MetaKey::Applied(SHARD).encode());
    engine.write(batch).unwrap();
    let error = start(engine).await.err().unwrap().to_string();
    assert!(error.contains("shard 0 has lost its log"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_log_entry_stops_the_start() {
    let engine = Arc::new(Memory::new());
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    write(&groups, 0).await.unwrap();
    groups.shutdown().await;
    let engine = Arc::new(engine.crashed());
    let (key, mut value) = engine.scan(Table::Log, keys::log_range(SHARD, 0, None), true, 1).unwrap().remove(0);
    *value.last_mut().unwrap() ^= 1;
    let mut batch = Batch::default();
    batch.put(Table::Log, key.clone(), value);
    engine.write(batch).unwrap();
    let index = keys::log_index(&key).unwrap();
    let error = start(engine).await.err().unwrap().to_string();
    let expected = format!("log entry {index} of shard 0 is damaged: its checksum does not match");
    assert!(error.contains(&expected), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_cannot_apply_an_entry_stops_and_says_why() {
    let engine = Arc::new(Memory::new());
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    write(&groups, 0).await.unwrap();
    groups.shutdown().await;
    let engine = Arc::new(engine.crashed());
    let mut batch = Batch::default();
    for (key, _) in engine.scan(Table::State, keys::generations(SHARD, 0, None), false, 99).unwrap() {
        batch.put(Table::State, key, vec![0xee]);
    }
    engine.write(batch).unwrap();
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    let error = write(&groups, 1).await.unwrap_err().0;
    assert!(error.contains("shard 0") && error.contains("cannot be applied"), "{error}");
    let why = groups.ready().unwrap_err();
    assert!(why.contains("shard 0 stops on this node: entry"), "{why}");
    // Other groups continue.
    let add_key = Command::Catalog(CatalogCommand::AddKey { secret: [1; 32] });
    assert_eq!(
        groups.propose(GroupId::Catalog, add_key).await.unwrap(),
        Ok(Reply::Catalog(CatalogReply::KeyAdded { key: 1 }))
    );
    groups.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_purged_after_many_entries() {
    let engine = Arc::new(Memory::new());
    let groups = start(Arc::clone(&engine) as _).await.unwrap();
    for index in 0..400 {
        write(&groups, index).await.unwrap();
    }
    wait_for_purge(&engine, 100).await;
    // The metrics are updated later.
    let stats = || groups.stats().swap_remove(1);
    for _ in 0..100 {
        if stats().applied >= 400 {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(stats().applied >= 400 && stats().purged > 250, "{:?}", stats());
    groups.shutdown().await;
    let restarted = start(Arc::new(engine.crashed())).await.unwrap();
    assert_eq!(written(&restarted, 401).await.len(), 400);
    restarted.shutdown().await;
}

const LARGE: PurgePolicy = PurgePolicy { after_bytes: 100_000, after: Duration::from_hours(24) };

/// So that nothing of a deleted run remains.
#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_purged_after_some_time() {
    let (engine, after) = (Arc::new(Memory::new()), Duration::from_millis(100));
    let purge_policy = PurgePolicy { after_bytes: u64::MAX, after };
    let options = Options { snapshot_entries: 100_000, purge_policy, ..options(Arc::clone(&engine) as _) };
    let groups = RaftGroups::start(options).await.unwrap();
    for index in 0..3 {
        write(&groups, index).await.unwrap();
        tokio::time::sleep(after).await;
    }
    wait_for_purge(&engine, 2).await;
    groups.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_purged_after_few_large_entries() {
    let engine = Arc::new(Memory::new());
    let options = Options { snapshot_entries: 100_000, purge_policy: LARGE, ..options(Arc::clone(&engine) as _) };
    let groups = RaftGroups::start(options).await.unwrap();
    for index in 0..200 {
        groups.propose(SHARD, store_chunk(index, vec![7; 5000])).await.unwrap().unwrap();
    }
    wait_for_purge(&engine, 60).await;
    groups.shutdown().await;
    let restarted = start(Arc::new(engine.crashed())).await.unwrap();
    assert_eq!(written(&restarted, 201).await.len(), 200);
    restarted.shutdown().await;
}

/// They leave nothing but their entries in the log.
#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_purged_after_few_large_refused_calls() {
    let engine = Arc::new(Memory::new());
    let options = Options { snapshot_entries: 100_000, purge_policy: LARGE, ..options(Arc::clone(&engine) as _) };
    let groups = RaftGroups::start(options).await.unwrap();
    for _ in 0..200 {
        let mut call = start_run_with([1; 32], "r1");
        if let Command::Shard(ShardCommand::Write { write, .. }) = &mut call {
            write.caller.id = "x".repeat(5000);
        }
        let outcome = groups.propose(SHARD, call).await.unwrap();
        assert!(matches!(outcome, Err(_) | Ok(Reply::Request(_))), "{outcome:?}");
    }
    wait_for_purge(&engine, 60).await;
    groups.shutdown().await;
}

/// Under full load, a node misses this many entries while it restarts.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_restarts_gets_entries_and_no_snapshot() {
    const MISSED: usize = 10_000;
    let engine = Arc::new(Memory::new());
    let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
    let groups = RaftGroups::start(Options::alone(1, clock, Arc::clone(&engine) as _)).await.unwrap();
    for _ in 0..2 * MISSED / 500 {
        join_all((0..500).map(|index| write(&groups, index))).await.into_iter().collect::<Result<(), _>>().unwrap();
    }
    assert!(log_length(&engine) >= MISSED);
    groups.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_survive_restarts_on_rocksdb() {
    use quorate_adapters::engine::rocks::Rocks;
    use quorate_testing::Folder;

    let folder = Folder::new();
    let mut digest_before = None;
    for round in 0..3 {
        let groups = start(Arc::new(Rocks::open(folder.path()).unwrap())).await.unwrap();
        assert_eq!(written(&groups, 99).await, (0..round * 10).collect::<Vec<_>>());
        let digest = digest_of(&groups, SHARD).await;
        assert_eq!(digest_before.unwrap_or(digest), digest);
        for index in 0..10 {
            write(&groups, round * 10 + index).await.unwrap();
        }
        digest_before = Some(digest_of(&groups, SHARD).await);
        groups.shutdown().await;
    }
}
