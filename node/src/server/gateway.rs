//! A gateway behind its HTTP listeners, for `quorate gateway` and `quorate dev`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use quorate_adapters::blocking::on_own_thread;
use quorate_adapters::listener_tls::{ListenerTls, ListenerTlsFiles};
use quorate_adapters::tcp;
use quorate_env::live::Live;
use quorate_http::http::batch;
use quorate_http::http::guard::{self, Guard};
use quorate_http::http::serve::{self, ConnectionLimits, Listener, close_connection};
use quorate_worker::{Gateway, GatewayArgs};
use reqwest::Url;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

use super::signal::StopSignal;
use crate::server::{POLL_INTERVAL, connection_limits};

pub(crate) const DEFAULT_LISTEN: &str = "127.0.0.1:8090";
/// The errors that rmcp logs can quote the URL or the answer of a tool server, and so its credentials.
pub(crate) const WITHOUT_RMCP: &str = "rmcp=off";

/// A bound address that is not served yet.
pub(crate) struct Port {
    listener: Listener,
    /// The listening address, with the actual port.
    address: SocketAddr,
    certificate_watcher: Option<AbortOnDropHandle<Infallible>>,
}

impl Port {
    /// Binds an address. `option` names the option that sets it.
    pub(crate) fn bind(address: SocketAddr, option: &str) -> anyhow::Result<Self> {
        let explain = |error| anyhow!("cannot listen on {address}: {error}; choose another address with {option}");
        let listener = tcp::listen(address).map_err(explain)?;
        let address = listener.local_addr().map_err(explain)?;
        Ok(Self { listener: Listener::plain(listener), address, certificate_watcher: None })
    }

    pub(crate) fn use_tls(&mut self, files: ListenerTlsFiles) -> anyhow::Result<()> {
        // Read first, so that no later change is missed.
        let content = content_of(&files);
        let tls = ListenerTls::read(&files).map_err(|error| anyhow!("--tls-cert and --tls-key: {error}"))?;
        let (sender, receiver) = watch::channel(Arc::new(Some(tls)));
        self.listener.tls = Live::watch(receiver);
        let watcher = tokio::spawn(watch_certificate(files, content, sender));
        self.certificate_watcher = Some(AbortOnDropHandle::new(watcher));
        Ok(())
    }

    pub(crate) fn url(&self) -> String {
        format!("{}://{}", if self.listener.tls.get().is_some() { "https" } else { "http" }, self.address)
    }

    /// The task ends once `stop` is cancelled and all requests have their answers.
    fn serve(self, router: Router, limits: ConnectionLimits, stop: CancellationToken) -> AbortOnDropHandle<()> {
        let Self { listener, certificate_watcher, .. } = self;
        let stop = Box::pin(stop.cancelled_owned());
        let served = serve::serve(listener, router, limits, Arc::default(), TaskTracker::new(), stop);
        AbortOnDropHandle::new(tokio::spawn(async move {
            served.await;
            drop(certificate_watcher);
        }))
    }
}

/// The certificate and the key. `None`: the file is unreadable.
type TlsContent = [Option<Vec<u8>>; 2];

fn content_of(files: &ListenerTlsFiles) -> TlsContent {
    [&files.certificate, &files.key].map(|file| std::fs::read(file).ok())
}

async fn watch_certificate(
    files: ListenerTlsFiles,
    mut last_content: TlsContent,
    current: watch::Sender<Arc<Option<ListenerTls>>>,
) -> Infallible {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let polled = files.clone();
        let Ok(content) = on_own_thread(move || content_of(&polled)).await else { continue };
        if content == last_content {
            continue;
        }
        last_content = content;
        let changed = files.clone();
        let read = on_own_thread(move || ListenerTls::read(&changed)).await;
        match read.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(tls) => {
                current.send_replace(Arc::new(Some(tls)));
                tracing::info!("loaded the new certificate");
            }
            Err(error) => tracing::error!(error, "cannot use the new certificate; the previous one stays in use"),
        }
    }
}

pub(crate) struct GatewayServer {
    gateway: Arc<Gateway>,
    /// The signal for [`announce_stop`].
    closing: CancellationToken,
    stop_listening: CancellationToken,
    served: AbortOnDropHandle<()>,
    /// Probes get answers until the very end.
    _status_served: Option<AbortOnDropHandle<()>>,
}

impl GatewayServer {
    /// `public_url` has no `/mcp`. `status_port` is for the probes and metrics.
    pub(crate) async fn start(
        args: GatewayArgs,
        public_url: &str,
        guard: Guard,
        port: Port,
        status_port: Option<Port>,
    ) -> anyhow::Result<Self> {
        let (limits, status_limits) = connection_limits();
        let gateway = Box::pin(Gateway::start(args, public_url.to_owned())).await?;
        let closing = CancellationToken::new();
        let stop_listening = CancellationToken::new();
        let announce = from_fn_with_state(closing.clone(), announce_stop);
        let guard = Live::fixed(guard);
        let layers =
            (announce.clone(), from_fn_with_state(guard.clone(), check_host), from_fn_with_state(guard, guard::layer));
        // `stop` has the time limit.
        let limits = ConnectionLimits { stop_timeout: Duration::MAX, ..limits };
        let mcp = gateway.router().route_layer(from_fn(batch::layer)).layer(layers);
        // Load balancers call a replica by its IP address, so the probes pass no guard.
        let router = mcp.merge(gateway.probe_router().layer(announce.clone()));
        let served = port.serve(router, limits, stop_listening.clone());
        let status_served = status_port
            .map(|port| port.serve(gateway.status_router().layer(announce), status_limits, CancellationToken::new()));
        Ok(Self { gateway, closing, stop_listening, served, _status_served: status_served })
    }

    /// Takes requests for `delay`, and then gives running calls the time `drain`. A further signal ends both at once.
    pub(crate) async fn stop(self, delay: Duration, drain: Duration, signal: &mut StopSignal) {
        self.closing.cancel();
        let finish = async {
            tokio::time::sleep(delay).await;
            // Only now, since a stopping gateway begins no action.
            self.gateway.begin_stop();
            self.stop_listening.cancel();
            let start = Instant::now();
            // An open connection can still bring a request, which needs the tool servers.
            if tokio::time::timeout(drain, self.served).await.is_err() {
                tracing::warn!("stopping with unfinished requests; --drain gives them more time");
            }
            self.gateway.stop(drain.saturating_sub(start.elapsed())).await;
        };
        tokio::select! {
            () = finish => {}
            () = signal.wait() => self.gateway.stop(Duration::ZERO).await,
        }
    }
}

/// The guard's own answer names a setting of the server.
async fn check_host(State(guard): State<Live<Guard>>, request: Request, next: Next) -> Response {
    if guard.get().allows_host(&request) {
        return next.run(request).await;
    }
    let text = "this host name is not allowed here; see the gateway's options --public-url and --allowed-host\n";
    (StatusCode::FORBIDDEN, text).into_response()
}

/// Once `closing` is cancelled, tells load balancers and clients to use another replica.
async fn announce_stop(State(closing): State<CancellationToken>, request: Request, next: Next) -> Response {
    if closing.is_cancelled() && request.uri().path() == "/readyz" {
        return (StatusCode::SERVICE_UNAVAILABLE, "stopping\n").into_response();
    }
    let version = request.version();
    let mut response = next.run(request).await;
    if closing.is_cancelled() {
        close_connection(response.headers_mut(), version);
    }
    response
}

/// Allows the host and the origin of `url`, and the names of this machine. Pages on this machine may call only a gateway whose
/// URL is on this machine, too.
pub(crate) fn guard_of(url: &Url) -> Guard {
    let mut guard = Guard::loopback();
    let host = url.host_str().unwrap_or_default().to_owned();
    if !guard.hosts.contains(&host) {
        guard.hosts.push(host);
        guard.origins.clear();
    }
    guard.origins.push(url.origin().ascii_serialization());
    guard
}
