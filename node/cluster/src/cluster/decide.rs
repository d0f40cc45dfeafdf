//! Decides the actions of the control loop. A pure function.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::{GroupId, Release};
use quorate_raft::raft::{MemberChange, ReplicaStats};

use super::fitness::{Candidacy, UnfitReasons, candidacy};
use super::members::next_change;
use super::placement::NodeSet;
use super::topology::Topology;
use super::upgrade::NextLevel;

/// A node is absent after this long without a connection to it. Longer than a restart.
const ABSENT_AFTER: Duration = Duration::from_secs(10);

/// The input of [`decide`].
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent observations")]
pub struct Observations {
    /// This node's number.
    pub node: u64,
    pub topology: Topology,
    /// Why this node should not lead.
    pub unfit: UnfitReasons,
    /// Whether this node is about to stop, and lets others lead.
    pub stopping: bool,
    /// Whether this node began with an empty data folder, and does not count as a replica yet.
    pub is_joining: bool,
    /// This node's replica of each group.
    pub groups: Vec<ReplicaStats>,
    /// Groups in which this node has received no heartbeat for a while, also those that it leads, and groups whose candidate lacks
    /// entries of this node. Filled only for [`Candidacy::WhenLeaderless`].
    pub needing_candidate: BTreeSet<GroupId>,
    /// The nodes whose processes have ended.
    pub exited: NodeSet,
    /// How long this node has had no connection to others. Nodes with a connection are missing.
    pub disconnected_for: BTreeMap<u64, Duration>,
    /// A node may be removed after this long without a connection to it. `None`: never.
    pub remove_after: Option<Duration>,
    /// Whether the planner has not run for a while. It also ends moves to nodes that died, which the topology does not show.
    pub planner_is_due: bool,
    pub now: Timestamp,
    /// The releases of this node and those that it is connected to.
    pub releases: BTreeMap<u64, Release>,
    /// A new feature level is used this long after the last node was upgraded.
    pub upgrade_after: Span,
    /// Whether the cluster gets a shard for each node, and has had the same nodes for long enough.
    pub adds_shards: bool,
}

/// Something to do. An action that fails does no harm. The next iteration decides it again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlAction {
    /// Open the groups of shards that were added.
    OpenShards,
    /// Let another voter lead the group, if it has no reason not to.
    TransferLeaderToAny(GroupId),
    /// Let another voter lead the group, even one with a slow or full disk.
    GiveUpLeadership(GroupId),
    /// Let this voter lead the group.
    TransferLeader(GroupId, u64),
    ChangeMembers(GroupId, MemberChange),
    /// Take one of these removed nodes out of the catalog group, if all shards confirm that it has left them.
    ReleaseNode(NodeSet),
    /// Ask all groups whether this new node counts as a replica now.
    CheckJoining,
    /// Delete the rows of a replica that was moved to another node.
    DeleteReplica(GroupId),
    /// Ask all nodes for their status and take the planner's next step.
    PlanReplicas,
    /// Ask all nodes for their status and remove one of these from the cluster if nothing is lost.
    RemoveDeadNode(NodeSet),
    /// Use this feature level, which these nodes support.
    RaiseFeatureLevel(u32, NodeSet),
    /// Add the shards with these numbers.
    AddShards(Range<u16>),
}

impl Observations {
    pub fn is_candidate(&self, group: GroupId) -> bool {
        match candidacy(&self.unfit) {
            Candidacy::Never => false,
            Candidacy::WhenLeaderless => self.needing_candidate.contains(&group),
            Candidacy::Always => true,
        }
    }

    /// The groups whose leader's process has ended, each with this leader.
    pub fn exited_leaders(&self) -> impl Iterator<Item = (GroupId, u64)> {
        let leaders = self.groups.iter().filter_map(|group| Some((group.group, group.leader?)));
        leaders.filter(|(_, leader)| self.exited.contains(leader))
    }

    /// The nodes that may be removed. An operator drains a node before maintenance, so a drained node comes back.
    fn dead_nodes(&self) -> NodeSet {
        let is_dead = |node: &u64| {
            let disconnected_for = self.disconnected_for.get(node).zip(self.remove_after);
            disconnected_for.is_some_and(|(disconnected_for, limit)| *disconnected_for >= limit)
                && !self.topology.drained.contains_key(node)
        };
        self.topology.zones().into_keys().filter(is_dead).collect()
    }

    /// The shards to add, so that there is one for each node. Shards stay for ever, so none is added while a node is away or drained:
    /// the new node may replace it. The old shards spread first: new, empty shards would balance the numbers of replicas, and leave
    /// all data on the old disks.
    fn missing_shards(&self) -> Option<Range<u16>> {
        let Self { topology, releases, .. } = self;
        let nodes = topology.zones();
        let all_serve = topology.drained.is_empty() && nodes.keys().all(|node| releases.contains_key(node));
        let may_add = self.adds_shards && all_serve;
        let missing = topology.shards?..u16::try_from(nodes.len()).ok()?;
        (may_add && !missing.is_empty() && topology.is_placement_optimal()).then_some(missing)
    }

    /// A node that has just died counts as in sync for a moment. A change of members that relied on it could cost the majority.
    fn without_disconnected(&self, group: &ReplicaStats) -> ReplicaStats {
        let mut group = group.clone();
        group.in_sync.retain(|node| !self.disconnected_for.contains_key(node));
        group
    }

    fn is_absent(&self, node: u64) -> bool {
        self.disconnected_for.get(&node).is_some_and(|disconnected_for| *disconnected_for >= ABSENT_AFTER)
    }

    /// The voters that the catalog should have, if this node leads it. Otherwise, its leader decides.
    fn catalog_voters(&self, catalog: &ReplicaStats) -> NodeSet {
        let is_alive = |node: u64| {
            if catalog.voters.contains(&node) {
                !self.is_absent(node)
            } else {
                !self.disconnected_for.contains_key(&node)
            }
        };
        if catalog.leads { self.topology.catalog_voters(catalog, is_alive) } else { catalog.voters.clone() }
    }
}

pub fn decide(observed: &Observations) -> Vec<ControlAction> {
    let Observations { node, topology, unfit, stopping, groups, .. } = observed;
    let mut actions = Vec::new();
    let shards = groups.len().saturating_sub(1);
    if topology.shards.is_some_and(|known| usize::from(known) > shards) {
        actions.push(ControlAction::OpenShards);
    }
    let Some(catalog) = groups.iter().find(|group| group.group == GroupId::Catalog) else { return actions };
    let members = topology.planned_members(observed.catalog_voters(catalog), &catalog.members());
    let leaders = topology.planned_leaders(catalog.voters.clone());
    let may_lead = unfit.is_empty() && !stopping;
    for group in groups.iter().filter(|group| group.leads) {
        if *stopping || candidacy(unfit) != Candidacy::Always {
            actions.push(ControlAction::GiveUpLeadership(group.group));
        } else if !may_lead {
            actions.push(ControlAction::TransferLeaderToAny(group.group));
        }
        // A single node has no topology and is the only member of its groups.
        if topology.nodes.is_empty() {
            continue;
        }
        let planned = members.get(&group.group);
        if let Some(change) =
            planned.and_then(|planned| next_change(*node, &observed.without_disconnected(group), planned))
        {
            actions.push(change);
        } else if planned.is_none_or(|planned| planned.voters == group.voters)
            && let Some(leader) = leaders.get(&group.group).filter(|leader| may_lead && *leader != node)
        {
            // Not while a new voter gets its snapshot: the next leader would send it again from the start.
            actions
                .extend(group.voters.contains(leader).then_some(ControlAction::TransferLeader(group.group, *leader)));
        }
    }
    for group in groups.iter().filter(|group| !group.leads && group.stopped.is_none() && group.has_rows()) {
        if topology.hosts().any(|(hosted, nodes)| hosted == group.group && !nodes.contains(node)) {
            actions.push(ControlAction::DeleteReplica(group.group));
        }
    }
    // A group makes one change of its members at a time.
    let changes_catalog =
        actions.iter().any(|action| matches!(action, ControlAction::ChangeMembers(GroupId::Catalog, _)));
    if catalog.leads && !changes_catalog {
        let learners = catalog.learners.difference(&catalog.voters).copied();
        let leaving: NodeSet =
            learners.filter(|node| topology.is_removed(*node) && !topology.is_placed(*node)).collect();
        actions.extend((!leaving.is_empty()).then_some(ControlAction::ReleaseNode(leaving)));
    }
    actions.extend(observed.is_joining.then_some(ControlAction::CheckJoining));
    if catalog.leads && (observed.planner_is_due || !topology.is_placement_optimal()) {
        actions.push(ControlAction::PlanReplicas);
    }
    if catalog.leads {
        actions.extend(observed.missing_shards().map(ControlAction::AddShards));
    }
    let dead = observed.dead_nodes();
    if catalog.leads && !dead.is_empty() {
        actions.push(ControlAction::RemoveDeadNode(dead));
    }
    // A removed node may vote until it has left the catalog group. With an older release, it would stop at the new level.
    if catalog.leads
        && catalog.members().iter().all(|node| !topology.is_removed(*node))
        && let Some(NextLevel::From(level, at)) = topology.next_level(&observed.releases, observed.upgrade_after)
        && at <= observed.now
    {
        actions.push(ControlAction::RaiseFeatureLevel(level, observed.releases.keys().copied().collect()));
    }
    actions
}

#[cfg(test)]
mod tests {
    use quorate_proto::FeatureLevels;
    use quorate_proto::catalog::Node;
    use quorate_statemachine::catalog::read::{DrainRow, NodeRow};

    use super::super::fitness::UnfitReason;
    use super::*;

    const CATALOG: GroupId = GroupId::Catalog;
    const SHARD: GroupId = GroupId::Shard(0);

    fn set(nodes: &[u64]) -> BTreeSet<u64> {
        nodes.iter().copied().collect()
    }

    /// Node 1 of a cluster with these nodes; shard 0 belongs on the nodes `placed`.
    fn observed(nodes: &[u64], placed: &[u64]) -> Observations {
        let row = |node: &u64| {
            let instance = [u8::try_from(*node).unwrap_or(0); 16];
            (*node, NodeRow { node: Node { address: String::new(), instance, zone: None }, removed: false })
        };
        let topology = Topology {
            nodes: nodes.iter().map(row).collect(),
            replication_factor: 3,
            placement: [(0, set(placed))].into(),
            shards: Some(1),
            ..Topology::default()
        };
        let group = |group| ReplicaStats {
            voters: set(&[1, 2, 3]),
            in_sync: set(&[2, 3]),
            last: 9,
            ..ReplicaStats::empty(group)
        };
        Observations { node: 1, topology, groups: vec![group(CATALOG), group(SHARD)], ..Observations::default() }
    }

    fn changed(mut observed: Observations, change: impl FnOnce(&mut Observations)) -> Observations {
        change(&mut observed);
        observed
    }

    fn leading(observed: Observations, group: usize) -> Observations {
        changed(observed, |observed| observed.groups[group].leads = true)
    }

    fn leading_nothing(mut observed: Observations) -> Observations {
        observed.groups.iter_mut().for_each(|group| group.leads = false);
        observed
    }

    fn unfit(mut observed: Observations, reason: UnfitReason) -> Observations {
        observed.unfit.insert(reason, "why".to_owned());
        observed
    }

    /// Node 1 leads the catalog, which has these voters. All other nodes follow. The nodes in `silent` have not
    /// answered for some seconds.
    fn catalog(nodes: &[u64], voters: &[u64], silent: &[(u64, u64)]) -> Observations {
        let mut observed = leading(observed(nodes, &[1, 2, 3]), 0);
        observed.disconnected_for =
            silent.iter().map(|(node, seconds)| (*node, Duration::from_secs(*seconds))).collect();
        let catalog = &mut observed.groups[0];
        (catalog.voters, catalog.learners) = (set(voters), &set(nodes) - &set(voters));
        catalog.in_sync = nodes.iter().copied().filter(|node| !observed.disconnected_for.contains_key(node)).collect();
        observed
    }

    #[test]
    fn a_voter_stays_if_another_has_just_died() {
        let mut observed = leading(observed(&[1, 2, 3], &[1, 2]), 1);
        assert_eq!(decide(&observed), [ControlAction::ChangeMembers(SHARD, MemberChange::Remove(3))]);
        observed.disconnected_for.insert(2, Duration::ZERO);
        assert_eq!(decide(&observed), []);
    }

    #[test]
    fn the_level_waits_until_a_removed_node_has_left() {
        let release = |newest| Release { levels: FeatureLevels { oldest: 1, newest }, since: Timestamp(0) };
        let rises = |observed: &Observations| {
            decide(observed).iter().any(|action| matches!(action, ControlAction::RaiseFeatureLevel(..)))
        };
        let mut observed = catalog(&[1, 2, 3, 4], &[1, 2, 3], &[]);
        (observed.topology.feature_level, observed.topology.nodes[3].1.removed) = (1, true);
        observed.releases = (1..).zip([2, 2, 2, 1].map(release)).collect();
        assert_eq!(observed.topology.next_level(&observed.releases, Span(0)), Some(NextLevel::HeldBack(2, set(&[4]))));
        observed.releases.remove(&4);
        assert!(!rises(&observed), "it may only be restarting");
        observed.groups[0].learners.clear();
        assert!(rises(&observed));
    }

    /// A description, what node 1 observes, and its actions.
    type Case = (&'static str, Observations, Vec<ControlAction>);

    #[test]
    fn actions() {
        use ControlAction::{
            ChangeMembers, DeleteReplica, GiveUpLeadership, OpenShards, PlanReplicas, RaiseFeatureLevel,
            RemoveDeadNode, TransferLeader, TransferLeaderToAny,
        };
        use UnfitReason::{Clock, Space};
        let well = || observed(&[1, 2, 3], &[1, 2, 3]);
        let change_catalog = |change| ChangeMembers(CATALOG, change);
        let dead = [4, 5, 6, 7, 8].map(|node| (node, 60));
        let half_way = || changed(leading(well(), 1), |observed| observed.groups[1].is_joint = true);
        let moving = || {
            let moved = leading(observed(&[1, 2, 3, 4], &[1, 2, 4]), 1);
            changed(moved, |observed| observed.groups[1].learners = set(&[4]))
        };
        let added = || changed(well(), |observed| observed.topology.shards = Some(2));
        let silent = |seconds| Observations {
            remove_after: Some(Duration::from_hours(1)),
            ..catalog(&[1, 2, 3, 4, 5], &[1, 2, 3], &[(4, seconds), (5, 3599)])
        };
        let drained = || {
            let mut observed = silent(3600);
            observed.topology.drained.insert(4, DrainRow { at: Timestamp(0), by: String::new() });
            observed
        };
        let upgraded = |seconds: i64, nodes: &[u64]| {
            let release = Release { levels: FeatureLevels { oldest: 1, newest: 2 }, since: Timestamp(5000) };
            let mut observed = leading(well(), 0);
            observed.topology.feature_level = 1;
            observed.releases = nodes.iter().map(|node| (*node, release)).collect();
            Observations { now: Timestamp(5000 + seconds * 1000), upgrade_after: Span(3_600_000), ..observed }
        };
        let cases: Vec<Case> = vec![
            ("an hour after an upgrade", upgraded(3600, &[1, 2, 3]), vec![RaiseFeatureLevel(2, set(&[1, 2, 3]))]),
            ("operators can still go back", upgraded(3599, &[1, 2, 3]), vec![]),
            ("a node is away: it may go back", upgraded(3600, &[1, 2]), vec![]),
            ("only the leader of the catalog raises it", leading_nothing(upgraded(3600, &[1, 2, 3])), vec![]),
            ("a dead node", silent(3600), vec![RemoveDeadNode(set(&[4]))]),
            ("it can still come back", silent(3599), vec![]),
            ("it is drained", drained(), vec![]),
            ("another node leads the catalog", leading_nothing(silent(3600)), vec![]),
            ("nothing to do", well(), vec![]),
            ("it leads the catalog, as it should", leading(well(), 0), vec![]),
            ("another node should lead the shard", leading(well(), 1), vec![TransferLeader(SHARD, 2)]),
            ("a wrong clock", leading(unfit(well(), Clock), 1), vec![GiveUpLeadership(SHARD)]),
            ("it is stopping", Observations { stopping: true, ..leading(well(), 1) }, vec![GiveUpLeadership(SHARD)]),
            ("little space", leading(unfit(well(), Space), 0), vec![TransferLeaderToAny(CATALOG)]),
            (
                "a node joined: it follows the catalog",
                leading(observed(&[1, 2, 3, 4], &[1, 2, 3]), 0),
                vec![ChangeMembers(CATALOG, MemberChange::AddLearner(4))],
            ),
            (
                "the shard's replica moves from 3 to 4",
                leading(observed(&[1, 2, 3, 4], &[1, 2, 4]), 1),
                vec![ChangeMembers(SHARD, MemberChange::AddLearner(4))],
            ),
            ("the moved replica does not have the log yet: another leader would start again", moving(), vec![]),
            ("an unfinished change of members", half_way(), vec![ChangeMembers(SHARD, MemberChange::LeaveJoint)]),
            ("the replica moved away", observed(&[1, 2, 3, 4], &[2, 3, 4]), vec![DeleteReplica(SHARD)]),
            (
                "it leads a shard that moves away",
                leading(observed(&[1, 2, 3, 4], &[2, 3]), 1),
                vec![GiveUpLeadership(SHARD)],
            ),
            ("a shard was added", added(), vec![OpenShards]),
            (
                "two nodes joined",
                catalog(&[1, 2, 3, 4, 5], &[1, 2, 3], &[]),
                vec![change_catalog(MemberChange::Promote(4))],
            ),
            ("five nodes joined and died", catalog(&[1, 2, 3, 4, 5, 6, 7, 8], &[1, 2, 3], &dead), vec![]),
            (
                "two of them vote",
                catalog(&[1, 2, 3, 4, 5, 6, 7, 8], &[1, 2, 3, 4, 5], &dead),
                vec![change_catalog(MemberChange::Demote(4))],
            ),
            ("a voter restarts", catalog(&[1, 2, 3, 4], &[1, 2, 3], &[(3, 9)]), vec![]),
            (
                "a voter is dead",
                catalog(&[1, 2, 3, 4], &[1, 2, 3], &[(3, 10)]),
                vec![change_catalog(MemberChange::Promote(4))],
            ),
            (
                "it was replaced",
                catalog(&[1, 2, 3, 4], &[1, 2, 3, 4], &[(3, 10)]),
                vec![change_catalog(MemberChange::Demote(3))],
            ),
            ("it cannot be replaced", catalog(&[1, 2, 3], &[1, 2, 3], &[(3, 9999)]), vec![]),
            ("the planner is due", Observations { planner_is_due: true, ..leading(well(), 0) }, vec![PlanReplicas]),
            ("too few replicas", leading(observed(&[1, 2, 3], &[1, 2]), 0), vec![PlanReplicas]),
        ];
        for (what, observed, actions) in cases {
            assert_eq!(decide(&observed), actions, "{what}");
        }
    }

    #[test]
    fn a_removed_node_leaves_the_catalog_group_only_after_the_shards() {
        let actions = |voters: &[u64], placed: &[u64]| {
            let mut observed = catalog(&[1, 2, 3, 4], voters, &[]);
            observed.topology.nodes[3].1.removed = true;
            observed.topology.placement.insert(0, set(placed));
            decide(&observed)
        };
        assert_eq!(
            actions(&[1, 2, 3, 4], &[1, 2, 3]),
            [ControlAction::ChangeMembers(CATALOG, MemberChange::Demote(4))]
        );
        assert_eq!(actions(&[1, 2, 3], &[1, 2, 4]), [ControlAction::PlanReplicas]);
        assert_eq!(actions(&[1, 2, 3], &[1, 2, 3]), [ControlAction::ReleaseNode(set(&[4]))]);
    }

    #[test]
    fn groups_whose_leader_has_exited() {
        let mut observed = observed(&[1, 2, 3], &[1, 2, 3]);
        observed.groups[0].leader = Some(2);
        observed.groups[1].leader = Some(3);
        for (exited, leaders) in [(&[][..], vec![]), (&[3], vec![(SHARD, 3)]), (&[1, 2], vec![(CATALOG, 2)])] {
            observed.exited = set(exited);
            assert_eq!(observed.exited_leaders().collect::<Vec<_>>(), leaders);
        }
    }

    #[test]
    fn candidates() {
        use UnfitReason::{Clock, Drained, Space};
        for (reasons, needing_candidate, stands) in [
            (&[][..], false, true),
            (&[Space], false, true),
            (&[Clock], true, false),
            (&[Drained], false, false),
            (&[Drained], true, true),
            (&[Drained, Clock], true, false),
        ] {
            let mut observed = observed(&[1, 2, 3], &[1, 2, 3]);
            observed.unfit = reasons.iter().map(|reason| (*reason, String::new())).collect();
            observed.needing_candidate.extend(needing_candidate.then_some(SHARD));
            assert_eq!(observed.is_candidate(SHARD), stands, "{reasons:?} {needing_candidate}");
        }
    }

    #[test]
    fn each_node_gets_a_shard() {
        let added = |change: fn(&mut Observations)| {
            let mut observed = leading(observed(&[1, 2, 3], &[1, 2, 3]), 0);
            let release = Release { levels: FeatureLevels::SERVED, since: Timestamp(0) };
            observed.releases = (1..=3).map(|node| (node, release)).collect();
            (observed.adds_shards, observed.topology.feature_level) = (true, FeatureLevels::SERVED.newest);
            change(&mut observed);
            decide(&observed).into_iter().find(|action| matches!(action, ControlAction::AddShards(_)))
        };
        assert_eq!(added(|_| {}), Some(ControlAction::AddShards(1..3)));
        let remove_third = |observed: &mut Observations| {
            observed.topology.nodes[2].1.removed = true;
            observed.topology.placement.insert(0, set(&[1, 2]));
        };
        assert_eq!(added(remove_third), Some(ControlAction::AddShards(1..2)));
        assert_eq!(
            added(|observed| drop(observed.topology.placement.insert(0, set(&[1])))),
            None,
            "replicas move first"
        );
        assert_eq!(added(|observed| observed.topology.shards = Some(3)), None);
        assert_eq!(added(|observed| observed.adds_shards = false), None);
        assert_eq!(added(|observed| observed.groups[0].leads = false), None);
        assert_eq!(added(|observed| observed.releases.retain(|node, _| *node != 3)), None, "node 3 is away");
    }
}
