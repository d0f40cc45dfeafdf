//! Log entries.

use std::ops::Range;

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::catalog::CatalogCommand;
use crate::codec::{self, DecodeError};
use crate::feature_level::FeatureLevels;
use crate::refusal::Refusal;
use crate::reply::Reply;
use crate::shard::ShardCommand;

/// One entry of a group's Raft log. Nothing else may influence the group's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The feature level of the cluster, as the leader knows it. It determines the rules for this entry. The first field, so
    /// that older releases can read it.
    pub level: u32,
    /// The leader's clock at the proposal. `apply` takes the later of this and the group's clock (CLOCK-ONE).
    pub at: Timestamp,
    /// The node that proposed the entry.
    pub origin: u64,
    pub command: Command,
}

impl Entry {
    /// An error names the release that can read the entry, if this one is too old.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        codec::decode(bytes).map_err(|error| match codec::decode_first(bytes) {
            Ok(level) => FeatureLevels::SERVED.check_data(level, "this node").err().map_or(error, DecodeError),
            Err(_) => error,
        })
    }
}

/// A command for one kind of group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Catalog(CatalogCommand),
    Shard(ShardCommand),
    /// Makes each replica of any group compute a digest of its state as of this entry, for comparison. It changes nothing.
    ComputeDigest,
    /// Makes `rows` the only rows in `keys`, in any group. Only the migration from format 1 writes it.
    ReplaceRows {
        keys: Range<Vec<u8>>,
        rows: Vec<StateRow>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateRow {
    #[serde(with = "serde_bytes")]
    pub key: Vec<u8>,
    #[serde(with = "serde_bytes")]
    pub value: Vec<u8>,
}

/// Names a Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GroupId {
    Catalog,
    Shard(u16),
}

/// The result of a command, the same on every replica.
pub type Outcome = Result<Reply, Refusal>;
