//! Serves routes on a listener, and stops without dropping running requests.

use std::convert::Infallible;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::http::header::CONNECTION;
use axum::http::{HeaderMap, HeaderValue, Version};
use axum::response::{IntoResponse as _, Response};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use hyper::body::{Frame, Incoming, SizeHint};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::GracefulConnection;
use hyper_util::service::TowerToHyperService;
use quorate_adapters::listener_tls::ListenerTls;
use quorate_env::live::Live;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::ServiceExt as _;

use super::connections::{Activity, Connection, Connections};
use super::observe::Metrics;

#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// Name of the limit of connections in metrics.
    pub name: &'static str,
    /// Maximum number of connections. [`super::connections`] divides them between clients.
    pub connections_max: usize,
    /// Time for a connection to send its first or next request. This includes connections that send nothing.
    pub idle_timeout: Duration,
    /// How long a client may stop in the middle of a request or a response. See [`super::transfer`].
    pub stall_timeout: Duration,
    /// Time for running requests to finish after `stop`.
    pub stop_timeout: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        let seconds = Duration::from_secs;
        Self {
            name: "connections",
            connections_max: 10_000,
            idle_timeout: seconds(75),
            stall_timeout: seconds(20),
            stop_timeout: seconds(20),
        }
    }
}

/// Time for a client to close an idle connection, so that it does not send a request at the same moment.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long an open connection still accepts a request after `stop`. The response closes it. If the server closed an idle
/// connection at once, a request that is on its way would be lost.
const LAST_REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// Cancelled when the server stops. In the extensions of each request to a router.
#[derive(Clone, Debug, Default)]
pub struct Stopping(pub CancellationToken);

/// The other end of a request's connection.
#[derive(Clone)]
pub struct Peer {
    pub address: IpAddr,
    /// Cancelled when the server stops.
    pub stopping: CancellationToken,
}

/// Answers the requests of a listener.
pub struct Routes(Box<dyn Fn(Request, Peer) -> BoxFuture<'static, Response> + Send + Sync>);

impl Routes {
    pub fn new(respond: impl Fn(Request, Peer) -> BoxFuture<'static, Response> + Send + Sync + 'static) -> Self {
        Self(Box::new(respond))
    }

    pub fn respond(&self, request: Request, peer: Peer) -> BoxFuture<'static, Response> {
        (self.0)(request, peer)
    }
}

/// The handlers of a router find the peer in the extensions [`ConnectInfo`] and [`Stopping`].
impl From<Router> for Routes {
    fn from(router: Router) -> Self {
        // Otherwise each request builds the layers of its route.
        let router: Router = router.with_state(());
        Self::new(move |mut request, peer| {
            request.extensions_mut().insert(ConnectInfo(peer.address));
            request.extensions_mut().insert(Stopping(peer.stopping));
            let response = router.clone().oneshot(request);
            async move { response.await.into_response() }.boxed()
        })
    }
}

pub struct Listener {
    pub tcp: TcpListener,
    /// The TLS settings, or `None` for plain HTTP. A change applies to new connections.
    pub tls: Live<Option<ListenerTls>>,
    /// Once this is cancelled, responses ask clients to close their connections.
    pub closing: CancellationToken,
}

impl Listener {
    pub fn plain(tcp: TcpListener) -> Self {
        Self { tcp, tls: Live::fixed(None), closing: CancellationToken::new() }
    }
}

/// Serves until `stop` resolves. Then accepts no more connections, and waits for running requests and the tasks of `tracker`.
pub fn serve(
    listener: Listener,
    routes: impl Into<Routes>,
    limits: ConnectionLimits,
    metrics: Arc<Metrics>,
    tracker: TaskTracker,
    stop: BoxFuture<'static, ()>,
) -> BoxFuture<'static, ()> {
    Box::pin(accept_connections(listener, Arc::new(routes.into()), limits, metrics, tracker, stop))
}

async fn accept_connections(
    listener: Listener,
    routes: Arc<Routes>,
    limits: ConnectionLimits,
    metrics: Arc<Metrics>,
    tracker: TaskTracker,
    mut stop: BoxFuture<'static, ()>,
) {
    let connections = Connections::new(limits.connections_max, metrics.evicted_connections.clone());
    metrics.limits.add(connections.usage(limits.name));
    let builder = Arc::new(builder());
    let closing = listener.closing.child_token();
    let stopping = CancellationToken::new();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener.tcp) => accepted,
            () = &mut stop => break,
        };
        let Some((stream, client)) = accepted else { continue };
        let Some(connection) = connections.open(client) else { continue };
        let (routes, activity, closing) =
            (Arc::clone(&routes), Arc::clone(&connection.activity), closing.child_token());
        // Each use of a token takes its lock, so connections do not share one.
        let peer = Peer { address: client, stopping: stopping.child_token() };
        let service = tower::service_fn(move |request: Request<Incoming>| {
            let version = request.version();
            let response = routes.respond(request.map(Body::new), peer.clone());
            respond(response, version, Arc::clone(&activity), closing.clone())
        });
        let (builder, tls) = (Arc::clone(&builder), listener.tls.get());
        let (open, stopping) = (metrics.connections.clone(), stopping.clone());
        open.inc();
        tracker.spawn(async move {
            let stream = match &*tls {
                Some(tls) => Box::pin(handshake(tls, stream, &connection, &stopping)).await.map(Either::Right),
                None => Some(Either::Left(stream)),
            };
            if let Some(stream) = stream {
                let http = builder.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
                run(http.into_owned(), connection, limits.idle_timeout, stopping).await;
            }
            open.dec();
        });
    }
    drop(listener);
    closing.cancel();
    stopping.cancel();
    tracker.close();
    if tokio::time::timeout(limits.stop_timeout, tracker.wait()).await.is_err() {
        tracing::warn!(open = metrics.connections.get(), "stopped with unfinished requests");
    }
}

fn builder() -> Builder<TokioExecutor> {
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(Duration::from_secs(30))
        .max_concurrent_streams(250)
        .max_header_list_size(64 * 1024);
    builder
}

/// The next connection and its address, or `None` after a temporary error.
pub(super) async fn accept(listener: &TcpListener) -> Option<(TcpStream, IpAddr)> {
    match listener.accept().await {
        Ok((stream, client)) => {
            // Responses are small, and would wait for a packet to fill up.
            if let Err(error) = stream.set_nodelay(true) {
                tracing::debug!(%error, "cannot set TCP_NODELAY");
            }
            Some((stream, client.ip()))
        }
        Err(error) => {
            tracing::warn!(%error, "cannot accept a connection");
            // Most likely there are no free file descriptors. Retrying at once would only use processor time.
            tokio::time::sleep(Duration::from_millis(100)).await;
            None
        }
    }
}

/// Performs the TLS handshake. Meanwhile the connection counts as idle.
async fn handshake(
    tls: &ListenerTls,
    stream: TcpStream,
    connection: &Connection,
    stopping: &CancellationToken,
) -> Option<Box<impl AsyncRead + AsyncWrite + Unpin + use<>>> {
    let stopped = async {
        stopping.cancelled().await;
        tokio::time::sleep(LAST_REQUEST_TIMEOUT).await;
    };
    tokio::select! {
        stream = tls.accept(stream) => {
            stream.map(Box::new).inspect_err(|error| tracing::debug!(%error, "a TLS handshake failed")).ok()
        }
        () = connection.activity.evicted() => None,
        () = stopped => None,
    }
}

/// Runs a connection until the client closes it, it is idle for too long, or the server stops.
async fn run<C>(http: C, connection: Connection, idle_timeout: Duration, stopping: CancellationToken)
where
    C: GracefulConnection<Error: std::fmt::Debug>,
{
    let mut http = std::pin::pin!(http);
    let result = tokio::select! {
        result = &mut http => result,
        () = connection.activity.evicted() => return,
        () = connection.activity.idle(idle_timeout) => {
            http.as_mut().graceful_shutdown();
            tokio::time::timeout(CLOSE_TIMEOUT, http).await.unwrap_or(Ok(()))
        }
        () = stopping.cancelled() => {
            if let Ok(result) = tokio::time::timeout(LAST_REQUEST_TIMEOUT, &mut http).await {
                result
            } else {
                http.as_mut().graceful_shutdown();
                http.await
            }
        }
    };
    if let Err(error) = result {
        tracing::debug!(?error, "a connection ended early");
    }
}

async fn respond(
    response: BoxFuture<'static, Response>,
    version: Version,
    activity: Arc<Activity>,
    closing: CancellationToken,
) -> Result<Response<ActiveBody>, Infallible> {
    let running = activity.request();
    let mut response = response.await;
    if closing.is_cancelled() {
        close_connection(response.headers_mut(), version);
    }
    drop(running);
    Ok(response.map(|body| ActiveBody { body, activity }))
}

/// Asks the client to use a new connection for its next request. HTTP/2 has other means.
pub fn close_connection(headers: &mut HeaderMap, version: Version) {
    if version <= Version::HTTP_11 {
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }
}

/// A response that keeps its connection active while the client takes data.
struct ActiveBody {
    body: Body,
    activity: Arc<Activity>,
}

impl HttpBody for ActiveBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        self.activity.touch();
        Pin::new(&mut self.body).poll_frame(context)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
