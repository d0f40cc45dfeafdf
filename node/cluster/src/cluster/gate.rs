//! The rules behind "ready", "settled" and "you may stop it". Pure functions of a [`ClusterSurvey`].
//!
//! Each returns what the cluster is still waiting for. An empty list means that an operator can act at once. A group whose members
//! are unknown always objects if the answer could depend on it.

use quorate_proto::GroupId;
use quorate_proto::released_texts::NodeProblem;
use quorate_raft::raft::{NodeStats, ReplicaStats};

use super::placement::{self, NodeSet, PlannerStep};
use super::survey::ClusterSurvey;

/// A group with a leader and committed members.
struct Group<'a> {
    name: String,
    leader: u64,
    stats: &'a ReplicaStats,
}

impl Group<'_> {
    fn has_log(&self, node: u64) -> bool {
        node == self.leader || self.stats.in_sync.contains(&node)
    }
}

impl ClusterSurvey {
    /// Settled: all nodes serve, removed nodes are gone, and all groups have their planned replicas. `nodes`: how many nodes the
    /// cluster should have. With it, the cluster may be smaller than the replication factor.
    pub fn why_unreconciled(&self, nodes: Option<usize>) -> Vec<String> {
        let (present, factor) = (self.present(), usize::from(self.topology.replication_factor));
        let mut why = Vec::new();
        match nodes {
            Some(nodes) if nodes != present.len() => {
                why.push(format!("the cluster has {} nodes instead of {nodes}", present.len()));
            }
            None if present.len() < factor => why.push(format!(
                "the cluster has {} nodes, but each shard needs {factor} replicas (replication_factor)",
                present.len()
            )),
            Some(_) | None => {}
        }
        why.extend(present.iter().filter_map(|node| self.why_unhealthy(*node)));
        why.extend(self.for_all_groups(|group| {
            let behind = group.stats.members().into_iter().find(|node| !group.has_log(*node));
            self.why_changing(group).or_else(|| Some(format!("node {} lacks a part of {}", behind?, group.name)))
        }));
        why.extend(self.why_removed_nodes_remain());
        if why.is_empty() {
            match placement::next_step(&self.topology.planner_input(&self.reports)) {
                PlannerStep::Nothing => {}
                PlannerStep::Wait(reason) => why.push(reason),
                PlannerStep::Move(step) => {
                    why.push(format!("a replica of shard {} will move: {}", step.shard, step.why));
                }
            }
        }
        why
    }

    /// Whether these nodes can be stopped together, and even lose their data folders.
    pub fn why_unstoppable(&self, nodes: &NodeSet) -> Vec<String> {
        let (removed, present): (NodeSet, NodeSet) = nodes.iter().partition(|node| self.topology.is_removed(**node));
        let mut why = self.for_all_groups(|group| {
            if let Some(node) = group.stats.members().intersection(&removed).next() {
                return Some(format!("node {node} is still a member of {}", group.name));
            }
            let (voters, planned) = (&group.stats.voters, self.planned_voters(group));
            if voters.is_disjoint(&present) && planned.is_disjoint(&present) {
                return None;
            }
            let is_healthy = |node: &&u64| group.has_log(**node) && self.why_unhealthy(**node).is_none();
            let left = voters.difference(nodes).filter(is_healthy).count();
            if left * 2 <= voters.len() {
                return Some(format!(
                    "{} would have {left} healthy voters of {}: no majority",
                    group.name,
                    voters.len()
                ));
            }
            // The next change could need the stopped node.
            self.why_changing(group)
        });
        why.extend(removed.iter().filter_map(|node| self.why_planned(*node)));
        why.extend(present.iter().filter_map(|node| self.why_no_restart(*node)));
        why
    }

    /// Whether a removed node has left all shards. Then it can leave the catalog group, too.
    pub fn why_shards_need(&self, node: u64) -> Vec<String> {
        let objection = |group: GroupId| match self.group(group) {
            Ok(group) => group
                .stats
                .members()
                .contains(&node)
                .then(|| format!("node {node} is still a member of {}", group.name)),
            Err(why) => Some(why),
        };
        self.topology.hosts().filter_map(|(group, _)| objection(group)).chain(self.why_planned(node)).collect()
    }

    /// Whether a node that began with an empty data folder counts as a replica. Then the next node may lose its folder.
    ///
    /// It is not enough that this node votes. While the node that it replaces votes, too, a group of three needs three of four
    /// votes. And the replicas of that node may go to other nodes than this one.
    pub fn why_new(&self, node: u64) -> Vec<String> {
        let factor = usize::from(self.topology.replication_factor);
        let lacks_vote = |group: GroupId| match self.group(group) {
            Ok(group) if !group.has_log(node) => Some(format!("it is still receiving {}", group.name)),
            Ok(group) => (self.planned_voters(&group).contains(&node) && !group.stats.voters.contains(&node))
                .then(|| format!("it has no vote in {} yet", group.name)),
            Err(why) => Some(why),
        };
        let shards = self.topology.hosts().filter_map(|(group, planned)| {
            if planned.contains(&node) {
                return lacks_vote(group);
            }
            (planned.len() < factor).then(|| format!("{} needs another replica", name(group)))
        });
        shards.chain(lacks_vote(GroupId::Catalog)).chain(self.why_removed_nodes_remain()).collect()
    }

    /// The nodes that were not removed.
    fn present(&self) -> NodeSet {
        self.topology.zones().into_keys().collect()
    }

    fn report(&self, node: u64) -> Option<&NodeStats> {
        self.reports.iter().find(|(number, _)| *number == node)?.1.as_ref().ok()
    }

    fn group(&self, group: GroupId) -> Result<Group<'_>, String> {
        let name = name(group);
        match self.leaders.get(&group) {
            Some((leader, stats)) => Ok(Group { name, leader: *leader, stats }),
            None => Err(format!("no leader confirms the members of {name}")),
        }
    }

    fn for_all_groups(&self, objection: impl Fn(&Group) -> Option<String>) -> Vec<String> {
        let groups = std::iter::once(GroupId::Catalog).chain(self.topology.hosts().map(|(group, _)| group));
        groups.filter_map(|group| self.group(group).map_or_else(Some, |group| objection(&group))).collect()
    }

    fn planned_voters(&self, group: &Group) -> NodeSet {
        match group.stats.group {
            GroupId::Catalog => self.topology.catalog_voters(group.stats, |node| self.report(node).is_some()),
            GroupId::Shard(shard) => self.topology.placement.get(&shard).cloned().unwrap_or_default(),
        }
    }

    /// Why the voters of a group are about to change.
    fn why_changing(&self, group: &Group) -> Option<String> {
        let (voters, planned) = (&group.stats.voters, self.planned_voters(group));
        if let Some(new) = planned.difference(voters).next() {
            return Some(format!("{} is adding node {new}", group.name));
        }
        let old = voters.iter().find(|node| !planned.contains(node) || self.topology.is_removed(**node))?;
        Some(format!("{} is removing node {old}", group.name))
    }

    fn why_unhealthy(&self, node: u64) -> Option<String> {
        let Some(report) = self.report(node) else { return Some(format!("node {node} is unreachable")) };
        // A drained node is not ready, but votes.
        let drained = self.topology.why_drained(node);
        let blocking = report.problems.blocking.iter().find(|why| Some(*why) != drained.as_ref());
        if let Some(why) = blocking {
            return Some(format!("node {node} is not ready: {why}"));
        }
        let differing = report.groups.iter().find(|replica| replica.differs)?;
        Some(format!("the replica of {} on node {node} differs from the others", name(differing.group)))
    }

    fn why_no_restart(&self, node: u64) -> Option<String> {
        let mut warnings = self.report(node)?.problems.warnings.iter();
        warnings.any(|warning| NodeProblem::CannotRestart.is_in(warning)).then(|| {
            format!(
                "node {node} cannot restart, since its TLS files or settings are invalid; see quorate cluster status"
            )
        })
    }

    fn why_planned(&self, removed: u64) -> Option<String> {
        self.topology.is_placed(removed).then(|| format!("node {removed} still has replicas that must move"))
    }

    /// A removed node leaves the catalog group last, so the catalog also speaks for shards without a leader.
    fn why_removed_nodes_remain(&self) -> Vec<String> {
        let members = self.leaders.values().flat_map(|(_, stats)| stats.members());
        let remaining: NodeSet = members.chain(self.topology.placement.values().flatten().copied()).collect();
        let removed = remaining.into_iter().filter(|node| self.topology.is_removed(*node));
        removed.map(|node| format!("other nodes are still taking over the replicas of node {node}")).collect()
    }
}

fn name(group: GroupId) -> String {
    match group {
        GroupId::Catalog => "the catalog".to_owned(),
        GroupId::Shard(shard) => format!("shard {shard}"),
    }
}
