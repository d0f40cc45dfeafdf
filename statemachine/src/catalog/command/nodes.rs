//! `Node`: changes the cluster's nodes and the placement of its shards.
//!
//! The number of a removed node is never used again, so that its old messages are not mistaken for those of another
//! node.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use quorate_proto::catalog::{CatalogReply, Node, NodeCommand};
use quorate_proto::released_texts::ADD_AGAIN_ADVICE;
use quorate_proto::{Code, Refusal, codec};

use crate::catalog::apply::CommandResult;
use crate::catalog::keys::Key;
use crate::catalog::read;
use crate::catalog::rows::{DrainRow, NodeRow};
use crate::store::{Fatal, Read, Store};

const NODES_MAX: usize = 64;

pub(in crate::catalog) fn apply(
    store: &mut dyn Store,
    at: Timestamp,
    command: &NodeCommand,
) -> Result<CommandResult, Fatal> {
    let nodes = read::nodes(store)?;
    Ok(match command {
        NodeCommand::AddInitialNodes { nodes: initial_nodes, replication_factor, shards } => {
            if nodes.is_empty() {
                for (number, node) in initial_nodes {
                    put(store, *number, node.clone(), false);
                }
                store.put(Key::ReplicationFactor.encode(), codec::encode(replication_factor));
                for (shard, nodes) in shards {
                    store.put(Key::Placement(*shard).encode(), codec::encode(nodes));
                }
                // Shards may have been added already.
                let initial_shards = u16::try_from(shards.len()).unwrap_or(u16::MAX);
                for shard in initial_shards..read::shards(store)?.unwrap_or(initial_shards) {
                    if let Some(nodes) = read::initial_voters(store, shard)? {
                        store.put(Key::Placement(shard).encode(), codec::encode(&nodes));
                    }
                }
            }
            Ok(CatalogReply::Node { node: 0 })
        }
        NodeCommand::Join(new) => {
            if let Some((number, row)) = nodes.iter().find(|(_, row)| row.node.instance == new.instance) {
                return Ok(if row.removed {
                    Err(was_removed(*number))
                } else {
                    Ok(CatalogReply::Node { node: *number })
                });
            }
            if nodes.iter().filter(|(_, row)| !row.removed).count() >= NODES_MAX {
                let message = format!("The cluster has {NODES_MAX} nodes, the most there can be. Remove one first.");
                return Ok(Err(conflict(message)));
            }
            add(store, &nodes, new)
        }
        NodeCommand::Update { node, address, zone } => change(store, &nodes, *node, |row| {
            row.node.address.clone_from(address);
            row.node.zone.clone_from(zone);
        }),
        NodeCommand::SetKey { node, key } => set_key(store, &nodes, *node, *key)?,
        NodeCommand::SetPlacement { shard, from, to } => place(store, &nodes, *shard, from, to)?,
        NodeCommand::AddShards { from, placement } => add_shards(store, &nodes, *from, placement)?,
        NodeCommand::Remove { .. }
        | NodeCommand::RemoveChecked { .. }
        | NodeCommand::RemoveFinally { .. }
        | NodeCommand::Drain { .. }
        | NodeCommand::Resume { .. }
            if nodes.is_empty() =>
        {
            Err(nodes_unknown())
        }
        NodeCommand::RemoveChecked { node, members, successor } => {
            remove_checked(store, &nodes, *node, members, successor.as_ref())?
        }
        NodeCommand::Remove { node } => remove(store, &nodes, *node)?,
        NodeCommand::RemoveFinally { node } => remove_finally(store, &nodes, *node)?,
        NodeCommand::Drain { node, by, catalog } => {
            drain(store, &nodes, *node, &DrainRow { at, by: by.clone() }, catalog)?
        }
        NodeCommand::RaiseFeatureLevel { level, nodes: supporting } => {
            raise_feature_level(store, &nodes, *level, supporting)?
        }
        NodeCommand::CreateJoinToken { .. } => Ok(CatalogReply::Node { node: 0 }),
        NodeCommand::Resume { node } => find_node(&nodes, *node).map(|_| {
            store.delete(Key::Drain(*node).encode());
            CatalogReply::Node { node: *node }
        }),
    })
}

/// The rows that operators can change.
type OperatedRows = (Vec<(u64, NodeRow)>, BTreeMap<u64, DrainRow>, Option<u16>, BTreeSet<u64>);

pub(in crate::catalog) fn operated_rows(store: &dyn Read) -> Result<OperatedRows, Fatal> {
    Ok((read::nodes(store)?, read::drained(store)?, read::shards(store)?, read::final_removals(store)?))
}

fn remove(store: &mut dyn Store, nodes: &[(u64, NodeRow)], node: u64) -> Result<CommandResult, Fatal> {
    let mut others = nodes.iter().filter(|(number, row)| *number != node && !row.removed).peekable();
    if others.peek().is_none() {
        return Ok(Err(conflict("The last node cannot be removed.")));
    }
    let drained = read::drained(store)?;
    if others.all(|(number, _)| drained.contains_key(number)) {
        return Ok(Err(conflict(format!("Node {node} is the only one that is not drained. Resume another first."))));
    }
    let removed = change(store, nodes, node, |row| row.removed = true);
    if removed.is_ok() {
        store.delete(Key::Drain(node).encode());
    }
    Ok(removed)
}

fn remove_finally(store: &mut dyn Store, nodes: &[(u64, NodeRow)], node: u64) -> Result<CommandResult, Fatal> {
    let is_removed = nodes.iter().any(|(number, row)| *number == node && row.removed);
    let removed = if is_removed { Ok(CatalogReply::Node { node }) } else { remove(store, nodes, node)? };
    if removed.is_ok() {
        store.put(Key::FinalRemoval(node).encode(), Vec::new());
    }
    Ok(removed)
}

/// Several nodes can leave or be replaced at the same time. Each check assumes that no other node goes.
fn remove_checked(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    node: u64,
    members: &BTreeSet<u64>,
    successor: Option<&Node>,
) -> Result<CommandResult, Fatal> {
    let present: BTreeSet<_> = nodes.iter().filter(|(_, row)| !row.removed).map(|(number, _)| *number).collect();
    if present != *members {
        return Ok(Err(Refusal::new(Code::Retry, "The nodes of the cluster have changed.")));
    }
    let removed = remove(store, nodes, node)?;
    Ok(match successor.filter(|_| removed.is_ok()) {
        Some(successor) => add(store, nodes, successor),
        None => removed,
    })
}

fn add(store: &mut dyn Store, nodes: &[(u64, NodeRow)], new: &Node) -> CommandResult {
    // New numbers follow those of the initial nodes, so these must be there first.
    let (last, _) = nodes.last().ok_or_else(nodes_unknown)?;
    put(store, last + 1, new.clone(), false);
    Ok(CatalogReply::Node { node: last + 1 })
}

/// Refuses to drain a node if some group would have no node left that may lead it. Does nothing if the node is drained
/// already.
fn drain(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    node: u64,
    row: &DrainRow,
    catalog: &BTreeSet<u64>,
) -> Result<CommandResult, Fatal> {
    if let Err(refusal) = find_node(nodes, node) {
        return Ok(Err(refusal));
    }
    let drained = read::drained(store)?;
    if !drained.contains_key(&node) {
        let leads = |other: &u64| *other != node && !drained.contains_key(other) && is_member(nodes, *other);
        let shards = read::placement(store)?.into_iter().map(|(shard, voters)| (format!("shard {shard}"), voters));
        let mut groups = std::iter::once(("the catalog".to_owned(), catalog.clone())).chain(shards);
        // Check only the groups in which this node votes.
        if let Some((group, voters)) = groups.find(|(_, voters)| voters.contains(&node) && !voters.iter().any(leads)) {
            return Ok(Err(conflict(no_leader_left(node, &group, &voters))));
        }
        store.put(Key::Drain(node).encode(), codec::encode(row));
    }
    Ok(Ok(CatalogReply::Node { node }))
}

fn no_leader_left(node: u64, group: &str, voters: &BTreeSet<u64>) -> String {
    let others: Vec<_> = voters.iter().filter(|other| **other != node).map(u64::to_string).collect();
    let why = match others.as_slice() {
        [] => "no other node votes in it".to_owned(),
        [one] => format!("node {one} is drained as well: resume it first"),
        more => format!("nodes {} are drained as well: resume one of them first", more.join(", ")),
    };
    format!("Node {node} cannot be drained, because no other node could lead {group}: {why}.")
}

fn change(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    node: u64,
    change: impl FnOnce(&mut NodeRow),
) -> CommandResult {
    let mut row = find_node(nodes, node)?.clone();
    change(&mut row);
    put(store, node, row.node, row.removed);
    Ok(CatalogReply::Node { node })
}

/// A node with the data folder of another one has another key.
fn set_key(store: &mut dyn Store, nodes: &[(u64, NodeRow)], node: u64, key: [u8; 32]) -> Result<CommandResult, Fatal> {
    if let Err(refusal) = find_node(nodes, node) {
        return Ok(Err(refusal));
    }
    if read::node_keys(store)?.get(&node).is_some_and(|present| *present != key) {
        return Ok(Err(conflict(format!("Node {node} has another key."))));
    }
    store.put(Key::NodeKey(node).encode(), codec::encode(&key));
    Ok(Ok(CatalogReply::Node { node }))
}

/// Refuses an unknown node and a removed one.
fn find_node(nodes: &[(u64, NodeRow)], node: u64) -> Result<&NodeRow, Refusal> {
    let Some((_, row)) = nodes.iter().find(|(number, _)| *number == node) else {
        return Err(Refusal::new(Code::NotFound, format!("There is no node {node}. See quorate cluster status.")));
    };
    if row.removed { Err(was_removed(node)) } else { Ok(row) }
}

fn is_member(nodes: &[(u64, NodeRow)], node: u64) -> bool {
    nodes.iter().any(|(number, row)| *number == node && !row.removed)
}

/// The state may have changed since the planner proposed this, so it is checked again: one replica moves at a time, and
/// only to a node that is in the cluster.
fn place(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    shard: u16,
    from: &BTreeSet<u64>,
    to: &BTreeSet<u64>,
) -> Result<CommandResult, Fatal> {
    let Some(wanted) = read::row::<BTreeSet<u64>>(store, &Key::Placement(shard))? else {
        return Ok(Err(Refusal::new(Code::NotFound, format!("There is no shard {shard}."))));
    };
    if wanted != *from {
        return Ok(Err(conflict(format!("The placement of shard {shard} has changed."))));
    }
    if let Some(gone) = to.difference(from).find(|new| !is_member(nodes, **new)) {
        return Ok(Err(conflict(format!("Node {gone} is not in the cluster."))));
    }
    if to.is_empty() || to.difference(from).count() > 1 || from.difference(to).count() > 1 {
        return Ok(Err(conflict("Only one replica can move at a time, and one must stay.")));
    }
    store.put(Key::Placement(shard).encode(), codec::encode(to));
    Ok(Ok(CatalogReply::PlacementSet))
}

/// A single node has no node rows. It gets all new shards.
fn add_shards(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    from: u16,
    placement: &[BTreeSet<u64>],
) -> Result<CommandResult, Fatal> {
    let present = read::shards(store)?.unwrap_or(from);
    let initial_voters = |shard| Ok(read::initial_voters(store, shard)?.unwrap_or_default());
    if present > from && (from..present).map(initial_voters).collect::<Result<Vec<_>, Fatal>>()? == placement {
        // A leader can propose the same command twice.
        return Ok(Ok(CatalogReply::PlacementSet));
    }
    if present != from {
        return Ok(Err(conflict(format!("The cluster has {present} shards now. Try again."))));
    }
    let unknown = |node: &&u64| !nodes.is_empty() && !is_member(nodes, **node);
    if let Some(gone) = placement.iter().flatten().find(unknown) {
        return Ok(Err(conflict(format!("Node {gone} is not in the cluster."))));
    }
    let Some(total) = u16::try_from(placement.len()).ok().and_then(|added| from.checked_add(added)) else {
        return Ok(Err(conflict("The cluster cannot have so many shards.")));
    };
    for (shard, replicas) in (from..total).zip(placement) {
        if !nodes.is_empty() {
            store.put(Key::Placement(shard).encode(), codec::encode(replicas));
        }
        store.put(Key::InitialVoters(shard).encode(), codec::encode(replicas));
    }
    store.put(Key::Shards.encode(), codec::encode(&total));
    Ok(Ok(CatalogReply::PlacementSet))
}

/// A node may have joined since the leader asked all nodes whether they support the level.
fn raise_feature_level(
    store: &mut dyn Store,
    nodes: &[(u64, NodeRow)],
    level: u32,
    supporting: &BTreeSet<u64>,
) -> Result<CommandResult, Fatal> {
    let present = read::feature_level(store)?;
    if level < present {
        return Ok(Err(conflict(format!("The cluster uses feature level {present}, which cannot be lowered."))));
    }
    if let Some((node, _)) = nodes.iter().find(|(node, row)| !row.removed && !supporting.contains(node)) {
        return Ok(Err(conflict(format!("Node {node} may not support feature level {level}."))));
    }
    crate::replay::raise_catalog(store, level)?;
    Ok(Ok(CatalogReply::Node { node: 0 }))
}

fn put(store: &mut dyn Store, number: u64, node: Node, removed: bool) {
    store.put(Key::Node(number).encode(), codec::encode(&NodeRow { node, removed }));
}

fn nodes_unknown() -> Refusal {
    Refusal::new(Code::Retry, "The catalog has no nodes. This is a single node, or the cluster is still starting.")
}

fn conflict(message: impl Into<String>) -> Refusal {
    Refusal::new(Code::Conflict, message)
}

fn was_removed(node: u64) -> Refusal {
    Refusal::new(Code::Conflict, format!("Node {node} was removed from the cluster. {ADD_AGAIN_ADVICE}"))
}
