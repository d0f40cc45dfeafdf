//! Starts and stops the nodes of a [`TestNetwork`].

use super::*;
pub(super) use crate::direct_calls::TestNetwork;

/// Starts one of the nodes 1, 2 and 3.
pub(super) async fn start_node(network: &TestNetwork, node: u64, engine: Arc<dyn Engine>) -> Arc<RaftGroups> {
    start_with(network, network.options_of(node, options(engine))).await
}

/// The same with other options.
pub(super) async fn start_with(network: &TestNetwork, options: Options) -> Arc<RaftGroups> {
    network.start(Options { default_initial_voters: BTreeSet::from([1, 2, 3]), ..options }).await
}

pub(super) fn three_engines() -> Vec<Arc<Memory>> {
    (0..3).map(|_| Arc::new(Memory::new())).collect()
}

pub(super) async fn start_nodes(network: &TestNetwork, engines: &[Arc<Memory>]) -> Vec<Arc<RaftGroups>> {
    let mut nodes = Vec::new();
    for (node, engine) in (1..).zip(engines) {
        nodes.push(start_node(network, node, Arc::clone(engine) as _).await);
    }
    nodes
}

/// Waits until all nodes are ready. Returns the position of the shard's leader.
pub(super) async fn wait_for_leader(nodes: &[Arc<RaftGroups>]) -> usize {
    for _ in 0..500 {
        let leader = nodes.iter().position(|node| node.leads(SHARD));
        if let Some(leader) = leader.filter(|_| nodes.iter().all(|node| node.ready().is_ok())) {
            return leader;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("no leader: {:?}", nodes.iter().map(|node| node.ready()).collect::<Vec<_>>());
}

/// Disconnects and stops a node.
pub(super) async fn stop_node(network: &TestNetwork, node: &RaftGroups) {
    network.disconnect(node.node());
    node.shutdown().await;
}
