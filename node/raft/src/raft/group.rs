//! One Raft group as this node sees it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use futures_util::FutureExt as _;
use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ClientWriteError, Fatal, LinearizableReadError, RaftError};
use quorate_env::clock::Clock;
use quorate_env::engine::Engine;
use quorate_proto::{Entry, GroupId, codec};
use quorate_statemachine::catalog::keys::Key as CatalogKey;
use quorate_statemachine::shard::read as shard;
use quorate_statemachine::store::Read;
use tracing::Instrument as _;

use super::consistency_check::StateDigests;
use super::message::{LeaderResponse, ReadIndex};
use super::rounds::ProposalBatcher;
use super::shared_read_index::SharedReadIndex;
use super::snapshot::IncomingSnapshot;
use super::state_machine::{GroupShared, StateMachineStore};
use super::state_rows::StateRows;
use super::type_config::{EncodedEntry, LogId, Raft, TypeConfig, Vote, name};
use crate::groups::GroupState;

/// How long a replica may take to notice that another node was elected.
const ELECTION_NOTICE: Duration = Duration::from_millis(500);

/// A running instance of Raft. After its rows are deleted, an empty one replaces it ([`super::replica_cleanup`]).
pub(super) struct Replica {
    pub(super) raft: Raft,
    pub(super) rounds: Arc<ProposalBatcher>,
    pub(super) state_machine: StateMachineStore,
}

impl Replica {
    pub(super) fn applied_index(&self) -> u64 {
        self.raft.metrics().borrow_watched().last_applied.map_or(0, |last| last.index())
    }
}

/// When a group purges its log. Openraft only counts entries, but uploads are large, and deleted runs must leave the log of a
/// group with few writes, too.
#[derive(Clone, Copy, Debug)]
pub struct PurgePolicy {
    /// The log is purged after entries have written this many bytes to the state or the log.
    pub after_bytes: u64,
    pub after: Duration,
}

pub(super) struct LastPurge {
    pub(super) at: Instant,
    /// The last applied index at that time.
    pub(super) index: u64,
}

/// Every node has one for each group. Where no replica is planned, Raft runs without a log, and `hosts` and
/// `leader_hint` say which node to ask.
pub(super) struct Group {
    pub(super) id: GroupId,
    pub(super) replica: RwLock<Replica>,
    pub(super) shared: Arc<GroupShared>,
    pub(super) incoming_snapshot: IncomingSnapshot,
    /// Last log id of the log that was deleted with an earlier replica on this node.
    pub(super) deleted_log: Mutex<Option<LogId>>,
    /// Last log id of the log that the migration from format 1 has replaced.
    pub(super) migrated_log: Option<LogId>,
    /// The group has at least this feature level ([`super::floor`]).
    pub(super) known_level: AtomicU32,
    pub(super) purge_policy: PurgePolicy,
    pub(super) last_purge: Mutex<LastPurge>,
    /// Held while this replica transfers its leadership.
    pub(super) transfer: tokio::sync::Mutex<()>,
    /// Log id of the last command that was proposed on this node and answered.
    pub(super) last_answered: Mutex<Option<LogId>>,
    pub(super) shared_read_index: SharedReadIndex<ReadIndex>,
    pub(super) digests: StateDigests,
    /// The nodes that should have a replica. Empty: all nodes. This is so for the catalog, and on a new node until it
    /// has received the catalog.
    pub(super) hosts: RwLock<BTreeSet<u64>>,
    /// The leader that another node named last, or 0. Only used on nodes without a replica.
    pub(super) leader_hint: AtomicU64,
    /// Selects the host to ask while there is no hint.
    pub(super) next_host: AtomicUsize,
}

impl Group {
    pub(super) fn raft(&self) -> Raft {
        self.replica.read().unwrap_or_else(PoisonError::into_inner).raft.clone()
    }

    pub(super) fn state_machine(&self) -> StateMachineStore {
        self.replica.read().unwrap_or_else(PoisonError::into_inner).state_machine.clone()
    }

    /// Commits and applies an entry, if this replica leads.
    pub(super) async fn propose(&self, entry: Entry) -> LeaderResponse {
        // The leader and a majority flush the entry, and the leader applies it.
        let span = tracing::trace_span!("flush_and_apply", group = %name(self.id));
        let rounds = Arc::clone(&self.replica.read().unwrap_or_else(PoisonError::into_inner).rounds);
        match rounds.write(EncodedEntry::new(entry)).instrument(span).await {
            Ok(Ok(written)) => {
                self.purge_log_if_due().await;
                let no_outcome = || LeaderResponse::Unknown(format!("{} returned no outcome", name(self.id)));
                written
                    .response
                    .map_or_else(no_outcome, |outcome| LeaderResponse::Proposed(outcome, written.log_id.into()))
            }
            // Not appended.
            Ok(Err(ClientWriteError::ForwardToLeader(to))) => LeaderResponse::NotLeader(to.leader_id),
            Ok(Err(
                e @ (ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            )) => LeaderResponse::Unknown(e.to_string()),
            Err(e) => LeaderResponse::Unknown(self.stop_reason(&e)),
        }
    }

    /// Purges the log if it is due: builds a snapshot, and purges the entries that were applied at the previous purge.
    pub(super) async fn purge_log_if_due(&self) {
        let Some(previous) = self.start_purge() else { return };
        // These fail only if Raft has stopped, which `running` reports.
        drop(self.raft().trigger().snapshot().await);
        drop(self.raft().trigger().purge_log(previous).await);
    }

    /// The last entry to purge, if a purge is due.
    fn start_purge(&self) -> Option<u64> {
        let PurgePolicy { after_bytes, after } = self.purge_policy;
        let mut last = self.last_purge.lock().unwrap_or_else(PoisonError::into_inner);
        if self.shared.bytes_since_purge.load(Ordering::Relaxed) < after_bytes && last.at.elapsed() < after {
            return None;
        }
        self.shared.bytes_since_purge.store(0, Ordering::Relaxed);
        let index = self.replica.read().unwrap_or_else(PoisonError::into_inner).applied_index();
        Some(std::mem::replace(&mut *last, LastPurge { at: Instant::now(), index }).index)
    }

    /// Confirms with a majority that this replica leads.
    pub(super) async fn read_index(&self, clock: &Clock) -> LeaderResponse {
        match self.raft().get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(linearizer) => {
                let log_id = *linearizer.read_log_id().log_id();
                LeaderResponse::ReadIndex(ReadIndex { log_id: log_id.into(), at: clock.now() })
            }
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                LeaderResponse::NotLeader(to.leader_id)
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => LeaderResponse::NotLeader(None),
            Err(RaftError::Fatal(e)) => LeaderResponse::Unknown(self.stop_reason(&e)),
        }
    }

    /// The local state, if it is known to contain this entry. This reads no row.
    pub(super) fn known_state(&self, engine: &dyn Engine, log_id: LogId) -> Option<GroupState> {
        let known = self.shared.summary().filter(|known| known.last_log_id >= Some(log_id))?;
        let rows = StateRows::new(engine.view().ok()?, self.id, known.generation);
        let is_valid = self.shared.summary() == Some(known) && self.shared.fatal.get().is_none();
        is_valid.then(|| GroupState::new(Arc::new(rows), known.clock))
    }

    /// Waits until the entry with this log id is applied, and returns a view of the state.
    pub(super) async fn view_with(&self, engine: &dyn Engine, log_id: LogId) -> Result<StateRows, String> {
        let mut progress = self.raft().watch_apply_progress();
        loop {
            let (rows, last) = self.view(engine)?;
            if last.is_some_and(|last| last >= log_id) {
                return Ok(rows);
            }
            let span = tracing::trace_span!("wait_until_applied", group = %name(self.id));
            if progress.changed().instrument(span).await.is_err() {
                return Err(self.stop_reason(&Fatal::Stopped));
            }
        }
    }

    pub(super) fn record_answered(&self, log_id: LogId) {
        let mut last_answered = self.last_answered.lock().unwrap_or_else(PoisonError::into_inner);
        *last_answered = (*last_answered).max(Some(log_id));
    }

    pub(super) fn last_answered(&self) -> Option<LogId> {
        *self.last_answered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A view of the local state, and the last applied log id.
    pub(super) fn view(&self, engine: &dyn Engine) -> Result<(StateRows, Option<LogId>), String> {
        if let Some(why) = self.shared.fatal.get() {
            return Err(why.clone());
        }
        let view = engine.view().map_err(|e| e.to_string())?;
        let (rows, applied) = StateRows::current(view, self.id).map_err(|e| e.to_string())?;
        Ok((rows, applied.last_log_id))
    }

    /// The group's agreed time in this state (CLOCK-ONE).
    pub(super) fn clock(&self, rows: &StateRows) -> Result<Timestamp, String> {
        match self.id {
            GroupId::Shard(_) => shard::clock(rows).map_err(|e| e.to_string()),
            GroupId::Catalog => match rows.get(&CatalogKey::Clock.encode()).map_err(|e| e.to_string())? {
                Some(bytes) => codec::decode(&bytes).map_err(|e| e.to_string()),
                None => Ok(Timestamp(0)),
            },
        }
    }

    /// The entries with the rows of a migration from format 1 have term 0.
    pub(super) fn applies_migrated_log(&self) -> bool {
        self.migrated_log.is_some()
            && self.raft().metrics().borrow_watched().last_applied.is_some_and(|last| last.leader_id.term == 0)
    }

    pub(super) fn vote(&self) -> Vote {
        self.raft().metrics().borrow_watched().vote
    }

    /// The leader, if this replica is a member and knows it.
    pub(super) fn leader(&self) -> Option<u64> {
        self.raft().metrics().borrow_watched().current_leader
    }

    /// Returns the node to ask next, on a node without a replica. Without a hint, this is each host in turn.
    pub(super) fn leader_hint(&self, hosts: &[u64]) -> Option<u64> {
        match self.leader_hint.load(Ordering::Relaxed) {
            0 => hosts.get(self.next_host.load(Ordering::Relaxed) % hosts.len().max(1)).copied(),
            node => Some(node),
        }
    }

    /// Stores the leader that another node named. `None`: it knows none, so ask the next host.
    pub(super) fn learn_leader(&self, leader: Option<u64>) {
        self.leader_hint.store(leader.unwrap_or(0), Ordering::Relaxed);
        self.next_host.fetch_add(usize::from(leader.is_none()), Ordering::Relaxed);
    }

    /// A node without a replica still asks the host that it asked before: the new hosts may not have the replica yet.
    pub(super) fn set_hosts(&self, hosts: &BTreeSet<u64>, node: u64) {
        let mut previous = self.hosts.write().unwrap_or_else(PoisonError::into_inner);
        if *previous != *hosts {
            let asked = self.leader_hint(&previous.iter().copied().filter(|host| *host != node).collect::<Vec<_>>());
            self.leader_hint.store(asked.unwrap_or(0), Ordering::Relaxed);
            previous.clone_from(hosts);
        }
    }

    /// Removes the hint to a node that did not answer.
    pub(super) fn forget_leader(&self, node: u64) {
        let hint = self.leader_hint.load(Ordering::Relaxed);
        if hint == 0 || hint == node {
            self.learn_leader(None);
        }
    }

    /// The voters that this replica knows, in ascending order.
    pub(super) fn voters(&self) -> Vec<u64> {
        self.raft().metrics().borrow_watched().membership_config.membership().voter_ids().collect()
    }

    /// The voters and learners that this replica knows.
    pub(super) fn members(&self) -> Vec<u64> {
        self.raft().metrics().borrow_watched().membership_config.membership().nodes().map(|(node, _)| *node).collect()
    }

    /// The other hosts, if this node (`node`) cannot use its own replica: it has none, or the replica is being added or
    /// removed.
    pub(super) fn remote_hosts(&self, node: u64) -> Option<Vec<u64>> {
        let hosts = self.hosts.read().unwrap_or_else(PoisonError::into_inner);
        let usable = hosts.is_empty() || (hosts.contains(&node) && self.voters().contains(&node)) || self.leads();
        (!usable).then(|| hosts.iter().copied().filter(|host| *host != node).collect())
    }

    /// Whether this node should have a replica.
    pub(super) fn is_host(&self, node: u64) -> bool {
        let hosts = self.hosts.read().unwrap_or_else(PoisonError::into_inner);
        hosts.is_empty() || hosts.contains(&node)
    }

    /// Whether this replica believes that it leads. Another one may have been elected since.
    pub(super) fn leads(&self) -> bool {
        self.raft().is_leader() && self.running().is_ok()
    }

    /// An error if this replica has stopped.
    pub(super) fn running(&self) -> Result<(), String> {
        if let Some(why) = self.shared.fatal.get() {
            return Err(why.clone());
        }
        let mut metrics = self.raft().metrics();
        if let Err(e) = &metrics.borrow_and_update().running_state {
            return Err(self.stop_reason(e));
        }
        // After a panic of openraft's core task, the metrics still say that it runs. But their sender is gone.
        match metrics.changed().now_or_never() {
            Some(Err(_)) => Err(self.stop_reason(&Fatal::Panicked)),
            Some(Ok(())) | None => Ok(()),
        }
    }

    /// Waits until this replica knows another leader than `node`.
    pub(super) async fn wait_for_other_leader(&self, node: u64) {
        // Not the metrics: each append changes them, and would wake all forwarded calls.
        let mut votes = self.raft().watch_vote_progress();
        let is_other_leader = |vote: Vote| vote.committed && vote.leader_id.node_id != node;
        if votes.get().is_some_and(is_other_leader) {
            // Another node named `node`. It may have been elected since.
            tokio::time::sleep(ELECTION_NOTICE).await;
        }
        while !votes.get().is_some_and(is_other_leader) {
            if votes.changed().await.is_err() {
                // Raft has stopped. The caller also waits for the response of `node`.
                std::future::pending::<()>().await;
            }
        }
    }

    /// Why this replica has stopped. The recorded reason is more precise than openraft's error.
    pub(super) fn stop_reason(&self, e: &Fatal<TypeConfig>) -> String {
        match self.shared.fatal.get() {
            Some(why) => why.clone(),
            None => format!("{} does not run on this node: {e}", name(self.id)),
        }
    }
}
