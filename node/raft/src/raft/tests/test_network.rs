//! Connects several nodes in one process.

use std::collections::BTreeMap;
use std::sync::{Mutex, Weak};

use futures_util::future::BoxFuture;

use super::super::PeerCallError;
use super::*;

/// Calls the other nodes directly. A disconnected node neither sends nor receives.
#[derive(Clone, Default)]
pub(super) struct TestNetwork {
    from: u64,
    delay: Duration,
    nodes: Arc<Mutex<BTreeMap<u64, Weak<RaftGroups>>>>,
}

impl TestNetwork {
    pub(super) fn with_delay(delay: Duration) -> Self {
        Self { delay, ..Self::default() }
    }

    pub(super) fn transport_of(&self, node: u64) -> Self {
        Self { from: node, ..self.clone() }
    }

    fn node(&self, node: u64) -> Option<Arc<RaftGroups>> {
        self.nodes.lock().unwrap().get(&node).and_then(Weak::upgrade)
    }

    pub(super) fn connect(&self, groups: &Arc<RaftGroups>) {
        self.nodes.lock().unwrap().insert(groups.node(), Arc::downgrade(groups));
    }

    pub(super) fn is_connected(&self, node: u64) -> bool {
        self.node(node).is_some()
    }

    pub(super) fn disconnect(&self, node: u64) {
        self.nodes.lock().unwrap().remove(&node);
    }
}

impl Transport for TestNetwork {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        let network = self.clone();
        Box::pin(async move {
            // Without a delay, the first poll delivers the request. This keeps the order of appends.
            if !network.delay.is_zero() {
                tokio::time::sleep(network.delay).await;
            }
            match network.node(network.from).and(network.node(peer)) {
                Some(target) => Ok(target.serve(group, &request).await),
                None => Err(PeerCallError { peer, may_have_run: false, why: "disconnected".to_owned() }),
            }
        })
    }
}

/// Starts one of the nodes 1, 2 and 3.
pub(super) async fn start_node(network: &TestNetwork, node: u64, engine: Arc<dyn Engine>) -> Arc<RaftGroups> {
    start_with(network, Options { node, transport: Arc::new(network.transport_of(node)), ..options(engine) }).await
}

/// The same with other options.
pub(super) async fn start_with(network: &TestNetwork, options: Options) -> Arc<RaftGroups> {
    let groups =
        RaftGroups::start(Options { default_initial_voters: BTreeSet::from([1, 2, 3]), ..options }).await.unwrap();
    network.connect(&groups);
    groups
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
