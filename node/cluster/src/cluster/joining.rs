//! Adds a new node to the catalog, and keeps it unready until it has its replicas. It can take the place of a node whose data folder
//! is lost.

use quorate_proto::catalog::{CatalogCommand, CatalogReply, Node, NodeCommand};
use quorate_proto::{Command, GroupId, Refusal, Reply};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;

use super::bootstrap::JoinError;
use super::placement::NodeSet;
use super::removal::check_groups;
use super::survey::ClusterSurvey;
use super::topology::Topology;
use crate::peers::Connector;

/// Returns the number of the new node.
///
/// If another node has the same address, it has lost its data folder, or never had one: the same command removes it.
pub async fn add_node(groups: &RaftGroups, connector: &Connector, new: Node) -> Result<u64, JoinError> {
    let catalog = groups.state(GroupId::Catalog).await.map_err(Refusal::from)?;
    let topology = Topology::read(&catalog).map_err(|e| JoinError::Retry(e.0))?;
    let known = topology.nodes.iter().find(|(_, row)| row.node.instance == new.instance);
    if known.is_some_and(|(_, row)| row.removed) {
        return Err(JoinError::Removed);
    }
    let lost = topology.nodes.iter().find(|(_, row)| !row.removed && row.node.address == new.address);
    let command = match lost.filter(|_| known.is_none()) {
        None => NodeCommand::Join(new),
        Some((lost, _)) => {
            check_replacement(groups, connector, &topology, *lost, &new).await.map_err(JoinError::Retry)?;
            tracing::warn!(node = lost, address = new.address, "replacing a node that has lost its data folder");
            let members = topology.zones().into_keys().collect();
            NodeCommand::RemoveChecked { node: *lost, members, successor: Some(new) }
        }
    };
    let command = Command::Catalog(CatalogCommand::Node(command));
    let reply = groups.propose(GroupId::Catalog, command).await.map_err(Refusal::from)?;
    let Reply::Catalog(CatalogReply::Node { node }) = reply? else {
        return Err(JoinError::Refused("unexpected reply to a join command".to_owned()));
    };
    Ok(node)
}

/// Why the new node cannot replace the node `lost` yet.
async fn check_replacement(
    groups: &RaftGroups,
    connector: &Connector,
    topology: &Topology,
    lost: u64,
    new: &Node,
) -> Result<(), String> {
    let address = &new.address;
    let other = |why: &str| format!("node {lost} has the address {address}, too, {why}; correct cluster.address");
    // The settings of the new node can name the address of a node that is only down.
    let found =
        connector.ask_node(address).await.map_err(|reason| other(&format!("which does not answer ({reason})")))?;
    if found.node.instance != new.instance {
        return Err(other("and answers there"));
    }
    let reports = groups.statuses(topology.replica_nodes()).await;
    if reports.iter().any(|(node, report)| *node == lost && report.is_ok()) {
        return Err(other("and is still connected"));
    }
    check_groups(&topology.removal_input(NodeSet::new(), &reports))
}

/// On the new node: ends its joining if it counts as a replica now, or else says what it waits for.
pub(super) async fn check_joining(groups: &RaftGroups) {
    let node = groups.node();
    let waiting_for = match ClusterSurvey::collect(groups).await {
        Ok(survey) => survey.check(groups, |survey| survey.why_new(node)).await,
        Err(unavailable) => vec![unavailable.0],
    };
    if let Some(first) = waiting_for.first() {
        return groups.set_joining(first);
    }
    match groups.finish_joining().await {
        Ok(()) => tracing::info!("this node votes in its planned groups now"),
        Err(e) => tracing::error!(reason = %e, "cannot record that this node has its replicas"),
    }
}
