//! The gRPC server for other nodes.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::StreamExt as _;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use prometheus_client::metrics::counter::Counter;
use quorate_env::network::limits::{
    CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, CONNECTIONS_MAX, FRAME_BYTES_MAX, HTTP2_PING_INTERVAL,
    HTTP2_PING_TIMEOUT, MESSAGE_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use quorate_env::network::{Accept, Frames, PeerService, TlsSession, error_chain, explain};
use quorate_env::repeated_messages::RepeatedMessages;
use quorate_proto::peers::peers_server::{Peers, PeersServer};
use quorate_proto::peers::{
    JoinRequest, JoinResponse, NodeInfoRequest, NodeInfoResponse, RequestBatch, ResponseBatch, UnneededRequest,
    UnneededResponse,
};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tonic::{Status, Streaming};
use tower::Service as _;

use super::connector::{GrpcNetwork, session_of};
use crate::connections::{Activity, Connections};

/// Pause when no connection can be accepted, for example because there are too many open files.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);

/// Time limit for the first request of a connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of streams per connection. A peer needs one.
const STREAMS_MAX: u32 = 4;

struct GrpcServer {
    network: Arc<GrpcNetwork>,
    service: Arc<dyn PeerService>,
    logged: RepeatedMessages,
}

impl GrpcNetwork {
    pub fn listen(self: Arc<Self>, listener: TcpListener) -> Accept {
        Box::new(|service| {
            let server = GrpcServer { network: self, service, logged: RepeatedMessages::default() };
            Box::pin(Arc::new(server).accept_connections(listener))
        })
    }
}

impl GrpcServer {
    /// The connections end with this future.
    async fn accept_connections(self: Arc<Self>, listener: TcpListener) {
        let service = PeersServer::from_arc(Arc::clone(&self))
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let (connections, mut tasks) = (Connections::new(CONNECTIONS_MAX, Counter::default()), JoinSet::new());
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                Some(_) = tasks.join_next() => continue,
            };
            match accepted {
                Ok((stream, from)) => {
                    let Some(connection) = connections.open(from.ip()) else { continue };
                    let (listener, service) = (Arc::clone(&self), service.clone());
                    tasks.spawn(async move {
                        let activity = &connection.activity;
                        let ended = tokio::select! {
                            ended = listener.serve_connection(stream, service, activity) => ended,
                            () = activity.evicted() => Err("it sent no request, and there are many others".to_owned()),
                            () = activity.idle(IDLE_TIMEOUT) => Err("it sent no request".to_owned()),
                        };
                        if let Err(reason) = ended.map_err(|reason| explain(&reason))
                            && listener.logged.is_new(&format!("{} {reason}", from.ip()))
                        {
                            tracing::info!(from = %from.ip(), %reason, "the connection of a peer ended");
                        }
                    });
                }
                Err(e) => {
                    tracing::warn!(error = %e, "cannot accept the connection of a peer");
                    tokio::time::sleep(ACCEPT_RETRY).await;
                }
            }
        }
    }

    async fn serve_connection(
        &self,
        stream: TcpStream,
        service: PeersServer<Self>,
        activity: &Arc<Activity>,
    ) -> Result<(), String> {
        let connection = timeout(CONNECT_TIMEOUT, self.network.accept(stream)).await;
        let connection = connection.map_err(|_| format!("no handshake within {CONNECT_TIMEOUT:?}"))??;
        let session = session_of(&connection)?;
        // Only connections without any request are idle.
        let (activity, first_request) = (Arc::clone(activity), Arc::new(OnceLock::new()));
        let service = tower::service_fn(move |mut request: Request<Incoming>| {
            first_request.get_or_init(|| activity.request());
            request.extensions_mut().insert(session.clone());
            service.clone().call(request)
        });
        http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(HTTP2_PING_INTERVAL)
            .keep_alive_timeout(HTTP2_PING_TIMEOUT)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .max_concurrent_streams(STREAMS_MAX)
            .serve_connection(TokioIo::new(connection), TowerToHyperService::new(service))
            .await
            .map_err(|e| error_chain(&e))
    }
}

type GrpcResult<T> = Result<tonic::Response<T>, Status>;

#[tonic::async_trait]
impl Peers for GrpcServer {
    type ExchangeStream = Frames<ResponseBatch>;

    async fn exchange(&self, requests: tonic::Request<Streaming<RequestBatch>>) -> GrpcResult<Self::ExchangeStream> {
        let session = requests.extensions().get::<TlsSession>().cloned().unwrap_or_default();
        self.service.exchange(&session, requests.into_inner().boxed()).await.map(tonic::Response::new)
    }

    async fn get_node_info(&self, _: tonic::Request<NodeInfoRequest>) -> GrpcResult<NodeInfoResponse> {
        self.service.node_info().await.map(tonic::Response::new)
    }

    async fn join(&self, request: tonic::Request<JoinRequest>) -> GrpcResult<JoinResponse> {
        self.service.join(request.into_inner()).await.map(tonic::Response::new)
    }

    async fn check_unneeded(&self, request: tonic::Request<UnneededRequest>) -> GrpcResult<UnneededResponse> {
        self.service.check_unneeded(request.into_inner()).await.map(tonic::Response::new)
    }
}
