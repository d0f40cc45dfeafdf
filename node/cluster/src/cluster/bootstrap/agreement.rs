//! How new nodes create a cluster together, exactly once (ADR 0014). Pure functions.
//!
//! Each new node publishes its [`NodeInfo`] and asks the other nodes for theirs. When the expected number of new nodes
//! is running, the node with the lowest address proposes a cluster of them, and the others accept. The cluster exists
//! once all of its nodes have accepted.
//!
//! A node saves its acceptance before other nodes can see it, and accepts only one proposal. So the same nodes can never create two
//! clusters. A node whose data folder was lost sees that the others already have a cluster.
//!
//! An address that does not answer may be a node of an existing cluster. So a node accepts only once all addresses in
//! its settings have answered. A node with a join token never accepts: the token belongs to an existing cluster.

pub(super) use crate::peers::{BootstrapStage, ClusterProposal, InstanceId, NodeInfo};

/// What the addresses in `cluster.join` answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Answers {
    pub nodes: Vec<NodeInfo>,
    /// The addresses that did not answer, and why.
    pub missing: Vec<(String, String)>,
    /// Whether one of the addresses leads to this node.
    pub includes_this: bool,
}

impl Answers {
    /// Explains which addresses did not answer, and why. Empty if all answered.
    fn explain_missing(&self) -> String {
        let missing = self.missing.iter().map(|(address, why)| format!("{address} does not answer ({why})"));
        missing.collect::<Vec<_>>().join(", ")
    }

    /// Whether `cluster.join` names all initial nodes, and this node is not among them.
    fn are_initial_nodes(&self, expect: u16) -> bool {
        !self.includes_this && self.nodes.len() + self.missing.len() >= usize::from(expect)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapStep {
    /// Ask the other nodes again later, for this reason.
    Wait(String),
    Accept(ClusterProposal),
    /// Create the cluster, since all nodes have accepted this proposal.
    Create(ClusterProposal),
    /// Join an existing cluster through one of its nodes at these addresses.
    Join(Vec<String>),
    /// Waiting cannot solve this problem.
    Fail(String),
}

/// The next step of this node. `new_cluster` is the id of the cluster that it may propose, or `None` if it has a join token.
pub fn next_step(this: &NodeInfo, others: &Answers, new_cluster: Option<[u8; 16]>) -> BootstrapStep {
    match &this.stage {
        BootstrapStage::New => join_or_accept(this, others, new_cluster),
        BootstrapStage::Accepted(proposal) => create_when_all_accepted(proposal, this, &others.nodes),
        BootstrapStage::Member { .. } => BootstrapStep::Fail("this node already belongs to a cluster".to_owned()),
    }
}

fn create_when_all_accepted(proposal: &ClusterProposal, this: &NodeInfo, others: &[NodeInfo]) -> BootstrapStep {
    let is_member =
        |node: &NodeInfo| matches!(node.stage, BootstrapStage::Member { cluster, .. } if cluster == proposal.cluster);
    let has_accepted =
        |node: &&NodeInfo| matches!(&node.stage, BootstrapStage::Accepted(accepted) if accepted == proposal);
    let accepted: Vec<_> =
        others.iter().chain([this]).filter(has_accepted).map(|accepted| accepted.node.instance).collect();
    let missing: Vec<_> = proposal.nodes.iter().filter(|node| !accepted.contains(&node.instance)).collect();
    // A node becomes a member only after it has seen that all have accepted.
    if missing.is_empty() || others.iter().any(is_member) {
        return BootstrapStep::Create(proposal.clone());
    }
    let missing: Vec<_> = missing.into_iter().map(|node| node.address.as_str()).collect();
    BootstrapStep::Wait(format!("waiting for these nodes to accept the new cluster: {}", missing.join(", ")))
}

fn join_or_accept(this: &NodeInfo, others: &Answers, new_cluster: Option<[u8; 16]>) -> BootstrapStep {
    let (nodes, missing) = (&others.nodes, others.explain_missing());
    let members = nodes.iter().filter(|other| matches!(other.stage, BootstrapStage::Member { .. }));
    let members: Vec<_> = members.map(|member| member.node.address.clone()).collect();
    if !members.is_empty() {
        return BootstrapStep::Join(members);
    }
    let Some(new_cluster) = new_cluster else {
        return BootstrapStep::Wait(if missing.is_empty() {
            "waiting for a cluster to join: no address in cluster.join belongs to one. To create a new cluster, remove \
             cluster.join_token_file"
                .to_owned()
        } else {
            format!("waiting for a cluster to join: {missing}")
        });
    };
    if others.are_initial_nodes(this.expect) {
        let missing = if missing.is_empty() { "all addresses in cluster.join answer".to_owned() } else { missing };
        return BootstrapStep::Wait(format!("waiting for the initial nodes to create the cluster: {missing}"));
    }
    if let Some(fault) = find_fault(this, nodes) {
        return BootstrapStep::Fail(fault);
    }
    let (running, expected) = (nodes.len() + 1, usize::from(this.expect));
    if running < expected {
        let missing = if missing.is_empty() { "add their addresses to cluster.join".to_owned() } else { missing };
        return BootstrapStep::Wait(format!("waiting for {expected} nodes, {running} are running: {missing}"));
    }
    if !missing.is_empty() {
        return BootstrapStep::Wait(format!(
            "waiting for all addresses in cluster.join, because one may belong to an existing cluster: {missing}"
        ));
    }
    if let Some(proposal) = nodes.iter().find_map(proposal) {
        return BootstrapStep::Accept(proposal.clone());
    }
    let mut nodes: Vec<_> = nodes.iter().chain([this]).map(|info| info.node.clone()).collect();
    nodes.sort();
    if nodes[0] != this.node {
        return BootstrapStep::Wait(format!("waiting for {} to propose the cluster", nodes[0].address));
    }
    BootstrapStep::Accept(ClusterProposal {
        cluster: new_cluster,
        shards: this.shards,
        replication_factor: this.replication_factor,
        nodes,
    })
}

fn proposal(node: &NodeInfo) -> Option<&ClusterProposal> {
    match &node.stage {
        BootstrapStage::Accepted(proposal) => Some(proposal),
        BootstrapStage::New | BootstrapStage::Member { .. } => None,
    }
}

/// Why these new nodes can never create a cluster together.
fn find_fault(this: &NodeInfo, others: &[NodeInfo]) -> Option<String> {
    let excludes_this =
        |other: &&NodeInfo| proposal(other).is_some_and(|proposal| proposal.node_number(&this.node.instance).is_none());
    if let Some(other) = others.iter().find(excludes_this) {
        return Some(format!(
            "{} is creating a cluster without this node. Set the same bootstrap_expect and join addresses on all \
             nodes. If the data folder of this node was deleted while the cluster was being created, delete those of the \
             other nodes too: they have no data yet.",
            other.node.address
        ));
    }
    let settings = |node: &NodeInfo| (node.expect, node.shards, node.replication_factor);
    if let Some(other) = others.iter().find(|other| settings(other) != settings(this)) {
        return Some(format!(
            "{} has bootstrap_expect {}, shards {} and replication_factor {}, but this node has {}, {} and {}. Use the \
             same settings on all nodes.",
            other.node.address,
            other.expect,
            other.shards,
            other.replication_factor,
            this.expect,
            this.shards,
            this.replication_factor
        ));
    }
    if let Some(other) = others.iter().find(|other| other.levels != this.levels) {
        return Some(format!(
            "the release on {} supports feature {}, but the one on this node {}. Install the same release on all nodes of a new \
             cluster.",
            other.node.address, other.levels, this.levels
        ));
    }
    let (running, expected) = (others.len() + 1, usize::from(this.expect));
    (running > expected).then(|| {
        format!("{running} new nodes are running, but bootstrap_expect is {expected}. Correct it on all nodes.")
    })
}
