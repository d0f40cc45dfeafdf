//! Finds problems of a cluster, and explains how an operator can solve them.

use std::collections::BTreeSet;

use quorate_cluster::cluster::topology::{Report, Topology, reported_leaders};
use quorate_cluster::peers::{BrokenLink, PeerStats, Peers};
use quorate_model::admin::{ClusterStatus, GroupStatus, NodeStatus, ReplicaStatus};
use quorate_proto::released_texts::PeerFailure;
use quorate_raft::raft::{RaftGroups, ReplicaStats};

/// A replica that lacks more than `behind_max` log entries is reported.
pub(super) fn problems(status: &ClusterStatus, behind_max: u64) -> Vec<String> {
    let reachable = status.nodes.iter().filter(|node| node.state != "unreachable").map(|node| node.node).collect();
    let majority_lost = status.groups.iter().any(|group| lost_majority(group, &reachable).is_some());
    let nodes = status.nodes.iter().filter_map(|node| node_problem(node, majority_lost));
    let groups = status.groups.iter().filter_map(|group| leader_problem(group, &reachable));
    let replicas = status.groups.iter().flat_map(|group| {
        group.replicas.iter().filter_map(|replica| replica_problem(&group_name(&group.group), replica, behind_max))
    });
    nodes.chain(groups).chain(replicas).chain(missing_replicas(status)).collect()
}

/// One problem for all shards, since they usually lack the same node.
fn missing_replicas(status: &ClusterStatus) -> Option<String> {
    const NAMES_MAX: usize = 10;
    let shards: Vec<_> = status.groups.iter().filter(|group| group.missing_replicas > 0).collect();
    let most = shards.iter().map(|shard| shard.missing_replicas).max()?;
    let mut names: Vec<_> = shards.iter().take(NAMES_MAX).map(|shard| shard.group.clone()).collect();
    names.extend((shards.len() > NAMES_MAX).then(|| format!("and {} more", shards.len() - NAMES_MAX)));
    let nodes = status.nodes.iter().filter(|node| !node.removed).count();
    let is_removed = |voter: &&u64| status.nodes.iter().any(|node| node.node == **voter && node.removed);
    let has_all_nodes = |shard: &&GroupStatus| shard.voters.iter().filter(|voter| !is_removed(voter)).count() >= nodes;
    let advice = if shards.iter().any(has_all_nodes) {
        "Add nodes (see \"Change the nodes\" in the guide)."
    } else {
        "Other nodes get the missing ones; keep all nodes running, and see quorate cluster plan."
    };
    let names = names.join(", ");
    Some(format!("These shards have fewer replicas than replication_factor, by up to {most}: {names}. {advice}"))
}

fn node_problem(status: &NodeStatus, majority_lost: bool) -> Option<String> {
    let (node, reason) = (status.node, status.reason.as_deref()?);
    match status.state.as_str() {
        // A group without a majority cannot replace a removed node.
        "unreachable" if majority_lost => Some(unreachable_node(node, reason, "see \"A lost majority\" in the guide")),
        "unreachable" if status.removed => Some(format!(
            "Node {node} was removed, and is unreachable: {reason}. If it still has its data folder, keep that until the status no \
             longer lists the node."
        )),
        "unreachable" => {
            let replace = format!("add a new node, and then run: quorate cluster remove {node}");
            Some(unreachable_node(node, reason, &replace))
        }
        "draining" | "drained" => None,
        _ => Some(format!("Node {node}: {reason}.")),
    }
}

/// `if_lost`: what to do if the node never comes back.
fn unreachable_node(node: u64, reason: &str, if_lost: &str) -> String {
    let start = || format!("Start it again. If it is lost forever, {if_lost}");
    let advice = connection_advice(reason).map_or_else(start, str::to_owned);
    format!("Node {node} is unreachable: {reason}. {advice}")
}

/// What to do if a node may be running, but the other one cannot connect to it. `None` for other reasons.
fn connection_advice(reason: &str) -> Option<&'static str> {
    let advice = [
        (
            reason.contains("invalid peer certificate"),
            "Its certificate must be signed by the authority in cluster.tls, for the host in its cluster.address.",
        ),
        (
            reason.contains("fatal alert"),
            "It does not accept the certificate of this node, which must be signed by the authority in its cluster.tls.",
        ),
        (
            PeerFailure::OtherCluster.is_in(reason),
            "Another cluster uses its address. Start it with its own data folder and settings.",
        ),
        (
            PeerFailure::OtherKey.is_in(reason),
            "Another node uses its number, or a copy of its data folder. Start only the one that joined.",
        ),
        (
            PeerFailure::SlowLookup.is_in(reason),
            "Check the name servers of the node that reports this. It connects once it has an answer.",
        ),
        (
            PeerFailure::OtherNode.is_in(reason),
            "Another node uses its address. Start it with its own data folder and settings.",
        ),
    ];
    advice.into_iter().find_map(|(applies, advice)| applies.then_some(advice))
}

/// The peers that one node refuses or is refused by. If the node has other faults, also the peers that do not answer,
/// since they are the usual cause.
pub(super) fn peer_problems(peers: &Peers, has_faults: bool) -> Vec<String> {
    let problem = |peer: PeerStats| {
        let reason = peer.disconnected.filter(|reason| has_faults || connection_advice(reason).is_some())?;
        // This node may not know all groups that need the peer.
        Some(unreachable_node(peer.peer, &reason, "see quorate cluster status"))
    };
    peers.stats().into_iter().filter_map(problem).collect()
}

/// The peers that one node reaches only through a relay.
pub(super) fn broken_links(peers: &Peers) -> Vec<String> {
    let problem = |PeerStats { peer, address, broken_link, .. }| {
        let BrokenLink { relay, why } = broken_link?;
        Some(format!(
            "its link to node {peer} is broken ({why}), so their messages go through node {relay}; check the network to {address}"
        ))
    };
    peers.stats().into_iter().filter_map(problem).collect()
}

/// Replicas that are far behind, of the groups that this node leads. Those of unreachable nodes have another problem.
pub(super) fn lag_problems(groups: &RaftGroups, peers: &Peers, behind_max: u64) -> Vec<String> {
    let (lag, unreachable) = (groups.lag().into_iter(), peers.disconnected());
    let connected = lag.filter(|(_, node, _)| !unreachable.contains(node));
    connected.filter_map(|(group, node, behind)| lag_problem(&group, node, behind, behind_max)).collect()
}

fn lag_problem(group: &str, node: u64, behind: u64, behind_max: u64) -> Option<String> {
    (behind > behind_max).then(|| {
        format!("The replica of {group} on node {node} is {behind} log entries behind. It catches up by itself; keep the other nodes running.")
    })
}

/// The groups whose leaders have not confirmed since its start that this node has their log. Their writes would have to wait for this
/// node if another one stopped now.
pub(super) fn missing_logs(node: u64, reports: &[Report]) -> Vec<String> {
    let leaders = reported_leaders(reports);
    let own =
        reports.iter().filter(|(number, _)| *number == node).flat_map(|(_, report)| report).flat_map(|own| &own.groups);
    let missing = |own: &ReplicaStats| {
        let name = group_name(&super::metrics::group_name(own.group));
        let Some((leader, stats)) = leaders.get(&own.group) else {
            let silent = own.leader.filter(|_| own.voters.contains(&node))?;
            return Some(format!("node {silent} has not confirmed yet that this node has the log of {name}"));
        };
        (*leader != node && stats.voters.contains(&node) && !stats.in_sync.contains(&node))
            .then(|| format!("this node is still receiving the log of {name}"))
    };
    own.filter_map(missing).collect()
}

/// The planned voters if no replica is known.
fn voters(group: &GroupStatus) -> &[u64] {
    if group.voters.is_empty() { &group.planned_voters } else { &group.voters }
}

/// The unreachable voters of a group that has no leader because of them.
fn lost_majority(group: &GroupStatus, reachable: &BTreeSet<u64>) -> Option<Vec<u64>> {
    let (others, lost): (Vec<u64>, Vec<u64>) = voters(group).iter().partition(|voter| reachable.contains(voter));
    (group.leader.is_none() && !lost.is_empty() && lost.len() >= others.len()).then_some(lost)
}

fn leader_problem(group: &GroupStatus, reachable: &BTreeSet<u64>) -> Option<String> {
    if group.leader.is_some() {
        return None;
    }
    let name = group_name(&group.group);
    let Some(lost) = lost_majority(group, reachable) else {
        return Some(format!(
            "There is no leader of {name} at the moment. An election takes a few seconds. If this lasts for minutes, keep all data \
             folders, and see \"A lost majority\" in the guide."
        ));
    };
    Some(no_majority(&name, voters(group).len(), &lost))
}

fn no_majority(group: &str, voters: usize, lost: &[u64]) -> String {
    let lost: Vec<_> = lost.iter().map(u64::to_string).collect();
    format!(
        "There is no majority of {group}: of its {voters} voters, these nodes are unreachable: {}. Calls that need it get retry. \
         Start these nodes again. If they are lost forever, see \"A lost majority\" in the guide.",
        lost.join(", ")
    )
}

/// The shards without a replica on this node that have lost their majority. The node reports its own groups itself.
pub(super) fn lost_shards(topology: &Topology, node: u64, unreachable: &[u64]) -> Vec<String> {
    let problem = |(shard, nodes): (&u16, &BTreeSet<u64>)| {
        let lost: Vec<_> = nodes.iter().copied().filter(|node| unreachable.contains(node)).collect();
        let has_majority = lost.len() * 2 < nodes.len();
        (!nodes.contains(&node) && !has_majority).then(|| no_majority(&format!("shard {shard}"), nodes.len(), &lost))
    };
    topology.placement.iter().filter_map(problem).collect()
}

fn replica_problem(group: &str, replica: &ReplicaStatus, behind_max: u64) -> Option<String> {
    let ReplicaStatus { node, behind, differs, stopped, .. } = replica;
    if stopped.is_some() {
        // The node itself reports the reason.
        return None;
    }
    if *differs {
        return Some(format!(
            "The replica of {group} on node {node} differs from the others. See \"Damage\" in the guide."
        ));
    }
    lag_problem(group, *node, *behind, behind_max)
}

fn group_name(group: &str) -> String {
    if group == "catalog" { "the catalog group".to_owned() } else { format!("shard {group}") }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::time::Timestamp;
    use quorate_proto::GroupId;
    use serde_json::{Value, json};

    use super::*;
    use quorate_raft::raft::{NodeStats, Problems};

    fn node(number: u64, state: &str, reason: Option<&str>) -> Value {
        json!({"node": number, "state": state, "reason": reason, "leads": 0})
    }

    fn shard(leader: Option<u64>, replicas: &Value) -> Value {
        json!({"group": "1", "leader": leader, "term": 3, "voters": [1, 2, 3], "learners": [], "plannedVoters": [1, 2, 3], "last": 9,
               "replicas": replicas})
    }

    fn replica(behind: u64, differs: bool, stopped: Option<&str>) -> Value {
        json!([{"node": 2, "applied": 0, "behind": behind, "checked": 0, "differs": differs, "stopped": stopped}])
    }

    /// The beginning of each problem.
    fn check(nodes: &[Value], group: &Value, expected: &[&str]) {
        let status = json!({"answeredBy": 1, "nodes": nodes, "groups": [group], "problems": []});
        let found = problems(&serde_json::from_value(status).unwrap(), 10_000);
        assert!(
            found.len() == expected.len() && found.iter().zip(expected).all(|(found, text)| found.contains(text)),
            "{found:?}"
        );
    }

    #[test]
    fn a_restarted_node_waits_for_the_log_of_its_shards() {
        let replica = |leads, in_sync: &[u64]| {
            let (voters, in_sync) = ([1, 2, 3].into(), in_sync.iter().copied().collect());
            ReplicaStats { leads, voters, in_sync, ..ReplicaStats::empty(GroupId::Shard(0)) }
        };
        let report = |node, replica| {
            let (problems, groups) = (Problems::default(), vec![replica]);
            (node, Ok(NodeStats { clock: Timestamp(0), problems, groups, disk_free_bytes: None, flush_us: 0 }))
        };
        let reports = [report(1, replica(true, &[2])), report(2, replica(false, &[])), report(3, replica(false, &[]))];
        assert_eq!(missing_logs(3, &reports), ["this node is still receiving the log of shard 0"]);
        assert!(missing_logs(2, &reports).is_empty() && missing_logs(1, &reports).is_empty());
        assert!(missing_logs(4, &reports).is_empty(), "it has no replica");
        assert!(missing_logs(3, &reports[1..]).is_empty(), "without a leader, other nodes would not help");
        let follower = report(3, ReplicaStats { leader: Some(1), ..replica(false, &[]) });
        assert_eq!(
            missing_logs(3, &[(1, Err("no answer within 1s".to_owned())), follower]),
            ["node 1 has not confirmed yet that this node has the log of shard 0"]
        );
    }

    #[test]
    fn too_few_replicas_are_a_problem() {
        let mut group = shard(Some(1), &json!([]));
        group["missingReplicas"] = json!(1);
        let mut nodes = vec![node(1, "ready", None), node(2, "ready", None), node(3, "unreachable", Some("no answer"))];
        nodes[2]["removed"] = json!(true);
        let removed = "Node 3 was removed, and is unreachable";
        check(&nodes, &group, &[removed, "fewer replicas than replication_factor, by up to 1: 1. Add nodes"]);
        nodes.push(node(4, "ready", None));
        check(&nodes, &group, &[removed, "Other nodes get the missing ones"]);
    }

    #[test]
    fn each_problem_names_its_place_and_what_to_do() {
        let (ready, none) = ([node(1, "ready", None)], json!([]));
        check(&ready, &shard(Some(1), &none), &[]);
        check(&[node(1, "drained", Some("it was drained"))], &shard(Some(1), &none), &[]);
        check(&[node(1, "ready", Some("its disk is slow"))], &shard(Some(1), &none), &["Node 1: its disk is slow."]);
        let all = [1, 2, 3].map(|number| node(number, "ready", None));
        check(&all, &shard(None, &none), &["There is no leader of shard 1 at the moment"]);
        // Nodes 2 and 3 were removed after they died.
        check(
            &ready,
            &shard(None, &none),
            &["no majority of shard 1: of its 3 voters, these nodes are unreachable: 2, 3"],
        );
        let lost = [
            node(1, "ready", None),
            node(2, "unreachable", Some("refused")),
            node(3, "unreachable", Some("no answer")),
        ];
        let (two, three) = (
            "Node 2 is unreachable: refused. Start it again. If it is lost forever, see \"A lost majority\"",
            "Node 3 is unreachable: no answer.",
        );
        check(
            &lost,
            &shard(None, &none),
            &[two, three, "no majority of shard 1: of its 3 voters, these nodes are unreachable: 2, 3"],
        );
        check(&lost[..2], &shard(Some(1), &none), &["quorate cluster remove 2"]);
        for (reason, advice) in [
            ("invalid peer certificate: UnknownIssuer", "Its certificate must be signed"),
            ("received fatal alert: UnknownCA", "does not accept the certificate of this node"),
            ("it belongs to cluster \"a\"", "Another cluster uses its address"),
            ("it is node 4, not node 2", "Another node uses its address"),
        ] {
            check(&[node(2, "unreachable", Some(reason))], &shard(Some(1), &none), &[advice]);
        }
        check(&ready, &shard(Some(1), &replica(10_001, false, None)), &["on node 2 is 10001 log entries behind"]);
        check(&ready, &shard(Some(1), &replica(10_000, true, None)), &["differs from the others"]);
        let stopped = shard(Some(1), &replica(10_001, true, Some("no space")));
        check(&[node(2, "not_ready", Some("no space"))], &stopped, &["Node 2: no space."]);
    }
}
