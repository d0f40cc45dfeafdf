//! Restores a group in an empty data folder: a state, and then the log entries after it
//! (`docs/contributors/adr/backup-and-recovery.md`).

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Engine, EngineRead, Table};
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, Entry, FeatureLevels, GroupId, codec};
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::store::{Fatal, Overlay, ShardCache};
use quorate_statemachine::{Machine, catalog, replay};

use super::archive::ArchivedEntry;
use super::open::StoreInfo;
use super::snapshot::SnapshotWriter;
use super::state_rows::{AppliedState, StateRows};
use super::stored;
use super::type_config::Membership;
use crate::groups::GroupState;

const BATCH_ENTRIES_MAX: usize = 64;
/// The generation of a restored state, which is the first one in its data folder.
const GENERATION: u32 = 0;

/// A group whose state is being received. See [`GroupRestore::finish_state`].
pub struct GroupRestore {
    engine: Arc<dyn Engine>,
    group: GroupId,
    writer: SnapshotWriter,
}

/// A restored group, to which the entries after its state are applied.
pub struct RestoredGroup {
    engine: Arc<dyn Engine>,
    group: GroupId,
    machine: Machine,
    rows: StateRows,
    cache: ShardCache,
    term: u64,
    index: u64,
    /// The time of the last entry.
    at: Timestamp,
    warning: Option<&'static str>,
}

impl GroupRestore {
    pub fn new(engine: Arc<dyn Engine>, group: GroupId) -> Self {
        Self { writer: SnapshotWriter::new(Arc::clone(&engine), group, GENERATION), engine, group }
    }

    /// Writes the next chunk of [`quorate_statemachine::transfer`].
    pub fn write_chunk(&mut self, chunk: &[u8]) -> Result<(), Fatal> {
        self.writer.write_chunk(chunk)
    }

    /// `term`, `index` and `at`: those of the last entry that the state contains. Fails if a chunk is missing.
    pub fn finish_state(self, term: u64, index: u64, at: Timestamp) -> Result<RestoredGroup, Fatal> {
        let generation = self.writer.finish()?.install();
        let rows: Arc<dyn EngineRead> = Arc::clone(&self.engine) as _;
        let rows = StateRows::new(rows, self.group, generation);
        let (engine, group, machine, cache) = (self.engine, self.group, Machine::default(), ShardCache::default());
        Ok(RestoredGroup { engine, group, machine, rows, cache, term, index, at, warning: None })
    }
}

impl RestoredGroup {
    /// A group without a backup.
    pub fn empty(engine: Arc<dyn Engine>, group: GroupId) -> Self {
        let rows: Arc<dyn EngineRead> = Arc::clone(&engine) as _;
        let rows = StateRows::new(rows, group, GENERATION);
        let (machine, cache) = (Machine::default(), ShardCache::default());
        Self { engine, group, machine, rows, cache, term: 0, index: 0, at: Timestamp(0), warning: None }
    }

    /// The present state.
    pub fn rows(&self) -> GroupState {
        GroupState::new(Arc::new(self.rows.clone()), self.at)
    }

    /// Changes the state. `None` deletes a row.
    pub fn write(&self, changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>) -> Result<(), Fatal> {
        let mut batch = Batch::default();
        self.rows.write(&mut batch, changes);
        Ok(self.engine.write(batch)?)
    }

    pub fn index(&self) -> u64 {
        self.index
    }

    /// Term and index of the last entry.
    pub fn last(&self) -> (u64, u64) {
        (self.term, self.index)
    }

    /// The time of the last entry.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Applies entries that start with `first`, except those that the state contains already. Stops before the first entry that
    /// is later than `until`, and returns its time.
    pub fn apply(
        &mut self,
        first: u64,
        entries: &[ArchivedEntry],
        until: Option<Timestamp>,
    ) -> Result<Option<Timestamp>, Fatal> {
        let known = (self.index + 1).checked_sub(first).ok_or_else(|| Fatal("log entries are missing".to_owned()))?;
        let new = entries.get(usize::try_from(known).unwrap_or(usize::MAX)..).unwrap_or_default();
        for batch in new.chunks(BATCH_ENTRIES_MAX) {
            let mut overlay = Overlay::with_cache(&self.rows, self.cache);
            let mut later = None;
            for ArchivedEntry { term, content } in batch {
                if let Some(content) = content {
                    let entry = Entry::decode(content)?;
                    later = until.filter(|until| entry.at > *until).map(|_| entry.at);
                    if later.is_some() {
                        break;
                    }
                    if let Command::Shard(ShardCommand::ResetClock { to })
                    | Command::Catalog(CatalogCommand::ResetClock { to }) = entry.command
                    {
                        self.at = self.at.min(to);
                    }
                    // Such an entry does not advance the group's clock.
                    if entry.command != Command::ComputeDigest {
                        self.at = self.at.max(entry.at);
                    }
                    self.machine.apply(&mut overlay, &entry)?.ok();
                }
                (self.term, self.index) = (*term, self.index + 1);
            }
            let (writes, cache) = overlay.into_writes();
            self.write(writes)?;
            self.cache = cache;
            if later.is_some() {
                return Ok(later);
            }
        }
        Ok(None)
    }

    /// Raises the state to the floor, and finishes its backfills. `group` is its name in the backup. Call it after the last entry.
    pub fn migrate(&mut self, group: GroupId) -> Result<(), Fatal> {
        if group == GroupId::Catalog {
            self.warning = replay::restore_warning(catalog::read::feature_level(&self.rows)?);
        }
        migrate(group, || Ok(self.rows()), |changes| self.write(changes))
    }

    /// What a restore cannot do with a catalog of its age.
    pub fn warning(&self) -> Option<&'static str> {
        self.warning
    }

    /// Completes the group, with an empty log after its last entry. Call [`force_single_voter`](super::force_single_voter) next.
    pub fn finish(self) -> Result<(), Fatal> {
        let last = stored::LogId { term: self.term, leader: 0, index: self.index };
        let applied =
            AppliedState { last_log_id: Some(last.into()), membership: Membership::default(), generation: GENERATION };
        let mut batch = Batch::default();
        applied.write(&mut batch, self.group);
        batch.put(Table::Meta, MetaKey::Purged(self.group).encode(), codec::encode(&last));
        Ok(self.engine.write(batch)?)
    }
}

/// Raises the groups of a stopped node, which is their only member, to the floor, and finishes their backfills.
pub fn migrate_stored_groups(engine: &dyn Engine, groups: impl IntoIterator<Item = GroupId>) -> Result<(), Fatal> {
    let mut batch = Batch::default();
    if let Some(store) = StoreInfo::read(engine, FeatureLevels::SERVED).map_err(|e| Fatal(e.to_string()))? {
        StoreInfo { feature_level: store.feature_level.max(FeatureLevels::SERVED.oldest), ..store }.put(&mut batch);
    }
    engine.write(batch)?;
    for group in groups {
        let write = |changes| {
            let mut batch = Batch::default();
            rewrite_state(engine, group, changes, &mut batch)?;
            Ok(engine.write(batch)?)
        };
        migrate(group, || stored_state(engine, group), write)?;
    }
    Ok(())
}

/// Writes each part of the backfills before it reads for the next, so that a large shard needs little memory.
fn migrate(
    group: GroupId,
    read: impl Fn() -> Result<GroupState, Fatal>,
    write: impl Fn(BTreeMap<Vec<u8>, Option<Vec<u8>>>) -> Result<(), Fatal>,
) -> Result<(), Fatal> {
    let definitions = Definitions::default();
    loop {
        let state = read()?;
        let mut overlay = Overlay::new(&state);
        let has_more = replay::migrate(&mut overlay, group, &definitions)?;
        write(overlay.into_writes().0)?;
        if !has_more {
            return Ok(());
        }
    }
}

/// The state of a group in the data folder of a stopped node.
pub fn stored_state(engine: &dyn Engine, group: GroupId) -> Result<GroupState, Fatal> {
    let (rows, _) = StateRows::current(engine.view()?, group)?;
    Ok(GroupState::new(Arc::new(rows), Timestamp(0)))
}

/// Changes the state of a stopped node that is the only member of a group. Also purges its log, so that new replicas get a snapshot
/// with these changes.
pub fn rewrite_state(
    engine: &dyn Engine,
    group: GroupId,
    changes: impl IntoIterator<Item = (Vec<u8>, Option<Vec<u8>>)>,
    batch: &mut Batch,
) -> Result<(), Fatal> {
    let (rows, applied) = StateRows::current(engine.view()?, group)?;
    let unapplied = engine.scan(Table::Log, keys::log_range(group, applied.index() + 1, None), false, 1)?;
    let last = applied.last_log_id.filter(|_| unapplied.is_empty());
    let last = last.ok_or_else(|| Fatal("the node has not applied its whole log; repeat the command".to_owned()))?;
    rows.write(batch, changes);
    batch.put(Table::Meta, MetaKey::Purged(group).encode(), codec::encode(&stored::LogId::from(last)));
    batch.delete_range(Table::Log, keys::log_range(group, 0, None));
    Ok(())
}
