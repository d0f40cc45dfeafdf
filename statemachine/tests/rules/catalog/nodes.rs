//! Nodes and placement.

use quorate_statemachine::replay;
use std::collections::BTreeSet;

use quorate_proto::Code;
use quorate_proto::catalog::{Node, NodeCommand};
use quorate_statemachine::catalog::read;
use quorate_statemachine::catalog::rows::AuditAction;

use super::*;

fn node(number: u8) -> Node {
    Node { address: format!("n{number}:7000"), instance: [number; 16], zone: None }
}

fn run(world: &mut World, command: NodeCommand) -> Result<u64, Code> {
    match world.run(&CatalogCommand::Node(command)) {
        Ok(CatalogReply::Node { node }) => Ok(node),
        Ok(CatalogReply::PlacementSet) => Ok(0),
        other => Err(other.unwrap_err().code),
    }
}

fn add_initial_nodes(nodes: &[u8]) -> NodeCommand {
    let nodes: BTreeMap<_, _> = nodes.iter().map(|number| (u64::from(*number), node(*number))).collect();
    let all: BTreeSet<_> = nodes.keys().copied().collect();
    NodeCommand::AddInitialNodes { nodes, replication_factor: 3, shards: [(0, all.clone()), (1, all)].into() }
}

fn list_nodes(world: &World) -> Vec<(u64, String, bool)> {
    let nodes = read::nodes(&world.state).unwrap();
    nodes.into_iter().map(|(number, row)| (number, row.node.address, row.removed)).collect()
}

#[test]
fn node_numbers_are_not_reused() {
    let mut world = World::default();
    for early in [NodeCommand::Join(node(3)), NodeCommand::Remove { node: 1 }] {
        assert_eq!(run(&mut world, early), Err(Code::Retry), "the initial nodes are not known yet");
    }
    assert_eq!(run(&mut world, add_initial_nodes(&[1, 2])), Ok(0));
    assert_eq!(run(&mut world, add_initial_nodes(&[7])), Ok(0), "initial nodes are added once");
    assert_eq!(read::replication_factor(&world.state), Ok(Some(3)));
    assert_eq!(run(&mut world, NodeCommand::Join(node(3))), Ok(3));
    assert_eq!(run(&mut world, NodeCommand::Join(node(3))), Ok(3), "the same disk keeps its number");
    assert_eq!(run(&mut world, NodeCommand::Join(node(2))), Ok(2), "an initial node keeps its number");
    assert_eq!(run(&mut world, NodeCommand::Remove { node: 3 }), Ok(3));
    assert_eq!(run(&mut world, NodeCommand::Join(node(3))), Err(Code::Conflict), "a removed disk cannot join again");
    assert_eq!(run(&mut world, NodeCommand::Join(node(4))), Ok(4), "3 is not reused");
    let expected = [(1, "n1:7000", false), (2, "n2:7000", false), (3, "n3:7000", true), (4, "n4:7000", false)];
    assert_eq!(list_nodes(&world), expected.map(|(n, address, removed)| (n, address.to_owned(), removed)));
}

#[test]
fn a_checked_removal_is_refused_if_the_nodes_have_changed() {
    let mut world = World::default();
    let remove = |node, members: &[u64], successor: Option<u8>| NodeCommand::RemoveChecked {
        node,
        members: members.iter().copied().collect(),
        successor: successor.map(self::node),
    };
    assert_eq!(run(&mut world, remove(1, &[], None)), Err(Code::Retry), "the initial nodes are not known yet");
    run(&mut world, add_initial_nodes(&[1, 2, 3])).unwrap();
    assert_eq!(run(&mut world, remove(3, &[1, 2, 3], Some(4))), Ok(4));
    assert_eq!(run(&mut world, remove(2, &[1, 2, 3], Some(5))), Err(Code::Retry), "node 3 has been replaced since");
    assert_eq!(run(&mut world, remove(2, &[1, 2, 4], None)), Ok(2));
    let removed: Vec<_> = list_nodes(&world).into_iter().map(|(number, _, removed)| (number, removed)).collect();
    assert_eq!(removed, [(1, false), (2, true), (3, true), (4, false)]);
}

#[test]
fn a_removal_can_be_final_at_once_or_later() {
    let mut world = World::default();
    assert_eq!(run(&mut world, NodeCommand::RemoveFinally { node: 1 }), Err(Code::Retry));
    run(&mut world, add_initial_nodes(&[1, 2, 3, 4])).unwrap();
    for node in [3, 4] {
        run(&mut world, NodeCommand::Remove { node }).unwrap();
    }
    for (node, expected) in [(2, Ok(2)), (3, Ok(3)), (1, Err(Code::Conflict)), (9, Err(Code::NotFound))] {
        assert_eq!(run(&mut world, NodeCommand::RemoveFinally { node }), expected);
    }
    assert_eq!(read::final_removals(&world.state).unwrap(), [2, 3].into());
    assert!(list_nodes(&world).iter().all(|(node, _, removed)| *removed == (*node != 1)));
    // A restored cluster uses the numbers again.
    quorate_statemachine::catalog::restore::forget_nodes(&mut world.state, 1).unwrap();
    assert_eq!(read::final_removals(&world.state).unwrap(), [].into());
}

#[test]
fn the_key_of_a_node_never_changes() {
    let mut world = World::default();
    run(&mut world, add_initial_nodes(&[1, 2])).unwrap();
    let set = |node, key| NodeCommand::SetKey { node, key: [key; 32] };
    assert_eq!(run(&mut world, set(1, 7)), Ok(1));
    assert_eq!(run(&mut world, set(1, 7)), Ok(1), "the same key again");
    assert_eq!(run(&mut world, set(1, 8)), Err(Code::Conflict));
    assert_eq!(run(&mut world, set(3, 8)), Err(Code::NotFound));
    assert_eq!(read::node_keys(&world.state).unwrap(), [(1, [7; 32])].into());
}

#[test]
fn a_node_can_be_updated_until_it_is_removed() {
    let mut world = World::default();
    run(&mut world, add_initial_nodes(&[1, 2])).unwrap();
    let update = |node| NodeCommand::Update { node, address: "m:1".to_owned(), zone: Some("a".to_owned()) };
    assert_eq!(run(&mut world, update(2)), Ok(2));
    assert_eq!(list_nodes(&world)[1], (2, "m:1".to_owned(), false));
    assert_eq!(read::nodes(&world.state).unwrap()[1].1.node.zone.as_deref(), Some("a"));
    assert_eq!(run(&mut world, update(9)), Err(Code::NotFound));
    assert_eq!(run(&mut world, NodeCommand::Remove { node: 1 }), Ok(1));
    assert_eq!(run(&mut world, NodeCommand::Remove { node: 1 }), Err(Code::Conflict));
    assert_eq!(run(&mut world, update(1)), Err(Code::Conflict));
    assert_eq!(
        run(&mut world, NodeCommand::Remove { node: 2 }),
        Err(Code::Conflict),
        "the last node cannot be removed"
    );
}

#[test]
fn one_replica_moves_at_a_time() {
    let mut world = World::default();
    run(&mut world, add_initial_nodes(&[1, 2, 3])).unwrap();
    run(&mut world, NodeCommand::Join(node(4))).unwrap();
    run(&mut world, NodeCommand::Join(node(5))).unwrap();
    run(&mut world, NodeCommand::Remove { node: 5 }).unwrap();
    let place = |shard, from: &[u64], to: &[u64]| NodeCommand::SetPlacement {
        shard,
        from: from.iter().copied().collect(),
        to: to.iter().copied().collect(),
    };
    let before = [1, 2, 3];
    assert_eq!(run(&mut world, place(9, &before, &[1, 2, 4])), Err(Code::NotFound), "no such shard");
    assert_eq!(run(&mut world, place(1, &before, &[1, 2, 5])), Err(Code::Conflict), "5 was removed");
    assert_eq!(run(&mut world, place(1, &before, &[1, 4])), Err(Code::Conflict), "two replicas would go");
    assert_eq!(run(&mut world, place(1, &before, &[])), Err(Code::Conflict), "no replica would stay");
    assert_eq!(run(&mut world, place(1, &before, &[1, 2, 4])), Ok(0));
    assert_eq!(run(&mut world, place(1, &before, &[1, 2, 4])), Err(Code::Conflict), "the placement has changed");
    assert_eq!(run(&mut world, place(1, &[1, 2, 4], &[1, 4])), Ok(0));
    let wanted = read::placement(&world.state).unwrap();
    assert_eq!(wanted, [(0, [1, 2, 3].into()), (1, [1, 4].into())].into());
}

#[test]
fn a_node_is_drained_until_it_is_resumed_or_removed() {
    let mut world = World::default();
    let drain = |node, catalog: &[u64]| NodeCommand::Drain {
        node,
        by: "ops".to_owned(),
        catalog: catalog.iter().copied().collect(),
    };
    let drained = |world: &World| read::drained(&world.state).unwrap().into_keys().collect::<Vec<_>>();
    for early in [drain(1, &[1]), NodeCommand::Resume { node: 1 }] {
        assert_eq!(run(&mut world, early), Err(Code::Retry), "the initial nodes are not known yet");
    }
    run(&mut world, add_initial_nodes(&[1, 2, 3])).unwrap();
    let all = [1, 2, 3];
    assert_eq!(run(&mut world, drain(9, &all)), Err(Code::NotFound));
    assert_eq!(run(&mut world, NodeCommand::Resume { node: 9 }), Err(Code::NotFound));
    assert_eq!(run(&mut world, NodeCommand::Resume { node: 1 }), Ok(1), "it is not drained");
    assert_eq!(run(&mut world, drain(1, &all)), Ok(1));
    let first = read::drained(&world.state).unwrap();
    assert_eq!(first.get(&1).map(|row| row.by.as_str()), Some("ops"));
    assert_eq!(run(&mut world, drain(2, &all)), Ok(2));
    assert_eq!(run(&mut world, drain(3, &all)), Err(Code::Conflict), "no node would be left to lead");
    assert_eq!(
        run(&mut world, NodeCommand::Remove { node: 3 }),
        Err(Code::Conflict),
        "only drained nodes would be left"
    );
    assert_eq!(run(&mut world, drain(1, &all)), Ok(1), "it is drained already");
    assert_eq!(read::drained(&world.state).unwrap().get(&1), first.get(&1), "the first drain counts");

    // A new node does not vote in the groups yet, so it cannot lead them.
    assert_eq!(run(&mut world, NodeCommand::Join(node(4))), Ok(4));
    assert_eq!(run(&mut world, drain(3, &all)), Err(Code::Conflict));
    assert_eq!(run(&mut world, drain(4, &all)), Ok(4), "it votes in no group");
    assert_eq!(run(&mut world, NodeCommand::Resume { node: 4 }), Ok(4));
    let place = |shard, from: &[u64], to: &[u64]| NodeCommand::SetPlacement {
        shard,
        from: from.iter().copied().collect(),
        to: to.iter().copied().collect(),
    };
    for shard in 0..2 {
        assert_eq!(run(&mut world, place(shard, &all, &[1, 2, 4])), Ok(0));
    }
    assert_eq!(run(&mut world, drain(3, &all)), Err(Code::Conflict), "no other node could lead the catalog");
    assert_eq!(run(&mut world, drain(3, &[1, 2, 4])), Ok(3));

    assert_eq!(drained(&world), [1, 2, 3]);
    assert_eq!(run(&mut world, NodeCommand::Resume { node: 2 }), Ok(2));
    assert_eq!(run(&mut world, NodeCommand::Remove { node: 1 }), Ok(1));
    assert_eq!(drained(&world), [3], "a removed node is not drained");
    assert_eq!(run(&mut world, drain(1, &all)), Err(Code::Conflict));
}

#[test]
fn shards_can_be_added_at_any_time() {
    let add = |from, nodes: &[u64]| NodeCommand::AddShards { from, placement: vec![nodes.iter().copied().collect()] };
    let mut world = World::default();
    // Before the catalog knows the nodes of a new cluster.
    assert_eq!(run(&mut world, add(2, &[1])), Ok(0));
    run(&mut world, add_initial_nodes(&[1, 2, 3])).unwrap();
    assert_eq!(read::placement(&world.state).unwrap()[&2], [1].into());
    assert_eq!(run(&mut world, add(3, &[1, 2, 3])), Ok(0));
    assert_eq!(run(&mut world, add(3, &[1, 2, 3])), Ok(0), "the same command again changes nothing");
    assert_eq!(read::shards(&world.state), Ok(Some(4)));
    assert_eq!(run(&mut world, add(2, &[1, 2])), Err(Code::Conflict));
    assert_eq!(run(&mut world, add(4, &[9])), Err(Code::Conflict), "there is no node 9");
}

#[test]
fn the_feature_level_rises_if_all_nodes_support_it() {
    let mut world = World::default();
    replay::raise_catalog(&mut world.state, 1).unwrap();
    run(&mut world, add_initial_nodes(&[1, 2])).unwrap();
    run(&mut world, NodeCommand::Join(node(3))).unwrap();
    run(&mut world, NodeCommand::Remove { node: 2 }).unwrap();
    let raise = |level, nodes: &[u64]| NodeCommand::RaiseFeatureLevel { level, nodes: nodes.iter().copied().collect() };
    assert_eq!(run(&mut world, raise(2, &[1, 2])), Err(Code::Conflict), "node 3 has joined since");
    assert_eq!(read::feature_level(&world.state), Ok(1));
    assert_eq!(run(&mut world, raise(2, &[1, 3])), Ok(0));
    assert_eq!(run(&mut world, raise(2, &[1, 3])), Ok(0), "the same command again changes nothing");
    assert_eq!(run(&mut world, raise(1, &[1, 3])), Err(Code::Conflict), "it never goes back");
    // The leader proposed this entry before it knew the new level.
    replay::raise_catalog(&mut world.state, 1).unwrap();
    assert_eq!(read::feature_level(&world.state), Ok(2));
}

#[test]
fn operators_leave_one_audit_row_for_each_change() {
    let mut world = World::default();
    run(&mut world, add_initial_nodes(&[1, 2])).unwrap();
    let drain = NodeCommand::Drain { node: 1, by: "ops".to_owned(), catalog: [1, 2].into() };
    let token = NodeCommand::CreateJoinToken { expires_at: Timestamp(7) };
    let commands = [drain.clone(), drain.clone(), NodeCommand::Remove { node: 2 }, token.clone(), token.clone()];
    let results = commands.map(|command| {
        let command = CatalogCommand::NodeByOperator { org: "demo".to_owned(), by: "ops".to_owned(), command };
        world.run(&command).is_ok()
    });
    assert_eq!(results, [true, true, false, true, true], "the only node that is not drained stays");
    let rows = read::audit_rows(&world.state, "demo", None, 10).unwrap();
    let actions: Vec<_> = rows.into_iter().map(|(_, row)| row.action).collect();
    assert_eq!(actions, [token.clone(), token, drain].map(AuditAction::Node));
}

#[test]
fn a_restored_catalog_gets_the_nodes_of_the_new_cluster() {
    let mut world = World::default();
    run(&mut world, add_initial_nodes(&[1, 2])).unwrap();
    let placement = vec![BTreeSet::from([2])];
    run(&mut world, NodeCommand::AddShards { from: 2, placement }).unwrap();
    run(&mut world, NodeCommand::Drain { node: 1, by: "u".to_owned(), catalog: [1, 2].into() }).unwrap();
    quorate_statemachine::catalog::restore::forget_nodes(&mut world.state, 1).unwrap();
    assert_eq!((list_nodes(&world), read::shards(&world.state)), (vec![], Ok(Some(3))));
    let only = BTreeSet::from([1]);
    let (nodes, shards) = ([(1, node(7))].into(), [(0, only.clone()), (1, only.clone())].into());
    run(&mut world, NodeCommand::AddInitialNodes { nodes, replication_factor: 1, shards }).unwrap();
    assert_eq!(list_nodes(&world), [(1, "n7:7000".to_owned(), false)]);
    assert_eq!(read::placement(&world.state), Ok([(0, only.clone()), (1, only.clone()), (2, only)].into()));
    assert_eq!((read::replication_factor(&world.state), read::drained(&world.state)), (Ok(Some(1)), Ok([].into())));
}
