//! Both engines must give the same state.

use agentprocess::time::Span;
use futures_util::stream;
use openraft::EntryPayload;
use openraft::storage::RaftStateMachine;
use openraft::vote::RaftLeaderId;
use proptest::prelude::*;
use quorate_adapters::engine::rocks::Rocks;
use quorate_proto::Entry;
use quorate_statemachine::store::{MemoryStore as ExpectedRows, Read};
use quorate_testing::Folder;
use quorate_testing::engine::flush_now;
use quorate_testing::shard::ops::{Driver, Op, ops};

use super::super::state_machine::StateMachineStore;
use super::super::state_rows::StateRows;
use super::super::type_config::{EncodedEntry, LogEntry, LogId, TypeConfig};
use super::storage::open_state_machine;
use super::*;

/// Compare the states after this number of entries. It is no multiple of the batch size of the state machine.
const ENTRIES_PER_CHECK: usize = 7;

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None, cases: 32, max_shrink_time: 60_000, ..ProptestConfig::default()
    })]

    #[test]
    fn random_writes_give_the_same_state_on_all_engines(ops in ops(), restart in 1..8usize) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(compare_engines(&ops, restart));
    }
}

/// Applies the log of a [`Driver`] to both engines, and compares them with the rows of the driver.
async fn compare_engines(ops: &[Op], restart: usize) {
    let folder = Folder::new();
    let mut driver = Driver::new();
    let mut memory = Replica::open(Arc::new(Memory::new()));
    let mut rocks = Replica::open(Arc::new(Rocks::open(folder.path()).unwrap()));
    let mut applied = 0;
    for (number, op) in (1..).zip(ops) {
        if let Some(command) = driver.command(op) {
            let _ = driver.apply(command);
        }
        let log = &driver.world.log;
        if log.len() - applied < ENTRIES_PER_CHECK && number < ops.len() {
            continue;
        }
        if number >= ops.len() {
            delete_runs(&mut driver);
        }
        let log = &driver.world.log;
        for replica in [&mut memory, &mut rocks] {
            replica.apply(applied, &log[applied..]).await;
            replica.compare(&driver.world.store);
        }
        applied = log.len();
        if number % (restart * ENTRIES_PER_CHECK) < ENTRIES_PER_CHECK {
            rocks.close();
            rocks = Replica::open(Arc::new(Rocks::open(folder.path()).unwrap()));
            rocks.compare(&driver.world.store);
        }
    }
    rocks.close();
}

/// Deletes all runs, of which only the ended ones can be deleted.
fn delete_runs(driver: &mut Driver) {
    let runs = driver.runs.clone();
    driver.apply(ShardCommand::DeleteRuns { runs: runs.clone(), ended_for: Span(0) }).unwrap();
    driver.apply(ShardCommand::EraseRuns { runs }).unwrap();
}

struct Replica {
    engine: Arc<dyn Engine>,
    state_machine: StateMachineStore,
}

impl Replica {
    fn open(engine: Arc<dyn Engine>) -> Self {
        let state_machine = open_state_machine(Arc::clone(&engine));
        Self { engine, state_machine }
    }

    /// Applies entries, of which the first has the index `start`.
    async fn apply(&mut self, start: usize, entries: &[Entry]) {
        let entry = |(index, entry): (usize, &Entry)| {
            let leader: openraft::alias::LeaderIdOf<TypeConfig> = RaftLeaderId::new(1, 1);
            let log_id = LogId::new(leader.to_committed(), u64::try_from(start + index).unwrap());
            Ok((LogEntry { log_id, payload: EntryPayload::Normal(EncodedEntry::new(entry.clone())) }, None))
        };
        self.state_machine.apply(stream::iter(entries.iter().enumerate().map(entry))).await.unwrap();
    }

    /// Compares digests, gets, and scans of each kind of row: whole and partial ranges, in both directions.
    fn compare(&self, expected: &ExpectedRows) {
        let (rows, _) = StateRows::current(self.engine.view().unwrap(), SHARD).unwrap();
        assert_eq!(digest(&rows).unwrap(), digest(expected).unwrap(), "the digests differ");
        let mut tags: Vec<u8> = expected.rows().map(|(key, _)| key[0]).collect();
        tags.dedup();
        for tag in tags {
            let whole = vec![tag]..vec![tag + 1];
            let all = expected.scan(whole.clone(), false, usize::MAX).unwrap();
            let middle = all[all.len() / 2].0.clone();
            for range in [whole.clone(), middle.clone()..whole.end, whole.start..middle] {
                for (reverse, limit) in [(false, usize::MAX), (true, usize::MAX), (false, 3), (true, 1)] {
                    let found = rows.scan(range.clone(), reverse, limit).unwrap();
                    assert_eq!(found, expected.scan(range.clone(), reverse, limit).unwrap(), "rows {tag:02x} differ");
                }
            }
            for (key, value) in &all {
                assert_eq!(rows.get(key).unwrap().as_ref(), Some(value), "row {key:02x?} differs");
            }
        }
    }

    fn close(self) {
        flush_now(self.engine.as_ref()).unwrap();
        self.engine.close().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_groups_have_the_same_state_on_all_engines() {
    let folder = Folder::new();
    let rocks = start(Arc::new(Rocks::open(folder.path()).unwrap())).await.unwrap();
    let memory = start(Arc::new(Memory::new())).await.unwrap();
    for groups in [&rocks, &memory] {
        for index in 0..20 {
            write(groups, index).await.unwrap();
        }
        let add_key = Command::Catalog(CatalogCommand::AddKey { secret: [1; 32] });
        groups.propose(GroupId::Catalog, add_key).await.unwrap().unwrap();
    }
    for group in [GroupId::Catalog, SHARD, GroupId::Shard(1)] {
        assert_eq!(digest_of(&rocks, group).await, digest_of(&memory, group).await);
    }
    let keys = catalog::read::keys(&rocks.state(GroupId::Catalog).await.unwrap()).unwrap();
    assert_eq!(keys.len(), 1);
    shut_down(&[rocks, memory]).await;
}

/// `Command::ComputeDigest` keeps a view until the digest is computed.
#[tokio::test]
async fn a_shutdown_drops_all_views_of_the_store() {
    let folder = Folder::new();
    let groups = start(Arc::new(Rocks::open(folder.path()).unwrap())).await.unwrap();
    groups.propose(SHARD, Command::ComputeDigest).await.unwrap().unwrap();
    groups.shutdown().await;
    Rocks::open(folder.path()).unwrap().close().unwrap();
}
