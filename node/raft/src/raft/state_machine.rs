//! The state machine of a group for openraft: applies committed entries to the rows in the engine.
//!
//! A batch contains the changes of several entries and the last applied log id. It is not flushed: after a crash,
//! openraft applies the lost entries again from the log (ADR 0011).

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use agentprocess::time::Timestamp;
use futures_util::{Stream, StreamExt};
use openraft::entry::RaftEntry as _;
use openraft::storage::{ApplyResponder, EntryResponder, RaftSnapshotBuilder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, StoredMembership};
use quorate_env::engine::{Batch, Engine, Table, flush, keys};
use quorate_proto::{Command, GroupId, Outcome};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::read::first_tick_in;
use quorate_statemachine::shard::topics::topics_in;
use quorate_statemachine::store::{Fatal, Overlay, ShardCache};
use tokio::sync::Notify;

use super::recent_changes::RecentChanges;
use super::row_cache::{CachedRows, RowCache};
use super::scrub::{deletes_data, mark_deletion};
use super::snapshot::{SnapshotData, SnapshotWriter, generation_range};
use super::snapshot_sender::OutgoingSnapshot;
use super::spare_followers::FollowerOrder;
use super::state_rows::{AppliedState, StateRows};
use super::term_marks::TermMark;
use super::type_config::{LogEntry, LogId, Membership, Snapshot, SnapshotMeta, TypeConfig, Vote, name};

const BATCH_ENTRIES_MAX: usize = 64;

/// State that the state machine and the network share with the group. It stays when the replica is replaced.
#[derive(Debug, Default)]
pub(super) struct GroupShared {
    /// The last generation of rows that was used, for the state or for an incoming snapshot.
    generation: AtomicU32,
    /// Bytes written to the state or the log since the log was last purged.
    pub(super) bytes_since_purge: AtomicU64,
    /// Bytes written to the log since the node started.
    pub(super) log_bytes: AtomicU64,
    /// The first log entry that the backup still needs. 0: none.
    pub(super) needed_entry: AtomicU64,
    /// The replica's last vote. The log records it before it stores it, so no granted vote is newer.
    latest_vote: Mutex<Option<Vote>>,
    /// Notified when the next timer may have changed. Only the task of [`quorate_service::jobs::timers`] waits for it.
    pub(super) timer_changed: Notify,
    /// The next timer that this task knows, in milliseconds: it needs to know earlier ones only. 0: notify it of each
    /// batch.
    pub(super) known_timer: AtomicI64,
    /// Whether this replica must not stand for election. See [`super::RaftGroups::set_electable`].
    pub(super) unelectable: AtomicBool,
    /// See [`super::RaftGroups::with_outdated_candidate`].
    pub(super) outdated_candidate_at: Mutex<Option<std::time::Instant>>,
    /// Why the replica has stopped.
    pub(super) fatal: OnceLock<String>,
    /// The state as of the last `Command::ComputeDigest`, and the index of this entry.
    check: Mutex<Option<(u64, StateRows)>>,
    /// The first entry of each of the last leaders ([`super::divergence`]).
    pub(super) first_entries: Mutex<Vec<LogId>>,
    pub(super) term_marks: Mutex<Vec<TermMark>>,
    pub(super) followers: FollowerOrder,
    pub(super) outgoing_snapshot: OutgoingSnapshot,
    pub(super) recent_changes: RecentChanges,
    /// `None` while the state is being written, and until a shard's next entry after any other change.
    summary: Mutex<Option<StateSummary>>,
}

/// Position and clock of a state, kept in memory so that readers need not read them from the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct StateSummary {
    pub(super) last_log_id: Option<LogId>,
    pub(super) generation: u32,
    pub(super) clock: Timestamp,
}

impl GroupShared {
    /// Returns the summary of the state. If it is equal before and after a view of the engine is taken, it describes that view.
    pub(super) fn summary(&self) -> Option<StateSummary> {
        *self.summary.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_summary(&self, summary: Option<StateSummary>) {
        *self.summary.lock().unwrap_or_else(PoisonError::into_inner) = summary;
    }

    pub(super) fn latest_vote(&self) -> Option<Vote> {
        *self.latest_vote.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn record_vote(&self, vote: Vote) {
        let mut latest = self.latest_vote.lock().unwrap_or_else(PoisonError::into_inner);
        if latest.is_none_or(|latest| latest.leader_id < vote.leader_id) {
            *latest = Some(vote);
        }
    }

    /// The state of which a digest is due, and the index of its entry.
    pub(super) fn take_check(&self) -> Option<(u64, StateRows)> {
        self.check.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Drops all views of the engine, which cannot be closed before.
    pub(super) fn drop_views(&self) {
        drop(self.take_check());
        self.outgoing_snapshot.clear();
    }
}

/// Clones share the state. Only the one that openraft owns applies entries.
#[derive(Clone)]
pub(crate) struct StateMachineStore {
    engine: Arc<dyn Engine>,
    group: GroupId,
    machine: Machine,
    applied: AppliedState,
    cache: ShardCache,
    row_cache: Arc<RowCache>,
    shared: Arc<GroupShared>,
    /// Whether writes are stopped. It is locked during each write.
    writes_stopped: Arc<Mutex<bool>>,
}

impl StateMachineStore {
    pub(super) fn open(
        engine: Arc<dyn Engine>,
        group: GroupId,
        machine: Machine,
        shared: Arc<GroupShared>,
    ) -> Result<Self, Fatal> {
        let applied = AppliedState::read(engine.view()?.as_ref(), group)?;
        // Other generations are snapshots that were not installed before the last stop.
        let mut batch = Batch::default();
        batch.delete_range(Table::State, keys::generations(group, 0, Some(applied.generation)));
        if let Some(next) = applied.generation.checked_add(1) {
            batch.delete_range(Table::State, keys::generations(group, next, None));
        }
        engine.write(batch)?;
        shared.generation.store(applied.generation, Ordering::Relaxed);
        shared.recent_changes.reset(applied.index());
        shared.load_first_entries(engine.as_ref(), group)?;
        shared.load_term_marks(engine.as_ref(), group)?;
        Ok(Self {
            engine,
            group,
            machine,
            applied,
            cache: ShardCache::default(),
            row_cache: Arc::default(),
            shared,
            writes_stopped: Arc::default(),
        })
    }

    /// Fails all later writes. Raft's shutdown does not wait for running ones.
    pub(super) fn stop_writes(&self) {
        *self.writes_stopped.lock().unwrap_or_else(PoisonError::into_inner) = true;
        self.shared.set_summary(None);
    }

    fn write(&self, batch: Batch, summary: Option<StateSummary>) -> Result<(), Fatal> {
        let stopped = self.writes_stopped.lock().unwrap_or_else(PoisonError::into_inner);
        if *stopped {
            return Err(Fatal("the replica was removed from this node".to_owned()));
        }
        self.shared.set_summary(None);
        self.engine.write(batch)?;
        self.shared.set_summary(summary);
        Ok(())
    }

    /// Records why the replica stops. Openraft stops it when a method of its state machine fails.
    fn stop(&self, fatal: &Fatal) -> io::Error {
        let text = format!("{} stops on this node: {fatal}", name(self.group));
        if *self.writes_stopped.lock().unwrap_or_else(PoisonError::into_inner) {
            return io::Error::other(text);
        }
        tracing::error!(group = %name(self.group), reason = %fatal, "a replica stops");
        drop(self.shared.fatal.set(text.clone()));
        io::Error::other(text)
    }

    fn apply_all(&mut self, mut entries: Vec<EntryResponder<TypeConfig>>) -> Result<(), Fatal> {
        while !entries.is_empty() {
            // A check ends its batch: it needs the state as of its entry.
            let check = entries.iter().position(|(entry, _)| is_check(entry));
            let later = entries.split_off(check.map_or(entries.len(), |at| at + 1));
            self.apply_batch(entries)?;
            if check.is_some() {
                self.keep_for_check()?;
            }
            entries = later;
        }
        Ok(())
    }

    fn keep_for_check(&self) -> Result<(), Fatal> {
        let rows = StateRows::new(self.engine.view()?, self.group, self.applied.generation);
        let index = self.applied.index();
        *self.shared.check.lock().unwrap_or_else(PoisonError::into_inner) = Some((index, rows));
        Ok(())
    }

    fn apply_batch(&mut self, entries: Vec<EntryResponder<TypeConfig>>) -> Result<(), Fatal> {
        // Without a view: nobody else writes the state of this group.
        let engine: Arc<dyn Engine> = Arc::clone(&self.engine);
        let rows = StateRows::new(engine, self.group, self.applied.generation);
        let cached_rows = CachedRows { rows: &rows, cache: &self.row_cache };
        let mut overlay = Overlay::with_cache(&cached_rows, self.cache);
        let mut applied = self.applied.clone();
        let (mut responses, mut log_bytes) = (Vec::with_capacity(entries.len()), 0);
        let mut batch = Batch::default();
        for (entry, responder) in entries {
            log_bytes += entry_bytes(&entry);
            self.shared.add_first_entry(&mut batch, self.group, applied.last_log_id, entry.log_id());
            if matches!(&entry.payload, EntryPayload::Normal(proposal) if deletes_data(&proposal.entry.command)) {
                mark_deletion(&mut batch, self.group, entry.index());
            }
            let response = apply_entry(&self.machine, &mut overlay, &mut applied, &entry)?;
            responses.extend(responder.map(|responder| (responder, response)));
        }
        let (writes, cache) = overlay.into_changes();
        for (key, change) in &writes {
            self.row_cache.update(key, change.value());
        }
        let timer = first_tick_in(&writes).map_or(i64::MAX, |first| first.0);
        let topics = if let GroupId::Shard(_) = self.group { topics_in(&writes)? } else { BTreeSet::new() };
        rows.write(&mut batch, writes);
        applied.write(&mut batch, self.group);
        // A refused call writes little to the state, but its entry can be large.
        self.shared.bytes_since_purge.fetch_add(batch.bytes().max(log_bytes), Ordering::Relaxed);
        self.shared.log_bytes.fetch_add(log_bytes, Ordering::Relaxed);
        let AppliedState { last_log_id, generation, .. } = applied;
        self.write(batch, cache.clock.map(|clock| StateSummary { last_log_id, generation, clock }))?;
        (self.applied, self.cache) = (applied, cache);
        // After the write: the timers task sets `known_timer` to 0 before it reads the state.
        let known_timer = self.shared.known_timer.load(Ordering::SeqCst);
        if known_timer == 0 || timer < known_timer {
            self.shared.timer_changed.notify_one();
        }
        self.shared.recent_changes.add(self.applied.index(), topics);
        self.shared.outgoing_snapshot.drop_expired();
        for (responder, response) in responses {
            ApplyResponder::send(responder, response);
        }
        Ok(())
    }

    /// Flushes, so that openraft can purge the log that the snapshot covers.
    async fn snapshot(&self) -> io::Result<Snapshot> {
        let (rows, applied) = StateRows::current(self.engine.view()?, self.group).map_err(io::Error::other)?;
        flush(self.engine.as_ref()).await?;
        let meta = SnapshotMeta { last_log_id: applied.last_log_id, last_membership: applied.membership };
        Ok(Snapshot { meta, snapshot: SnapshotData::View(rows) })
    }

    pub(super) fn snapshot_writer(&self) -> SnapshotWriter {
        let generation = self.shared.generation.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        SnapshotWriter::new(Arc::clone(&self.engine), self.group, generation)
    }
}

fn is_check(entry: &LogEntry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(proposal) if proposal.entry.command == Command::ComputeDigest)
}

/// Approximate size of an entry in the log.
pub(super) fn entry_bytes(entry: &LogEntry) -> u64 {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.encoded().len() as u64,
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

fn apply_entry(
    machine: &Machine,
    overlay: &mut Overlay<'_>,
    applied: &mut AppliedState,
    entry: &LogEntry,
) -> Result<Option<Outcome>, Fatal> {
    applied.last_log_id = Some(entry.log_id());
    match &entry.payload {
        EntryPayload::Blank => Ok(None),
        EntryPayload::Normal(proposal) => machine
            .apply(overlay, &proposal.entry)
            .map(Some)
            .map_err(|e| Fatal(format!("entry {} cannot be applied: {e}", entry.index()))),
        EntryPayload::Membership(membership) => {
            applied.membership = StoredMembership::new(applied.last_log_id, membership.clone());
            Ok(None)
        }
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineStore {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, Membership), io::Error> {
        Ok((self.applied.last_log_id, self.applied.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut chunks = entries.chunks(BATCH_ENTRIES_MAX);
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.into_iter().collect::<io::Result<Vec<_>>>();
            let chunk = chunk.map_err(|e| self.stop(&Fatal(e.to_string())))?;
            let is_full = chunk.len() == BATCH_ENTRIES_MAX;
            self.apply_all(chunk).map_err(|e| self.stop(&e))?;
            if is_full {
                // A backlog can take seconds, and the groups that this node leads need the thread too.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    /// Builds no snapshot while one is being sent. Otherwise openraft would purge entries that the receiver needs after
    /// the old snapshot, and it would need a new snapshot each time.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Self> {
        (force || !self.shared.outgoing_snapshot.is_active()).then(|| self.clone())
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let received = match snapshot {
            SnapshotData::Received(received) => received,
            SnapshotData::View(rows) => self.snapshot_writer().copy(&rows).map_err(io::Error::other)?,
        };
        let old_generation = self.applied.generation;
        let (last_log_id, membership) = (meta.last_log_id, meta.last_membership.clone());
        let applied = AppliedState { last_log_id, membership, generation: received.install() };
        let mut batch = Batch::default();
        applied.write(&mut batch, self.group);
        batch.delete_range(Table::State, generation_range(self.group, old_generation));
        if self.applied.last_log_id.is_some() {
            // The old state may have runs that were deleted since.
            mark_deletion(&mut batch, self.group, applied.index());
        }
        self.write(batch, None).map_err(io::Error::other)?;
        flush(self.engine.as_ref()).await?;
        (self.applied, self.cache, self.row_cache) = (applied, ShardCache::default(), Arc::default());
        self.shared.recent_changes.reset(self.applied.index());
        self.shared.timer_changed.notify_one();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        // Openraft asks again after a failed transfer. The same snapshot lets the transfer continue.
        if let Some((meta, rows)) = self.shared.outgoing_snapshot.get() {
            return Ok(Some(Snapshot { meta, snapshot: SnapshotData::View(rows) }));
        }
        if self.applied.last_log_id.is_none() { Ok(None) } else { self.snapshot().await.map(Some) }
    }
}

impl RaftSnapshotBuilder<TypeConfig> for StateMachineStore {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.snapshot().await
    }
}
