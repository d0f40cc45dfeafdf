//! When a node can be removed from the cluster without a risk for data. Pure functions.

use std::collections::BTreeMap;

use quorate_proto::{Code, Refusal};

use super::placement::NodeSet;

/// The state of the cluster, collected by the leader of the catalog.
#[derive(Clone, Debug, Default)]
pub struct RemovalInput {
    /// The nodes that have not answered for the time in `cluster.dead_node_remove_after_s`.
    pub dead: NodeSet,
    /// All nodes that were not removed.
    pub nodes: NodeSet,
    pub alive: NodeSet,
    pub replication_factor: usize,
    /// The health of each group, by name.
    pub groups: BTreeMap<String, GroupHealth>,
}

/// A Raft group according to its leader. Empty if the group has no leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GroupHealth {
    pub voters: NodeSet,
    /// The voters that have almost the whole log, and the leader.
    pub in_sync: NodeSet,
}

/// The dead node to remove now, or why none can be removed yet.
pub fn node_to_remove(input: &RemovalInput) -> Result<u64, String> {
    let node = *input.dead.difference(&input.alive).next().ok_or("it answers again")?;
    let alive = input.alive.len();
    if alive < input.replication_factor {
        return Err(format!("{alive} nodes answer, and each shard needs {} replicas", input.replication_factor));
    }
    check_groups(input)?;
    Ok(node)
}

/// Checks that this node can leave for good. [`Code::Retry`]: not yet.
pub fn check_leave(input: &RemovalInput, node: u64) -> Result<(), Refusal> {
    let others = |nodes: &NodeSet| nodes.iter().filter(|other| **other != node).count();
    let (left, alive, required) = (others(&input.nodes), others(&input.alive), input.replication_factor);
    if left < required {
        let message = format!("{left} nodes would be left, but each shard needs {required} replicas");
        return Err(Refusal::new(Code::Conflict, message));
    }
    if alive < required {
        let message = format!("only {alive} other nodes answer, and each shard needs {required} replicas");
        return Err(Refusal::new(Code::Retry, message));
    }
    check_groups(input).map_err(|reason| Refusal::new(Code::Retry, reason))
}

/// Fails if a group has no majority or is still replacing a removed node: nodes are removed one at a time.
pub fn check_groups(input: &RemovalInput) -> Result<(), String> {
    for (name, group) in &input.groups {
        group.check_majority(name)?;
        if let Some(removed) = group.voters.difference(&input.nodes).next() {
            return Err(format!("{name} is still replacing node {removed}, which was removed before"));
        }
    }
    Ok(())
}

/// Why a damaged node must keep its data, if it must. `healthy`: the nodes without a blocking problem.
pub fn check_replaceable(input: &RemovalInput, node: u64, healthy: &NodeSet) -> Result<(), String> {
    for (name, group) in
        input.groups.iter().filter(|(_, group)| group.voters.is_empty() || group.voters.contains(&node))
    {
        let in_sync = group.in_sync.intersection(healthy).copied().filter(|other| *other != node).collect();
        let others = GroupHealth { voters: group.voters.clone(), in_sync };
        others.check_majority(name).map_err(|why| format!("{why} of healthy replicas without this node"))?;
    }
    Ok(())
}

impl GroupHealth {
    /// The leader has all committed entries, so a group with a majority has a full copy.
    fn check_majority(&self, name: &str) -> Result<(), String> {
        if self.in_sync.len() * 2 <= self.voters.len() { Err(format!("{name} has no majority")) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(nodes: &[u64]) -> NodeSet {
        nodes.iter().copied().collect()
    }

    #[test]
    fn a_damaged_node_keeps_its_data_until_healthy_nodes_have_a_majority() {
        let is_replaceable = |voters: &[u64], in_sync: &[u64], healthy: &[u64]| {
            let group = GroupHealth { voters: set(voters), in_sync: set(in_sync) };
            let input = RemovalInput { groups: [("shard 0".to_owned(), group)].into(), ..RemovalInput::default() };
            check_replaceable(&input, 1, &set(healthy)).is_ok()
        };
        assert!(is_replaceable(&[1, 2, 3], &[1, 2, 3], &[2, 3]));
        assert!(is_replaceable(&[2], &[2], &[]), "it has no replica");
        assert!(!is_replaceable(&[1, 2, 3], &[1, 2], &[1, 2, 3]), "node 3 lags");
        assert!(!is_replaceable(&[1, 2, 3], &[1, 2, 3], &[2]), "node 3 is damaged, too");
        assert!(!is_replaceable(&[1], &[1], &[1, 2, 3]), "it has the only replica");
        assert!(!is_replaceable(&[], &[], &[2, 3]), "there is no leader");
    }

    #[test]
    fn dead_nodes_are_removed_one_at_a_time() {
        let all = &[1, 2, 3, 4, 5][..];
        for (what, dead, nodes, alive, [voters, in_sync], expected) in [
            ("one is dead", &[5][..], all, &[1, 2, 3, 4][..], [&[1, 2, 5][..], &[1, 2][..]], Ok(5)),
            ("the first of two", &[4, 5], all, &[1, 2, 3], [&[1, 2, 5], &[1, 2]], Ok(4)),
            ("it has no replica", &[5], all, &[1, 2, 3, 4], [&[1, 2, 3], &[1, 2, 3]], Ok(5)),
            ("it is back", &[5], all, all, [&[1, 2, 5], &[1, 2]], Err("it answers again")),
            (
                "no node could replace it",
                &[3],
                &[1, 2, 3],
                &[1, 2],
                [&[1, 2, 3], &[1, 2]],
                Err("2 nodes answer, and each shard needs 3 replicas"),
            ),
            ("a lost majority", &[4, 5], all, &[1, 2, 3], [&[1, 4, 5], &[1]], Err("shard 0 has no majority")),
            ("no leader", &[5], all, &[1, 2, 3, 4], [&[], &[]], Err("shard 0 has no majority")),
            (
                "node 4 was removed before",
                &[5],
                &[1, 2, 3, 5],
                &[1, 2, 3],
                [&[1, 2, 4], &[1, 2]],
                Err("shard 0 is still replacing node 4, which was removed before"),
            ),
        ] {
            let catalog = GroupHealth { voters: set(&[1, 2, 3]), in_sync: set(&[1, 2]) };
            let shard = GroupHealth { voters: set(voters), in_sync: set(in_sync) };
            let input = RemovalInput {
                dead: set(dead),
                nodes: set(nodes),
                alive: set(alive),
                replication_factor: 3,
                groups: [("the catalog".to_owned(), catalog), ("shard 0".to_owned(), shard)].into(),
            };
            assert_eq!(node_to_remove(&input), expected.map_err(str::to_owned), "{what}");
        }
    }

    #[test]
    fn a_node_leaves_only_if_enough_others_are_left() {
        for (what, nodes, alive, voters, expected) in [
            ("one of four", &[1, 2, 3, 4][..], &[1, 2, 3, 4][..], &[1, 2, 4][..], None),
            ("one of three", &[1, 2, 4], &[1, 2, 4], &[1, 2, 4], Some((Code::Conflict, "2 nodes would be left"))),
            (
                "another is away",
                &[1, 2, 3, 4],
                &[1, 2, 4],
                &[1, 2, 4],
                Some((Code::Retry, "only 2 other nodes answer")),
            ),
            ("another leaves", &[1, 2, 3, 4], &[1, 2, 3, 4], &[1, 4, 5], Some((Code::Retry, "still replacing node 5"))),
        ] {
            let shard = GroupHealth { voters: set(voters), in_sync: set(voters) };
            let groups = [("shard 0".to_owned(), shard)].into();
            let (nodes, alive) = (set(nodes), set(alive));
            let input = RemovalInput { nodes, alive, groups, replication_factor: 3, ..RemovalInput::default() };
            let refusal = check_leave(&input, 4).err().map(|refusal| (refusal.code, refusal.message));
            assert_eq!(refusal.is_some(), expected.is_some(), "{what}: {refusal:?}");
            if let (Some((code, message)), Some((expected_code, text))) = (refusal, expected) {
                assert!(code == expected_code && message.contains(text), "{what}: {message}");
            }
        }
    }
}
