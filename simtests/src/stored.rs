//! Reads the rows that Raft stores. These types repeat those of `node/raft/src/raft/stored.rs`, whose bytes never change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use quorate_env::engine::keys::{self, MetaKey};
use quorate_env::engine::{Batch, Change, EngineRead as _, Table};
use quorate_proto::{GroupId, codec};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::ports::rows::{Rows, View};
use crate::shared::Shared;

/// A log row starts with a checksum of this length.
const CHECKSUM_BYTES: usize = 4;
/// A state key starts with the group and the generation of its state.
const STATE_PREFIX_BYTES: usize = 6;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Leader {
    pub term: u64,
    pub node: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct LogId {
    pub leader: Leader,
    pub index: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Vote {
    pub leader: Leader,
    is_granted: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Members {
    /// Two sets during a change of the voters, otherwise one.
    pub voters: Vec<BTreeSet<u64>>,
    /// Voters and learners.
    pub nodes: BTreeSet<u64>,
}

impl Members {
    pub fn has_majority(&self, counts: impl Fn(u64) -> bool) -> bool {
        self.voters.iter().all(|voters| voters.iter().filter(|voter| counts(**voter)).count() * 2 > voters.len())
    }

    pub fn has_voter(&self, node: u64) -> bool {
        self.voters.iter().any(|voters| voters.contains(&node))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
pub struct Applied {
    pub last: Option<LogId>,
    /// The entry that set the members.
    pub members_since: Option<LogId>,
    pub members: Members,
    _generation: u32,
}

#[derive(Deserialize)]
pub struct LogEntry {
    pub id: LogId,
    pub payload: Payload,
}

#[derive(Clone, PartialEq, Eq, Deserialize)]
pub enum Payload {
    Blank,
    /// An encoded [`quorate_proto::Entry`].
    Normal(Vec<u8>),
    Membership(Members),
}

impl LogEntry {
    pub fn decode(row: &[u8]) -> Self {
        decode(&row[CHECKSUM_BYTES..])
    }
}

pub fn decode<T: DeserializeOwned>(row: &[u8]) -> T {
    codec::decode(row).expect("a row of this type")
}

/// Each key starts with its group.
pub fn group_of(key: &[u8]) -> GroupId {
    u16::from_be_bytes([key[0], key[1]]).checked_sub(1).map_or(GroupId::Catalog, GroupId::Shard)
}

/// A batch on its way to the store of a node.
pub struct Step<'a> {
    pub node: u64,
    pub batch: &'a Batch,
    /// The store, still without the batch.
    pub rows: &'a Arc<Shared<Rows>>,
    /// The changes before the batch that `rows` lacks.
    pub buffered: &'a BufferedRows,
}

/// `None` for a deleted row.
pub type BufferedRows = BTreeMap<(Table, Vec<u8>), Option<Vec<u8>>>;

/// A row of a group's state that a batch writes or deletes.
pub struct StateChange<'a> {
    /// The key of the state machine.
    pub key: &'a [u8],
    pub value: Option<&'a [u8]>,
    stored_key: &'a [u8],
}

impl Step<'_> {
    pub fn meta<T: DeserializeOwned>(&self, key: MetaKey) -> Option<T> {
        self.row(&(Table::Meta, key.encode()))
    }

    fn row<T: DeserializeOwned>(&self, place: &(Table, Vec<u8>)) -> Option<T> {
        match self.buffered.get(place) {
            Some(row) => row.as_deref().map(decode),
            None => self.rows.with(|rows| rows.latest(place.0, &place.1).map(|row| decode(row))),
        }
    }

    pub fn applied(&self, group: GroupId) -> Option<LogId> {
        self.meta::<Applied>(MetaKey::Applied(group))?.last
    }

    pub fn log_id(&self, group: GroupId, index: u64) -> Option<LogId> {
        self.rows.with(|rows| {
            codec::decode_first(&rows.latest(Table::Log, &keys::log(group, index))?[CHECKSUM_BYTES..]).ok()
        })
    }

    /// The first stored entry at or after an index.
    pub fn first_log_id_from(&self, group: GroupId, index: u64) -> Option<LogId> {
        let store = View { rows: Arc::clone(self.rows), batches: u64::MAX };
        let rows = store.scan(Table::Log, keys::log_range(group, index, None), false, 1).expect("a readable log");
        rows.first().map(|(_, row)| LogEntry::decode(row).id)
    }

    pub fn state_changes(&self) -> impl Iterator<Item = StateChange<'_>> {
        self.batch.0.iter().filter_map(|change| {
            let (stored_key, value) = match change {
                Change::Put(Table::State, key, value) => (key, Some(value.as_slice())),
                Change::Insert(key) => (key, Some(&[][..])),
                Change::Delete(Table::State, key) => (key, None),
                Change::Put(..) | Change::Delete(..) | Change::DeleteRange(..) => return None,
            };
            Some(StateChange { key: &stored_key[STATE_PREFIX_BYTES..], value, stored_key })
        })
    }

    /// The row that a change replaces.
    pub fn before<T: DeserializeOwned>(&self, change: &StateChange) -> Option<T> {
        self.beside(change, change.key)
    }

    /// Another row of the same state, before the batch.
    pub fn beside<T: DeserializeOwned>(&self, change: &StateChange, key: &[u8]) -> Option<T> {
        self.row(&(Table::State, [&change.stored_key[..STATE_PREFIX_BYTES], key].concat()))
    }
}
