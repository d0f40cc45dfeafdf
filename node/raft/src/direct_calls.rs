//! Connects several nodes in one process, for tests.
#![expect(clippy::unwrap_used, reason = "only tests use it")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_proto::GroupId;

use crate::raft::{Options, PeerCallError, RaftGroups, Transport};

/// Calls the other nodes directly. A disconnected node neither sends nor receives.
#[derive(Clone, Default)]
pub struct TestNetwork {
    from: u64,
    delay: Duration,
    nodes: Arc<Mutex<BTreeMap<u64, Weak<RaftGroups>>>>,
}

impl TestNetwork {
    pub fn with_delay(delay: Duration) -> Self {
        Self { delay, ..Self::default() }
    }

    #[must_use]
    pub fn transport_of(&self, node: u64) -> Self {
        Self { from: node, ..self.clone() }
    }

    /// Adds the number and the transport of a node.
    pub fn options_of(&self, node: u64, options: Options) -> Options {
        Options { node, transport: Arc::new(self.transport_of(node)), ..options }
    }

    pub async fn start(&self, options: Options) -> Arc<RaftGroups> {
        let groups = RaftGroups::start(options).await.unwrap();
        self.connect(&groups);
        groups
    }

    /// Starts one of the nodes in `hosts`. All of them have the catalog.
    pub async fn start_placed(&self, hosts: &BTreeMap<GroupId, BTreeSet<u64>>, options: Options) -> Arc<RaftGroups> {
        let default_initial_voters = hosts.values().flatten().copied().collect();
        let groups = self.start(Options { default_initial_voters, initial_voters: hosts.clone(), ..options }).await;
        groups.set_hosts(hosts.iter().map(|(group, hosts)| (*group, hosts)));
        groups
    }

    fn node(&self, node: u64) -> Option<Arc<RaftGroups>> {
        self.nodes.lock().unwrap().get(&node).and_then(Weak::upgrade)
    }

    pub fn connect(&self, groups: &Arc<RaftGroups>) {
        self.nodes.lock().unwrap().insert(groups.node(), Arc::downgrade(groups));
    }

    pub fn is_connected(&self, node: u64) -> bool {
        self.node(node).is_some()
    }

    pub fn disconnect(&self, node: u64) {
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
