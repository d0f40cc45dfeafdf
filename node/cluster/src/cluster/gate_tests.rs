use agentprocess::time::Timestamp;
use quorate_proto::GroupId;
use quorate_proto::catalog::Node;
use quorate_raft::raft::{NodeStats, Problems, ReplicaStats};
use quorate_statemachine::catalog::read::{DrainRow, NodeRow};

use super::placement::NodeSet;
use super::survey::ClusterSurvey;
use super::topology::Topology;

const CATALOG: usize = 0;
const SHARD: usize = 1;
/// The node whose report contains the leaders' replicas.
const LEADER: u64 = 2;

pub(super) fn set(nodes: &[u64]) -> NodeSet {
    nodes.iter().copied().collect()
}

/// Those of the nodes 1 to 5 that are not `present` were removed. The only shard belongs on the nodes `planned`.
pub(super) fn topology(present: &[u64], planned: &[u64]) -> Topology {
    let row = |number| {
        let node = Node { address: format!("n{number}"), instance: [0; 16], zone: None };
        (number, NodeRow { node, removed: !present.contains(&number) })
    };
    let placement = [(0, set(planned))].into();
    Topology { nodes: (1..=5).map(row).collect(), replication_factor: 3, placement, ..Topology::default() }
}

#[derive(Clone)]
struct Cluster {
    topology: Topology,
    /// The leader's replicas of the catalog and the shard.
    groups: [ReplicaStats; 2],
    unreachable: NodeSet,
    blocking: Vec<(u64, String)>,
}

/// The shard has its planned voters. They also vote in the catalog, which the other nodes follow.
fn cluster(present: &[u64], planned: &[u64]) -> Cluster {
    let group = |group, learners| ReplicaStats {
        leads: true,
        voters: set(planned),
        learners,
        in_sync: set(present),
        ..ReplicaStats::empty(group)
    };
    let groups = [group(GroupId::Catalog, &set(present) - &set(planned)), group(GroupId::Shard(0), set(&[]))];
    Cluster { topology: topology(present, planned), groups, unreachable: set(&[]), blocking: Vec::new() }
}

impl Cluster {
    fn with(&self, change: impl FnOnce(&mut Self)) -> Self {
        let mut changed = self.clone();
        change(&mut changed);
        changed
    }

    fn members(&self, group: usize, voters: &[u64], learners: &[u64]) -> Self {
        self.with(|cluster| {
            (cluster.groups[group].voters, cluster.groups[group].learners) = (set(voters), set(learners));
        })
    }

    fn behind(&self, node: u64) -> Self {
        self.with(|cluster| cluster.groups[SHARD].in_sync.retain(|other| *other != node))
    }

    fn without_leader(&self) -> Self {
        self.with(|cluster| cluster.groups[SHARD].leads = false)
    }

    fn drained(&self, node: u64) -> Self {
        self.with(|cluster| {
            cluster.topology.drained.insert(node, DrainRow { at: Timestamp(0), by: "olga".to_owned() });
            cluster.blocking.extend(cluster.topology.why_drained(node).map(|why| (node, why)));
        })
    }

    fn survey(&self) -> ClusterSurvey {
        let report = |node: u64| {
            let blocking = self.blocking.iter().filter(|(other, _)| *other == node).map(|(_, why)| why.clone());
            let problems = Problems { blocking: blocking.collect(), warnings: Vec::new() };
            let groups = if node == LEADER { self.groups.to_vec() } else { Vec::new() };
            let stats = NodeStats { clock: Timestamp(0), problems, groups, disk_free_bytes: None, flush_us: 0 };
            (node, if self.unreachable.contains(&node) { Err("no answer".to_owned()) } else { Ok(stats) })
        };
        ClusterSurvey::new(self.topology.clone(), (1..=5).map(report).collect())
    }
}

/// `expected`: the first objection, or nothing if there is none.
#[track_caller]
fn check(objections: &[String], expected: &str) {
    assert_eq!(objections.first().map_or("", String::as_str), expected, "{objections:?}");
}

const UNCONFIRMED: &str = "no leader confirms the members of shard 0";

#[test]
fn settled() {
    let well = cluster(&[2, 3, 4], &[2, 3, 4]);
    let two = cluster(&[2, 3], &[2, 3]);
    for (cluster, nodes, expected) in [
        (well.clone(), None, ""),
        (well.drained(3), Some(3), ""),
        (well.clone(), Some(4), "the cluster has 3 nodes instead of 4"),
        (two.clone(), None, "the cluster has 2 nodes, but each shard needs 3 replicas (replication_factor)"),
        (two, Some(2), ""),
        (well.with(|cluster| cluster.unreachable = set(&[4])), None, "node 4 is unreachable"),
        (well.with(|cluster| cluster.blocking.push((3, "why".to_owned()))), None, "node 3 is not ready: why"),
        (well.behind(3), None, "node 3 lacks a part of shard 0"),
        (well.without_leader(), None, UNCONFIRMED),
        (well.members(SHARD, &[1, 2, 3], &[4]), None, "shard 0 is adding node 4"),
        // The promotion of node 4 is not committed.
        (well.members(SHARD, &[2, 3, 4], &[4]), None, UNCONFIRMED),
        (well.members(SHARD, &[1, 2, 3, 4], &[]), None, "shard 0 is removing node 1"),
        (well.members(CATALOG, &[2, 3, 4], &[1]), None, "node 1 lacks a part of the catalog"),
        (
            cluster(&[2, 3, 4], &[2, 3]).members(CATALOG, &[2, 3, 4], &[]),
            None,
            "a replica of shard 0 will move: shard 0 has 2 of 3 replicas",
        ),
    ] {
        check(&cluster.survey().why_unreconciled(nodes), expected);
    }
}

#[test]
fn a_node_can_stop_if_no_group_depends_on_it() {
    let well = cluster(&[2, 3, 4, 5], &[2, 3, 4]);
    let no_majority = "shard 0 would have 1 healthy voters of 3: no majority";
    for (cluster, nodes, expected) in [
        (well.clone(), &[3][..], ""),
        (well.drained(4), &[1, 3, 5], ""),
        (well.behind(3), &[3], ""),
        (well.behind(4), &[3], no_majority),
        (well.behind(4), &[5], ""),
        (well.clone(), &[3, 4], "the catalog would have 1 healthy voters of 3: no majority"),
        (
            well.with(|cluster| cluster.blocking.push((4, "this node is stopping".to_owned()))),
            &[3],
            "the catalog would have 1 healthy voters of 3: no majority",
        ),
        (well.without_leader(), &[5], UNCONFIRMED),
        // Node 1 has lost its folder, and still votes beside its successor.
        (well.members(SHARD, &[1, 2, 3, 4], &[]), &[3], "shard 0 would have 2 healthy voters of 4: no majority"),
        (well.members(SHARD, &[2, 3, 4, 5], &[]), &[3], "shard 0 is removing node 5"),
        // Node 1 was removed.
        (well.clone(), &[1], ""),
        (well.members(SHARD, &[1, 2, 3], &[4]), &[1], "node 1 is still a member of shard 0"),
        (well.members(CATALOG, &[2, 3, 4], &[1, 5]), &[1], "node 1 is still a member of the catalog"),
        (well.without_leader(), &[1], UNCONFIRMED),
    ] {
        check(&cluster.survey().why_unstoppable(&set(nodes)), expected);
    }
}

#[test]
fn a_removed_node_is_released_once_all_shards_confirm_that_it_has_left() {
    let leaving = cluster(&[2, 3, 4], &[2, 3, 4]).members(CATALOG, &[2, 3, 4], &[1]);
    for (cluster, expected) in [
        (leaving.clone(), ""),
        (leaving.members(SHARD, &[1, 2, 3], &[4]), "node 1 is still a member of shard 0"),
        (leaving.with(|cluster| cluster.groups[SHARD].is_joint = true), UNCONFIRMED),
        (leaving.without_leader(), UNCONFIRMED),
        (
            leaving.with(|cluster| cluster.topology.placement = [(0, set(&[1, 2, 3]))].into()),
            "node 1 still has replicas that must move",
        ),
    ] {
        check(&cluster.survey().why_shards_need(1), expected);
    }
}

/// Node 4 is new. It may replace node 1.
#[test]
fn a_new_node_is_ready_once_the_next_node_may_be_emptied() {
    let (well, spare) = (cluster(&[2, 3, 4], &[2, 3, 4]), cluster(&[2, 3, 4, 5], &[2, 3, 5]));
    let replacing = "other nodes are still taking over the replicas of node 1";
    for (cluster, expected) in [
        (well.clone(), ""),
        (spare.clone(), ""),
        (spare.without_leader(), ""),
        (cluster(&[2, 3, 4], &[1, 2, 3]).members(CATALOG, &[2, 3, 4], &[]), replacing),
        (well.members(SHARD, &[1, 2, 3], &[4]).behind(4), "it is still receiving shard 0"),
        (well.members(SHARD, &[1, 2, 3], &[4]), "it has no vote in shard 0 yet"),
        (well.members(CATALOG, &[2, 3], &[4]), "it has no vote in the catalog yet"),
        (well.members(SHARD, &[1, 2, 3, 4], &[]), replacing),
        (well.members(CATALOG, &[1, 2, 3, 4], &[]), replacing),
        (well.without_leader(), UNCONFIRMED),
        // Another node gets the replica.
        (spare.members(SHARD, &[1, 2, 3], &[5]), replacing),
        (spare.members(CATALOG, &[2, 3, 5], &[1, 4]).without_leader(), replacing),
        (cluster(&[2, 3, 4], &[2, 3]), "shard 0 needs another replica"),
    ] {
        check(&cluster.survey().why_new(4), expected);
    }
}
