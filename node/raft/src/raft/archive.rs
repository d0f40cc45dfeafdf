//! What a backup reads from the groups (`docs/contributors/adr/backup-and-recovery.md`).

use std::sync::Arc;
use std::sync::atomic::Ordering;

use openraft::entry::RaftEntry as _;
use openraft::{EntryPayload, RaftLogReader as _};
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, EngineError, Table, flush};
use quorate_proto::GroupId;
use serde::{Deserialize, Serialize};

use super::groups::RaftGroups;
use super::log_store::LogStore;
use super::message::{LeaderResponse, Request, Response};
use super::transport::call_peer;
use super::type_config::name;
use crate::groups::{GroupState, Unavailable};

/// A committed log entry. Its form never changes, so that later releases can read old backups.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchivedEntry {
    pub term: u64,
    /// An encoded [`Entry`](quorate_proto::Entry). `None`: the entry changes no rows.
    #[serde(with = "serde_bytes")]
    pub content: Option<Vec<u8>>,
}

/// The state of a group as of one log entry.
#[derive(Clone)]
pub struct StateAtEntry {
    pub rows: GroupState,
    pub term: u64,
    pub index: u64,
}

impl RaftGroups {
    /// The state of a group that this node leads. It contains every write that was answered before this call, on any node.
    pub async fn confirmed_state(&self, id: GroupId) -> Result<StateAtEntry, Unavailable> {
        let group = self.group(id)?;
        let not_leader = || Unavailable(format!("this node does not lead {} any more", name(id)));
        let confirmed = async {
            let LeaderResponse::ReadIndex(confirmed) = group.read_index(&self.clock).await else {
                return Err(not_leader().0);
            };
            group.view_with(self.context.engine.as_ref(), confirmed.log_id.into()).await
        };
        self.in_time(id, confirmed).await?;
        let (rows, last) = group.view(self.context.engine.as_ref()).map_err(Unavailable)?;
        let (last, at) = (last.ok_or_else(not_leader)?, group.clock(&rows).map_err(Unavailable)?);
        let rows = GroupState::new(Arc::new(rows), at);
        Ok(StateAtEntry { rows, term: last.committed_leader_id().term, index: last.index() })
    }

    /// The entries of a group from `first` to `last`, which must be applied. Ends after about `bytes_max` bytes. `None` if the
    /// log does not have them any more.
    pub async fn archived_entries(
        &self,
        group: GroupId,
        (first, last): (u64, u64),
        bytes_max: usize,
    ) -> Result<Option<Vec<ArchivedEntry>>, Unavailable> {
        let mut log = LogStore::new(Arc::clone(&self.context.engine), group);
        let (mut entries, mut bytes, mut next) = (Vec::new(), 0, first);
        while next <= last && bytes < bytes_max {
            let read = log.limited_get_log_entries(next, last + 1).await.map_err(|e| Unavailable(e.to_string()))?;
            if read.first().is_none_or(|entry| entry.index() != next) {
                return Ok(None);
            }
            for entry in read {
                let content = match &entry.payload {
                    EntryPayload::Normal(proposal) => Some(proposal.encoded().to_vec()),
                    EntryPayload::Blank | EntryPayload::Membership(_) => None,
                };
                bytes += content.as_ref().map_or(0, Vec::len);
                entries.push(ArchivedEntry { term: entry.log_id().committed_leader_id().term, content });
                next += 1;
            }
            tokio::task::yield_now().await;
        }
        Ok(Some(entries))
    }

    /// Keeps log entries from `first` on until the next call, although Raft does not need them any more. 0: keeps none.
    pub fn keep_log_from(&self, group: GroupId, first: u64) {
        if let Ok(group) = self.group(group) {
            group.shared.needed_entry.store(first, Ordering::Relaxed);
        }
    }

    /// Bytes that this node has written to the log of a group since it started.
    pub fn log_bytes(&self, group: GroupId) -> u64 {
        self.group(group).map_or(0, |group| group.shared.log_bytes.load(Ordering::Relaxed))
    }

    /// Returns when an operator wants a backup now. Only one task may call this.
    pub async fn backup_requested(&self) {
        self.backup_requested.notified().await;
    }

    /// Makes all nodes store what they lead now. Unreachable nodes do it at their next interval.
    pub async fn request_backup(&self, nodes: impl IntoIterator<Item = u64>) {
        self.backup_requested.notify_one();
        let others = nodes.into_iter().filter(|node| *node != self.context.node);
        futures_util::future::join_all(others.map(async |node| {
            let called = call_peer(self.context.transport.as_ref(), node, GroupId::Catalog, &Request::BackUp);
            let answer = self.in_time(GroupId::Catalog, async { called.await.map_err(|e| e.to_string()) }).await;
            if !matches!(answer, Ok(Response::Done)) {
                tracing::warn!(node, "the node did not answer a request to back up its groups now");
            }
        }))
        .await;
    }

    /// A random id of this data folder, for the backups of a single node. Creates it if there is none.
    pub async fn data_folder_id(&self) -> Result<[u8; 16], EngineError> {
        let (engine, key) = (self.context.engine.as_ref(), MetaKey::DataFolder.encode());
        if let Some(id) = engine.get(Table::Meta, &key)?.and_then(|id| id.try_into().ok()) {
            return Ok(id);
        }
        let mut id = [0; 16];
        quorate_env::random::fill(&mut id).map_err(EngineError::Failed)?;
        let mut batch = Batch::default();
        batch.put(Table::Meta, key, id.to_vec());
        engine.write(batch)?;
        flush(engine).await?;
        Ok(id)
    }
}
