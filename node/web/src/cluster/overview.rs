//! What the page shows of the cluster.

use quorate_model::admin::{BlockerStatus, ClusterPlan, ClusterStatus, GroupStatus, NodeStatus, size_text};

use super::with_commas;

/// A replica that is further behind its leader is marked. A few entries are always on their way.
const BEHIND_MAX: u64 = 100;

pub(super) struct Overview {
    pub(super) summary: String,
    pub(super) answered_by: u64,
    pub(super) blockers: Vec<BlockerStatus>,
    pub(super) waiting: Vec<String>,
    pub(super) problems: Vec<String>,
    /// The planner's next step, and its reason.
    pub(super) next: Option<(String, String)>,
    pub(super) nodes: Vec<Node>,
    pub(super) groups: Vec<Group>,
}

pub(super) struct Node {
    pub(super) number: u64,
    pub(super) state: &'static str,
    /// Class and icon of the state.
    pub(super) mark: (&'static str, &'static str),
    pub(super) reason: Option<String>,
    pub(super) version: String,
    pub(super) zone: String,
    pub(super) leads: usize,
    pub(super) clock: String,
    pub(super) disk: String,
    pub(super) flush: String,
    pub(super) address: String,
    /// The path and the name of each action.
    pub(super) actions: Vec<(&'static str, &'static str)>,
}

pub(super) struct Group {
    pub(super) name: String,
    pub(super) has_leader: bool,
    /// The group's replica on each node, if that node has one.
    pub(super) replicas: Vec<Option<Replica>>,
}

pub(super) struct Replica {
    pub(super) class: &'static str,
    pub(super) text: String,
}

impl Overview {
    pub(super) fn new(status: &ClusterStatus, plan: Option<&ClusterPlan>) -> Self {
        let is_cluster = status.nodes.len() > 1;
        Self {
            summary: summary(status),
            answered_by: status.answered_by,
            blockers: status.blockers.clone(),
            waiting: status.waiting.clone(),
            problems: status.problems.clone(),
            next: plan.map(|plan| (plan.next.text(), plan.next.why.clone())),
            nodes: status.nodes.iter().map(|node| Node::new(node, is_cluster)).collect(),
            groups: status.groups.iter().map(|group| Group::new(group, &status.nodes)).collect(),
        }
    }
}

/// Whether all shards are available, and what happens if a node is lost now.
fn summary(status: &ClusterStatus) -> String {
    let shards = status.groups.iter().filter(|group| group.group != "catalog");
    let is_available = |group: &GroupStatus| group.leader.is_some() && spare_replicas(group, &status.nodes).is_some();
    let all = shards.clone().count();
    let available = shards.filter(|group| is_available(group)).count();
    let serve = match all {
        0 => "There are no shards yet.".to_owned(),
        1 if available == 1 => "The only shard is available.".to_owned(),
        _ if available == all => format!("All {all} shards are available."),
        _ => format!("{available} of {all} shards are available."),
    };
    let lost = match status.groups.iter().map(|group| spare_replicas(group, &status.nodes)).min().flatten() {
        _ if status.nodes.len() < 2 => "This is a single node: if it stops, nobody can work.",
        _ if !status.groups.iter().all(is_available) => "Some work has to wait for a leader with a majority.",
        Some(1..) if !status.blockers.is_empty() => "They stay available if any one node fails.",
        Some(1..) => "Any one node can fail, and everybody can still work.",
        Some(_) | None => "If another node fails now, some work has to wait for it.",
    };
    format!("{serve} {lost}")
}

/// How many replicas a group can lose without losing its majority. `None`: it has no majority.
fn spare_replicas(group: &GroupStatus, nodes: &[NodeStatus]) -> Option<usize> {
    let works = |voter: &&u64| {
        let is_reached = nodes.iter().any(|node| node.node == **voter && node.state != "unreachable");
        let replica = group.replicas.iter().find(|replica| replica.node == **voter);
        is_reached && replica.is_some_and(|replica| replica.stopped.is_none() && !replica.differs)
    };
    group.voters.iter().filter(works).count().checked_sub(group.voters.len() / 2 + 1)
}

impl Node {
    fn new(node: &NodeStatus, is_cluster: bool) -> Self {
        let (state, mark) = match &*node.state {
            _ if node.removed => ("Leaving", ("wait", "waiting")),
            "ready" => ("Ready", ("now", "done")),
            "not_ready" => ("Not ready", ("wait", "waiting")),
            "draining" => ("Draining", ("wait", "waiting")),
            "drained" => ("Drained", ("off", "lock")),
            _ => ("Does not answer", ("late", "overdue")),
        };
        let drain = if node.drained_since.is_some() { ("resume", "Resume") } else { ("drain", "Drain") };
        let unknown = || "–".to_owned();
        Self {
            number: node.node,
            state,
            mark,
            reason: node.reason.clone(),
            version: node.version_text().unwrap_or_else(unknown),
            zone: node.zone.clone().unwrap_or_else(unknown),
            leads: node.leads,
            clock: node.clock_ahead_ms.map_or_else(unknown, |ms| format!("{ms:+} ms")),
            disk: node.disk_free_bytes.map_or_else(unknown, size_text),
            flush: node.flush_us.map_or_else(unknown, |us| format!("{}.{} ms", us / 1000, us % 1000 / 100)),
            address: node.address.clone().unwrap_or_else(|| "this node".to_owned()),
            actions: if is_cluster && !node.removed { vec![drain, ("remove", "Remove")] } else { Vec::new() },
        }
    }
}

impl Group {
    fn new(group: &GroupStatus, nodes: &[NodeStatus]) -> Self {
        Self {
            name: if group.group == "catalog" { "Catalog".to_owned() } else { format!("Shard {}", group.group) },
            has_leader: group.leader.is_some(),
            replicas: nodes.iter().map(|node| Replica::new(group, node.node)).collect(),
        }
    }
}

impl Replica {
    fn new(group: &GroupStatus, node: u64) -> Option<Self> {
        if let Some(copy) = group.copies.iter().find(|copy| copy.node == node) {
            return Some(Self { class: "learns", text: format!("Copying: {}", copy.progress_text()) });
        }
        let is_voter = group.voters.contains(&node);
        let Some(replica) = group.replicas.iter().find(|replica| replica.node == node) else {
            let is_missing = is_voter || group.learners.contains(&node);
            return is_missing.then(|| Self { class: "behind", text: "No answer".to_owned() });
        };
        let (class, text) = match (&replica.stopped, replica.differs) {
            (Some(_), _) => ("behind", "Stopped".to_owned()),
            (None, true) => ("behind", "Differs".to_owned()),
            (None, false) if group.leader == Some(node) => ("leads", "Leads".to_owned()),
            (None, false) if !is_voter => ("learns", with_commas(replica.behind)),
            (None, false) if replica.behind > BEHIND_MAX => ("behind", with_commas(replica.behind)),
            (None, false) => ("", with_commas(replica.behind)),
        };
        Some(Self { class, text })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::admin::ReplicaStatus;
    use quorate_raft::blocker::{BlockReason, Blocker};

    fn node(number: u64, state: &str) -> NodeStatus {
        NodeStatus {
            node: number,
            address: None,
            zone: None,
            state: state.to_owned(),
            removed: false,
            rejoins: None,
            reason: None,
            drained_since: None,
            drained_by: None,
            leads: 0,
            clock_ahead_ms: Some(-3),
            disk_free_bytes: None,
            flush_us: Some(1250),
            feature_levels: Vec::new(),
            version: (state != "unreachable").then(|| "0.2.0".to_owned()),
            commit: (state != "unreachable").then(|| "abc1234".to_owned()),
        }
    }

    fn cluster(states: &[&str]) -> ClusterStatus {
        let nodes: Vec<_> = (1..).zip(states).map(|(number, state)| node(number, state)).collect();
        let reached = nodes.iter().filter(|node| node.state != "unreachable");
        let replica = |node: &NodeStatus| {
            let behind = node.node * 1000;
            ReplicaStatus { node: node.node, applied: 1, behind, checked: 0, differs: false, stopped: None }
        };
        let group = GroupStatus {
            group: "0".to_owned(),
            leader: Some(1),
            term: 1,
            voters: nodes.iter().map(|node| node.node).collect(),
            learners: Vec::new(),
            planned_voters: Vec::new(),
            last: 9,
            replicas: reached.map(replica).collect(),
            copies: Vec::new(),
            missing_replicas: 0,
        };
        ClusterStatus {
            cluster: None,
            answered_by: 1,
            nodes,
            groups: vec![group],
            feature_level: None,
            request_id_move: None,
            copy: false,
            blockers: Vec::new(),
            waiting: Vec::new(),
            problems: Vec::new(),
        }
    }

    #[test]
    fn the_summary_says_what_the_loss_of_a_node_means() {
        let lost = |states: &[&str]| summary(&cluster(states)).split_once(". ").map(|(_, lost)| lost.to_owned());
        for (states, expected) in [
            (&["ready"][..], "This is a single node"),
            (&["ready", "ready"], "If another node fails"),
            (&["ready", "ready", "not_ready"], "Any one node can fail"),
            (&["ready", "ready", "unreachable"], "If another node fails"),
            (&["ready", "unreachable", "unreachable"], "Some work has to wait"),
            (&["ready", "ready", "ready", "ready", "unreachable"], "Any one node can fail"),
        ] {
            assert!(lost(states).is_some_and(|lost| lost.starts_with(expected)), "{states:?}: {:?}", lost(states));
        }
    }

    #[test]
    fn a_blocker_is_shown_once_and_hides_no_other_problem() {
        let blocker = |error: &str| Blocker::of_store(BlockReason::StoreFails, "s3://b", Some(error.to_owned()));
        let mut status = cluster(&["ready", "ready"]);
        let reasons = [blocker("403").to_string(), format!("slow disk; {}; old key", blocker("500; again"))];
        for (node, reason) in status.nodes.iter_mut().zip(reasons) {
            status.problems.push(format!("Node {}: {reason}.", node.node));
            node.reason = Some(reason);
        }
        let first = blocker("403");
        status.blockers.push(BlockerStatus {
            reason: first.reason.name().to_owned(),
            nodes: vec![1, 2],
            cause: first.reason.cause().to_owned(),
            waiting: first.reason.waiting().text().to_owned(),
            advice: first.advice().to_owned(),
            command: first.command(),
            store: first.store,
            error: first.error,
        });
        super::super::blockers::remove_repeats(&mut status);
        assert_eq!(status.problems, ["Node 2: slow disk; old key."]);
        assert_eq!(status.nodes[0].reason, None);
    }

    #[test]
    fn each_replica_is_in_the_column_of_its_node() {
        let overview = Overview::new(&cluster(&["ready", "drained", "unreachable"]), None);
        let replicas = overview.groups[0].replicas.iter().flatten();
        let shown: Vec<_> = replicas.map(|replica| (replica.class, replica.text.as_str())).collect();
        assert_eq!(shown, [("leads", "Leads"), ("behind", "2,000"), ("behind", "No answer")]);
        assert_eq!((overview.nodes[0].clock.as_str(), overview.nodes[0].flush.as_str()), ("-3 ms", "1.2 ms"));
        assert_eq!((overview.nodes[0].version.as_str(), overview.nodes[2].version.as_str()), ("0.2.0 (abc1234)", "–"));
    }
}
