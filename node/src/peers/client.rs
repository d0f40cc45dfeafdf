//! gRPC clients of other nodes.

use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use quorate_proto::catalog::Node;
use quorate_proto::peers::peers_client::PeersClient;
use quorate_proto::peers::{JoinRequest, NodeInfoRequest, NodeInfoResponse, UnneededRequest};
use quorate_proto::{FeatureLevels, codec};
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, Uri};
use tower::util::{BoxService, service_fn};

use super::connector::{Connector, error_chain};
use super::hello::encode_levels;
use super::limits::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, FRAME_BYTES_MAX, JOIN_TIMEOUT, KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT,
    MESSAGE_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use super::node_key::TlsSession;
use crate::cluster::bootstrap::{Identity, JoinError, NodeInfo};
use crate::config::ProofOf;

/// HTTP/2 needs an origin. The connection is already open, so nothing resolves this name.
const ORIGIN: &str = "http://peer";

/// Part of the system's error when no process listens at an address.
pub(super) const REFUSED: &str = "Connection refused";

/// A connection with its gRPC client. Dropping it closes the connection.
pub(super) struct GrpcConnection {
    pub(super) client: PeersClient<BoxService<Request<Body>, Response<Incoming>, hyper::Error>>,
    pub(super) session: TlsSession,
    _task: AbortOnDropHandle<()>,
}

impl GrpcConnection {
    /// `tonic`'s own channel hides when a connection ends and reads certificates only once, so this uses `hyper`.
    pub(super) async fn open(connector: &Connector, address: &str) -> Result<Self, String> {
        let stream = connector.connect(address).await?;
        let session = TlsSession::of(&stream)?;
        let (mut sender, connection) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .handshake(TokioIo::new(stream))
            .await
            .map_err(|e| error_chain(&e))?;
        // The streams report errors of the connection.
        let task = tokio::spawn(async move { drop(connection.await) });
        // Always ready, because the error of a request explains a closed connection better.
        let service = service_fn(move |request| sender.send_request(request));
        let client = PeersClient::with_origin(BoxService::new(service), Uri::from_static(ORIGIN))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        Ok(Self { client, session, _task: AbortOnDropHandle::new(task) })
    }
}

async fn request_node_info(connector: &Connector, address: &str) -> Result<NodeInfoResponse, String> {
    let mut connection = GrpcConnection::open(connector, address).await?;
    let response = connection.client.get_node_info(NodeInfoRequest {}).await.map_err(|e| error_text(&e))?;
    Ok(response.into_inner())
}

async fn request_join(connector: &Connector, address: &str, request: JoinRequest) -> Result<Identity, JoinError> {
    let connection = GrpcConnection::open(connector, address).await;
    let response = connection.map_err(JoinError::Retry)?.client.join(request).await;
    let response = response.map_err(|status| {
        if status.code() == Code::PermissionDenied {
            JoinError::Refused(status.message().to_owned())
        } else if status.code() == Code::FailedPrecondition {
            JoinError::Removed
        } else {
            JoinError::Retry(error_text(&status))
        }
    })?;
    codec::decode(&response.into_inner().identity).map_err(|e| JoinError::Retry(e.to_string()))
}

async fn ask_if_unneeded(connector: &Connector, address: &str, request: UnneededRequest) -> Result<(), String> {
    let mut connection = GrpcConnection::open(connector, address).await?;
    let response = connection.client.check_unneeded(request).await.map_err(|e| error_text(&e))?;
    response.into_inner().needed.map_or(Ok(()), Err)
}

/// Limits a request to another node, and explains why it failed.
async fn within<T>(limit: Duration, request: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    let result = timeout(limit, request).await.unwrap_or_else(|_| Err(format!("no response within {limit:?}")));
    result.map_err(|reason| explain(&reason))
}

fn decode_info(response: &NodeInfoResponse) -> Result<NodeInfo, String> {
    codec::decode(response.info.as_ref().ok_or("it is still starting")?).map_err(|e| e.to_string())
}

/// Calls nodes by address, even before this node belongs to a cluster. Opens a connection for each call.
impl Connector {
    /// Asks a node about itself. An error explains to operators why it did not answer.
    pub async fn ask_node(&self, address: &str) -> Result<NodeInfo, String> {
        decode_info(&within(CONNECT_TIMEOUT, request_node_info(self, address)).await?)
    }

    /// The same for a node with which this one creates a cluster, or that it joins. Both need the same secret.
    pub async fn ask_initial_node(&self, address: &str) -> Result<NodeInfo, String> {
        let response = within(CONNECT_TIMEOUT, request_node_info(self, address)).await?;
        let info = decode_info(&response)?;
        if let Some(secret) = &self.secret {
            secret.verify(ProofOf::NodeInfo, response.info(), &response.proof)?;
        }
        Ok(info)
    }

    /// Asks a node about itself. `None` if it does not answer.
    pub async fn node_info(&self, address: &str) -> Option<NodeInfo> {
        let log = |reason: &String| tracing::debug!(address, %reason, "cannot get information about a node");
        self.ask_node(address).await.inspect_err(log).ok()
    }

    /// Asks the cluster of the node at `address` to add `node`. `token`: a join token, if the nodes share no secret.
    pub async fn join(
        &self,
        address: &str,
        token: Option<&str>,
        node: &Node,
        levels: FeatureLevels,
    ) -> Result<Identity, JoinError> {
        let node = codec::encode(node);
        let proof = self.secret.as_ref().map(|secret| secret.prove(ProofOf::Node, &node)).transpose();
        let proof = proof.map_err(JoinError::Retry)?.unwrap_or_default();
        let (token, levels) = (token.unwrap_or_default().to_owned(), Some(encode_levels(levels)));
        let request = JoinRequest { token, node, levels, proof };
        let result = timeout(JOIN_TIMEOUT, request_join(self, address, request)).await;
        result.unwrap_or_else(|_| Err(JoinError::Retry(format!("no response within {JOIN_TIMEOUT:?}"))))
    }

    /// Asks the node at `address` whether its cluster still needs the replicas of a removed node. An error says why, or that
    /// it did not answer.
    pub async fn check_unneeded(&self, address: &str, cluster: &str, node: u64) -> Result<(), String> {
        let request = UnneededRequest { cluster: cluster.to_owned(), node };
        within(JOIN_TIMEOUT, ask_if_unneeded(self, address, request)).await
    }
}

/// Adds what an operator can do about a failed connection, and says which of the two nodes refuses a certificate.
pub(super) fn explain(reason: &str) -> String {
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
pub(super) fn error_text(status: &tonic::Status) -> String {
    match std::error::Error::source(status) {
        Some(source) => error_chain(source),
        None if status.code() == Code::Unimplemented => {
            "it speaks another protocol; if it runs release 2b474ee, stop and upgrade it too".to_owned()
        }
        None => status.message().to_owned(),
    }
}
