//! Recovery after the permanent loss of a majority (`quorate cluster recover`, ADR 0033): a stopped node becomes the
//! only voter of all groups. It copies groups that it does not have from other data folders. Afterwards, `cluster::recovery`
//! removes the other nodes from the catalog.
//!
//! A new entry at the end of each log makes the node the only member, in a term after any that it voted in. All earlier
//! entries of the log then count as committed. Some may not have been, but nobody was told their outcome.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use openraft::storage::RaftLogStorage as _;
use openraft::{EntryPayload, RaftLogReader as _};
use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Engine, EngineError, Table};
use quorate_proto::{FeatureLevels, GroupId, codec};
use quorate_statemachine::catalog::read::{NodeRow, nodes, placement, shards};
use quorate_statemachine::store::Fatal;

use super::consistency_check::corruption;
use super::log_store::LogStore;
use super::open::{OpenError, StoreInfo};
use super::replica_cleanup::read_log_end;
use super::state_rows::{AppliedState, StateRows};
use super::stored::{self, LogEntry, Members, Payload, Vote};
use super::type_config::{LogId, name};

/// Number of rows to copy at once.
const COPY_ROWS: usize = 100;

/// The replica of a group on a stopped node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredReplica {
    /// The voters that the replica knows.
    pub voters: BTreeSet<u64>,
    /// Term and index of its last log entry.
    pub last: (u64, u64),
    /// The leader of this entry. Within a term, it counts before the index.
    pub last_leader: u64,
}

/// Reads the replicas of a stopped node. Includes the cluster's other groups, without a replica.
pub async fn stored_replicas(engine: &Arc<dyn Engine>) -> Result<BTreeMap<GroupId, Option<StoredReplica>>, OpenError> {
    let store = StoreInfo::read(engine.as_ref(), FeatureLevels::SERVED)?;
    let store = store.ok_or_else(|| OpenError::Damaged("the data folder is empty".to_owned()))?;
    let shards = catalog(engine.as_ref()).and_then(|state| shards(&state)).map_err(|e| OpenError::Damaged(e.0))?;
    let mut replicas = BTreeMap::new();
    for group in std::iter::once(GroupId::Catalog).chain((0..shards.unwrap_or(store.shards)).map(GroupId::Shard)) {
        let damaged = |why: String| OpenError::Damaged(format!("{}: {why}", name(group)));
        if let Some(why) = corruption(engine.as_ref(), group)? {
            return Err(damaged(why));
        }
        let replica = match last_log_id(engine, group).await.map_err(damaged)? {
            Some(last) => {
                let stored::LogId { term, leader: last_leader, index } = last.into();
                if term == 0 && read_log_end(engine.as_ref(), MetaKey::MigratedLog(group))?.is_some() {
                    let why = "the node has only a part of the leader's migrated rows; use a copy of the folder from before the upgrade";
                    return Err(damaged(why.to_owned()));
                }
                Some(StoredReplica {
                    voters: voters(engine, group).await.map_err(damaged)?,
                    last: (term, index),
                    last_leader,
                })
            }
            None => None,
        };
        replicas.insert(group, replica);
    }
    Ok(replicas)
}

/// Replaces a group's replica with that of another stopped node. If this is interrupted, it can be repeated: the log is copied
/// last, so the replica is older than the other one until the end.
pub fn copy_replica(from: &dyn Engine, to: &dyn Engine, group: GroupId) -> Result<(), EngineError> {
    let meta = [
        MetaKey::Vote(group),
        MetaKey::Purged(group),
        MetaKey::Applied(group),
        MetaKey::Corrupt(group),
        MetaKey::DeletedLog(group),
        MetaKey::MigratedLog(group),
        MetaKey::FirstEntries(group),
        MetaKey::TermMarks(group),
    ];
    let (log, state) = (keys::log_range(group, 0, None), keys::generations(group, 0, None));
    let mut deletions = Batch::default();
    for key in meta {
        deletions.delete(Table::Meta, key.encode());
    }
    deletions.delete_range(Table::Log, log.clone());
    deletions.delete_range(Table::State, state.clone());
    to.write(deletions)?;
    copy_rows(from, to, Table::State, state)?;
    let mut batch = Batch::default();
    for key in meta {
        if let Some(value) = from.get(Table::Meta, &key.encode())? {
            batch.put(Table::Meta, key.encode(), value);
        }
    }
    to.write(batch)?;
    copy_rows(from, to, Table::Log, log)
}

fn copy_rows(from: &dyn Engine, to: &dyn Engine, table: Table, mut range: Range<Vec<u8>>) -> Result<(), EngineError> {
    loop {
        let rows = from.scan(table, range.clone(), false, COPY_ROWS)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        // The first key after the last one.
        range.start = [last.as_slice(), &[0]].concat();
        let mut batch = Batch::default();
        for (key, value) in rows {
            batch.put(table, key, value);
        }
        to.write(batch)?;
    }
}

pub fn known_nodes(engine: &dyn Engine) -> Result<Vec<(u64, NodeRow)>, Fatal> {
    nodes(&catalog(engine)?)
}

/// The nodes of each shard's replicas in the catalog of a stopped node.
pub fn known_placement(engine: &dyn Engine) -> Result<BTreeMap<u16, BTreeSet<u64>>, Fatal> {
    placement(&catalog(engine)?)
}

fn catalog(engine: &dyn Engine) -> Result<StateRows, Fatal> {
    Ok(StateRows::current(engine.view()?, GroupId::Catalog)?.0)
}

async fn last_log_id(engine: &Arc<dyn Engine>, group: GroupId) -> Result<Option<LogId>, String> {
    let applied = AppliedState::read(engine.as_ref(), group).map_err(|e| e.to_string())?.last_log_id;
    let log = LogStore::new(Arc::clone(engine), group).get_log_state().await.map_err(|e| e.to_string())?;
    Ok(log.last_log_id.max(applied))
}

async fn voters(engine: &Arc<dyn Engine>, group: GroupId) -> Result<BTreeSet<u64>, String> {
    let applied = AppliedState::read(engine.as_ref(), group).map_err(|e| e.to_string())?;
    let mut membership = applied.membership.membership().clone();
    let from = applied.last_log_id.map_or(0, |last| last.index() + 1);
    let entries = LogStore::new(Arc::clone(engine), group).try_get_log_entries(from..).await;
    for entry in entries.map_err(|e| e.to_string())? {
        if let EntryPayload::Membership(later) = entry.payload {
            membership = later;
        }
    }
    Ok(membership.voter_ids().collect())
}

/// Makes `node` the only voter of these groups, and adds the changes to `batch`. A group without a log starts empty:
/// its data is lost.
pub async fn force_single_voter(
    engine: &Arc<dyn Engine>,
    node: u64,
    groups: impl IntoIterator<Item = GroupId>,
    batch: &mut Batch,
) -> Result<(), OpenError> {
    batch.delete(Table::Meta, MetaKey::Diverged.encode());
    for group in groups {
        let damaged = |why: String| OpenError::Damaged(format!("{}: {why}", name(group)));
        let last = last_log_id(engine, group).await.map_err(damaged)?;
        let vote = LogStore::new(Arc::clone(engine), group).read_vote().await.map_err(|e| damaged(e.to_string()))?;
        let last_term = last.as_ref().map_or(0, |last| last.committed_leader_id().term);
        let term = vote.map_or(0, |vote| vote.leader_id.term).max(last_term) + 1;
        let members = Members { voters: vec![[node].into()], nodes: [node].into() };
        let log_id = stored::LogId { term, leader: node, index: last.map_or(0, |last| last.index() + 1) };
        let (key, value) = LogEntry { log_id, payload: Payload::Membership(members) }.to_row(group);
        batch.put(Table::Log, key, value);
        batch.put(
            Table::Meta,
            MetaKey::Vote(group).encode(),
            codec::encode(&Vote { term, leader: node, committed: false }),
        );
        batch.delete(Table::Meta, MetaKey::DeletedLog(group).encode());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use quorate_env::engine::EngineRead as _;
    use quorate_env::engine::memory::Memory;

    use super::*;

    #[test]
    fn a_copy_keeps_no_mark_of_the_replica_that_it_replaces() -> Result<(), EngineError> {
        let (replaced, other) = (GroupId::Shard(0), GroupId::Shard(1));
        let marks = |group| [MetaKey::Corrupt(group), MetaKey::Purged(group), MetaKey::DeletedLog(group)];
        let mut batch = Batch::default();
        for key in marks(replaced).into_iter().chain(marks(other)) {
            batch.put(Table::Meta, key.encode(), vec![1]);
        }
        let to = Memory::new();
        to.write(batch)?;
        copy_replica(&Memory::new(), &to, replaced)?;
        for (group, expected) in [(replaced, None), (other, Some(vec![1]))] {
            for key in marks(group) {
                assert_eq!(to.get(Table::Meta, &key.encode())?, expected);
            }
        }
        Ok(())
    }

    #[test]
    fn a_copy_keeps_no_entry_or_row_of_the_replica_that_it_replaces() -> Result<(), EngineError> {
        let (replaced, other) = (GroupId::Shard(0), GroupId::Shard(1));
        let rows = |group| [(Table::Log, keys::log(group, 7)), (Table::State, keys::state_prefix(group, 3))];
        let mut batch = Batch::default();
        for (table, key) in rows(replaced).into_iter().chain(rows(other)) {
            batch.put(table, key, vec![1]);
        }
        let to = Memory::new();
        to.write(batch)?;
        copy_replica(&Memory::new(), &to, replaced)?;
        for (group, expected) in [(replaced, None), (other, Some(vec![1]))] {
            for (table, key) in rows(group) {
                assert_eq!(to.get(table, &key)?, expected);
            }
        }
        Ok(())
    }
}
