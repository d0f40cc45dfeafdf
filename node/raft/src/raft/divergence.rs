//! Stops a node that has committed entries which its leader lacks, before they are overwritten.
//!
//! Raft rules this out. But a node with an older copy of its data folder can elect a leader together with a node that was away. Then
//! the third node has the only copy of acknowledged writes. It notices that when the leader sends an entry of a later term at an index
//! that it has already applied.

use std::sync::PoisonError;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::RPCTypes;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::entry::RaftEntry as _;
use openraft::raft::AppendEntriesRequest;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::{GroupId, codec};

use super::consistency_check::stop_raft;
use super::group::Group;
use super::groups::RaftGroups;
use super::message::Request;
use super::network::{PeerClient, RpcError};
use super::state_machine::GroupShared;
use super::stored;
use super::type_config::{LogEntry, LogId, TypeConfig, Vote, name};

/// Maximum number of leaders whose first entry a replica remembers.
const LEADERS_MAX: usize = 64;

/// Whether no log can contain both ids.
fn contradict(one: LogId, other: LogId) -> bool {
    one.cmp(&other) != one.index().cmp(&other.index())
}

impl RaftGroups {
    /// Stops all replicas of this node if the leader's log contradicts an applied entry. Waits for nothing otherwise.
    pub(super) async fn check_divergence(&self, group: &Group, append: &AppendEntriesRequest<TypeConfig>) {
        let Some(applied) = group.raft().metrics().borrow_watched().last_applied else { return };
        let mut ids = append.prev_log_id.into_iter().chain(append.entries.iter().map(LogEntry::log_id));
        if !ids.any(|id| contradict(id, applied)) {
            return;
        }
        // A deposed leader may have entries that were never committed.
        if !group.raft().with_raft_state(|state| *state.vote_ref()).await.is_ok_and(|own| append.vote >= own) {
            return;
        }
        let leaders_end = append.last_log_id().max(append.leader_commit).map_or(0, |last| last.index());
        self.stop_diverged(group, append.vote, leaders_end).await;
    }

    /// Stops all replicas of this node for good. The leader with this vote has another history, which ends at `leaders_end`.
    pub(super) async fn stop_diverged(&self, group: &Group, vote: Vote, leaders_end: u64) {
        let own_end = group.raft().metrics().borrow_watched().last_log_index.unwrap_or_default();
        let longer = if own_end >= leaders_end { "this node's" } else { "the leader's" };
        let why = format!(
            "node {} leads {} without writes that were acknowledged up to entry {own_end}; probably a node was started with an older \
             copy of its data folder. This node has these writes: keep its data folder. The leader has {leaders_end} entries, so the \
             longer history is {longer}. Stop the clients, and see \"Lost writes\" in the guide",
            vote.leader_id.node_id,
            name(group.id),
        );
        tracing::error!(reason = why, "this node stops");
        let (groups, engine, mut batch) = (self.all(), self.context.engine.as_ref(), Batch::default());
        for group in &groups {
            drop(group.shared.fatal.set(why.clone()));
        }
        batch.put(Table::Meta, MetaKey::Diverged.encode(), why.into_bytes());
        let written = async { engine.write(batch).and(flush(engine).await) };
        if let Err(e) = written.await {
            tracing::error!(reason = %e, "cannot record why this node stops; copy its data folder before a restart");
        }
        join_all(groups.iter().map(|group| stop_raft(group))).await;
    }
}

impl RaftGroups {
    /// Whether this node has stopped with writes that the others lack.
    pub fn has_diverged(&self) -> bool {
        divergence(self.context.engine.as_ref()).is_ok_and(|why| why.is_some())
    }
}

/// Why the node must not start again, if it has stopped for this reason.
pub(super) fn divergence(engine: &dyn Engine) -> Result<Option<String>, EngineError> {
    Ok(engine.get(Table::Meta, &MetaKey::Diverged.encode())?.map(|why| String::from_utf8_lossy(&why).into_owned()))
}

impl PeerClient {
    /// A snapshot does not show where each term began. So its receiver gets these log ids first, each in an append without entries.
    pub(super) async fn send_first_entries(&self, vote: Vote, timeout: Duration) -> Result<(), RpcError> {
        let ids = self.shared.first_entries.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let append =
            |id| AppendEntriesRequest { vote, prev_log_id: Some(id), entries: Vec::new(), leader_commit: None }.into();
        let calls =
            ids.into_iter().map(|id| self.call(RPCTypes::AppendEntries, &Request::AppendEntries(append(id)), timeout));
        join_all(calls).await.into_iter().try_for_each(|response| response.map(drop))
    }
}

impl GroupShared {
    pub(super) fn load_first_entries(&self, engine: &dyn Engine, group: GroupId) -> Result<(), EngineError> {
        let row = engine.get(Table::Meta, &MetaKey::FirstEntries(group).encode())?;
        let ids = row.map(|row| codec::decode::<Vec<stored::LogId>>(&row)).transpose();
        let ids = ids.map_err(|e| EngineError::Failed(format!("the leaders of {} are damaged: {e}", name(group))))?;
        *self.first_entries.lock().unwrap_or_else(PoisonError::into_inner) =
            ids.into_iter().flatten().map(Into::into).collect();
        Ok(())
    }

    /// Remembers an applied entry if it is the first of its leader.
    pub(super) fn add_first_entry(&self, batch: &mut Batch, group: GroupId, previous: Option<LogId>, id: LogId) {
        if previous.is_some_and(|previous| previous.leader_id != id.leader_id) {
            let mut ids = self.first_entries.lock().unwrap_or_else(PoisonError::into_inner);
            if ids.len() >= LEADERS_MAX {
                ids.remove(0);
            }
            ids.push(id);
            let row: Vec<_> = ids.iter().copied().map(stored::LogId::from).collect();
            batch.put(Table::Meta, MetaKey::FirstEntries(group).encode(), codec::encode(&row));
        }
    }
}
