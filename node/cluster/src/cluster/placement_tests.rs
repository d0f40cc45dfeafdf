use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use quorate_proto::GroupId;

use super::placement::{
    Move, NodeSet, NodeState, PlannerInput, PlannerStep, balanced_leaders, initial_placement, next_step,
    place_new_shards,
};

fn set(nodes: &[u64]) -> NodeSet {
    nodes.iter().copied().collect()
}

/// Parses nodes with their zones, such as `1a 2a 3b 4`. Node 4 has no zone. `!` marks unreachable nodes, and `-` drained ones.
fn nodes(text: &str) -> BTreeMap<u64, NodeState> {
    let node = |word: &str| {
        let (reachable, word) = (!word.ends_with('!'), word.trim_end_matches('!'));
        let (drained, word) = (word.ends_with('-'), word.trim_end_matches('-'));
        let (number, zone) = word.split_at(word.find(|c: char| c.is_alphabetic()).unwrap_or(word.len()));
        let zone = (!zone.is_empty()).then(|| zone.to_owned());
        (number.parse().unwrap_or(0), NodeState { zone, reachable, drained })
    };
    text.split_whitespace().map(node).collect()
}

fn zones(text: &str) -> BTreeMap<u64, Option<String>> {
    nodes(text).into_iter().map(|(node, state)| (node, state.zone)).collect()
}

/// Each shard should have three replicas. The groups have their planned voters.
fn input(nodes_text: &str, placement: &[&[u64]]) -> PlannerInput {
    let placement: BTreeMap<u16, NodeSet> = (0..).zip(placement.iter().map(|nodes| set(nodes))).collect();
    let (nodes, voters) = (nodes(nodes_text), placement.clone());
    PlannerInput { nodes, replication_factor: 3, voters, placement, ..PlannerInput::default() }
}

/// The moved shard with its new nodes, if any, and the reason.
fn parts(step: PlannerStep) -> (Option<(u16, Vec<u64>)>, String) {
    match step {
        PlannerStep::Nothing => (None, String::new()),
        PlannerStep::Wait(why) => (None, why),
        PlannerStep::Move(Move { shard, to, why, .. }) => (Some((shard, to.into_iter().collect())), why),
    }
}

#[test]
fn next_steps() {
    for (nodes, placement, to, why) in [
        ("1 2 3", &[&[1, 2, 3][..], &[1, 2, 3]][..], None, ""),
        // A new node gets replicas from the nodes with most.
        ("1 2 3 4", &[&[1, 2, 3], &[1, 2, 3]], Some((0, vec![2, 3, 4])), "node 1 has 2 replicas and node 4 has 0"),
        ("1 2 3 4", &[&[2, 3, 4], &[1, 2, 3]], None, ""),
        // Another node replaces a removed one, if there is any without a replica.
        ("1 2 4", &[&[1, 2, 3]], Some((0, vec![1, 2, 4])), "node 3 was removed"),
        ("1 2", &[&[1, 2, 3]], Some((0, vec![1, 2])), "node 3 was removed"),
        (
            "1 2 4!",
            &[&[1, 2, 3]],
            None,
            "node 3 was removed, but no other node for its replica of shard 0 is reachable",
        ),
        ("4!", &[&[3]], None, "node 3 was removed, but no other node for its replica of shard 0 is reachable"),
        // A drained node keeps its replicas. It gets new ones only if no other node can take them.
        ("1- 2 3", &[&[1, 2, 3]], None, ""),
        ("1 2 3 4-", &[&[1, 2, 3], &[1, 2, 3]], None, ""),
        ("1a 2a 3b 4c-", &[&[1, 2, 3]], None, ""),
        ("1 2 4- 5", &[&[1, 2, 3], &[1, 2, 5], &[1, 2, 5]], Some((0, vec![1, 2, 5])), "node 3 was removed"),
        ("1 2 4-", &[&[1, 2, 3]], Some((0, vec![1, 2, 4])), "node 3 was removed"),
        // Replacing a removed node is more important than balance.
        ("1 2 3 4 5", &[&[1, 2, 3], &[1, 2, 3], &[1, 2, 6]], Some((2, vec![1, 2, 4])), "node 6 was removed"),
        // The number of replicas.
        ("1 2 3", &[&[1, 2]], Some((0, vec![1, 2, 3])), "shard 0 has 2 of 3 replicas"),
        ("1 2 3!", &[&[1, 2]], None, "shard 0 has 2 of 3 replicas, and no other node is reachable"),
        ("1 2 3 4", &[&[1, 2, 3, 4]], Some((0, vec![1, 2, 3])), "shard 0 has 4 replicas instead of 3"),
        ("1a 2a 3b 4c", &[&[1, 2, 3, 4]], Some((0, vec![1, 3, 4])), "shard 0 has 4 replicas instead of 3"),
        // Different zones, if there are enough.
        (
            "1a 2a 3b 4c",
            &[&[1, 2, 3]],
            Some((0, vec![2, 3, 4])),
            "zone a has several replicas of shard 0, so one moves from node 1 to node 4",
        ),
        ("1a 2a 3b 4b", &[&[1, 2, 3]], None, ""),
        ("1a 2b 3c 4a", &[&[1, 2, 3], &[1, 2, 3]], Some((0, vec![2, 3, 4])), "node 1 has 2 replicas and node 4 has 0"),
        // Balance is less important than zones.
        ("1a 2b 3c 4c 5c", &[&[1, 2, 3], &[1, 2, 4], &[1, 2, 5]], None, ""),
        // Only urgent moves happen while a node is unreachable.
        (
            "1 2 3! 4",
            &[&[1, 2, 3], &[1, 2, 3]],
            None,
            "node 3 is unreachable, and this move is not urgent: node 1 has 2 replicas and node 4 has 0",
        ),
        ("1 2! 4", &[&[1, 2, 3]], Some((0, vec![1, 2, 4])), "node 3 was removed"),
    ] {
        assert_eq!(parts(next_step(&input(nodes, placement))), (to, why.to_owned()), "{nodes} {placement:?}");
    }
}

#[test]
fn the_only_replica_of_a_shard_stays_planned_until_it_is_copied() {
    let step = |nodes, planned: &[u64], voters: &[u64]| {
        let voters = [(0, set(voters))].into();
        parts(next_step(&PlannerInput { replication_factor: 1, voters, ..input(nodes, &[planned]) }))
            .0
            .map(|(_, to)| to)
    };
    // Node 4 was removed.
    assert_eq!(step("2", &[4], &[4]), Some(vec![2, 4]));
    assert_eq!(step("2", &[2, 4], &[4]), None);
    assert_eq!(step("2", &[2, 4], &[2, 4]), Some(vec![2]));
    // So was the node that should get the replica.
    assert_eq!(step("2", &[4, 5], &[4]), Some(vec![4]));
}

/// The nodes 1 to 3 were removed at once.
#[test]
fn the_plan_waits_for_the_group_while_removed_nodes_work() {
    let step = |planned: &[u64], voters: Option<&[u64]>, leaving: &[u64]| {
        let voters = voters.map(|voters| (0, set(voters))).into_iter().collect();
        parts(next_step(&PlannerInput { voters, leaving: set(leaving), ..input("4 5 6", &[planned]) }))
    };
    let (old, wait) = (&[1, 2, 3][..], |why: &str| (None, why.to_owned()));
    assert_eq!(step(old, Some(old), old).0, Some((0, vec![2, 3, 4])));
    assert_eq!(step(&[2, 3, 4], Some(old), old), wait("shard 0 is adding node 4"));
    assert_eq!(step(&[2, 3, 4], Some(&[1, 2, 3, 4]), old), wait("shard 0 is removing node 1"));
    assert_eq!(step(&[2, 3, 4], Some(&[2, 3, 4]), old).0, Some((0, vec![3, 4, 5])));
    assert_eq!(step(old, None, old), wait("shard 0 has no leader"));
    // Node 2 has died, so the group keeps node 1 until it has another voter.
    assert_eq!(step(&[2, 3, 4], Some(&[1, 2, 3, 4]), &[1, 3]).0, Some((0, vec![3, 4, 5])));
}

#[test]
fn an_added_node_takes_the_oldest_shard_from_the_fullest_disk() {
    let input = PlannerInput { free_bytes: [(1, 9), (2, 5), (3, 7)].into(), ..input("1 2 3 4", &[&[1, 2, 3][..]; 3]) };
    assert_eq!(parts(next_step(&input)).0, Some((0, vec![1, 3, 4])));
    let similar = PlannerInput { free_bytes: [(1, 99), (2, 95), (3, 97)].into(), ..input };
    assert_eq!(parts(next_step(&similar)).0, Some((0, vec![2, 3, 4])));
}

#[test]
fn only_one_move_that_is_not_urgent_runs() {
    let mut input = input("1 2 3 4 5", &[&[1, 2, 4], &[1, 2, 3], &[1, 2, 3]]);
    input.voters.insert(0, set(&[1, 2, 3]));
    assert_eq!(parts(next_step(&input)), (None, "shard 0 is adding node 4".to_owned()));
    input.voters.insert(0, set(&[1, 2, 3, 4]));
    assert_eq!(parts(next_step(&input)), (None, "shard 0 is removing node 3".to_owned()));
    // The group would wait forever for a node that was removed in the meantime.
    input.nodes.remove(&4);
    assert_eq!(parts(next_step(&input)), (Some((0, vec![1, 2, 5])), "node 4 was removed".to_owned()));
    // The other shards do not wait for a group without a leader.
    input.voters.remove(&0);
    input.placement.insert(0, set(&[1, 2, 3]));
    assert_eq!(
        parts(next_step(&input)),
        (Some((1, vec![2, 3, 5])), "node 1 has 3 replicas and node 5 has 0".to_owned())
    );
    input.placement = [(0, set(&[1, 2, 3]))].into();
    assert_eq!(parts(next_step(&input)), (None, "shard 0 has no leader".to_owned()));
}

/// A new node stops while it takes over a replica, before or after it got its vote.
#[test]
fn the_old_replica_stays_if_the_new_one_is_lost() {
    for voters in [&[1, 2, 3][..], &[1, 2, 3, 4]] {
        let mut input = input("1 2 3 4!", &[&[2, 3, 4]]);
        input.voters.insert(0, set(voters));
        let why = "node 4 is unreachable, and node 1 still has its replica".to_owned();
        assert_eq!(parts(next_step(&input)), (Some((0, vec![1, 2, 3])), why));
        input.placement.insert(0, set(&[1, 2, 3]));
        assert!(!matches!(next_step(&input), PlannerStep::Move(_)), "it stays there");
    }
    // The replica of node 3 is no replacement, since its node was removed.
    let mut input = input("1 2 4!", &[&[1, 2, 4]]);
    input.voters.insert(0, set(&[1, 2, 3]));
    assert_eq!(parts(next_step(&input)), (None, "shard 0 is adding node 4".to_owned()));
}

/// Node 6 was removed from the cluster. Its replicas of six shards must move.
#[test]
fn a_stuck_shard_does_not_delay_the_others() {
    let placement = [&[1, 2, 6][..]; 6];
    // Shard 0 has lost its leader, and shard 1 is adding a node that is unreachable.
    let mut input = input("1 2 3 4 5!", &placement);
    input.voters.remove(&0);
    input.placement.insert(0, set(&[1, 2, 3]));
    input.placement.insert(1, set(&[1, 2, 5]));
    let mut moved = Vec::new();
    while let PlannerStep::Move(Move { shard, to, .. }) = next_step(&input) {
        moved.push(shard);
        input.placement.insert(shard, to);
    }
    assert_eq!(moved, [2, 3, 4], "three moves at the same time");
    assert!(parts(next_step(&input)).1.starts_with("shard 2 is adding node "));
    // The next one starts when one of them is finished.
    input.voters.insert(3, input.placement[&3].clone());
    assert_eq!(parts(next_step(&input)).0.map(|(shard, _)| shard), Some(5));
}

#[test]
fn all_nodes_lead_about_the_same_number_of_groups() {
    let groups = |voters: &[&[u64]]| -> BTreeMap<GroupId, NodeSet> {
        (0..).map(GroupId::Shard).zip(voters.iter().map(|voters| set(voters))).collect()
    };
    let counts = |voters: &[&[u64]]| {
        let mut counts: BTreeMap<u64, usize> = voters.iter().copied().flatten().map(|node| (*node, 0)).collect();
        let groups = groups(voters);
        for (group, leader) in balanced_leaders(&groups) {
            assert!(groups[&group].contains(&leader));
            *counts.entry(leader).or_default() += 1;
        }
        counts.into_values().collect::<Vec<_>>()
    };
    assert_eq!(counts(&[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3]]), [1, 1, 1]);
    assert_eq!(counts(&[&[1, 2, 3], &[1, 2, 3], &[1, 2, 3], &[1, 2, 3]]), [2, 1, 1]);
    // Node 1 is the only voter of two groups, so the other nodes lead the first two.
    assert_eq!(counts(&[&[1, 2], &[1, 3], &[1], &[1]]), [2, 1, 1]);
    assert_eq!(balanced_leaders(&groups(&[&[]])), BTreeMap::new());
}

#[test]
fn the_initial_placement_needs_no_moves() {
    assert_eq!(initial_placement(zones("1 2 3"), 3, 2), [(0, set(&[1, 2, 3])), (1, set(&[1, 2, 3]))].into());
    assert_eq!(initial_placement(zones("1 2"), 3, 1), [(0, set(&[1, 2]))].into());
    for (text, shards) in [("1 2 3 4 5", 8), ("1a 2a 3b 4b 5c 6c", 8), ("1a 2a 3a 4b 5b 6c", 7)] {
        let placement = initial_placement(zones(text), 3, shards);
        for replicas in placement.values() {
            assert_eq!(replicas.len(), 3);
            let used_zones: BTreeSet<_> = replicas.iter().map(|node| zones(text)[node].clone()).collect();
            assert!(used_zones.len() == 3 || !text.contains('a'), "{text}: {placement:?}");
        }
        let input = PlannerInput { voters: placement.clone(), placement, ..input(text, &[]) };
        assert_eq!(next_step(&input), PlannerStep::Nothing, "{text}: {:?}", input.placement);
    }
}

proptest! {
    /// From any placement, a limited number of moves leads to one in which every shard has all its replicas on existing
    /// nodes. Each move changes at most one replica and leaves at least one.
    #[test]
    fn the_planner_finishes(
        zones in prop::collection::vec(0..4_u8, 1..8),
        placement in prop::collection::vec(prop::collection::btree_set(1..10_u64, 1..5), 1..6),
        replication_factor in 1..5_usize,
    ) {
        let node = |zone: u8| NodeState {
            zone: (zone > 0).then(|| zone.to_string()),
            reachable: true,
            drained: false,
        };
        let nodes = (1..).zip(zones.into_iter().map(node)).collect();
        let placement: BTreeMap<u16, NodeSet> = (0..).zip(placement).collect();
        let voters = placement.clone();
        let mut input = PlannerInput { nodes, replication_factor, placement, voters, ..PlannerInput::default() };
        let mut moves = 0;
        loop {
            match next_step(&input) {
                PlannerStep::Nothing => break,
                PlannerStep::Move(Move { shard, from, to, .. }) => {
                    prop_assert_eq!(&from, &input.placement[&shard]);
                    prop_assert!(!to.is_empty() && from.difference(&to).count() <= 1 && to.difference(&from).count() <= 1);
                    input.placement.insert(shard, to.clone());
                    input.voters.insert(shard, to);
                }
                PlannerStep::Wait(why) => prop_assert!(false, "{}", why),
            }
            moves += 1;
            prop_assert!(moves < 1000, "too many moves: {:?}", input);
        }
        for replicas_of_shard in input.placement.values() {
            prop_assert_eq!(replicas_of_shard.len(), replication_factor.min(input.nodes.len()));
            prop_assert!(replicas_of_shard.iter().all(|node| input.nodes.contains_key(node)));
        }
    }
}

/// The nodes with the fewest replicas come first, drained ones last.
#[test]
fn new_shards_go_where_room_is() {
    let placement = (0..4).map(|shard| (shard, set(&[1, 2, 3]))).collect();
    let mut input = PlannerInput { placement, ..input("1 2 3 4 5 6-", &[]) };
    place_new_shards(&mut input, 4..6);
    assert_eq!((&input.placement[&4], &input.placement[&5]), (&[1, 4, 5].into(), &[2, 4, 5].into()));
}
