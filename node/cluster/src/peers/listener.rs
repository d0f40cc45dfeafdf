//! Accepts connections from other nodes.

use std::sync::{Arc, OnceLock};

use futures_util::future::BoxFuture;
use quorate_env::network::Accept;
use quorate_env::repeated_messages::RepeatedMessages;
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::catalog::Node;
use tokio::sync::watch;

use super::serve::RequestHandler;
use super::{Connector, Identity, JoinError, NodeInfo, Peers};

/// Runs from the start of the node. Before the node belongs to a cluster, it only answers requests for its [`NodeInfo`].
pub struct PeerListener {
    pub(super) connector: Arc<Connector>,
    pub(super) info: watch::Receiver<Option<NodeInfo>>,
    pub(super) peers: OnceLock<(Arc<Peers>, RequestHandler)>,
    pub(super) join_handler: OnceLock<Arc<dyn JoinHandler>>,
    pub(super) logged: RepeatedMessages,
}

/// Answers nodes that want to join the cluster, or to leave it.
pub trait JoinHandler: Send + Sync {
    /// Adds a node to the cluster. `token`: its join token. `None`: the node has proved that it knows the cluster's secret.
    fn add(&self, token: Option<String>, node: Node) -> BoxFuture<'_, Result<Identity, JoinError>>;

    /// Why the cluster still needs the replicas of a removed node, if it does.
    fn check_unneeded(&self, node: u64) -> BoxFuture<'_, Result<(), String>>;
}

impl PeerListener {
    pub fn new(connector: Arc<Connector>, info: watch::Receiver<Option<NodeInfo>>) -> Arc<Self> {
        Arc::new(Self {
            connector,
            info,
            peers: OnceLock::new(),
            join_handler: OnceLock::new(),
            logged: RepeatedMessages::default(),
        })
    }

    /// Starts to accept requests of peers. Call it once.
    pub fn accept_peers(&self, peers: Arc<Peers>, handler: RequestHandler) {
        drop(self.peers.set((peers, handler)));
    }

    /// Starts to accept new nodes. Call it once.
    pub fn accept_new_nodes(&self, handler: Arc<dyn JoinHandler>) {
        drop(self.join_handler.set(handler));
    }

    /// Accepts connections until the task is dropped.
    pub fn listen(self: &Arc<Self>, accept: Accept) -> AbortOnDropHandle<()> {
        AbortOnDropHandle::new(tokio::spawn(accept(Arc::clone(self) as _)))
    }
}
