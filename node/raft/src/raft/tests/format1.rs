//! Faults during the migration of the data of release 2b474ee. `node/tests/released` checks what clients see after it.

use std::ops::Range;
use std::sync::Mutex;

use agentprocess::time::Span;
use quorate_adapters::engine::rocks::Rocks;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{self, Batch, EngineRead, FlushCallback, Row, TABLES};
use quorate_proto::{RunId, codec};
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::retention;
use quorate_statemachine::shard::rows::RequestRow;
use quorate_statemachine::shard::verify::verify;
use quorate_statemachine::store::Read as _;
use quorate_testing::Folder;

use super::test_network::{TestNetwork, start_with};
use super::*;
use crate::format1::{migrate, needs_migration};
use crate::raft::{stored, stored_replicas, stored_state};

const SHARDS: [GroupId; 3] = [GroupId::Shard(0), GroupId::Shard(1), GroupId::Shard(2)];

fn rows(engine: &dyn Engine, table: Table) -> Vec<Row> {
    engine.scan(table, Vec::new()..vec![0xff; 3], false, usize::MAX).unwrap()
}

fn copy(engine: &dyn Engine) -> Arc<dyn Engine> {
    let copy = Memory::new();
    for table in TABLES {
        for (key, value) in rows(engine, table) {
            change(&copy, |batch| batch.put(table, key, value));
        }
    }
    Arc::new(copy)
}

fn change(engine: &dyn Engine, fill: impl FnOnce(&mut Batch)) {
    let mut batch = Batch::default();
    fill(&mut batch);
    engine.write(batch).unwrap();
}

fn frozen<const N: usize>(sample: &str, nodes: [&str; N]) -> [Arc<dyn Engine>; N] {
    let archive = format!("{}/../../tests/released/2b474ee/data/{sample}.tar.gz", env!("CARGO_MANIFEST_DIR"));
    let (folder, archive) = (Folder::new(), std::fs::File::open(archive).unwrap());
    tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(folder.path()).unwrap();
    nodes.map(|node| {
        let rocks = Rocks::open(&folder.path().join("data").join(node).join("store")).unwrap();
        let copy = copy(&rocks);
        rocks.close().unwrap();
        copy
    })
}

pub(super) fn one_node() -> Arc<dyn Engine> {
    let [engine] = frozen("one-node", [""]);
    engine
}

/// Node 3 lacks the last writes.
fn three_migrated_nodes() -> [Arc<dyn Engine>; 3] {
    frozen("three-nodes", ["node-1", "node-2", "node-3"]).map(migrated)
}

pub(super) fn migrated(engine: Arc<dyn Engine>) -> Arc<dyn Engine> {
    migrate(&engine, &drop).unwrap();
    assert!(!needs_migration(engine.as_ref()).unwrap());
    engine
}

/// Without the description of the store, which has the time of the migration.
fn content(engine: &dyn Engine) -> Vec<Row> {
    TABLES
        .into_iter()
        .flat_map(|table| rows(engine, table))
        .filter(|(key, _)| *key != MetaKey::Store.encode())
        .collect()
}

async fn start_migrated(network: &TestNetwork, node: usize, engine: &Arc<dyn Engine>) -> Arc<RaftGroups> {
    let (node, transport) = (node as u64, Arc::new(network.transport_of(node as u64)));
    start_with(network, Options { node, transport, shards: None, ..options(Arc::clone(engine)) }).await
}

/// Keeps a copy of the store after each batch.
struct Recorder {
    engine: Arc<dyn Engine>,
    copies: Mutex<Vec<Arc<dyn Engine>>>,
}

impl EngineRead for Recorder {
    fn get(&self, table: Table, key: &[u8]) -> engine::Result<Option<Vec<u8>>> {
        self.engine.get(table, key)
    }

    fn scan(&self, table: Table, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> engine::Result<Vec<Row>> {
        self.engine.scan(table, range, reverse, limit)
    }
}

impl Engine for Recorder {
    fn write(&self, batch: Batch) -> engine::Result<()> {
        self.engine.write(batch)?;
        self.copies.lock().unwrap().push(copy(self.engine.as_ref()));
        Ok(())
    }

    fn flush(&self, done: FlushCallback) {
        self.engine.flush(done);
    }

    fn view(&self) -> engine::Result<Arc<dyn EngineRead>> {
        self.engine.view()
    }

    fn close(&self) -> engine::Result<()> {
        self.engine.close()
    }
}

#[test]
fn a_migration_continues_after_a_crash_at_any_point() {
    let [member] = frozen("three-nodes", ["node-1"]);
    for engine in [one_node(), member] {
        let recorder = Arc::new(Recorder { engine, copies: Mutex::default() });
        let expected = content(migrated(Arc::clone(&recorder) as _).as_ref());
        let copies = std::mem::take(&mut *recorder.copies.lock().unwrap());
        assert!(copies.len() > 20);
        for (batch, crashed) in copies.into_iter().enumerate() {
            assert!(content(migrated(crashed).as_ref()) == expected, "after a crash after batch {batch}");
        }
    }
}

#[test]
fn a_purged_log_and_snapshots_make_no_difference() {
    let engine = one_node();
    let expected = migrated(copy(engine.as_ref()));
    let key = MetaKey::Applied(SHARD).encode();
    let applied: stored::AppliedState =
        codec::decode_format_1(&engine.get(Table::Meta, &key).unwrap().unwrap()).unwrap();
    let (last, state) = (applied.last_log_id.unwrap(), keys::generations(SHARD, 0, None));
    let in_format_1 = |value: Vec<u8>| [&[codec::FORMAT_1], &value[1..]].concat();
    change(engine.as_ref(), |batch| {
        batch.delete_range(Table::Log, keys::log_range(SHARD, 0, Some(last.index + 1)));
        batch.put(Table::Meta, MetaKey::Purged(SHARD).encode(), in_format_1(codec::encode(&last)));
        batch.put(Table::Meta, key, in_format_1(codec::encode(&stored::AppliedState { generation: 4, ..applied })));
        batch.delete_range(Table::State, state.clone());
        for (key, value) in engine.scan(Table::State, state.clone(), false, usize::MAX).unwrap() {
            // One snapshot was installed, and the next one was not.
            for generation in [4, 5] {
                let key = [&keys::state_prefix(SHARD, generation), &key[state.start.len()..]].concat();
                batch.put(Table::State, key, value.clone());
            }
        }
    });
    assert_eq!(rows(migrated(engine).as_ref(), Table::Log), rows(expected.as_ref(), Table::Log));
}

#[test]
fn a_damaged_row_stops_the_migration_and_nothing_is_lost() {
    let engine = one_node();
    let expected = content(migrated(copy(engine.as_ref())).as_ref());
    let journals = [0x21, 0x22].map(|tag| [keys::state_prefix(SHARD, 0), vec![tag]].concat());
    let (key, value) = engine.scan(Table::State, journals[0].clone()..journals[1].clone(), true, 1).unwrap().remove(0);
    change(engine.as_ref(), |batch| batch.delete(Table::State, key.clone()));
    let error = migrate(&engine, &drop).unwrap_err().0;
    assert!(error.starts_with("shard 0: ") && error.contains("has no journal row"), "{error}");
    assert!(needs_migration(engine.as_ref()).unwrap());
    change(engine.as_ref(), |batch| batch.put(Table::State, key, value));
    assert_eq!(content(migrated(engine).as_ref()), expected);
}

/// The request ids that any of the replicas has applied.
fn applied_requests(engines: &[Arc<dyn Engine>], shard: GroupId) -> BTreeSet<Vec<u8>> {
    let requests = |engine: &Arc<dyn Engine>| {
        stored_state(engine.as_ref(), shard).unwrap().scan(vec![0x60]..vec![0x61], false, usize::MAX).unwrap()
    };
    let is_recorded = |(_, row): &Row| matches!(codec::decode(row).unwrap(), RequestRow::Recorded { .. });
    engines.iter().flat_map(requests).filter(is_recorded).map(|(key, _)| key).collect()
}

async fn assert_equal_states(nodes: &[Arc<RaftGroups>]) {
    tokio::time::sleep(Duration::from_secs(10)).await;
    for node in nodes {
        node.raise_groups().await.unwrap();
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    for group in SHARDS.into_iter().chain([GroupId::Catalog]) {
        let leader = nodes.iter().find(|node| node.leads(group)).unwrap();
        for node in nodes {
            assert_eq!(digest(&node.local_state(group).unwrap()).unwrap(), digest_of(leader, group).await, "{group:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn any_majority_has_all_writes_and_a_late_node_gets_the_same_state() {
    for order in [[1, 2, 3], [3, 1, 2], [2, 3, 1]] {
        let (network, engines, mut nodes) = (TestNetwork::default(), three_migrated_nodes(), Vec::new());
        let applied = SHARDS.map(|shard| applied_requests(&engines, shard));
        for node in order {
            nodes.push(start_migrated(&network, node, &engines[node - 1]).await);
            if nodes.len() > 1 {
                assert_equal_states(&nodes).await;
                write(&nodes[0], 0).await.unwrap();
            }
        }
        for (shard, applied) in SHARDS.into_iter().zip(applied) {
            assert!(applied_requests(&engines[2..], shard).is_superset(&applied), "{order:?}, {shard:?}");
            verify(&stored_state(engines[2].as_ref(), shard).unwrap()).unwrap();
        }
        shut_down(&nodes).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_with_a_part_of_the_copy_does_not_elect_one_that_lacks_writes() {
    let (network, engines) = (TestNetwork::default(), three_migrated_nodes());
    let lags = |shard: &GroupId| applied_requests(&engines[2..], *shard) != applied_requests(&engines, *shard);
    let shard = SHARDS.into_iter().find(lags).unwrap();
    let applied = applied_requests(&engines, shard);
    // Node 1 was elected, and failed after it had sent its first entry to node 2.
    let first = engines[0].get(Table::Log, &keys::log(shard, 1)).unwrap().unwrap();
    change(engines[1].as_ref(), |batch| {
        batch.delete_range(Table::Log, keys::log_range(shard, 0, None));
        batch.put(Table::Log, keys::log(shard, 1), first);
    });
    assert!(stored_replicas(&engines[1]).await.unwrap_err().to_string().contains("only a part"));

    let mut nodes =
        vec![start_migrated(&network, 2, &engines[1]).await, start_migrated(&network, 3, &engines[2]).await];
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(!nodes.iter().any(|node| node.leads(shard)));
    nodes.push(start_migrated(&network, 1, &engines[0]).await);
    assert_equal_states(&nodes).await;
    assert!(applied_requests(&engines[2..], shard).is_superset(&applied));
    shut_down(&nodes).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_is_not_ready_before_it_has_the_rows_of_the_leader() {
    let (network, engines) = (TestNetwork::with_delay(Duration::from_millis(20)), three_migrated_nodes());
    let applied = SHARDS.map(|shard| applied_requests(&engines, shard));
    let nodes = [start_migrated(&network, 1, &engines[0]).await, start_migrated(&network, 3, &engines[2]).await];
    let (deadline, mut has_said_why) = (tokio::time::Instant::now() + Duration::from_secs(30), false);
    while let Err(why) = nodes[1].ready() {
        assert!(tokio::time::Instant::now() < deadline, "{why}");
        has_said_why |= why.contains("still applying the rows of its migration");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert!(has_said_why);
    for (shard, applied) in SHARDS.into_iter().zip(applied) {
        assert!(applied_requests(&engines[2..], shard).is_superset(&applied));
    }
    shut_down(&nodes).await;
}

#[tokio::test]
async fn deleting_migrated_runs_frees_their_request_ids_in_other_shards() {
    let node = RaftGroups::start(Options { shards: None, ..options(migrated(one_node())) }).await.unwrap();
    node.raise_groups().await.unwrap();
    let propose = async |group, command| node.propose(group, Command::Shard(command)).await.unwrap().unwrap();
    let mut released = 0;
    for shard in SHARDS {
        let heads = node.state(shard).await.unwrap().scan(vec![0x20]..vec![0x21], false, usize::MAX).unwrap();
        let runs = heads.iter().map(|(_, head)| codec::decode_first::<RunId>(head).unwrap()).collect();
        propose(shard, ShardCommand::DeleteRuns { runs, ended_for: Span(0) }).await;
        let state = node.state(shard).await.unwrap();
        for (run, rest) in retention::deleted_runs(&state, usize::MAX).unwrap() {
            for request in (1..=rest.rows).filter_map(|row| retention::traces(&state, run, &rest.org, row).unwrap().0) {
                let home = GroupId::Shard(request.attempt.home);
                let key = Key::Request { org: request.org.clone(), id: request.request.clone() }.encode();
                assert!(node.state(home).await.unwrap().get(&key).unwrap().is_some());
                propose(home, ShardCommand::ReleaseRequests { requests: vec![request] }).await;
                assert_eq!(node.state(home).await.unwrap().get(&key).unwrap(), None);
                released += 1;
            }
        }
    }
    assert!(released > 0);
    node.shutdown().await;
}
