//! The cluster as the catalog describes it: its nodes, and on which of them each shard's replicas belong.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use agentprocess::time::Span;
use quorate_proto::{GroupId, Release};
use quorate_raft::raft::{NodeStats, RaftGroups, ReplicaStats};
use quorate_statemachine::catalog::read::{self, DrainRow, NodeRow};
use quorate_statemachine::store::{Fatal, Read};

use super::catalog_voters::{CatalogMember, catalog_voters};
use super::members::Members;
use super::placement::{self, NodeSet, NodeState, PlannerInput, PlannerStep};
use super::removal::{GroupHealth, RemovalInput};
use super::upgrade::{NextLevel, next_level};

/// A node's number and its status, or why it did not answer.
pub type Report = (u64, Result<NodeStats, String>);

/// The number of a single node. The catalog does not list it.
const SINGLE_NODE: u64 = 1;

#[derive(Clone, Debug, Default)]
pub struct Topology {
    /// All nodes, including removed ones. Empty on a single node.
    pub nodes: Vec<(u64, NodeRow)>,
    /// How many replicas each shard should have.
    pub replication_factor: u16,
    /// The nodes of each shard's replicas.
    pub placement: BTreeMap<u16, NodeSet>,
    pub drained: BTreeMap<u64, DrainRow>,
    /// The removed nodes that must not join again by themselves.
    pub final_removals: NodeSet,
    /// Number of shards. `None` on a single node.
    pub shards: Option<u16>,
    /// The feature level of the cluster. 0 if the catalog is still empty.
    pub feature_level: u32,
    /// The public keys with which nodes prove their numbers.
    pub keys: BTreeMap<u64, [u8; 32]>,
}

impl Topology {
    /// Reads this node's replica of the catalog, which may be outdated. Returns `None` if the replica is not running.
    pub fn read_local(groups: &RaftGroups) -> Option<Self> {
        let catalog = groups.local_state(GroupId::Catalog).ok()?;
        Self::read(&catalog)
            .inspect_err(|e| tracing::error!(reason = %e, "cannot read the cluster's nodes from the catalog"))
            .ok()
    }

    pub fn read(state: &dyn Read) -> Result<Self, Fatal> {
        Ok(Self {
            nodes: read::nodes(state)?,
            replication_factor: read::replication_factor(state)?.unwrap_or(0),
            placement: read::placement(state)?,
            drained: read::drained(state)?,
            final_removals: read::final_removals(state)?,
            shards: read::shards(state)?,
            feature_level: read::feature_level(state)?,
            keys: read::node_keys(state)?,
        })
    }

    /// The nodes that were not removed, with their zones.
    pub fn zones(&self) -> BTreeMap<u64, Option<String>> {
        let present = self.nodes.iter().filter(|(_, row)| !row.removed);
        present.map(|(node, row)| (*node, row.node.zone.clone())).collect()
    }

    /// The next feature level, if any node supports one. `releases`: those of the nodes that answer.
    pub fn next_level(&self, releases: &BTreeMap<u64, Release>, upgrade_after: Span) -> Option<NextLevel> {
        if self.feature_level == 0 {
            return None;
        }
        let is_needed = |node: &u64| !self.is_removed(*node) || self.is_placed(*node) || releases.contains_key(node);
        let needed = self.nodes.iter().map(|(node, _)| *node).filter(is_needed);
        let nodes = if self.nodes.is_empty() { [SINGLE_NODE].into() } else { needed.collect() };
        next_level(self.feature_level, &nodes, releases, upgrade_after)
    }

    /// All nodes that may have a replica of a shard.
    pub fn replica_nodes(&self) -> BTreeSet<u64> {
        let placed = self.placement.values().flatten().copied();
        self.zones().into_keys().chain(placed).collect()
    }

    pub fn is_removed(&self, node: u64) -> bool {
        self.nodes.iter().any(|(number, row)| *number == node && row.removed)
    }

    /// The nodes of each shard's replicas.
    pub fn hosts(&self) -> impl Iterator<Item = (GroupId, &NodeSet)> {
        self.placement.iter().map(|(shard, replicas)| (GroupId::Shard(*shard), replicas))
    }

    /// Whether a replica of some shard belongs on a node.
    pub fn is_placed(&self, node: u64) -> bool {
        self.placement.values().any(|replicas| replicas.contains(&node))
    }

    /// The voters that the catalog group should have. `catalog`: its leader's replica.
    pub fn catalog_voters(&self, catalog: &ReplicaStats, is_alive: impl Fn(u64) -> bool) -> NodeSet {
        let candidate = |(node, zone)| {
            let (votes, caught_up) = (catalog.voters.contains(&node), catalog.in_sync.contains(&node));
            (node, CatalogMember { zone, votes, alive: is_alive(node), caught_up })
        };
        catalog_voters(&self.zones().into_iter().map(candidate).collect())
    }

    /// The members that each group should have. `catalog_members`: those that the catalog group has now.
    ///
    /// A removed node stays a learner of the catalog until the shards confirm that it has left them ([`super::leaving`]). The plan
    /// cannot tell that, because it drops a node before the group does.
    pub fn planned_members(&self, catalog_voters: NodeSet, catalog_members: &NodeSet) -> BTreeMap<GroupId, Members> {
        let (zones, voters) = (self.zones(), catalog_voters);
        let leaving = self
            .nodes
            .iter()
            .map(|(node, _)| *node)
            .filter(|node| self.is_placed(*node) || catalog_members.contains(node));
        let learners = zones.keys().copied().chain(leaving).filter(|node| !voters.contains(node)).collect();
        let all_vote = |replicas: &NodeSet| Members { voters: replicas.clone(), learners: NodeSet::new() };
        let shards = self.hosts().map(|(group, replicas)| (group, all_vote(replicas)));
        std::iter::once((GroupId::Catalog, Members { voters, learners })).chain(shards).collect()
    }

    /// How many replicas a shard with these voters lacks. A removed node counts while it answers.
    pub fn missing_replicas(&self, voters: impl IntoIterator<Item = u64>, answers: impl Fn(u64) -> bool) -> usize {
        let replicas = voters.into_iter().filter(|node| !self.is_removed(*node) || answers(*node)).count();
        usize::from(self.replication_factor).saturating_sub(replicas)
    }

    /// Why a node should lead nothing, if it is drained.
    pub fn why_drained(&self, node: u64) -> Option<String> {
        let DrainRow { at, by } = self.drained.get(&node)?;
        Some(format!("{by} drained this node at {at}; to let it lead again: quorate cluster resume {node}"))
    }

    /// The node that should lead each group if all nodes are healthy.
    pub fn planned_leaders(&self, catalog_voters: NodeSet) -> BTreeMap<GroupId, u64> {
        let may_lead = |node: &u64| !self.is_removed(*node) && !self.drained.contains_key(node);
        let voters = self.planned_members(catalog_voters, &NodeSet::new()).into_iter();
        placement::balanced_leaders(
            &voters.map(|(group, members)| (group, members.voters.into_iter().filter(may_lead).collect())).collect(),
        )
    }

    pub fn planner_input(&self, reports: &[Report]) -> PlannerInput {
        let mut input = self.healthy_planner_input();
        for (node, state) in &mut input.nodes {
            state.reachable = reports.iter().any(|(number, report)| number == node && report.is_ok());
        }
        for (node, report) in reports {
            let Ok(report) = report else { continue };
            input.free_bytes.extend(report.disk_free_bytes.map(|free| (*node, free)));
            if self.is_removed(*node) && report.groups.iter().all(|replica| replica.stopped.is_none()) {
                input.leaving.insert(*node);
            }
        }
        let voters = |(group, (_, leader)): (GroupId, (u64, &ReplicaStats))| match group {
            GroupId::Catalog => None,
            GroupId::Shard(shard) => Some((shard, leader.agreed_voters())),
        };
        input.voters = reported_leaders(reports).into_iter().filter_map(voters).collect();
        input
    }

    /// `dead`: the nodes that may be removed.
    pub fn removal_input(&self, dead: NodeSet, reports: &[Report]) -> RemovalInput {
        let (nodes, leaders): (NodeSet, _) = (self.zones().into_keys().collect(), reported_leaders(reports));
        let alive = reports.iter().filter(|(node, report)| report.is_ok() && nodes.contains(node));
        let health = |group| {
            let Some((node, leader)) = leaders.get(&group) else { return GroupHealth::default() };
            let mut in_sync = leader.agreed_voters();
            in_sync.retain(|voter| voter == node || leader.in_sync.contains(voter));
            GroupHealth { voters: leader.voters.clone(), in_sync }
        };
        let shards = self.placement.keys().map(|shard| (format!("shard {shard}"), health(GroupId::Shard(*shard))));
        RemovalInput {
            dead,
            alive: alive.map(|(node, _)| *node).collect(),
            replication_factor: usize::from(self.replication_factor),
            groups: shards.chain([("the catalog".to_owned(), health(GroupId::Catalog))]).collect(),
            nodes,
        }
    }

    /// Whether the placement would need no change if all nodes were reachable and all groups had carried it out.
    pub fn is_placement_optimal(&self) -> bool {
        placement::next_step(&self.healthy_planner_input()) == PlannerStep::Nothing
    }

    pub fn place_new_shards(&self, shards: Range<u16>) -> Vec<NodeSet> {
        if self.nodes.is_empty() {
            return shards.map(|_| NodeSet::from([SINGLE_NODE])).collect();
        }
        let mut input = self.healthy_planner_input();
        placement::place_new_shards(&mut input, shards.clone());
        shards.filter_map(|shard| input.placement.remove(&shard)).collect()
    }

    /// The planner's input if all nodes are reachable and all groups have their planned voters.
    fn healthy_planner_input(&self) -> PlannerInput {
        let state =
            |(node, zone)| (node, NodeState { zone, reachable: true, drained: self.drained.contains_key(&node) });
        PlannerInput {
            nodes: self.zones().into_iter().map(state).collect(),
            replication_factor: usize::from(self.replication_factor),
            placement: self.placement.clone(),
            voters: self.placement.clone(),
            ..PlannerInput::default()
        }
    }
}

/// The replicas that lead their groups, with the numbers of their nodes.
pub fn reported_leaders(reports: &[Report]) -> BTreeMap<GroupId, (u64, &ReplicaStats)> {
    let reports = reports.iter().filter_map(|(node, report)| Some((*node, report.as_ref().ok()?)));
    let groups = reports.flat_map(|(node, report)| report.groups.iter().map(move |group| (node, group)));
    let mut leaders: Vec<_> = groups.filter(|(_, group)| group.leads).collect();
    // If two nodes claim to lead a group, the one with the later term does. It replaces the other below.
    leaders.sort_by_key(|(_, group)| group.term);
    leaders.into_iter().map(|(node, group)| (group.group, (node, group))).collect()
}
