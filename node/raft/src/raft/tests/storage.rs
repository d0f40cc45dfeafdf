//! openraft's test suite for storage, and the durability of the log.

use openraft::entry::RaftEntry as _;
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{RaftLogReader, StorageError};
use quorate_statemachine::Machine;

use super::super::log_store::LogStore;
use super::super::state_machine::StateMachineStore;
use super::super::type_config::{LogEntry, LogId, TypeConfig, Vote};
use super::*;

pub(super) fn open_state_machine(engine: Arc<dyn Engine>) -> StateMachineStore {
    StateMachineStore::open(engine, SHARD, Machine::default(), Arc::default()).unwrap()
}

struct InMemory;

impl StoreBuilder<TypeConfig, LogStore, StateMachineStore> for InMemory {
    async fn build(&self) -> Result<((), LogStore, StateMachineStore), StorageError<TypeConfig>> {
        let engine: Arc<dyn Engine> = Arc::new(Memory::new());
        Ok(((), LogStore::new(Arc::clone(&engine), SHARD), open_state_machine(engine)))
    }
}

#[tokio::test(start_paused = true)]
async fn openraft_suite_in_memory() {
    Suite::test_all(InMemory).await.unwrap();
}

mod rocks {
    use super::*;
    use quorate_adapters::engine::rocks::Rocks;
    use quorate_testing::Folder;

    struct OnDisk;

    impl StoreBuilder<TypeConfig, LogStore, StateMachineStore, Folder> for OnDisk {
        async fn build(&self) -> Result<(Folder, LogStore, StateMachineStore), StorageError<TypeConfig>> {
            let folder = Folder::new();
            let engine: Arc<dyn Engine> = Arc::new(Rocks::open(folder.path()).unwrap());
            Ok((folder, LogStore::new(Arc::clone(&engine), SHARD), open_state_machine(engine)))
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn openraft_suite_on_rocksdb() {
        Suite::test_all(OnDisk).await.unwrap();
    }
}

/// A replica that forgets its vote can vote twice in a term. This can elect two leaders.
#[tokio::test]
async fn a_saved_vote_survives_a_crash() {
    let engine = Arc::new(Memory::new());
    let vote = Vote::new(7, 2);
    LogStore::new(Arc::clone(&engine) as _, SHARD).save_vote(&vote).await.unwrap();
    let crashed = Arc::new(engine.crashed());
    assert_eq!(LogStore::new(crashed, SHARD).read_vote().await.unwrap(), Some(vote));
}

/// The cache must not return them either.
#[tokio::test]
async fn truncated_and_purged_entries_cannot_be_read() {
    let mut log = LogStore::new(Arc::new(Memory::new()), SHARD);
    let id = |index| LogId::new(Vote::new_committed(1, 1).leader_id, index);
    let indexes = |entries: Vec<LogEntry>| entries.iter().map(LogEntry::index).collect::<Vec<_>>();
    log.append((1..6).map(|index| LogEntry::new_blank(id(index))), IOFlushed::noop()).await.unwrap();
    assert_eq!(indexes(log.limited_get_log_entries(2, 6).await.unwrap()), [2, 3, 4, 5]);
    log.truncate_after(Some(id(3))).await.unwrap();
    assert_eq!(indexes(log.limited_get_log_entries(2, 6).await.unwrap()), [2, 3]);
    assert_eq!(indexes(log.try_get_log_entries(3..6).await.unwrap()), [3]);
    log.purge(id(2)).await.unwrap();
    assert_eq!(indexes(log.try_get_log_entries(1..3).await.unwrap()), [0; 0]);
    assert_eq!(indexes(log.limited_get_log_entries(3, 4).await.unwrap()), [3]);
}

/// Entries after a snapshot that was installed may never have been committed, so they must not stay.
#[tokio::test]
async fn purged_entries_stay_while_the_backup_needs_them() {
    let (engine, shared) = (Arc::new(Memory::new()), Arc::new(super::super::state_machine::GroupShared::default()));
    let needed = &shared.needed_entry;
    needed.store(3, std::sync::atomic::Ordering::Relaxed);
    let mut log = LogStore::new(Arc::clone(&engine) as _, SHARD).with_shared(Arc::clone(&shared));
    let id = |index| LogId::new(Vote::new_committed(1, 1).leader_id, index);
    let indexes = |entries: Vec<LogEntry>| entries.iter().map(LogEntry::index).collect::<Vec<_>>();
    log.append((1..9).map(|index| LogEntry::new_blank(id(index))), IOFlushed::noop()).await.unwrap();
    log.purge(id(6)).await.unwrap();
    assert_eq!(indexes(log.try_get_log_entries(0..).await.unwrap()), [3, 4, 5, 6, 7, 8]);
    log.purge(id(8)).await.unwrap();
    let state = log.get_log_state().await.unwrap();
    assert_eq!((state.last_purged_log_id, state.last_log_id), (Some(id(8)), Some(id(8))));
    needed.store(7, std::sync::atomic::Ordering::Relaxed);
    log.purge(id(8)).await.unwrap();
    assert_eq!(indexes(log.try_get_log_entries(0..).await.unwrap()), [7, 8]);
    log.purge(id(20)).await.unwrap();
    assert_eq!(log_length(&engine), 0);
    assert_eq!(log.get_log_state().await.unwrap().last_log_id, Some(id(20)));
}
