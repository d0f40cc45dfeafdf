//! What nodes tell each other to create a cluster, or to join one.

use std::collections::BTreeMap;

use quorate_proto::catalog::Node;
use quorate_proto::{Code, FeatureLevels, Refusal};
use serde::{Deserialize, Serialize};

/// Random id of a data folder. A node with an emptied data folder gets a new one.
pub type InstanceId = [u8; 16];

/// A new cluster, until all of its nodes have accepted it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterProposal {
    /// The cluster's random id.
    pub cluster: [u8; 16],
    pub shards: u16,
    /// Number of replicas of each shard.
    pub replication_factor: u16,
    /// The nodes, sorted by address. The first is node 1.
    pub nodes: Vec<Node>,
}

impl ClusterProposal {
    pub fn node_number(&self, instance: &InstanceId) -> Option<u64> {
        let index = self.nodes.iter().position(|node| node.instance == *instance)?;
        u64::try_from(index).ok().and_then(|index| index.checked_add(1))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BootstrapStage {
    New,
    /// The node has accepted this proposal and cannot accept another.
    Accepted(ClusterProposal),
    Member {
        /// The cluster's id.
        cluster: [u8; 16],
        /// The node's number.
        node: u64,
    },
}

/// Sent to other nodes that ask.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeInfo {
    pub node: Node,
    /// Number of initial nodes (setting `cluster.bootstrap_expect`).
    pub expect: u16,
    pub shards: u16,
    /// Number of replicas of each shard.
    pub replication_factor: u16,
    pub levels: FeatureLevels,
    pub stage: BootstrapStage,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The cluster's random id.
    pub cluster: [u8; 16],
    /// This node's number.
    pub node: u64,
    pub shards: u16,
    /// Number of replicas of each shard.
    pub replication_factor: u16,
    /// Whether this is an initial node. The others joined later.
    pub is_initial: bool,
    /// The cluster's nodes at the time when this node became a member.
    pub nodes: BTreeMap<u64, Node>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinError {
    Refused(String),
    /// The outcome is unknown or the cluster was unavailable. The request can be repeated safely.
    Retry(String),
    /// The cluster has removed the node with this [`InstanceId`].
    Removed,
}

impl From<Refusal> for JoinError {
    fn from(Refusal { code, message, .. }: Refusal) -> Self {
        if code == Code::Retry { Self::Retry(message) } else { Self::Refused(message) }
    }
}
