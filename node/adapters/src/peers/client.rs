//! The gRPC client of another node.

use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::{Stream, StreamExt as _};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use quorate_env::network::limits::{
    CONNECTION_WINDOW_BYTES, FRAME_BYTES_MAX, HTTP2_PING_INTERVAL, HTTP2_PING_TIMEOUT, MESSAGE_BYTES_MAX,
    STREAM_WINDOW_BYTES,
};
use quorate_env::network::{Connection, Frames, PeerService, TlsSession, error_chain};
use quorate_env::task::AbortOnDropHandle;
use quorate_proto::peers::peers_client::PeersClient;
use quorate_proto::peers::{
    JoinRequest, JoinResponse, NodeInfoRequest, NodeInfoResponse, RequestBatch, ResponseBatch, UnneededRequest,
    UnneededResponse,
};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, Uri};
use tower::util::{BoxService, service_fn};

use super::connector::{Socket, session_of};

/// HTTP/2 needs an origin. The connection is already open, so nothing resolves this name.
const ORIGIN: &str = "http://peer";

struct GrpcClient {
    sender: http2::SendRequest<Body>,
    _task: AbortOnDropHandle<()>,
}

/// `tonic`'s own channel hides when a connection ends and reads certificates only once, so this uses `hyper`.
pub(super) async fn open(stream: Socket) -> Result<Connection, String> {
    let session = session_of(&stream)?;
    let (sender, connection) = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(HTTP2_PING_INTERVAL)
        .keep_alive_timeout(HTTP2_PING_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .handshake(TokioIo::new(stream))
        .await
        .map_err(|e| error_chain(&e))?;
    // The streams report errors of the connection.
    let task = tokio::spawn(async move { drop(connection.await) });
    Ok(Connection { peer: Box::new(GrpcClient { sender, _task: AbortOnDropHandle::new(task) }), session })
}

impl GrpcClient {
    fn client(&self) -> PeersClient<BoxService<Request<Body>, Response<Incoming>, hyper::Error>> {
        let mut sender = self.sender.clone();
        // Always ready, because the error of a request explains a closed connection better.
        let service = service_fn(move |request| sender.send_request(request));
        PeersClient::with_origin(BoxService::new(service), Uri::from_static(ORIGIN))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }
}

#[tonic::async_trait]
impl PeerService for GrpcClient {
    async fn exchange(&self, _: &TlsSession, requests: Frames<RequestBatch>) -> Result<Frames<ResponseBatch>, Status> {
        Ok(self.client().exchange(UntilError(requests)).await?.into_inner().boxed())
    }

    async fn node_info(&self) -> Result<NodeInfoResponse, Status> {
        Ok(self.client().get_node_info(NodeInfoRequest {}).await?.into_inner())
    }

    async fn join(&self, request: JoinRequest) -> Result<JoinResponse, Status> {
        Ok(self.client().join(request).await?.into_inner())
    }

    async fn check_unneeded(&self, request: UnneededRequest) -> Result<UnneededResponse, Status> {
        Ok(self.client().check_unneeded(request).await?.into_inner())
    }
}

/// A client of gRPC cannot send an error. It ends its stream instead.
struct UntilError(Frames<RequestBatch>);

impl Stream for UntilError {
    type Item = RequestBatch;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<RequestBatch>> {
        self.0.poll_next_unpin(context).map(|frame| frame?.ok())
    }
}
