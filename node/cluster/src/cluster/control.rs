//! The control loop of a node: it observes the cluster, decides what to do ([`decide`]), and does it.
//!
//! Every node runs it. The leader of a group changes its members. The leader of the catalog group also plans on which nodes the
//! replicas of the shards belong.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use agentprocess::time::Span;
use futures_util::future::{BoxFuture, join, join_all};
use quorate_env::clock::Clock;
use quorate_env::task::{AbortOnDropHandle, spawn_blocking};
use quorate_env::volume::Volume;
use quorate_proto::catalog::{CatalogCommand, NodeCommand};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{CatchUpLog, MemberChange, NodeHealth, RaftGroups, ReplicaStats};
use tokio::task::JoinHandle;

use super::bootstrap::{BootstrapSettings, Identity};
use super::clock_jump::{IgnoredJump, Jump};
use super::decide::{ControlAction, Observations, decide};
use super::fitness::{Candidacy, ClockConfirmation, DiskHealth, UnfitReason, UnfitReasons, candidacy, judge_clock};
use super::joining::check_joining;
use super::leaving::{LEAVING, RefusalAdvice, release_a_node};
use super::placement::{self, Move, NodeSet, PlannerStep};
use super::removal::node_to_remove;
use super::survey::read_topology;
use super::topology::Topology;
use crate::cluster::fitness::HealthLimits;
use crate::peers::{Connector, Peers};

/// The control loop's period. It is below the shortest election time-out, so that comparing the clocks hardly delays an election.
pub const LOOP_INTERVAL: Duration = Duration::from_millis(100);
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often the planner runs at least.
const PLAN_INTERVAL: Duration = Duration::from_secs(10);
/// Pause after each round of actions.
const ACTIONS_PAUSE: Duration = Duration::from_millis(300);
/// A drained or removed node stands for election after a group has had no leader for this long. Other nodes need less
/// time to elect one.
const LEADERLESS_LIMIT: Duration = Duration::from_secs(3);

/// A flush and a round trip that take this long delay elections.
const SLOW_ANSWER: Duration = Duration::from_millis(100);
/// The candidate and the voters flush the vote, and again when it has won.
const ANSWERS_PER_ELECTION: u32 = 5;

#[derive(Clone)]
pub struct ClusterMember {
    pub peers: Arc<Peers>,
    pub connector: Arc<Connector>,
    pub identity: Identity,
    pub settings: BootstrapSettings,
}

/// Why this node should not lead, for metrics.
pub type SharedUnfit = Arc<Mutex<UnfitReasons>>;

#[derive(Clone)]
pub struct Control {
    pub groups: Arc<RaftGroups>,
    pub clock: Arc<Clock>,
    pub folder: Arc<dyn Volume>,
    pub health_limits: HealthLimits,
    /// This node's membership in the cluster, or `None` for a single node.
    pub member: Option<ClusterMember>,
    pub unfit: SharedUnfit,
    /// A new feature level is used this long after the last node was upgraded.
    pub upgrade_after: Span,
    pub adds_shards: bool,
}

/// What the loop keeps between iterations.
#[derive(Default)]
struct LoopState {
    clock: ClockConfirmation,
    jump: Option<IgnoredJump>,
    disk: DiskHealth,
    disk_unfit: UnfitReasons,
    disk_free_bytes: Option<u64>,
    asked_free_bytes: Option<JoinHandle<Option<u64>>>,
    disk_checked_at: Option<Instant>,
    topology: Topology,
    /// Index of the last applied log entry of the catalog when the topology was read.
    topology_index: Option<u64>,
    /// Since when each disconnected peer has had no connection to this node.
    disconnected_since: BTreeMap<u64, Instant>,
    /// When the planner was last due.
    planned_at: Option<Instant>,
    /// The nodes of the cluster, and since when this node has seen these.
    nodes: Option<(BTreeSet<u64>, Instant)>,
    refusal_advice: Arc<RefusalAdvice>,
    catch_up: CatchUpLog,
}

pub struct ControlLoop {
    control: Arc<Control>,
    state: LoopState,
    actions: Option<AbortOnDropHandle<()>>,
    search: Option<AbortOnDropHandle<()>>,
}

impl ControlLoop {
    pub fn new(control: Control) -> Self {
        Self { control: Arc::new(control), state: LoopState::default(), actions: None, search: None }
    }

    /// Observes, decides and starts to act. Call it every [`LOOP_INTERVAL`].
    pub fn iterate(&mut self) -> BoxFuture<'_, ()> {
        let Self { control, state, actions, search } = self;
        Box::pin(async move {
            let observed = control.observe(state).await;
            control.groups.set_electable(candidacy(&observed.unfit) != Candidacy::Never);
            let waited = control.groups_that_waited_enough().await;
            let is_candidate =
                |group| observed.is_candidate(group) && waited.as_ref().is_none_or(|waited| waited.contains(&group));
            for group in observed.groups.iter().map(|group| group.group) {
                control.groups.set_candidate(group, is_candidate(group));
            }
            for (group, leader) in observed.exited_leaders() {
                control.groups.replace_leader(group, leader, is_candidate(group)).await;
            }
            if !observed.disconnected_for.is_empty() {
                let (control, topology) = (Arc::clone(control), observed.topology.clone());
                let advice = Arc::clone(&state.refusal_advice);
                run_if_idle(search, async move {
                    match &control.member {
                        Some(member) if control.groups.is_refused() => advice.update(member).await,
                        Some(member) => member.find_moved_nodes(&topology).await,
                        None => {}
                    }
                    tokio::time::sleep(ACTIONS_PAUSE).await;
                });
            }
            let (control, planner_is_due) = (Arc::clone(control), observed.planner_is_due);
            let acts = async move { control.act(&observed.topology, decide(&observed)).await };
            if run_if_idle(actions, acts) && planner_is_due {
                state.planned_at = Some(Instant::now());
            }
        })
    }
}

impl Control {
    /// With slow disks or long round trips, an election takes longer than the election time-out, and the next one would disturb it.
    /// Returns the groups that have heard of no leader and no candidate for long enough. `None`: this node is fast.
    async fn groups_that_waited_enough(&self) -> Option<BTreeSet<GroupId>> {
        let round_trip_ms =
            self.member.as_ref()?.peers.skews().values().map(|skew| skew.round_trip_ms.unsigned_abs()).max()?;
        let answer = self.groups.store_health().flush_duration + Duration::from_millis(round_trip_ms);
        if answer < SLOW_ANSWER {
            return None;
        }
        let silent = self.groups.without_heartbeat((answer * ANSWERS_PER_ELECTION).min(LEADERLESS_LIMIT));
        // A replica does not answer while it flushes a vote.
        Some(tokio::time::timeout(LOOP_INTERVAL, silent).await.unwrap_or_default())
    }

    async fn observe(&self, state: &mut LoopState) -> Observations {
        let groups = self.groups.all_stats();
        self.observe_disk(state).await;
        state.catch_up.check(&self.groups);
        let applied = groups.first().map(|catalog| catalog.applied);
        if applied != state.topology_index
            && let Some(topology) = Topology::read_local(&self.groups)
        {
            if let Some(member) = &self.member {
                member.peers.set_keys(&topology.keys);
            }
            (state.topology, state.topology_index) = (topology, applied);
        }
        // Every time, since an added shard may have been opened meanwhile.
        self.groups.set_hosts(state.topology.hosts());
        let (topology, unfit) = (state.topology.clone(), self.unfit(state, &groups));
        self.report_health(&unfit, state.disk_free_bytes);
        let needing_candidate = match candidacy(&unfit) {
            Candidacy::WhenLeaderless => {
                &self.groups.without_heartbeat(LEADERLESS_LIMIT).await | &self.groups.with_outdated_candidate()
            }
            Candidacy::Never | Candidacy::Always => BTreeSet::new(),
        };
        let exited = self.member.as_ref().map_or_default(|member| member.peers.exited());
        let disconnected_for = self.observe_connections(state);
        let remove_after = self.member.as_ref().and_then(|member| member.settings.dead_node_remove_after);
        let adds_shards = self.adds_shards && self.has_lasting_nodes(state);
        let node = self.groups.node();
        let (now, upgrade_after) = (self.clock.now(), self.upgrade_after);
        let releases = match &self.member {
            Some(member) => member.peers.releases(),
            None => [(node, self.groups.release())].into(),
        };
        Observations {
            node,
            topology,
            unfit,
            stopping: self.groups.is_stopping(),
            is_joining: self.groups.why_joining().is_some(),
            groups,
            needing_candidate,
            exited,
            disconnected_for,
            remove_after,
            planner_is_due: state.planned_at.is_none_or(|at| at.elapsed() >= PLAN_INTERVAL),
            now,
            releases,
            upgrade_after,
            adds_shards,
        }
    }

    /// A node that has joined lately may replace one that is about to be removed.
    fn has_lasting_nodes(&self, state: &mut LoopState) -> bool {
        let nodes: BTreeSet<_> = state.topology.zones().into_keys().collect();
        state.nodes.take_if(|(known, _)| *known != nodes);
        let (_, since) = state.nodes.get_or_insert_with(|| (nodes, Instant::now()));
        self.member.as_ref().is_none_or(|member| since.elapsed() >= member.settings.add_shards_after)
    }

    /// How long this node has had no connection to others. Nodes with a connection are missing.
    fn observe_connections(&self, state: &mut LoopState) -> BTreeMap<u64, Duration> {
        let (now, before) = (Instant::now(), std::mem::take(&mut state.disconnected_since));
        let disconnected = self.member.iter().flat_map(|member| member.peers.disconnected());
        state.disconnected_since = disconnected.map(|peer| (peer, before.get(&peer).copied().unwrap_or(now))).collect();
        state.disconnected_since.iter().map(|(peer, since)| (*peer, now.duration_since(*since))).collect()
    }

    async fn observe_disk(&self, state: &mut LoopState) {
        if state.disk_checked_at.is_some_and(|at| at.elapsed() < DISK_CHECK_INTERVAL) {
            return;
        }
        state.disk_checked_at = Some(Instant::now());
        let folder = Arc::clone(&self.folder);
        let asked = state.asked_free_bytes.get_or_insert_with(|| spawn_blocking(move || folder.free_bytes()));
        // On a disk that hangs, the next check waits for the same call.
        if let Ok(free_bytes) = tokio::time::timeout(LOOP_INTERVAL, asked).await {
            state.disk_free_bytes = free_bytes.ok().flatten();
            state.asked_free_bytes = None;
        }
        state.disk_unfit = state.disk.check(state.disk_free_bytes, &self.groups.store_health(), &self.health_limits);
    }

    fn unfit(&self, state: &mut LoopState, groups: &[ReplicaStats]) -> UnfitReasons {
        let (node, mut unfit) = (self.groups.node(), state.disk_unfit.clone());
        let mut add = |reason, why: Option<String>| unfit.extend(why.map(|why| (reason, why)));
        add(UnfitReason::Drained, state.topology.why_drained(node));
        let peers = self.member.as_ref().map(|member| &member.peers);
        let removed = match peers {
            // A node that was away cannot know it from its catalog.
            Some(peers) if peers.is_refused() => Some(state.refusal_advice.text()),
            _ => state.topology.is_removed(node).then(|| LEAVING.to_owned()),
        };
        add(UnfitReason::Removed, removed);
        let blocked = || "it gives up leadership to the nodes that can use the stores of the backup".to_owned();
        add(UnfitReason::Blocked, self.groups.authority().has_better_peer.then(blocked));
        // Without other voters, its own clock is the majority.
        let is_alone =
            peers.is_none_or(|peers| peers.clock_is_confirmed(groups, self.health_limits.clock_skew_ms_max).is_none());
        let was_agreed = is_alone || state.clock.is_done() || self.clock.is_resumed();
        let fault = peers.and_then(|peers| self.clock_fault(peers, groups, &mut state.clock));
        IgnoredJump::observe(&mut state.jump, self.clock.set_by_ms(), Instant::now());
        if let (None, Some(jump)) = (&fault, &mut state.jump) {
            self.follow_jump(jump, was_agreed);
        }
        add(UnfitReason::Clock, fault);
        unfit
    }

    /// The difference between this node's system clock and the majority's, if it is too large.
    fn clock_fault(
        &self,
        peers: &Peers,
        groups: &[ReplicaStats],
        confirmation: &mut ClockConfirmation,
    ) -> Option<String> {
        let skew_ms_max = self.health_limits.clock_skew_ms_max;
        judge_clock(peers.clock_ahead_ms(groups), skew_ms_max)
            .or_else(|| confirmation.check(peers.clock_is_confirmed(groups, skew_ms_max)?, Instant::now()))
    }

    /// Follows the system clock, if its jump counts by now.
    fn follow_jump(&self, ignored: &mut IgnoredJump, was_agreed: bool) {
        let jump = Jump {
            from: self.clock.now(),
            to: self.clock.system_now(),
            lasted: ignored.lasted(Instant::now()),
            was_agreed,
            groups: ignored.poll_group_times(&self.groups),
        };
        if jump.counts() {
            tracing::warn!(from = %jump.from, to = %jump.to, "following a jump of the system clock");
            self.clock.follow();
        } else if jump.lasted < LOOP_INTERVAL {
            tracing::warn!(from = %jump.from, to = %jump.to, "the system clock has jumped; keeping the former time");
        }
    }

    fn report_health(&self, unfit: &UnfitReasons, disk_free_bytes: Option<u64>) {
        let mut before = self.unfit.lock().unwrap_or_else(PoisonError::into_inner);
        for (reason, why) in unfit.iter().filter(|(reason, _)| !before.contains_key(reason)) {
            tracing::warn!(reason = reason.name(), why, "this node should not lead");
        }
        for reason in before.keys().filter(|reason| !unfit.contains_key(reason)) {
            tracing::info!(reason = reason.name(), "this reason not to lead no longer applies");
        }
        before.clone_from(unfit);
        drop(before);
        let join = |reasons: Vec<&str>| (!reasons.is_empty()).then(|| reasons.join("; "));
        // A node with a full or slow disk stays available, since this can happen to all nodes at once. A single node with a
        // damaged file still serves the other runs.
        let serves = |reason: &UnfitReason| {
            reason.candidacy() == Candidacy::Always || (*reason == UnfitReason::Damaged && self.member.is_none())
        };
        let unavailable = unfit.iter().filter(|(reason, _)| !serves(reason)).map(|(_, why)| why.as_str()).collect();
        let is_refused = self.member.as_ref().is_some_and(|member| member.peers.is_refused());
        self.groups.set_health(NodeHealth {
            unfit: join(unfit.values().map(String::as_str).collect()),
            unavailable: join(unavailable),
            has_lost_store: unfit.contains_key(&UnfitReason::Store),
            no_space: unfit.get(&UnfitReason::Space).cloned(),
            disk_free_bytes,
            // Until its peers refuse it, a removed node still has replicas and forwards calls.
            removed: unfit.get(&UnfitReason::Removed).filter(|_| is_refused).cloned(),
        });
    }

    async fn act(&self, topology: &Topology, actions: Vec<ControlAction>) {
        self.follow_feature_level(topology.feature_level).await;
        let update = self.member.as_ref().and_then(|member| {
            member.update_address_book(topology, &self.groups);
            member.catalog_update(topology)
        });
        let updates = join_all(update.into_iter().map(|command| self.change_catalog(command)));
        join(updates, join_all(actions.into_iter().map(|action| self.execute(topology, action)))).await;
        tokio::time::sleep(ACTIONS_PAUSE).await;
    }

    /// Uses the feature level of the cluster on this node, too.
    async fn follow_feature_level(&self, level: u32) {
        if level <= self.groups.feature_level() {
            return;
        }
        if let Err(e) = self.groups.set_feature_level(level).await {
            return tracing::error!(level, reason = %e, "cannot record the feature level of the cluster");
        }
        if let Some(member) = &self.member {
            member.peers.set_feature_level(level);
        }
        tracing::info!(level, "the cluster uses a new feature level");
    }

    async fn execute(&self, topology: &Topology, action: ControlAction) {
        match action {
            ControlAction::OpenShards => match self.groups.open_added_shards().await {
                Ok(()) => tracing::info!("opened the added shards"),
                Err(e) => tracing::error!(reason = %e, "cannot open a new shard"),
            },
            ControlAction::TransferLeaderToAny(group) => self.groups.transfer_leader_to_any(group).await,
            ControlAction::GiveUpLeadership(group) => self.groups.give_up_leadership(group).await,
            ControlAction::TransferLeader(group, to) => self.groups.transfer_leader(group, to).await,
            ControlAction::ChangeMembers(group, change) => self.change_members(group, change).await,
            ControlAction::ReleaseNode(nodes) => release_a_node(&self.groups, nodes).await,
            ControlAction::CheckJoining => check_joining(&self.groups).await,
            ControlAction::DeleteReplica(group) => self.groups.delete_replica(group).await,
            ControlAction::PlanReplicas => self.plan_replicas(topology).await,
            ControlAction::RemoveDeadNode(dead) => self.remove_dead_node(topology, dead).await,
            ControlAction::AddShards(shards) => {
                tracing::info!(shards = shards.end, "adding shards, so that each node has one");
                let (from, placement) = (shards.start, topology.place_new_shards(shards));
                self.change_catalog(NodeCommand::AddShards { from, placement }).await;
            }
            ControlAction::RaiseFeatureLevel(level, nodes) => {
                self.change_catalog(NodeCommand::RaiseFeatureLevel { level, nodes }).await;
            }
        }
    }

    /// The local plan can be outdated. A node that was removed since then may already have been stopped, so it must get no vote.
    async fn change_members(&self, group: GroupId, change: MemberChange) {
        if let (GroupId::Shard(shard), MemberChange::Promote(node)) = (group, change) {
            let Ok(latest) = read_topology(&self.groups).await else { return };
            if !latest.placement.get(&shard).is_some_and(|planned| planned.contains(&node)) {
                return;
            }
        }
        self.groups.change_members(group, change).await;
    }

    /// Removes the first of these nodes if nothing is lost.
    async fn remove_dead_node(&self, topology: &Topology, dead: NodeSet) {
        let reports = self.groups.statuses(topology.replica_nodes()).await;
        match node_to_remove(&topology.removal_input(dead, &reports)) {
            Ok(node) => {
                tracing::warn!(node, "removing a node that has not answered for cluster.dead_node_remove_after_s");
                self.change_catalog(NodeCommand::Remove { node }).await;
            }
            Err(reason) => tracing::debug!(reason, "no dead node can be removed yet"),
        }
    }

    /// Takes the planner's next step.
    async fn plan_replicas(&self, topology: &Topology) {
        let reports = self.groups.statuses(topology.replica_nodes()).await;
        match placement::next_step(&topology.planner_input(&reports)) {
            PlannerStep::Nothing => {}
            PlannerStep::Wait(why) => tracing::debug!(reason = why, "the planner is waiting"),
            PlannerStep::Move(Move { shard, from, to, why }) => {
                tracing::info!(shard, ?from, ?to, reason = why, "moving a replica");
                self.change_catalog(NodeCommand::SetPlacement { shard, from, to }).await;
            }
        }
    }

    async fn change_catalog(&self, command: NodeCommand) {
        let command = Command::Catalog(CatalogCommand::Node(command));
        match self.groups.propose(GroupId::Catalog, command).await {
            Ok(Ok(_)) => {}
            Ok(Err(refusal)) => tracing::warn!(reason = refusal.message, "the catalog refused a change of the cluster"),
            Err(unavailable) => tracing::debug!(reason = unavailable.0, "the catalog is unavailable"),
        }
    }
}

/// Runs the work in a task, since it may wait for other nodes and the loop must not. Does nothing and returns `false` while earlier
/// work is running.
fn run_if_idle(task: &mut Option<AbortOnDropHandle<()>>, work: impl Future<Output = ()> + Send + 'static) -> bool {
    let is_idle = task.as_ref().is_none_or(AbortOnDropHandle::is_finished);
    if is_idle {
        *task = Some(AbortOnDropHandle::new(tokio::spawn(work)));
    }
    is_idle
}

impl ClusterMember {
    /// Adds the initial nodes to an empty catalog. Updates this node's address and zone if they have changed, and adds its key.
    fn catalog_update(&self, topology: &Topology) -> Option<NodeCommand> {
        let node = self.identity.node;
        let (address, zone) = (&self.settings.address, &self.settings.zone);
        match topology.nodes.iter().find(|(number, _)| *number == node) {
            None if topology.nodes.is_empty() && self.identity.is_initial => Some(NodeCommand::AddInitialNodes {
                nodes: self.identity.nodes.clone(),
                replication_factor: self.identity.replication_factor,
                shards: self.identity.initial_placement(),
            }),
            Some((_, row)) if !row.removed && (&row.node.address, &row.node.zone) != (address, zone) => {
                Some(NodeCommand::Update { node, address: address.clone(), zone: zone.clone() })
            }
            Some((_, row)) if !row.removed && !topology.keys.contains_key(&node) => {
                Some(NodeCommand::SetKey { node, key: self.peers.key() })
            }
            Some(_) | None => None,
        }
    }
}

#[cfg(test)]
impl Control {
    pub(crate) async fn run(self) {
        let mut control = ControlLoop::new(self);
        loop {
            control.iterate().await;
            tokio::time::sleep(LOOP_INTERVAL).await;
        }
    }
}
