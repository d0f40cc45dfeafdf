//! Messages that move the homes of request ids to added shards (`docs/contributors/adr/request-ids.md`).
//!
//! A *layout* says which shard is the home of each id. Its number is the number of shards that it uses. Layout 0 is that of feature
//! level 1: only the initial shards are homes, and ids that start with a run's id are not special.

use serde::{Deserialize, Serialize};

use crate::request::{IdHolder, ReservedRequest};

/// The catalog's row: all ids have reached their homes in the layout `from`, and move to those of the layout `to`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HomeMove {
    pub from: u16,
    /// Equal to `from` between moves.
    pub to: u16,
    /// The shards with lower numbers have handed over all their ids.
    pub done: u16,
}

impl HomeMove {
    pub fn settled(layout: u16) -> Self {
        Self { from: layout, to: layout, done: 0 }
    }

    pub fn is_settled(self) -> bool {
        self.from == self.to
    }

    /// The move that runs or is due in a cluster with this many shards. With one shard, all layouts are the same.
    pub fn pending(self, shards: u16) -> Option<Self> {
        if self.is_settled() { (shards > self.to.max(1)).then_some(Self { to: shards, ..self }) } else { Some(self) }
    }

    /// The number of shards that hand over ids.
    pub fn sources(self, initial: u16) -> u16 {
        self.from.max(initial)
    }
}

/// What a shard knows about the layouts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardHomes {
    /// The shard's own number.
    pub shard: u16,
    pub initial: u16,
    pub from: u16,
    /// Equal to `from` between moves.
    pub to: u16,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedId {
    pub org: String,
    pub request: String,
    pub holder: IdHolder,
}

/// The ids that leave a shard among its next rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeavingIds {
    /// Each with its new home.
    pub ids: Vec<(u16, MovedId)>,
    /// The key after these rows.
    pub until: Vec<u8>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum HomesCommand {
    /// Announces a move or its end. A shard never goes back to an earlier one.
    Set(ShardHomes),
    /// The shard stops being the home of the ids that leave it in the layout `to`. Deletes their reservations before the key
    /// `received`, which the new homes have stored. The reply has the next ones, or is `Done`.
    Send { to: u16, received: Option<Vec<u8>> },
    /// Makes the new home shard store these ids, except those that it has.
    Receive(Vec<MovedId>),
    /// Tells a former home shard that the current homes have freed these ids of deleted runs and files.
    ForgetFreed(Vec<ReservedRequest>),
}
