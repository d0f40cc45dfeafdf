//! The interface to the groups of the cluster. Servers use [`RaftGroups`](crate::raft::RaftGroups), and tests use
//! [`MemoryGroups`](crate::memory::MemoryGroups).
//!
//! To write, propose a command. To read a group with a replica on this node, get its state and call a read function of
//! the state machine. To read other groups, send a [`Query`](quorate_proto::Query) to a node that leads them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_proto::released_texts::SAME_CALL;
use quorate_proto::{Code, Command, GroupId, Outcome, Refusal, Reply};
use quorate_statemachine::layout::Layout;
use quorate_statemachine::shard::topics::Topic;
use quorate_statemachine::store::{Fatal, Read, Row};
use serde::{Deserialize, Serialize};

use crate::blocker::Authority;

/// Re-exported for implementations of [`Groups`].
pub use async_trait::async_trait;

/// The group did not answer in time. A proposed command may still take effect: the client repeats the call with the
/// same request id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unavailable(pub String);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shards {
    /// The number of initial shards. It never changes.
    pub initial: u16,
    /// Includes shards that were added later.
    pub total: u16,
}

impl Shards {
    pub fn groups(self) -> impl Iterator<Item = GroupId> {
        (0..self.total).map(GroupId::Shard)
    }
}

/// The home shard of a request id before the first move of homes: one of the initial shards.
pub fn home_shard(org: &str, request: &str, shards: Shards) -> u16 {
    Layout { initial: shards.initial, shards: 0 }.home(org, request)
}

/// The state of a group at one moment. Later writes do not change it.
#[derive(Clone)]
pub struct GroupState {
    rows: Arc<dyn Read + Send + Sync>,
    /// The time of this state by the group's clock (CLOCK-ONE).
    pub at: Timestamp,
}

impl GroupState {
    pub fn new(rows: Arc<dyn Read + Send + Sync>, at: Timestamp) -> Self {
        Self { rows, at }
    }
}

impl Read for GroupState {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.rows.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        self.rows.scan(range, reverse, limit)
    }
}

/// What has changed in a group since a log entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The last log entry with a change.
    pub index: u64,
    /// The topics that changed, or `None` if anything may have changed.
    pub topics: Option<BTreeSet<Topic>>,
}

/// The node that leads a group, as far as this node knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leader {
    Here,
    Node(u64),
    Unknown,
}

/// A node's latest votes for one leader. They confirm a read that began before they were collected. The default has no votes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witness {
    pub node: u64,
    /// The term of the vote in each group.
    pub terms: BTreeMap<GroupId, u64>,
}

/// The answer of a removed node to all calls.
pub const REMOVED: &str = "the node that you called was removed from the cluster; call another one";

/// The groups of a cluster, seen from one of its nodes.
#[async_trait]
pub trait Groups: Send + Sync + 'static {
    fn shards(&self) -> Shards;

    /// Whether the cluster uses the feature level of this release, as far as this node knows. Until then, nodes of the previous
    /// release may run, so send no command or message that they lack.
    fn is_upgraded(&self) -> bool {
        true
    }

    /// Whether the local replica has at least the level of the previous release. Below it, each read of the group fails.
    fn is_served(&self, _: GroupId) -> bool {
        true
    }

    /// Whether the cluster may act on other systems, as far as this node knows from its stores.
    fn authority(&self) -> Arc<Authority> {
        Arc::default()
    }

    /// Returns the outcome once a majority has stored the command and this group has applied it.
    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable>;

    /// The current state of a group with a replica on this node. The read is linearizable: the state contains every
    /// write that was answered before this call, on any node (READ-FRESH).
    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable>;

    /// Collects this node's votes for the node `leader`.
    fn witness(&self, _leader: u64) -> Witness {
        Witness::default()
    }

    /// Like [`Groups::state`], but the state may lack writes that were answered after the witness was collected. It needs no message if this
    /// node and the witness are a majority.
    async fn state_with_witness(&self, group: GroupId, _: &Witness) -> Result<GroupState, Unavailable> {
        self.state(group).await
    }

    /// A state of a group with a replica on this node that contains all answered writes of this node, but maybe not
    /// those of others. Cheaper than [`Groups::state`], since it needs no message to other nodes.
    async fn state_with_own_writes(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.state(group).await
    }

    /// A state of the catalog with all answered changes of versions and bindings. Other rows may be a second old. It rarely needs a message.
    async fn catalog_for_starts(&self) -> Result<GroupState, Unavailable> {
        self.state(GroupId::Catalog).await
    }

    /// Returns once [`Groups::catalog_for_starts`] has on every node what this one has read. [`Groups::propose`] does that by itself, so this is for
    /// a repeated request that finds its change done.
    async fn spread_catalog(&self) -> Result<(), Unavailable> {
        Ok(())
    }

    /// The state of the replica on this node. It needs no message to other nodes, and may be outdated.
    fn local_state(&self, _: GroupId) -> Result<GroupState, Unavailable> {
        Err(Unavailable("this node has no replica".to_owned()))
    }

    fn leads(&self, group: GroupId) -> bool {
        self.leader(group) == Leader::Here
    }

    /// Waits for changes after a log entry. Returns at once if `after` is `None`, or if this node no longer knows the changes
    /// since then.
    async fn changes(&self, _: GroupId, after: Option<u64>) -> Changes {
        if after.is_some() { std::future::pending().await } else { Changes { index: 0, topics: None } }
    }

    fn leader(&self, _: GroupId) -> Leader {
        Leader::Here
    }

    /// Returns once other nodes refuse this one because it was removed from the cluster. It never reaches a leader again.
    async fn removed(&self) {
        std::future::pending::<()>().await;
    }

    /// Remembers the leader of a group that another node has named.
    fn learn_leader(&self, _: GroupId, _: Option<u64>) {}

    /// Sends a request to the API of another node that leads `group`, and returns the response. Fails early if the
    /// group gets another leader.
    async fn send(&self, node: u64, _: GroupId, _: Vec<u8>) -> Result<Vec<u8>, NoAnswer> {
        Err(NoAnswer { why: format!("node {node} cannot be reached"), late: None })
    }

    /// Sends a request that changes nothing to a node.
    async fn ask(&self, node: u64, group: GroupId, request: Vec<u8>) -> Result<Vec<u8>, Unavailable> {
        self.send(node, group, request).await.map_err(|e| Unavailable(e.why))
    }
}

/// Why a request to another node has no response.
pub struct NoAnswer {
    pub why: String,
    /// The answer that may still arrive. `None` if the node does not execute the request.
    pub late: Option<LateAnswer>,
}

/// Returns `true` when the node has finished a request, and `false` if that stays unknown.
pub type LateAnswer = futures_util::future::BoxFuture<'static, bool>;

impl dyn Groups {
    /// Proposes a command of background work, for which a refusal is an error like any other.
    pub async fn change(&self, group: GroupId, command: Command) -> Result<Reply, String> {
        self.propose(group, command).await.map_err(|e| e.0)?.map_err(|refusal| refusal.message)
    }
}

/// Runs long work on a thread of its own, so that it does not block other tasks.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Unavailable> {
    quorate_env::task::spawn_blocking(work).await.map_err(|e| Unavailable(format!("a read failed: {e}")))
}

/// The outcome of the call is unknown. The client repeats it with the same request id (ERR-RETRY).
pub fn retry(why: &str) -> Refusal {
    Refusal::new(Code::Retry, format!("the server could not answer ({why}); send the same {SAME_CALL} again"))
}

impl From<Unavailable> for Refusal {
    fn from(e: Unavailable) -> Self {
        retry(&e.0)
    }
}
