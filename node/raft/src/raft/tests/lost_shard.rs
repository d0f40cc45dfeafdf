use std::collections::BTreeMap;

use super::super::Problems;
use super::test_network::{TestNetwork, stop_node};
use super::*;

/// Calls the function until it returns true for the node's problems.
async fn wait_for_faults(node: &RaftGroups, expected: impl Fn(&Problems) -> bool) {
    let mut problems = Problems::default();
    for _ in 0..600 {
        problems = node.problems().await;
        if expected(&problems) {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("{problems:?}");
}

#[tokio::test(start_paused = true)]
async fn a_node_stays_ready_while_it_can_serve_another_shard() {
    let network = TestNetwork::default();
    let placed = BTreeMap::from([(SHARD, BTreeSet::from([1, 2, 3])), (GroupId::Shard(1), BTreeSet::from([3, 4, 5]))]);
    let mut nodes = Vec::new();
    for node in 1..=5 {
        nodes.push(network.start_placed(&placed, network.options_of(node, options(Arc::new(Memory::new())))).await);
    }
    for node in &nodes {
        wait_for_faults(node, |problems| *problems == Problems::default()).await;
    }
    stop_node(&network, &nodes[0]).await;
    stop_node(&network, &nodes[1]).await;
    let is_lost = |why: &String| why.starts_with("shard 0 has no leader, because a majority of its voters [1, 2, 3]");
    wait_for_faults(&nodes[2], |problems| problems.blocking.is_empty() && problems.warnings.iter().any(is_lost)).await;
    // Now the other shard is lost, too, and so is the catalog.
    stop_node(&network, &nodes[3]).await;
    stop_node(&network, &nodes[4]).await;
    wait_for_faults(&nodes[2], |problems| problems.warnings.is_empty() && problems.blocking.iter().any(is_lost)).await;
    nodes[2].shutdown().await;
}
