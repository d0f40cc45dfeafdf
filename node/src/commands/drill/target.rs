//! Calls the cluster. Unlike the clients of other commands, it prints nothing and tells a refusal from an unknown outcome.

use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use quorate_adapters::http_client::{client_connecting_to, root_cause};
use quorate_cli::client::connection::{Endpoints, base_url, read_authorities};
use quorate_cli::client::{Client, TIMEOUT};
use quorate_cli::output::terminal::line;
use quorate_model::admin::ErrorBody;
use quorate_model::routes::{Request, ResponseBody as _, Route};
use quorate_views::envelope::EnvelopeView;
use reqwest::{Client as Http, RequestBuilder, StatusCode, Url};
use serde::Deserialize as _;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

/// After this time, a write is sent again through another node.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Time limit of an administration request. A node answers within 10 seconds, if only with `retry`.
const ADMIN_TIMEOUT: Duration = Duration::from_secs(15);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const NODES_MAX: usize = 64;
const REASON_CHARS_MAX: usize = 300;

#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum CallError {
    /// The call had no effect.
    #[error("{code}: {message}")]
    Refused { code: String, message: String },
    /// The call may have taken effect.
    #[error("{0}")]
    Unknown(String),
}

impl CallError {
    pub(super) fn has_code(&self, expected: &str) -> bool {
        matches!(self, Self::Refused { code, .. } if code == expected)
    }

    fn new(code: &str, message: &str) -> Self {
        let (code, message) = (short(code), short(message));
        match code.as_str() {
            "retry" | "internal" => Self::Unknown(format!("{code}: {message}")),
            _ => Self::Refused { code, message },
        }
    }
}

pub(super) struct Target {
    admin: Client,
    pub(super) nodes: Vec<Node>,
    /// A lock that lets only one call at a time renew a login.
    token_lock: Mutex<()>,
}

/// A listener for clients, or a load balancer.
pub(super) struct Node {
    /// The node's URL as the operator knows it.
    pub(super) name: String,
    mcp_url: String,
    http: Http,
}

impl Target {
    /// Fails unless all nodes answer. `urls`: the values of `--node`.
    pub(super) async fn open(endpoints: Endpoints, urls: &[String]) -> anyhow::Result<Self> {
        let Endpoints { admin, mcp, ca_file } = endpoints;
        ensure!(urls.len() <= NODES_MAX, "--node: at most {NODES_MAX} URLs");
        let public = Url::parse(mcp.first().context("the server has no public URL")?)?;
        let authorities = ca_file.as_deref().map(read_authorities).transpose()?;
        let mut target = Self { admin, nodes: Vec::new(), token_lock: Mutex::default() };
        for url in if urls.is_empty() { &mcp[..] } else { urls } {
            let name = base_url(url).context("--node")?;
            let mut node = Node { mcp_url: format!("{name}/mcp"), name, http: target.admin.http.clone() };
            if let Err(error) = target.call(&node, "describe", &json!({})).await {
                match node.with_public_name(&public, authorities.as_deref()) {
                    Some(renamed) if target.call(&renamed, "describe", &json!({})).await.is_ok() => node = renamed,
                    Some(_) | None => bail!(
                        "cannot call {}: {error}; start the drill while all nodes run, and name their listeners for clients with --node",
                        node.mcp_url
                    ),
                }
            }
            target.nodes.push(node);
        }
        Ok(target)
    }

    /// Calls a tool once, and returns its `data`.
    pub(super) async fn call(&self, node: &Node, tool: &str, arguments: &Value) -> Result<Value, CallError> {
        let params = json!({ "name": tool, "arguments": arguments });
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params });
        let request = node.http.post(&node.mcp_url).header("accept", "application/json, text/event-stream");
        let (status, text) = self.send(request.json(&call).timeout(CALL_TIMEOUT)).await?;
        let answer: Value = serde_json::from_str(&text).unwrap_or_default();
        match EnvelopeView::<Value>::deserialize(&answer["result"]["structuredContent"]) {
            Ok(EnvelopeView { ok: true, data, .. }) if status.is_success() => Ok(data.unwrap_or_default()),
            Ok(EnvelopeView { error: Some(error), .. }) => Err(CallError::new(&error.code, &error.message)),
            Ok(_) | Err(_) => Err(other_answer(status, &text)),
        }
    }

    /// Reads from the administration API once.
    pub(super) async fn get<R: Route>(&self, route: R) -> Result<R::Answer, CallError> {
        self.get_within(route, ADMIN_TIMEOUT).await
    }

    pub(super) async fn get_within<R: Route>(&self, route: R, timeout: Duration) -> Result<R::Answer, CallError> {
        let text = self.administer(self.request(route)?.timeout(timeout)).await?;
        R::Answer::read(text).map_err(|error| CallError::Unknown(format!("unexpected answer: {error}")))
    }

    /// Repeats a change until its outcome is known, or `wait` is over. It takes effect once.
    pub(super) async fn change(&self, route: impl Route + Clone, wait: Duration) -> Result<(), CallError> {
        let key = format!("\"{}\"", uuid::Uuid::new_v4());
        let send = async || {
            let request = self.request(route.clone())?.header("Idempotency-Key", &key);
            self.administer(request.timeout(ADMIN_TIMEOUT)).await
        };
        until_known(wait, send).await.map(drop)
    }

    fn request(&self, route: impl Route) -> Result<RequestBuilder, CallError> {
        let Request { method, path, body } =
            route.into_request().map_err(|error| CallError::new("invalid", &error.to_string()))?;
        Ok(self.admin.http.request(method, format!("{}{path}", self.admin.base_url)).body(body))
    }

    async fn administer(&self, request: RequestBuilder) -> Result<String, CallError> {
        let at_server = |reason| CallError::Unknown(format!("{}: {reason}", self.admin.base_url));
        let (status, text) = self.send(request).await.map_err(at_server)?;
        if status.is_success() {
            return Ok(text);
        }
        let ErrorBody { error } = serde_json::from_str(&text).map_err(|_| at_server(other_answer(status, &text)))?;
        Err(CallError::new(&error.code, &error.message))
    }

    async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, String), CallError> {
        let token = {
            let _only_one = self.token_lock.lock().await;
            self.admin.token.text(&self.admin.http).await.map_err(|error| CallError::Unknown(format!("{error:#}")))?
        };
        let response = request.bearer_auth(token).send().await.map_err(|error| no_answer(&error))?;
        Ok((response.status(), response.text().await.map_err(|error| no_answer(&error))?))
    }
}

impl Node {
    /// Returns this listener under the host of the public URL. A node's certificate and `allowed_hosts` often have only that name.
    fn with_public_name(&self, public: &Url, authorities: Option<&[u8]>) -> Option<Self> {
        let mut url = Url::parse(&self.mcp_url).ok()?;
        let http = client_connecting_to(url.host_str()?, authorities, TIMEOUT).ok()?;
        url.set_host(Some(public.domain()?)).ok()?;
        Some(Self { name: self.name.clone(), mcp_url: url.into(), http })
    }
}

/// Repeats a call until its outcome is known, or `wait` is over.
pub(super) async fn until_known<T>(
    wait: Duration,
    call: impl AsyncFn() -> Result<T, CallError>,
) -> Result<T, CallError> {
    let deadline = Instant::now() + wait;
    loop {
        match call().await {
            Err(CallError::Unknown(_)) if Instant::now() < deadline => sleep(RETRY_PAUSE).await,
            known => return known,
        }
    }
}

fn no_answer(error: &reqwest::Error) -> CallError {
    CallError::Unknown(if error.is_timeout() { "no answer in time".to_owned() } else { short(&root_cause(error)) })
}

/// Converts an answer from a proxy, from a node that is starting, or about the token into an error.
fn other_answer(status: StatusCode, text: &str) -> CallError {
    let answer: Value = serde_json::from_str(text).unwrap_or_default();
    let reason = short(answer["error_description"].as_str().unwrap_or(text));
    let hint = if status == StatusCode::NOT_FOUND { " (is this the right listener?)" } else { "" };
    CallError::Unknown(format!("HTTP {}{hint} {reason}", status.as_u16()).trim_end().to_owned())
}

fn short(text: &str) -> String {
    line(&text.chars().take(REASON_CHARS_MAX).collect::<String>())
}
