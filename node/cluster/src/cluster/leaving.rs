//! How a node leaves the cluster for good.
//!
//! 1. An operator removes it from the catalog's nodes, or it does that itself ([`remove_this_node`]).
//! 2. Its replicas move to other nodes. Meanwhile it stays a learner of the catalog group, so all nodes list it and accept it.
//! 3. Once all shards confirm that it has left them, the catalog's leader takes it out of the catalog group (`release_a_node`).
//! 4. Now all nodes refuse it. It asks a member whether any group needs it, and only then advises to stop it (`RefusalAdvice`).

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use futures_util::future::join_all;
use quorate_proto::catalog::{CatalogCommand, NodeCommand};
use quorate_proto::released_texts::{FINAL_REMOVAL, PeerFailure};
use quorate_proto::{Command, GroupId, Refusal};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{MemberChange, RaftGroups};

use super::control::ClusterMember;
use super::placement::NodeSet;
use super::removal::{check_leave, check_replaceable};
use super::survey::{ClusterSurvey, read_topology};
use super::topology::Topology;

/// What operators read about a removed node while it still has replicas.
pub const LEAVING: &str = "it was removed from the cluster; keep it running until other nodes have its replicas";
/// What operators read about a removed node once a member has confirmed that no group needs it.
const UNNEEDED: &str =
    "it was removed from the cluster; stop it, or start it with an empty data folder to add it as a new node";

/// The removal of a node that no group needs any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    MayRejoin,
    Final,
}

/// What a node that its peers refuse tells operators. A refusal alone proves nothing: that peer may not know all groups.
#[derive(Default)]
pub(super) struct RefusalAdvice(Mutex<Option<Result<Removal, String>>>);

impl RefusalAdvice {
    pub(super) fn text(&self) -> String {
        let keep =
            "it was removed from the cluster; keep its data folder until a member confirms that no group needs it";
        match self.answer() {
            Some(Ok(_)) => UNNEEDED.to_owned(),
            Some(Err(why)) => format!("{keep}: {why}"),
            None => keep.to_owned(),
        }
    }

    pub(super) async fn update(&self, member: &ClusterMember) {
        if !matches!(self.answer(), Some(Ok(_))) {
            let answer = member.ask_if_unneeded().await;
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(answer);
        }
    }

    fn answer(&self) -> Option<Result<Removal, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Removes this node from the catalog. [`Code::Retry`](quorate_proto::Code::Retry): it cannot leave yet.
pub async fn remove_this_node(groups: &RaftGroups) -> Result<(), Refusal> {
    let (node, topology) = (groups.node(), read_topology(groups).await?);
    if topology.is_removed(node) {
        return Ok(());
    }
    let reports = groups.statuses(topology.replica_nodes()).await;
    check_leave(&topology.removal_input(NodeSet::new(), &reports), node)?;
    let members = topology.zones().into_keys().collect();
    let command = NodeCommand::RemoveChecked { node, members, successor: None };
    groups.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::Node(command))).await??;
    Ok(())
}

/// On the catalog's leader: takes one of these removed nodes out of the catalog group, if it has left all shards.
pub(super) async fn release_a_node(groups: &RaftGroups, nodes: NodeSet) {
    let Ok(survey) = ClusterSurvey::collect(groups).await else { return };
    let Some(node) = nodes.into_iter().find(|node| survey.why_shards_need(*node).is_empty()) else { return };
    if survey.check(groups, |survey| survey.why_shards_need(node)).await.is_empty() {
        groups.change_members(GroupId::Catalog, MemberChange::Remove(node)).await;
    }
}

/// Why a removed node must keep its data folder, if it must. Any member can answer.
pub async fn check_node_is_unneeded(groups: &RaftGroups, node: u64) -> Result<(), String> {
    let survey = ClusterSurvey::collect(groups).await.map_err(|e| e.0)?;
    if !survey.topology.is_removed(node) {
        return Err(format!("node {node} is a member of the cluster"));
    }
    let is_final = survey.topology.final_removals.contains(&node);
    let objections = survey.check(groups, |survey| survey.why_unstoppable(&[node].into())).await;
    objections.into_iter().next().or_else(|| is_final.then(|| FINAL_REMOVAL.to_owned())).map_or(Ok(()), Err)
}

/// Why this node, whose store is damaged, cannot give up its replicas yet.
pub async fn check_this_node_is_replaceable(groups: &RaftGroups) -> Result<(), String> {
    // The catalog may be the damaged part. Then the groups that this node has opened are checked.
    let topology = Topology::read_local(groups).unwrap_or_else(|| Topology {
        placement: (0..groups.shards().total).map(|shard| (shard, NodeSet::new())).collect(),
        ..Topology::default()
    });
    if topology.final_removals.contains(&groups.node()) {
        return Err(FINAL_REMOVAL.to_owned());
    }
    let reports = groups.statuses(topology.replica_nodes()).await;
    let healthy =
        reports.iter().filter(|(_, report)| report.as_ref().is_ok_and(|report| report.problems.blocking.is_empty()));
    let healthy = healthy.map(|(node, _)| *node).collect();
    check_replaceable(&topology.removal_input(NodeSet::new(), &reports), groups.node(), &healthy)
}

impl ClusterMember {
    /// Asks the others whether they still need the replicas of this node, which was removed. An error says why.
    ///
    /// They refuse normal connections from it, and any of them can answer. Another removed node cannot.
    pub async fn ask_if_unneeded(&self) -> Result<Removal, String> {
        let (cluster, own) = (self.peers.cluster(), &self.settings.address);
        let known = self.peers.stats().into_iter().map(|peer| peer.address);
        let addresses: BTreeSet<_> = known.chain(self.settings.join.iter().cloned()).filter(|a| a != own).collect();
        let asked = addresses.iter().map(|address| self.connector.check_unneeded(address, cluster, self.identity.node));
        let (unneeded, needed): (Vec<_>, Vec<_>) = join_all(asked).await.into_iter().partition(Result::is_ok);
        if needed.iter().any(|answer| answer.as_ref().is_err_and(|why| PeerFailure::FinalRemoval.is_in(why))) {
            return Ok(Removal::Final);
        }
        if !unneeded.is_empty() {
            return Ok(Removal::MayRejoin);
        }
        let reason = needed.into_iter().find_map(Result::err);
        Err(reason.unwrap_or_else(|| "no other node is known".to_owned()))
    }
}
