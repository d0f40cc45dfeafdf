//! Reports of the administration API about the cluster: its status, and the planned placement of the shards.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Span;
use futures_util::future::join;
use quorate_cluster::cluster::members::Members;
use quorate_cluster::cluster::placement::{self, Move, PlannerInput, PlannerStep};
use quorate_cluster::cluster::topology::{Report, Topology, reported_leaders};
use quorate_cluster::cluster::upgrade::NextLevel;
use quorate_cluster::peers::{Build, Peers};
use quorate_env::clock::Clock;
use quorate_model::admin::{
    ClusterPlan, ClusterStatus, CopyStatus, FeatureLevelStatus, GroupStatus, NextStep, NodePlan, NodeStatus,
    ReplicaStatus, ShardPlan,
};
use quorate_proto::{GroupId, Release};
use quorate_raft::groups::{Groups as _, Unavailable};
use quorate_raft::raft::{NodeDetails, NodeStats, Problems, RaftGroups, ReplicaStats};

use super::blockers::{self, BlockedNodes};
use super::metrics::group_name;
use super::problems::problems;
use super::readiness::after_elections;
use crate::jobs::retention;
use crate::operations::{Cluster, Plan};

const ELECTION_WAIT: Duration = Duration::from_secs(3);

pub(super) fn cluster(
    groups: Arc<RaftGroups>,
    clock: Arc<Clock>,
    peers: Option<Arc<Peers>>,
    build: Build,
    upgrade_after: Span,
    behind_max: u64,
) -> Cluster {
    Arc::new(move || {
        let (groups, clock, peers) = (Arc::clone(&groups), Arc::clone(&clock), peers.clone());
        let build = build.clone();
        Box::pin(async move {
            let status = ask_all_nodes(Arc::clone(&groups), peers, build, upgrade_after, behind_max);
            let (mut status, blocked) = join(status, blockers::of_cluster(&groups)).await;
            status.blockers = blocked.into_iter().map(BlockedNodes::into_status).collect();
            status.request_id_move = crate::jobs::homes::status(&*groups);
            status.copy = crate::standing::is_copy(&*groups);
            status.problems.extend(retention::problems(&groups, &clock));
            status
        })
    })
}

async fn ask_all_nodes(
    groups: Arc<RaftGroups>,
    peers: Option<Arc<Peers>>,
    build: Build,
    upgrade_after: Span,
    behind_max: u64,
) -> ClusterStatus {
    // The status must also work while the catalog is unavailable. Then it lacks the facts from the catalog.
    let look = || async {
        if groups.is_refused() {
            // The others refuse this node, so it knows nothing about them.
            return (None, vec![(groups.node(), Ok(NodeStats { groups: Vec::new(), ..groups.status().await }))]);
        }
        let topology = Topology::read_local(&groups);
        let reports = groups.statuses(topology.iter().flat_map(Topology::replica_nodes)).await;
        (topology, reports)
    };
    let (topology, reports) = after_elections(ELECTION_WAIT, look, |(_, reports)| is_moving_leader(reports)).await;
    let reached: Vec<_> = reports.iter().filter(|(_, report)| report.is_ok()).map(|(node, _)| *node).collect();
    let mut status = cluster_status(groups.node(), reports, peers.as_deref(), topology.as_ref());
    if let Some(topology) = &topology {
        add_removals(&mut status, topology, &reached);
    }
    add_details(&mut status, &groups.details(reached).await);
    let mut builds = peers.as_deref().map_or_default(Peers::builds);
    builds.insert(groups.node(), build);
    let releases = peers.map_or_else(|| [(groups.node(), groups.release())].into(), |peers| peers.releases());
    for node in &mut status.nodes {
        let levels = releases.get(&node.node).map(|release| release.levels);
        node.feature_levels = levels.into_iter().flat_map(|levels| levels.oldest..=levels.newest).collect();
        (node.version, node.commit) = builds.remove(&node.node).map(|build| (build.version, build.commit)).unzip();
    }
    status.feature_level = topology.map(|topology| feature_level(&topology, &releases, upgrade_after));
    status.problems = problems(&status, behind_max);
    status
}

/// Whether a group is between two leaders although all nodes answer.
fn is_moving_leader(reports: &[Report]) -> bool {
    let leaders = reported_leaders(reports);
    let nodes: Vec<_> = reports.iter().filter_map(|(_, report)| report.as_ref().ok()).collect();
    // The nodes answer at different moments, so each can name another one as the leader.
    let has_left = |replica: &ReplicaStats| {
        replica.stopped.is_none() && replica.leader.is_some() && !leaders.contains_key(&replica.group)
    };
    nodes.len() == reports.len()
        && nodes.iter().any(|node| node.problems.awaits_election() || node.groups.iter().any(has_left))
}

/// Lists a removed node while a group has it, or should have it.
fn add_removals(status: &mut ClusterStatus, topology: &Topology, reached: &[u64]) {
    let members = status.groups.iter().flat_map(|group| [&group.voters, &group.learners, &group.planned_voters]);
    let needed: BTreeSet<_> = members.flatten().copied().chain([status.answered_by]).collect();
    status.nodes.retain_mut(|node| {
        node.removed = topology.is_removed(node.node);
        !node.removed || needed.contains(&node.node)
    });
    for shard in status.groups.iter_mut().filter(|group| group.group != "catalog" && !group.voters.is_empty()) {
        shard.missing_replicas =
            topology.missing_replicas(shard.voters.iter().copied(), |node| reached.contains(&node));
    }
}

fn add_details(status: &mut ClusterStatus, details: &BTreeMap<u64, NodeDetails>) {
    for node in &mut status.nodes {
        node.rejoins = details.get(&node.node).map(|details| details.rejoins);
    }
    for group in &mut status.groups {
        let Some(leader) = group.leader.and_then(|leader| details.get(&leader)) else { continue };
        let copies = leader.copies.iter().filter(|copy| group_name(copy.group) == group.group);
        let copies = copies.filter(|copy| group.voters.contains(&copy.node) || group.learners.contains(&copy.node));
        let copies = copies.map(|copy| CopyStatus {
            node: copy.node,
            copied_bytes: copy.copied_bytes,
            total_bytes: Some(copy.estimated_bytes).filter(|total| *total > copy.copied_bytes),
            seconds: copy.seconds,
        });
        group.copies = copies.collect();
    }
}

fn feature_level(topology: &Topology, releases: &BTreeMap<u64, Release>, upgrade_after: Span) -> FeatureLevelStatus {
    let (next, next_from, held_back_by) = match topology.next_level(releases, upgrade_after) {
        None => (None, None, Vec::new()),
        Some(NextLevel::From(next, at)) => (Some(next), Some(at.to_string()), Vec::new()),
        Some(NextLevel::HeldBack(next, nodes)) => (Some(next), None, nodes.into_iter().collect()),
    };
    FeatureLevelStatus { level: topology.feature_level, next, next_from, held_back_by }
}

fn cluster_status(
    this_node: u64,
    reports: Vec<Report>,
    peers: Option<&Peers>,
    topology: Option<&Topology>,
) -> ClusterStatus {
    let zones = topology.map_or_default(Topology::zones);
    let planned = |topology: &Topology| topology.planned_members(catalog_voters(topology, &reports), &BTreeSet::new());
    let planned = topology.map_or_default(planned);
    let links = peers.map_or_default(Peers::stats);
    let addresses: BTreeMap<u64, String> = links.into_iter().map(|link| (link.peer, link.address)).collect();
    let skews = peers.map_or_default(Peers::skews);
    // Includes groups without any reported replica.
    let mut replicas: BTreeMap<GroupId, Vec<(u64, ReplicaStats)>> =
        planned.keys().map(|group| (*group, Vec::new())).collect();
    let mut nodes = Vec::new();
    for (node, report) in reports {
        let disk = report.as_ref().ok().map(|report| (report.disk_free_bytes, report.flush_us));
        let (state, reason, groups) = match report {
            Ok(NodeStats { problems: Problems { blocking, warnings }, groups, .. }) => {
                let state = if blocking.is_empty() { "ready" } else { "not_ready" };
                let reasons: Vec<_> = blocking.into_iter().chain(warnings).collect();
                (state, (!reasons.is_empty()).then(|| reasons.join("; ")), groups)
            }
            Err(reason) => ("unreachable", Some(reason), Vec::new()),
        };
        let drained = topology.and_then(|topology| topology.drained.get(&node));
        let leads = groups.iter().filter(|group| group.leads).count();
        let state = match (state, drained) {
            ("unreachable", _) | (_, None) => state,
            // A drained node is not ready. A ready one does not know yet that it was drained.
            ("not_ready", Some(_)) if leads == 0 => "drained",
            (_, Some(_)) => "draining",
        };
        nodes.push(NodeStatus {
            node,
            address: addresses.get(&node).cloned(),
            zone: zones.get(&node).cloned().flatten(),
            state: state.to_owned(),
            removed: false,
            rejoins: None,
            reason: reason.or_else(|| topology?.why_drained(node)),
            drained_since: drained.map(|drained| drained.at.to_string()),
            drained_by: drained.map(|drained| drained.by.clone()),
            leads,
            clock_ahead_ms: skews.get(&node).map(|skew| skew.ahead_ms),
            disk_free_bytes: disk.and_then(|(free, _)| free),
            flush_us: disk.map(|(_, flush)| flush),
            feature_levels: Vec::new(),
            version: None,
            commit: None,
        });
        for stats in groups {
            replicas.entry(stats.group).or_default().push((node, stats));
        }
    }
    let groups = replicas.into_iter().map(|(group, replicas)| group_status(group, &replicas, planned.get(&group)));
    let cluster = peers.map(|peers| peers.cluster().to_owned());
    ClusterStatus {
        cluster,
        answered_by: this_node,
        nodes,
        groups: groups.collect(),
        feature_level: None,
        request_id_move: None,
        copy: false,
        blockers: Vec::new(),
        waiting: Vec::new(),
        problems: Vec::new(),
    }
}

/// The voters that the catalog should have, according to its leader's replica.
fn catalog_voters(topology: &Topology, reports: &[Report]) -> BTreeSet<u64> {
    let alive = |node: u64| reports.iter().any(|(number, report)| *number == node && report.is_ok());
    let leader = reported_leaders(reports).remove(&GroupId::Catalog);
    leader.map_or_default(|(_, catalog)| topology.catalog_voters(catalog, alive))
}

fn group_status(group: GroupId, replicas: &[(u64, ReplicaStats)], planned: Option<&Members>) -> GroupStatus {
    // If two nodes claim to lead, the one with the later term does.
    let leader = replicas.iter().filter(|(_, stats)| stats.leads).max_by_key(|(_, stats)| stats.term);
    let latest = leader.or_else(|| replicas.iter().max_by_key(|(_, stats)| (stats.term, stats.last)));
    let (term, last) = latest.map_or((0, 0), |(_, stats)| (stats.term, stats.last));
    let members = |members: fn(&ReplicaStats) -> BTreeSet<u64>| {
        latest.map_or_default(|(_, stats)| members(stats).into_iter().collect())
    };
    let replica = |(node, stats): &(u64, ReplicaStats)| ReplicaStatus {
        node: *node,
        applied: stats.applied,
        behind: last.saturating_sub(stats.applied),
        checked: stats.checked,
        differs: stats.differs,
        stopped: stats.stopped.clone(),
    };
    let planned_voters: Vec<_> = planned.map_or_default(|planned| planned.voters.iter().copied().collect());
    GroupStatus {
        group: group_name(group),
        leader: leader.map(|(node, _)| *node),
        term,
        voters: members(ReplicaStats::agreed_voters),
        learners: members(|stats| stats.learners.clone()),
        planned_voters,
        last,
        replicas: replicas.iter().map(replica).collect(),
        copies: Vec::new(),
        missing_replicas: 0,
    }
}

/// Any node can report the plan, not only the one that carries it out.
pub(super) fn plan(groups: Arc<RaftGroups>) -> Plan {
    Arc::new(move || Box::pin(cluster_plan(Arc::clone(&groups))))
}

async fn cluster_plan(groups: Arc<RaftGroups>) -> Result<ClusterPlan, Unavailable> {
    let topology = Topology::read(&groups.state(GroupId::Catalog).await?).map_err(|e| Unavailable(e.0))?;
    let look = || groups.statuses(topology.replica_nodes());
    let reports = after_elections(ELECTION_WAIT, look, |reports| is_moving_leader(reports)).await;
    let input = topology.planner_input(&reports);
    let shards = input.placement.iter().map(|(shard, planned)| ShardPlan {
        shard: *shard,
        planned: planned.iter().copied().collect(),
        voters: input.voters.get(shard).map(|voters| voters.iter().copied().collect()),
    });
    let replicas = |node: u64| input.placement.values().filter(|replicas| replicas.contains(&node)).count();
    let nodes = input.nodes.iter().map(|(node, state)| NodePlan {
        node: *node,
        zone: state.zone.clone(),
        reached: state.reachable,
        drained: state.drained,
        replicas: replicas(*node),
    });
    Ok(ClusterPlan {
        replication_factor: topology.replication_factor,
        next: next_step(&input),
        nodes: nodes.collect(),
        shards: shards.collect(),
    })
}

fn next_step(input: &PlannerInput) -> NextStep {
    let no_move = |kind: &str, why: String| NextStep { kind: kind.to_owned(), why, shard: None, add: None, drop: None };
    match placement::next_step(input) {
        PlannerStep::Nothing if input.nodes.is_empty() => no_move("nothing", "this is a single node".to_owned()),
        PlannerStep::Nothing if input.nodes.len() < input.replication_factor => {
            let (nodes, factor) = (input.nodes.len(), input.replication_factor);
            no_move(
                "nothing",
                format!("each shard has only {nodes} of {factor} replicas, because there are no more nodes"),
            )
        }
        PlannerStep::Nothing => no_move("nothing", "all replicas are in the right place".to_owned()),
        PlannerStep::Wait(why) => no_move("wait", why),
        PlannerStep::Move(Move { shard, from, to, why }) => NextStep {
            kind: "move".to_owned(),
            why,
            shard: Some(shard),
            add: to.difference(&from).next().copied(),
            drop: from.difference(&to).next().copied(),
        },
    }
}

#[cfg(test)]
mod tests {
    use agentprocess::time::Timestamp;
    use quorate_proto::FeatureLevels;

    use super::*;

    #[test]
    fn a_shard_without_reachable_replicas_has_no_leader() {
        let placement = [(4, [2, 3].into())].into();
        let topology = Topology { replication_factor: 3, placement, ..Topology::default() };
        let reports = vec![(1, Err("unreachable".to_owned()))];
        let status = cluster_status(1, reports, None, Some(&topology));
        let shard = status.groups.iter().find(|group| group.group == "4");
        assert!(shard.is_some_and(|shard| shard.leader.is_none() && shard.planned_voters == [2, 3]), "{status:?}");
    }

    #[test]
    fn the_status_names_nodes_that_hold_the_next_feature_level_back() {
        let topology = Topology { feature_level: 1, ..Topology::default() };
        let release = |newest| Release { levels: FeatureLevels { oldest: 1, newest }, since: Timestamp(0) };
        let status = |releases: &[(u64, Release)]| {
            feature_level(&topology, &releases.iter().copied().collect(), Span(3_600_000))
        };
        let none = FeatureLevelStatus { level: 1, next: None, next_from: None, held_back_by: vec![] };
        assert_eq!(status(&[(1, release(1))]), none);
        let from = Some("1970-01-01T01:00:00.000Z".to_owned());
        assert_eq!(status(&[(1, release(2))]), FeatureLevelStatus { next: Some(2), next_from: from, ..none.clone() });
        let held_back = FeatureLevelStatus { next: Some(2), held_back_by: vec![1], ..none };
        assert_eq!(status(&[(1, release(1)), (2, release(2))]), held_back);
    }
}
