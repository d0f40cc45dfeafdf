//! Nodes with different releases in one cluster.

use std::collections::BTreeMap;

use quorate_env::engine::memory::Memory;
use quorate_proto::catalog::Node;
use quorate_raft::raft::{Options, StoreInfo};

use super::raft::{RaftNode, connect_all, leader, write};
use super::*;
use crate::cluster::bootstrap::Identity;
use crate::cluster::fitness::HealthLimits;

const OLD: FeatureLevels = FeatureLevels { oldest: 1, newest: 1 };
const NEW: FeatureLevels = FeatureLevels { oldest: 1, newest: 2 };

/// Returns the node with its control loop.
async fn start(number: u64, engine: Arc<Memory>, levels: FeatureLevels) -> (RaftNode, AbortOnDropHandle<()>) {
    let clock = Arc::new(Clock::system());
    let node = RaftNode::start_with(number, engine, clock, levels).await;
    let nodes = (1..=3).map(|node| {
        let instance = [u8::try_from(node).unwrap(); 16];
        (node, Node { address: "127.0.0.1:1".to_owned(), instance, zone: None })
    });
    let nodes: BTreeMap<u64, Node> = nodes.collect();
    let identity =
        Identity { cluster: [0; 16], node: number, shards: 2, replication_factor: 3, is_initial: true, nodes };
    let control = node.run_control(identity, &HealthLimits::default());
    (node, control)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_feature_level_rises_after_the_last_node_was_upgraded() {
    let (mut nodes, mut controls) = (Vec::new(), Vec::new());
    for number in 1..=3 {
        let (node, control) = start(number, Arc::default(), OLD).await;
        nodes.push(node);
        controls.push(control);
    }
    connect_all(&nodes);
    for (index, number) in (0..).zip(1..=3) {
        leader(&nodes).await;
        write(&nodes[0], index).await;
        // The catalog's leader would need less time to raise the level too early.
        tokio::time::sleep(Duration::from_secs(1)).await;
        assert!(nodes.iter().all(|node| node.groups.feature_level() == 1));
        // The oldest node is always the first.
        drop(controls.remove(0));
        let engine = nodes.remove(0).kill().await;
        let (node, control) = start(number, engine, NEW).await;
        nodes.push(node);
        controls.push(control);
        connect_all(&nodes);
    }
    let raised = || nodes.iter().all(|node| node.groups.feature_level() == 2).then_some(());
    wait_for("the new feature level", raised).await;
    write(&nodes[0], 9).await;
    for node in &nodes {
        assert_eq!(node.peers.local.feature_level.load(std::sync::atomic::Ordering::Relaxed), 2);
    }

    // From now on, the previous release does not open the data folder.
    drop(controls);
    let engine = nodes.remove(0).kill().await;
    let options = Options { levels: OLD, ..Options::alone(2, Arc::new(Clock::system()), engine) };
    let error = StoreInfo::open(&options).unwrap_err().to_string();
    assert!(error.ends_with("install a newer release on this node"), "{error}");
    for node in nodes {
        node.groups.shutdown().await;
    }
}
