//! Moves leadership between nodes. [`quorate_cluster::cluster::control`] decides about it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use openraft::ReadPolicy;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::raft::TransferLeaderRequest;
use quorate_proto::GroupId;

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::network::COMMIT_WAIT;
use super::transport::call_peer;
use super::type_config::{LogId, name};

/// A new leader may lack at most this number of entries in its log, and as many in its state.
const LAG_ENTRIES_MAX: u64 = 64;
/// A new leader must have answered a heartbeat that was sent within this time.
const SILENCE_MAX: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_millis(500);
/// How long to wait until another node leads.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before a leadership transfer is repeated. It is longer than openraft gives the new leader to flush the last entries.
const TRANSFER_RETRY: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeHealth {
    /// Why this node should not lead.
    pub unfit: Option<String>,
    /// Why clients should call other nodes. Part of `unfit`.
    pub unavailable: Option<String>,
    /// Whether its store has failed, or its disk hangs.
    pub has_lost_store: bool,
    /// Why groups that this node leads start no runs and accept no uploads.
    pub no_space: Option<String>,
    /// Free space on its disk, if known.
    pub disk_free_bytes: Option<u64>,
    /// Advice for operators, set once other nodes refuse this one because it was removed from the cluster.
    pub removed: Option<String>,
}

impl RaftGroups {
    pub fn set_health(&self, health: NodeHealth) {
        let is_removed = health.removed.is_some();
        *self.health.write().unwrap_or_else(PoisonError::into_inner) = health;
        if is_removed {
            self.removed.notify_waiters();
        }
    }

    pub(super) fn has_lost_store(&self) -> bool {
        self.health.read().unwrap_or_else(PoisonError::into_inner).has_lost_store
    }

    pub fn health(&self) -> NodeHealth {
        self.health.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Whether other nodes refuse this one because it was removed from the cluster.
    pub fn is_refused(&self) -> bool {
        self.health.read().unwrap_or_else(PoisonError::into_inner).removed.is_some()
    }

    /// The groups in which this node has received no heartbeat and granted no vote for this time. Includes groups that it
    /// leads.
    pub async fn without_heartbeat(&self, silence: Duration) -> BTreeSet<GroupId> {
        let mut leaderless = BTreeSet::new();
        // A replica does not answer while it flushes a vote.
        if self.store_health().running_flush >= TRANSFER_TIMEOUT {
            return leaderless;
        }
        for group in self.all() {
            // Heartbeats and granted votes update this time. An error means that the replica has stopped, and cannot
            // vote anyway.
            // Callers have time-outs, and `with_raft_state` logs an error if its caller is gone.
            let (sender, heard) = tokio::sync::oneshot::channel();
            drop(
                group
                    .raft()
                    .external_request(|state| sender.send(state.vote_last_modified()).unwrap_or_default())
                    .await,
            );
            let heard = heard.await.ok().flatten();
            if heard.is_some_and(|at| openraft::Instant::elapsed(&at) >= silence) {
                leaderless.insert(group.id);
            }
        }
        leaderless
    }

    /// The groups in which a candidate with a shorter log has lately asked for this node's vote. With three voters and a lost leader,
    /// only this node can win there.
    pub fn with_outdated_candidate(&self) -> BTreeSet<GroupId> {
        let has_one = |group: &Arc<Group>| {
            let refused_at = *group.shared.outdated_candidate_at.lock().unwrap_or_else(PoisonError::into_inner);
            refused_at.is_some_and(|at| at.elapsed() < SILENCE_MAX)
        };
        self.all().into_iter().filter(has_one).map(|group| group.id).collect()
    }

    /// Sets whether this node asks others for their votes. Unlike [`Self::set_candidate`], this also stops elections that have begun,
    /// such as the one that openraft starts in each new group.
    pub fn set_electable(&self, electable: bool) {
        for group in self.all() {
            group.shared.unelectable.store(!electable, Ordering::Relaxed);
        }
    }

    /// Sets whether this node may start elections in a group.
    pub fn set_candidate(&self, group: GroupId, candidate: bool) {
        if let Ok(group) = self.group(group) {
            group.set_candidate(candidate);
        }
    }

    /// Elects another leader before the lease of the present one ends, because its process has ended. Succeeds once a majority of
    /// the voters has called this.
    pub async fn replace_leader(&self, group: GroupId, exited: u64, is_candidate: bool) {
        let Ok(group) = self.group(group) else { return };
        let raft = group.raft();
        let Ok(vote) = raft.with_raft_state(|state| *state.vote_ref()).await else { return };
        if vote.leader_id.node_id != exited {
            return;
        }
        // Called again and again while there is no majority.
        tracing::debug!(group = %name(group.id), leader = exited, "the process of the leader has ended; electing another");
        // If a leader transfers its leadership to another node, openraft ends the lease.
        let lease_ended = raft.handle_transfer_leader(TransferLeaderRequest::new(vote, exited, None)).await;
        if lease_ended.is_ok() && is_candidate {
            // Asks first whether the others would vote for this node.
            drop(raft.trigger().elect(true).await);
        }
    }

    /// Transfers the leadership of a group that this node leads, if the new leader is ready for it, and waits for the result.
    pub async fn transfer_leader(&self, group: GroupId, to: u64) {
        if let Ok(group) = self.group(group)
            && self.is_ready_to_lead(&group, to).await
        {
            transfer(&group, to).await;
        }
    }

    /// Transfers the leadership of a group that this node leads to any voter that is ready for it, and waits for the
    /// result.
    pub async fn transfer_leader_to_any(&self, group: GroupId) {
        let Ok(group) = self.group(group) else { return };
        if let Some(voter) = self.ready_voter(&group).await {
            transfer(&group, voter).await;
        }
    }

    /// Gives up a leadership. If no voter is ready, one with a backlog, or a slow or full disk, will do: all nodes can have
    /// one at once.
    pub async fn give_up_leadership(&self, group: GroupId) {
        let Ok(group) = self.group(group) else { return };
        if let Some(voter) = self.ready_voter(&group).await {
            return transfer(&group, voter).await;
        }
        let in_sync = group.in_sync();
        for voter in group.voters().into_iter().filter(|voter| in_sync.contains(voter)) {
            if self.status_of(voter).await.is_ok_and(|status| status.problems.blocking.is_empty()) {
                return transfer(&group, voter).await;
            }
        }
    }

    /// Before a shutdown: transfers the leadership of all groups, and accepts no leadership from now on.
    pub async fn stop_leading(&self) {
        self.stopping.store(true, Ordering::Relaxed);
        let led = self.all().into_iter().filter(|group| group.leads()).map(|group| self.give_up_leadership(group.id));
        futures_util::future::join_all(led).await;
    }

    pub fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Relaxed)
    }

    async fn ready_voter(&self, group: &Group) -> Option<u64> {
        for voter in group.voters().into_iter().filter(|voter| *voter != self.context.node) {
            if self.is_ready_to_lead(group, voter).await {
                return Some(voter);
            }
        }
        None
    }

    async fn is_ready_to_lead(&self, group: &Group, voter: u64) -> bool {
        if !group.in_sync().contains(&voter) {
            return false;
        }
        let called = call_peer(self.context.transport.as_ref(), voter, group.id, &Request::AcceptsLeadership);
        matches!(tokio::time::timeout(CALL_TIMEOUT, called).await, Ok(Ok(Response::AcceptsLeadership(true))))
    }

    pub(super) fn accepts_leadership(&self, group: &Group) -> bool {
        let is_fit = !self.is_stopping() && self.health().unfit.is_none();
        is_fit && group.is_electable() && group.running().is_ok() && !group.has_backlog()
    }
}

impl Group {
    /// Sets whether this replica may start elections. It never may in two cases:
    ///
    /// - Its log repeats the deleted one. This node may have been the only voter once, and would elect itself when it receives that
    ///   old entry.
    /// - It transfers its leadership. If the new leader is slow, openraft would elect this node again, although it may be about to stop.
    pub(super) fn set_candidate(&self, candidate: bool) {
        let is_transferring = self.transfer.try_lock().is_err();
        let candidate = candidate && !is_transferring && !self.repeats_deleted_log();
        // Each call of `elect` wakes the replica's task, and the control loop comes here ten times a second.
        if candidate != self.is_candidate() {
            self.raft().runtime_config().elect(candidate);
        }
    }

    fn is_candidate(&self) -> bool {
        self.raft().runtime_config().is_elect_enabled()
    }

    pub(super) fn is_electable(&self) -> bool {
        !self.shared.unelectable.load(Ordering::Relaxed)
    }

    /// Whether this replica has yet to apply many committed entries. As a leader, it would answer no call until then. Its own leader
    /// cannot see that, since a replica stores entries much faster than it applies them.
    fn has_backlog(&self) -> bool {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let index = |log: Option<LogId>| log.map_or(0, |log| log.index());
        index(metrics.local_committed).saturating_sub(index(metrics.last_applied)) > LAG_ENTRIES_MAX
    }

    /// The other members that answer heartbeats and have almost the whole log. Empty if this replica does not lead.
    pub(super) fn in_sync(&self) -> BTreeSet<u64> {
        let metrics = self.raft().metrics();
        let follows = |member: &u64| {
            let metrics = metrics.borrow_watched();
            let answered_at = metrics.heartbeat.as_ref().and_then(|times| times.get(member)?.as_ref());
            // A short log says nothing about the size of the snapshot that a new member is still receiving.
            let has_entries = metrics.replication.as_ref().and_then(|matching| *matching.get(member)?).is_some();
            has_entries && answered_at.is_some_and(|at| openraft::Instant::elapsed(&**at) <= SILENCE_MAX)
        };
        let lag = self.lag().into_iter();
        lag.filter(|(member, lag)| *lag <= LAG_ENTRIES_MAX && follows(member)).map(|(member, _)| member).collect()
    }

    /// How many log entries each other member lacks. Empty if this replica does not lead.
    pub(super) fn lag(&self) -> BTreeMap<u64, u64> {
        let metrics = self.raft().metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let lag = |matching: &Option<LogId>| last.saturating_sub(matching.as_ref().map_or(0, LogId::index));
        let others = metrics.replication.iter().flatten().filter(|(member, _)| **member != metrics.id);
        others.map(|(member, matching)| (*member, lag(matching))).collect()
    }
}

/// Asks the new leader again if it does not lead soon. Openraft's new leader gives up if it cannot flush the last entries in time, and
/// this node accepts no more writes.
async fn transfer(group: &Group, to: u64) {
    let running = group.transfer.lock().await;
    if !group.leads() {
        return;
    }
    tracing::info!(group = %name(group.id), to, "transferring leadership");
    let was_candidate = group.is_candidate();
    group.set_candidate(false);
    group.shared.followers.need_all_for(TRANSFER_TIMEOUT);
    // These heartbeats carry the commit that may still wait for the next append. If this node then stops, the others have applied what
    // it has answered. They notice the loss of a write only if they have applied it (`divergence`).
    drop(tokio::time::timeout(COMMIT_WAIT, group.raft().get_read_linearizer(ReadPolicy::ReadIndex)).await);
    let transferred = async {
        while group.leads() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let ask = async {
        loop {
            if let Err(e) = group.raft().trigger().transfer_leader(to).await {
                return tracing::warn!(group = %name(group.id), to, reason = %e, "cannot transfer leadership");
            }
            tokio::time::sleep(TRANSFER_RETRY).await;
        }
    };
    tokio::select! {
        biased;
        () = transferred => {}
        () = ask => {}
        () = tokio::time::sleep(TRANSFER_TIMEOUT) => {}
    }
    drop(running);
    group.set_candidate(was_candidate);
}
