//! Nodes that connect over loopback, with real sockets.
#![expect(clippy::unwrap_used, reason = "tests")]

mod certificates;
mod clocks;
mod hello;
mod join;
mod large_messages;
mod proxy;
mod raft;
mod relays;
mod requests;
mod upgrade;

use std::net::SocketAddr;
use std::sync::atomic::AtomicU32;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_adapters::peers::GrpcNetwork;
use quorate_env::clock::Clock;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::{FeatureLevels, GroupId, Release};
use quorate_raft::raft::{Lane, PeerCallError, Transport};
use tokio::net::TcpListener;
use tokio::sync::watch;

use super::{Connector, LocalNode, NodeKey, PeerListener, PeerStats, Peers, RequestHandler};

const TIMEOUT: Duration = Duration::from_secs(20);
const CATALOG: GroupId = GroupId::Catalog;

struct TestNode {
    peers: Arc<Peers>,
    address: SocketAddr,
    network: Arc<GrpcNetwork>,
    listener: AbortOnDropHandle<()>,
}

impl TestNode {
    async fn start(number: u64, handler: RequestHandler) -> Self {
        Self::start_with(number, handler, |_| ()).await
    }

    async fn start_with(number: u64, handler: RequestHandler, change: impl FnOnce(&mut LocalNode)) -> Self {
        let (listener, address) = bind().await;
        let mut local = local_node(number, address);
        change(&mut local);
        let peers = Peers::new(local);
        Self { listener: listen(&peers, listener, handler), peers, address, network: plain_network() }
    }

    fn put(&self, peer: u64, address: SocketAddr) {
        self.peers.put(peer, &address.to_string());
    }

    fn stats(&self, peer: u64) -> PeerStats {
        self.peers.stats().into_iter().find(|stats| stats.peer == peer).unwrap()
    }

    async fn wait_until_connected(&self, peer: u64) {
        wait_for("a connection", || self.stats(peer).disconnected.is_none().then_some(())).await;
    }

    /// Waits until a peer is disconnected for a reason with this text.
    async fn wait_for_error(&self, peer: u64, text: &str) {
        wait_for(text, || self.stats(peer).disconnected.filter(|reason| reason.contains(text))).await;
    }

    async fn call(&self, peer: u64, group: GroupId, body: &[u8]) -> Result<Vec<u8>, PeerCallError> {
        tokio::time::timeout(TIMEOUT, self.peers.call(peer, group, body.to_vec())).await.unwrap()
    }
}

fn plain_network() -> Arc<GrpcNetwork> {
    GrpcNetwork::new(None).unwrap()
}

pub(super) fn plain_connector() -> Arc<Connector> {
    Connector::new(plain_network(), None)
}

fn local_node(number: u64, address: SocketAddr) -> LocalNode {
    LocalNode {
        cluster: "cluster-1".to_owned(),
        number,
        address: address.to_string(),
        clock: Arc::new(Clock::test(Timestamp(1_800_000_000_000))),
        connector: plain_connector(),
        release: Release { levels: FeatureLevels::SERVED, since: Timestamp(0) },
        build: super::Build::default(),
        feature_level: AtomicU32::new(FeatureLevels::SERVED.newest),
        key: NodeKey::random(),
        known_keys: Mutex::default(),
        settings: Vec::new(),
    }
}

async fn bind() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (listener, address)
}

fn listen(peers: &Arc<Peers>, listener: TcpListener, handler: RequestHandler) -> AbortOnDropHandle<()> {
    listen_with(peers, plain_network().listen(listener), handler)
}

fn listen_with(
    peers: &Arc<Peers>,
    accept: quorate_env::network::Accept,
    handler: RequestHandler,
) -> AbortOnDropHandle<()> {
    let peer_listener = PeerListener::new(Arc::clone(&peers.local.connector), watch::channel(None).1);
    peer_listener.accept_peers(Arc::clone(peers), handler);
    peer_listener.listen(accept)
}

/// Node 1 is connected to node 2, which has this handler.
async fn connected_pair(handler: RequestHandler) -> (TestNode, TestNode) {
    let (one, two) = (TestNode::start(1, echo()).await, TestNode::start(2, handler).await);
    one.put(2, two.address);
    one.wait_until_connected(2).await;
    (one, two)
}

/// Responds with the body of the request.
fn echo() -> RequestHandler {
    Arc::new(|_, body| Box::pin(std::future::ready(body)))
}

/// Never responds to requests that start with `!`.
fn echo_or_hang() -> RequestHandler {
    Arc::new(|_, body| {
        Box::pin(async move {
            if body.first() == Some(&b'!') {
                std::future::pending::<()>().await;
            }
            body
        })
    })
}

async fn wait_for<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let result = async {
        loop {
            if let Some(result) = check() {
                return result;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, result).await.unwrap_or_else(|_| panic!("not within {TIMEOUT:?}: {what}"))
}
