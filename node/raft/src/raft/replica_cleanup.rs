//! Deletes the log and the state of a replica after its shard has moved to other nodes (ADR 0023).
//!
//! The node may only delete them when it is no longer a member. It stops its Raft first, and then asks the leader for
//! the confirmed members. The order matters: openraft's leader fails if a follower that had entries reports an empty
//! log. So this replica must not report its log to anybody between the confirmation and the deletion. A leader that
//! adds the node later starts from the empty log.
//!
//! Two rows stay, because other removed replicas that do not know the new members may still ask for votes:
//!
//! - The vote, raised to that of the confirming leader: the replica follows no leader of an earlier term.
//! - The last log id ([`MetaKey::DeletedLog`]): a candidate with a shorter log gets no vote, as if the log still
//!   existed. This also applies to the node itself when it gets a new replica.

use std::sync::{Arc, PoisonError};

use openraft::RaftLogReader as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::storage::RaftLogStorage as _;
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Engine, EngineError, Table, flush};
use quorate_proto::{GroupId, codec};

use super::group::{Group, Replica};
use super::groups::RaftGroups;
use super::log_store::LogStore;
use super::membership::{CONFIRM_TIMEOUT, ConfirmedMembers};
use super::message::{LeaderRequest, LeaderResponse};
use super::open::open_replica;
use super::scrub::mark_deletion;
use super::state_rows::AppliedState;
use super::stored;
use super::type_config::{LogId, Vote, name};
use super::wire::VoteRequest;

impl RaftGroups {
    /// Deletes the log and the state of a group if this node should have no replica and is not a member.
    pub async fn delete_replica(&self, group: GroupId) {
        let Ok(group) = self.group(group) else { return };
        if group.has_unwanted_replica(self.context.node)
            && let Err(why) = self.delete_if_removed(&group).await
        {
            // The control loop tries again.
            tracing::debug!(group = %name(group.id), reason = why, "cannot delete a removed replica yet");
        }
    }

    async fn delete_if_removed(&self, group: &Group) -> Result<(), String> {
        // A first check while Raft runs: stopping a member would disturb the group.
        if self.is_stopping() || self.is_needed(group, &self.confirmed_members(group).await?) {
            return Ok(());
        }
        group.incoming_snapshot.refuse();
        drop(group.raft().shutdown().await);
        group.state_machine().stop_writes();
        // When openraft starts, it installs the current snapshot. That must not be the old state.
        group.shared.drop_views();
        let deleted = self.delete_stopped(group).await;
        match open_replica(&self.context, group.id, &group.shared).await {
            Ok(replica) => group.restart(replica),
            Err(why) => {
                tracing::error!(group = %name(group.id), reason = why, "cannot restart a replica after its deletion");
                drop(group.shared.fatal.set(format!("{} cannot be opened again: {why}", name(group.id))));
            }
        }
        if deleted? {
            tracing::info!(group = %name(group.id), "deleted a removed replica");
        }
        Ok(())
    }

    /// Returns whether it deleted the replica.
    async fn delete_stopped(&self, group: &Group) -> Result<bool, String> {
        let confirmed = self.confirmed_members(group).await?;
        if self.is_needed(group, &confirmed) {
            return Ok(false);
        }
        let engine = &self.context.engine;
        let mut log = LogStore::new(Arc::clone(engine), group.id);
        let leader_vote = Vote::from(confirmed.leader_vote);
        let own_vote = log.read_vote().await.map_err(|e| e.to_string())?.filter(|own| *own > leader_vote);
        let vote = own_vote.unwrap_or(leader_vote);
        let applied = AppliedState::read(engine.as_ref(), group.id).map_err(|e| e.to_string())?.last_log_id;
        let last = log.get_log_state().await.map_err(|e| e.to_string())?.last_log_id;
        let deleted_log = last.max(applied).max(group.deleted_log());
        let mut batch = Batch::default();
        batch.put(Table::Meta, MetaKey::Vote(group.id).encode(), codec::encode(&stored::Vote::from(vote)));
        batch.put(
            Table::Meta,
            MetaKey::DeletedLog(group.id).encode(),
            codec::encode(&deleted_log.map(stored::LogId::from)),
        );
        batch.delete(Table::Meta, MetaKey::Purged(group.id).encode());
        batch.delete(Table::Meta, MetaKey::Applied(group.id).encode());
        batch.delete(Table::Meta, MetaKey::FirstEntries(group.id).encode());
        // A later deletion of a run does not reach this node.
        mark_deletion(&mut batch, group.id, deleted_log.map_or(0, |last| last.index()) + 1);
        batch.delete_range(Table::Log, keys::log_range(group.id, 0, None));
        batch.delete_range(Table::State, keys::generations(group.id, 0, None));
        *group.deleted_log.lock().unwrap_or_else(PoisonError::into_inner) = deleted_log;
        engine.write(batch).map_err(|e| e.to_string())?;
        flush(engine.as_ref()).await.map_err(|e| e.to_string())?;
        Ok(true)
    }

    fn is_needed(&self, group: &Group, confirmed: &ConfirmedMembers) -> bool {
        group.is_host(self.context.node) || confirmed.members.contains(&self.context.node)
    }

    async fn confirmed_members(&self, group: &Group) -> Result<ConfirmedMembers, String> {
        let asked = tokio::time::timeout(CONFIRM_TIMEOUT, self.call_leader(group, LeaderRequest::Members)).await;
        match asked {
            Ok(Ok(LeaderResponse::Members(confirmed))) => Ok(confirmed),
            Ok(_) | Err(_) => Err("no leader confirms the members".to_owned()),
        }
    }
}

impl Group {
    fn has_unwanted_replica(&self, node: u64) -> bool {
        let raft = self.raft();
        let has_entries = {
            let metrics = raft.metrics();
            let metrics = metrics.borrow_watched();
            metrics.last_log_index.is_some() || metrics.last_applied.is_some()
        };
        has_entries && !self.is_host(node) && !self.leads() && self.running().is_ok()
    }

    fn restart(&self, replica: Replica) {
        *self.replica.write().unwrap_or_else(PoisonError::into_inner) = replica;
        self.set_candidate(true);
        self.incoming_snapshot.accept();
    }

    pub(super) fn repeats_deleted_log(&self) -> bool {
        self.raft().metrics().borrow_watched().last_applied < self.deleted_log()
    }

    /// Whether a candidate has all entries of the deleted log. Otherwise it gets no vote: this replica may have
    /// acknowledged the missing entries.
    pub(super) fn covers_deleted_log(&self, candidate: &VoteRequest) -> bool {
        candidate.last_log_id.map(LogId::from) >= self.deleted_log().max(self.migrated_log)
    }

    fn deleted_log(&self) -> Option<LogId> {
        *self.deleted_log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Reads [`MetaKey::DeletedLog`] or [`MetaKey::MigratedLog`].
pub(super) fn read_log_end(engine: &dyn Engine, key: MetaKey) -> Result<Option<LogId>, EngineError> {
    let Some(bytes) = engine.get(Table::Meta, &key.encode())? else { return Ok(None) };
    let end: Option<stored::LogId> =
        codec::decode(&bytes).map_err(|e| EngineError::Failed(format!("the row {key:?} is damaged: {e}")))?;
    Ok(end.map(Into::into))
}
