//! Plans on which nodes the replicas of each shard belong. Pure functions.
//!
//! Rules, most important first:
//! 1. Removed nodes have no replicas.
//! 2. Each shard has the configured number of replicas.
//! 3. The replicas of a shard are in different zones.
//! 4. All nodes have about the same number of replicas.
//!
//! Each step moves one replica of one shard. Some shards can have urgent moves at the same time. A move for better
//! zones or balance waits until the Raft groups have carried out the previous ones. Shards whose moves cannot go on do
//! not delay the others.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quorate_proto::GroupId;

/// Number of shards that move a replica at the same time. Each sends a snapshot to another node.
const ACTIVE_MOVES_MAX: usize = 3;

pub type NodeSet = BTreeSet<u64>;

#[derive(Clone, Debug, Default)]
pub struct PlannerInput {
    /// The cluster's nodes, without removed ones.
    pub nodes: BTreeMap<u64, NodeState>,
    /// Number of replicas that each shard should have.
    pub replication_factor: usize,
    /// The planned nodes of each shard, from the catalog.
    pub placement: BTreeMap<u16, NodeSet>,
    /// The present voters of each shard's group, from its leader. Shards without a leader are missing.
    pub voters: BTreeMap<u16, NodeSet>,
    /// The removed nodes that answer, and whose replicas run.
    pub leaving: NodeSet,
    /// The free disk space of the nodes that report it.
    pub free_bytes: BTreeMap<u64, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeState {
    /// The node's failure domain. `None` means that the node is a zone of its own.
    pub zone: Option<String>,
    pub reachable: bool,
    /// A drained node keeps its replicas. It gets new ones only if no other node can take them.
    pub drained: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannerStep {
    /// All replicas are in the right place.
    Nothing,
    Wait(String),
    Move(Move),
}

/// Adds, moves or removes one replica of a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub shard: u16,
    /// The planned nodes before the move.
    pub from: NodeSet,
    /// The planned nodes after the move.
    pub to: NodeSet,
    pub why: String,
}

pub fn next_step(input: &PlannerInput) -> PlannerStep {
    let mut step = next_change(input);
    // The only replica of a shard stays planned until it is copied. Otherwise calls would go to a node without the data.
    if let PlannerStep::Move(Move { from, to, .. }) = &mut step
        && from.is_disjoint(to)
    {
        to.extend(from.iter());
    }
    step
}

fn next_change(input: &PlannerInput) -> PlannerStep {
    let shards = || input.placement.keys().copied();
    let unfinished: BTreeMap<u16, UnfinishedMove> =
        shards().filter_map(|shard| Some((shard, unfinished_move(input, shard)?))).collect();
    let active: Vec<_> = unfinished.values().filter(|unfinished| !unfinished.stuck).collect();
    let can_start = |shard: &u16| active.len() < ACTIVE_MOVES_MAX && !unfinished.contains_key(shard);
    // An unfinished group may be waiting for a node that has been removed or has stopped since. Then it needs another one.
    let replacements = shards()
        .filter(|shard| can_start(shard) || unfinished.contains_key(shard))
        .filter_map(|shard| replace_removed_node(input, shard).or_else(|| keep_old_replica(input, shard)));
    let corrections = shards().filter(can_start).filter_map(|shard| correct_replica_count(input, shard));
    let (moves, waiting): (Vec<_>, Vec<_>) =
        replacements.chain(corrections).partition(|step| matches!(step, PlannerStep::Move(_)));
    if let Some(urgent) = moves.into_iter().chain(waiting).next() {
        return urgent;
    }
    if let Some(active) = active.first() {
        return PlannerStep::Wait(active.why.clone());
    }
    let improvement = shards().filter(can_start).find_map(|shard| separate_zones(input, shard));
    let Some(improvement) = improvement.or_else(|| balance(input, can_start)) else {
        return unfinished.into_values().next().map_or(PlannerStep::Nothing, |stuck| PlannerStep::Wait(stuck.why));
    };
    match input.nodes.iter().find(|(_, state)| !state.reachable) {
        Some((node, _)) => {
            PlannerStep::Wait(format!("node {node} is unreachable, and this move is not urgent: {}", improvement.why))
        }
        None => PlannerStep::Move(improvement),
    }
}

pub fn initial_placement(
    zones: BTreeMap<u64, Option<String>>,
    replication_factor: usize,
    shards: u16,
) -> BTreeMap<u16, NodeSet> {
    let nodes =
        zones.into_iter().map(|(node, zone)| (node, NodeState { zone, reachable: true, drained: false })).collect();
    let mut input = PlannerInput { nodes, replication_factor, ..PlannerInput::default() };
    place_new_shards(&mut input, 0..shards);
    while let Some(change) = balance(&input, |_| true) {
        input.placement.insert(change.shard, change.to);
    }
    input.placement
}

pub fn place_new_shards(input: &mut PlannerInput, shards: Range<u16>) {
    for shard in shards {
        input.placement.insert(shard, NodeSet::new());
        while let Some(PlannerStep::Move(change)) = correct_replica_count(input, shard) {
            input.placement.insert(shard, change.to);
        }
    }
}

/// Chooses a leader for each group from its voters, so that all nodes lead about the same number of groups.
pub fn balanced_leaders(voters: &BTreeMap<GroupId, NodeSet>) -> BTreeMap<GroupId, u64> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    let mut leaders = BTreeMap::new();
    let count = |counts: &BTreeMap<u64, usize>, node: u64| counts.get(&node).copied().unwrap_or(0);
    for (group, voters) in voters {
        if let Some(leader) = voters.iter().min_by_key(|node| (count(&counts, **node), **node)) {
            *counts.entry(*leader).or_default() += 1;
            leaders.insert(*group, *leader);
        }
    }
    // The first groups may have taken nodes that later groups need. Each change makes the counts more even, so the loop ends.
    while let Some((group, from, to)) = voters.iter().find_map(|(group, voters)| {
        let from = *leaders.get(group)?;
        let to = *voters.iter().min_by_key(|node| (count(&counts, **node), **node))?;
        (count(&counts, to) + 1 < count(&counts, from)).then_some((*group, from, to))
    }) {
        counts.entry(from).and_modify(|count| *count -= 1);
        *counts.entry(to).or_default() += 1;
        leaders.insert(group, to);
    }
    leaders
}

/// A shard whose group does not have its planned voters yet.
struct UnfinishedMove {
    why: String,
    /// Whether it waits for a leader or an unreachable node, possibly forever.
    stuck: bool,
}

fn unfinished_move(input: &PlannerInput, shard: u16) -> Option<UnfinishedMove> {
    let planned = input.placement.get(&shard)?;
    let Some(voters) = input.voters.get(&shard) else {
        return Some(UnfinishedMove { why: format!("shard {shard} has no leader"), stuck: true });
    };
    if let Some(new) = planned.difference(voters).next() {
        let stuck = input.nodes.get(new).is_none_or(|state| !state.reachable);
        return Some(UnfinishedMove { why: format!("shard {shard} is adding node {new}"), stuck });
    }
    let old = voters.difference(planned).next()?;
    Some(UnfinishedMove { why: format!("shard {shard} is removing node {old}"), stuck: false })
}

/// Moves a replica away from a removed node. Drops it if the shard has enough others, or if no node is left for it.
///
/// The plan must not run away from the group, because calls and the status look for a shard on its planned nodes. So it stays as it
/// is while the shard has no leader, and a working voter is replaced only after the previous move has ended.
fn replace_removed_node(input: &PlannerInput, shard: u16) -> Option<PlannerStep> {
    let (from, voters) = (input.placement.get(&shard)?, input.voters.get(&shard)?);
    let has_vote = |node: &u64| voters.contains(node);
    let can_wait = |node: &u64| from != voters && has_vote(node) && input.leaving.contains(node);
    let candidates = from.iter().filter(|node| !input.nodes.contains_key(node) && !can_wait(node));
    let removed = *candidates.min_by_key(|node| has_vote(node))?;
    let mut to = from.clone();
    to.remove(&removed);
    if input.replication_factor == 1 && !to.is_empty() && !to.iter().any(has_vote) {
        return Some(PlannerStep::Wait(format!(
            "the removed node {removed} may have the only replica of shard {shard}"
        )));
    }
    let enough = to.len() >= input.replication_factor || input.nodes.keys().all(|node| to.contains(node));
    if !enough {
        let Some(new) = best_new_node(input, &to) else {
            return Some(PlannerStep::Wait(format!(
                "node {removed} was removed, but no other node for its replica of shard {shard} is reachable"
            )));
        };
        to.insert(new);
    }
    if to.is_empty() {
        return Some(PlannerStep::Wait(format!("the removed node {removed} has the only replica of shard {shard}")));
    }
    Some(replica_move(shard, from, to, format!("node {removed} was removed")))
}

/// Ends a move if a planned node has stopped and an old replica is still there. Otherwise, the dead one would replace it.
fn keep_old_replica(input: &PlannerInput, shard: u16) -> Option<PlannerStep> {
    let (from, voters) = (input.placement.get(&shard)?, input.voters.get(&shard)?);
    let is_reachable = |node: &u64| input.nodes.get(node).is_some_and(|state| state.reachable);
    let stopped = *from.iter().find(|node| !is_reachable(node))?;
    let old = *voters.difference(from).find(|node| is_reachable(node))?;
    let mut to = from.clone();
    to.remove(&stopped);
    to.insert(old);
    let state = if input.nodes.contains_key(&stopped) { "is unreachable" } else { "was removed" };
    Some(replica_move(shard, from, to, format!("node {stopped} {state}, and node {old} still has its replica")))
}

/// Adds or removes a replica, up to the number of nodes.
fn correct_replica_count(input: &PlannerInput, shard: u16) -> Option<PlannerStep> {
    let from = input.placement.get(&shard)?;
    let count = input.replication_factor.min(input.nodes.len());
    let mut to = from.clone();
    if from.len() < count {
        let why = format!("shard {shard} has {} of {count} replicas", from.len());
        let Some(new) = best_new_node(input, from) else {
            return Some(PlannerStep::Wait(format!("{why}, and no other node is reachable")));
        };
        to.insert(new);
        return Some(replica_move(shard, from, to, why));
    }
    if from.len() == count {
        return None;
    }
    let cost_of_removal = |node: &u64| {
        let rest: NodeSet = from.iter().copied().filter(|other| other != node).collect();
        (pairs_in_same_zone(input, &rest), usize::MAX - replica_count(input, *node), u64::MAX - *node)
    };
    to.remove(&from.iter().copied().min_by_key(cost_of_removal)?);
    Some(replica_move(shard, from, to, format!("shard {shard} has {} replicas instead of {count}", from.len())))
}

/// Moves a replica out of a zone that has several of the shard.
fn separate_zones(input: &PlannerInput, shard: u16) -> Option<Move> {
    let from = input.placement.get(&shard)?;
    let pairs = pairs_in_same_zone(input, from);
    let better = possible_moves(input, from).filter(|(_, _, to)| pairs_in_same_zone(input, to) < pairs);
    let (old, new, to) = better.min_by_key(|(old, new, to)| {
        let (old_count, new_count) = (replica_count(input, *old), replica_count(input, *new));
        (pairs_in_same_zone(input, to), new_count, usize::MAX - old_count, *new, *old)
    })?;
    let zone = input.nodes.get(&old).and_then(|state| state.zone.clone()).unwrap_or_default();
    let why = format!("zone {zone} has several replicas of shard {shard}, so one moves from node {old} to node {new}");
    Some(Move { shard, from: from.clone(), to, why })
}

/// Moves a replica to a node that has at least two less, unless more replicas of the shard would share a zone. Among equal
/// moves, it takes the oldest shard from the fullest disk. Disks whose free space differs by less than a tenth count as equal, so
/// that the plan does not change with each write.
fn balance(input: &PlannerInput, can_start: impl Fn(&u16) -> bool) -> Option<Move> {
    let mut best: Option<(usize, u64, Move)> = None;
    let counts: BTreeMap<_, _> = input.nodes.keys().map(|node| (*node, replica_count(input, *node))).collect();
    let count = |node: u64| counts.get(&node).copied().unwrap_or(0);
    for (shard, from) in input.placement.iter().filter(|(shard, _)| can_start(shard)) {
        let pairs = pairs_in_same_zone(input, from);
        for (old, new, to) in possible_moves(input, from) {
            let (most, least) = (count(old), count(new));
            let difference = most.saturating_sub(least);
            let free = input.free_bytes.get(&old).copied().unwrap_or(u64::MAX);
            let is_better = best.as_ref().is_none_or(|(best_difference, best_free, _)| {
                (difference, Reverse(free)) > (*best_difference, Reverse(best_free - best_free / 10))
            });
            if difference >= 2 && pairs_in_same_zone(input, &to) <= pairs && is_better {
                let why = format!("node {old} has {most} replicas and node {new} has {least}");
                best = Some((difference, free, Move { shard: *shard, from: from.clone(), to, why }));
            }
        }
    }
    best.map(|(.., change)| change)
}

fn replica_move(shard: u16, from: &NodeSet, to: NodeSet, why: String) -> PlannerStep {
    PlannerStep::Move(Move { shard, from: from.clone(), to, why })
}

/// All ways to move one replica: the old node, the new node, and all nodes after the move.
fn possible_moves<'a>(input: &'a PlannerInput, from: &'a NodeSet) -> impl Iterator<Item = (u64, u64, NodeSet)> + 'a {
    let can_take = move |node: &u64, state: &NodeState| state.reachable && !state.drained && !from.contains(node);
    from.iter().flat_map(move |old| {
        input.nodes.iter().filter(move |(node, state)| can_take(node, state)).map(move |(new, _)| {
            let mut to = from.clone();
            to.remove(old);
            to.insert(*new);
            (*old, *new, to)
        })
    })
}

/// The best node for another replica of a shard that has these.
fn best_new_node(input: &PlannerInput, replicas: &NodeSet) -> Option<u64> {
    let others = input.nodes.iter().filter(|(node, state)| state.reachable && !replicas.contains(node));
    let best = others.min_by_key(|(node, state)| {
        let mut with_node = replicas.clone();
        with_node.insert(**node);
        (state.drained, pairs_in_same_zone(input, &with_node), replica_count(input, **node), **node)
    });
    best.map(|(node, _)| *node)
}

fn pairs_in_same_zone(input: &PlannerInput, replicas: &NodeSet) -> usize {
    let mut zones: BTreeMap<&str, usize> = BTreeMap::new();
    for zone in replicas.iter().filter_map(|node| input.nodes.get(node)?.zone.as_deref()) {
        *zones.entry(zone).or_default() += 1;
    }
    zones.values().map(|count| count * (count - 1) / 2).sum()
}

/// Number of replicas planned for a node.
fn replica_count(input: &PlannerInput, node: u64) -> usize {
    input.placement.values().filter(|replicas| replicas.contains(&node)).count()
}
