//! Breaks the link between two nodes of a local drill, without the rights that a firewall would need.
//!
//! The drill creates a file for each broken link. Each node looks for these files, and holds its connections to that peer back, as a
//! broken cable would: a new one gets no answer, and an open one is silent until its pings would have timed out.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use quorate_env::network::limits::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};
use quorate_env::network::{Connection, Endpoint, Frames, Network, PeerService, TlsSession};
use quorate_proto::peers::{
    JoinRequest, JoinResponse, NodeInfoResponse, RequestBatch, ResponseBatch, UnneededRequest, UnneededResponse,
};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tonic::Status;

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Exists while the link between these nodes is broken.
pub(super) fn cut_file(folder: &Path, one: usize, other: usize) -> PathBuf {
    folder.join(format!("cut-{}-{}", one.min(other), one.max(other)))
}

pub(super) struct BreakableNetwork {
    network: Arc<dyn Network>,
    /// The addresses of the peers without a link.
    cut: watch::Receiver<BTreeSet<String>>,
}

impl BreakableNetwork {
    /// `peers`: the addresses of all nodes, in the order of their numbers.
    pub(super) fn new(network: Arc<dyn Network>, folder: PathBuf, node: usize, peers: Vec<String>) -> Self {
        let (sender, cut) = watch::channel(BTreeSet::new());
        tokio::spawn(async move {
            loop {
                let cut = (1..).zip(&peers).filter(|(peer, _)| cut_file(&folder, node, *peer).exists());
                sender.send_replace(cut.map(|(_, address)| address.clone()).collect());
                sleep(POLL_INTERVAL).await;
            }
        });
        Self { network, cut }
    }
}

impl Network for BreakableNetwork {
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<Vec<SocketAddr>, String>> {
        self.network.resolve(address)
    }

    fn dial<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, Result<Connection, String>> {
        Box::pin(async move {
            let link = Link { cut: self.cut.clone(), address: endpoint.address.clone() };
            link.clone().wait_until_whole().await;
            let Connection { peer, session } = self.network.dial(endpoint).await?;
            Ok(Connection { peer: Box::new(BreakablePeer { peer, link }), session })
        })
    }

    fn certificate_expiry(&self) -> Option<u64> {
        self.network.certificate_expiry()
    }
}

#[derive(Clone)]
struct Link {
    cut: watch::Receiver<BTreeSet<String>>,
    address: String,
}

impl Link {
    async fn wait_until_whole(mut self) {
        drop(self.cut.wait_for(|cut| !cut.contains(&self.address)).await);
    }

    fn carry<T: Send + 'static>(&self, frames: Frames<T>) -> Frames<T> {
        let link = self.clone();
        let pass = move |frame| {
            let repaired = timeout(KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT, link.clone().wait_until_whole());
            async move { repaired.await.map_or_else(|_| Err(Status::unavailable("no answer to a ping")), |()| frame) }
        };
        frames.then(pass).boxed()
    }
}

struct BreakablePeer {
    peer: Box<dyn PeerService>,
    link: Link,
}

#[tonic::async_trait]
impl PeerService for BreakablePeer {
    async fn exchange(
        &self,
        session: &TlsSession,
        requests: Frames<RequestBatch>,
    ) -> Result<Frames<ResponseBatch>, Status> {
        Ok(self.link.carry(self.peer.exchange(session, self.link.carry(requests)).await?))
    }

    async fn node_info(&self) -> Result<NodeInfoResponse, Status> {
        self.peer.node_info().await
    }

    async fn join(&self, request: JoinRequest) -> Result<JoinResponse, Status> {
        self.peer.join(request).await
    }

    async fn check_unneeded(&self, request: UnneededRequest) -> Result<UnneededResponse, Status> {
        self.peer.check_unneeded(request).await
    }
}
