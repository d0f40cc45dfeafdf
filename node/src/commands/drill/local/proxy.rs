//! A load balancer for the pages and the administration API of a local drill.
//!
//! It adds the operator's session to each request, so nobody has to sign in. It passes `Host` and `Origin` on, so the nodes still refuse
//! other web sites. The cluster's page reloads itself until the report replaces it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::Context as _;
use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{Html, IntoResponse as _, Response};
use quorate_cli::client::dev_file::OPERATOR;
use tokio::net::TcpListener;
use tokio::time::sleep;
use tokio_util::task::AbortOnDropHandle;

use super::nodes::Addresses;

pub(super) const PAGE: &str = "/cluster";
const RELOAD_SECONDS: u64 = 1;
/// Time for an open page to load the report.
const REPORT_TIME: Duration = Duration::from_secs(3);
const PROBE_INTERVAL: Duration = Duration::from_millis(200);
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

pub(in crate::commands::drill) struct Proxy {
    pub(super) url: String,
    backends: Arc<Backends>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

struct Backends {
    nodes: Vec<Addresses>,
    /// Index of the node that answered last.
    preferred: AtomicUsize,
    http: reqwest::Client,
    session: HeaderValue,
    was_page_opened: AtomicBool,
    report: OnceLock<String>,
}

impl Proxy {
    pub(super) async fn start(nodes: Vec<Addresses>, http: reqwest::Client) -> anyhow::Result<Self> {
        let backends = Arc::new(Backends {
            session: sign_in(&http, nodes[0]).await.context("cannot sign in at node 1")?,
            nodes,
            preferred: AtomicUsize::new(0),
            http,
            was_page_opened: AtomicBool::new(false),
            report: OnceLock::new(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").await.context("cannot get a free port on 127.0.0.1")?;
        let url = format!("http://{}", listener.local_addr()?);
        let router = Router::new().fallback(handle).with_state(Arc::clone(&backends));
        let server = tokio::spawn(axum::serve(listener, router).into_future());
        Ok(Self { url, backends, _server: AbortOnDropHandle::new(server) })
    }

    pub(in crate::commands::drill) async fn show_report(&self, html: String) {
        self.backends.report.get_or_init(|| html);
        if self.backends.was_page_opened.load(Ordering::Relaxed) {
            sleep(REPORT_TIME).await;
        }
    }
}

/// Signs in as the operator, and returns the session cookie.
async fn sign_in(http: &reqwest::Client, node: Addresses) -> anyhow::Result<HeaderValue> {
    let request = http
        .post(format!("http://{}/sign-in", node.public))
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(format!("person={OPERATOR}"));
    let answer = request.send().await?.error_for_status()?;
    let cookie = answer.headers().get(header::SET_COOKIE).and_then(|cookie| cookie.to_str().ok()?.split(';').next());
    Ok(cookie.context("the answer has no cookie")?.parse()?)
}

async fn handle(State(backends): State<Arc<Backends>>, mut request: Parts, body: Bytes) -> Response {
    // The first cookie of a name counts. The browser may also have the session of a `quorate dev`.
    if let Some(own) = request.headers.insert(header::COOKIE, backends.session.clone()) {
        request.headers.append(header::COOKIE, own);
    }
    let mut response = backends.forward(&request, &body).await;
    if request.uri.path() == PAGE && !response.status().is_client_error() {
        if let Some(report) = backends.report.get() {
            return Html(report.clone()).into_response();
        }
        backends.was_page_opened.store(true, Ordering::Relaxed);
        response.headers_mut().insert(header::REFRESH, RELOAD_SECONDS.into());
    }
    response
}

impl Backends {
    /// Tries one node after another. Changes have request ids, so they can be repeated.
    async fn forward(&self, request: &Parts, body: &Bytes) -> Response {
        let first = self.preferred.load(Ordering::Relaxed);
        let mut unavailable = (StatusCode::SERVICE_UNAVAILABLE, "No node answers.").into_response();
        for index in (first..self.nodes.len()).chain(0..first) {
            let answer = tokio::select! {
                answer = self.send(self.nodes[index], request, body) => answer,
                () = self.until_down(self.nodes[index]) => continue,
            };
            match answer {
                Ok(response) if response.status() == StatusCode::SERVICE_UNAVAILABLE => unavailable = response,
                Ok(response) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return response;
                }
                Err(_) => {}
            }
        }
        unavailable
    }

    async fn send(&self, node: Addresses, request: &Parts, body: &Bytes) -> reqwest::Result<Response> {
        let path = request.uri.path_and_query().map_or("/", |path| path.as_str());
        let address = if path.starts_with("/admin/") { node.admin } else { node.public };
        let call = self.http.request(request.method.clone(), format!("http://{address}{path}"));
        let answer = call.headers(request.headers.clone()).body(body.clone()).send().await?;
        let mut headers = answer.headers().clone();
        headers.remove(header::TRANSFER_ENCODING);
        Ok((answer.status(), headers, answer.bytes().await?).into_response())
    }

    /// A frozen node accepts connections, so only a probe tells it from a slow answer.
    async fn until_down(&self, node: Addresses) {
        loop {
            sleep(PROBE_INTERVAL).await;
            if self.http.get(format!("http://{}/livez", node.admin)).timeout(PROBE_TIMEOUT).send().await.is_err() {
                return;
            }
        }
    }
}
