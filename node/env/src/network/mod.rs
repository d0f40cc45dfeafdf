//! Connections between nodes. A network only carries the calls and frames of `peers.proto`. Hello, clocks, queues and reconnecting
//! are above it, so they are simulated, too.

pub mod limits;

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use quorate_proto::peers::{
    JoinRequest, JoinResponse, NodeInfoResponse, RequestBatch, ResponseBatch, UnneededRequest, UnneededResponse,
};
use tonic::{Code, Status};

/// One direction of a stream. Frames arrive in order. A slow stream stays open, but one whose packets are all lost fails.
pub type Frames<T> = BoxStream<'static, Result<T, Status>>;

/// Opens connections to other nodes.
pub trait Network: Send + Sync {
    /// Looks up the host of `address`, which is a host and a port. A slow lookup goes on if the caller stops waiting.
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<Vec<SocketAddr>, String>>;

    /// The error contains [`REFUSED`] if no process listens there.
    fn dial<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, Result<Connection, String>>;

    /// When other nodes stop accepting the certificate of this node, in seconds since 1970. `None` without TLS.
    fn certificate_expiry(&self) -> Option<u64>;

    /// Why this node could not start or connect with its present certificate files. Open connections do not show it.
    fn certificate_problem(&self) -> Option<String> {
        None
    }
}

/// One way to reach an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Host and port. The peer's certificate must be for this host.
    pub address: String,
    pub socket: SocketAddr,
}

/// Accepts the connections of other nodes and passes their calls to the service, until the future is dropped.
pub type Accept = Box<dyn FnOnce(Arc<dyn PeerService>) -> BoxFuture<'static, ()> + Send>;

/// Dropping it closes the connection.
pub struct Connection {
    pub peer: Box<dyn PeerService>,
    pub session: TlsSession,
}

/// What one node can ask of another.
#[tonic::async_trait]
pub trait PeerService: Send + Sync {
    /// Opens a stream for requests to all groups. `session`: that of the connection.
    async fn exchange(
        &self,
        session: &TlsSession,
        requests: Frames<RequestBatch>,
    ) -> Result<Frames<ResponseBatch>, Status>;

    async fn node_info(&self) -> Result<NodeInfoResponse, Status>;

    async fn join(&self, request: JoinRequest) -> Result<JoinResponse, Status>;

    async fn check_unneeded(&self, request: UnneededRequest) -> Result<UnneededResponse, Status>;
}

/// Bytes that only the two ends of a TLS connection know. Without TLS, it is empty, and a recorded hello can be sent again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsSession(pub Vec<u8>);

/// Part of the system's error when no process listens at an address.
pub const REFUSED: &str = "Connection refused";

/// Adds what an operator can do about a failed connection, and says which of the two nodes refuses a certificate.
pub fn explain(reason: &str) -> String {
    if reason.contains("failed to lookup address") {
        return format!("{reason}; its host name is not in DNS. Add it, or correct the address");
    }
    if reason.contains(REFUSED) {
        return format!("{reason}; start that node, or correct the address");
    }
    if reason.contains("invalid peer certificate") {
        return format!(
            "this node does not accept its certificate: {reason}; it must be for the host in the address, and from the authority \
             in cluster.tls"
        );
    }
    if reason.contains("received fatal alert") {
        return format!(
            "it does not accept the certificate of this node: {reason}; use the same authority in cluster.tls on all nodes"
        );
    }
    reason.to_owned()
}

/// The peer's error message, or why the connection failed.
pub fn error_text(status: &Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => error_chain(source),
        None if status.code() == Code::Unimplemented => {
            "it speaks another protocol; if it runs release 2b474ee, stop and upgrade it too".to_owned()
        }
        None => status.message().to_owned(),
    }
}

pub fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        let message = error.to_string();
        if !text.contains(&message) {
            text.push_str(": ");
            text.push_str(&message);
        }
        source = error.source();
    }
    text
}
