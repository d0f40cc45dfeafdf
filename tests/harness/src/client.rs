use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use reqwest::StatusCode;
use serde_json::{Value, json};

use crate::Error;
use crate::endpoints::Endpoints;

/// The outcome of a tool call.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// `ok: true`, with `data`.
    Done(Value),
    /// `ok: false`, with `error.code` and the whole `error`.
    Refused(String, Value),
    /// There was no connection, or HTTP 503: the call had no effect.
    NotAccepted(String),
    /// No answer, or an unreadable one: the call may have taken effect.
    Unknown(String),
}

impl Outcome {
    /// The data of a successful call.
    pub fn data(self) -> Result<Value, Error> {
        match self {
            Self::Done(data) => Ok(data),
            Self::Refused(_, error) => Err(error.to_string().into()),
            Self::NotAccepted(why) => Err(format!("not accepted: {why}").into()),
            Self::Unknown(why) => Err(format!("unknown outcome: {why}").into()),
        }
    }
}

/// An MCP client of one identity. Each `tools/call` is one stateless POST (protocol 2025-11-25).
#[derive(Clone)]
pub struct Client {
    http: reqwest::Client,
    endpoints: Endpoints,
    /// The node that calls go to first.
    node: usize,
    token: String,
    /// Whether [`crate::calls::complete_run`] starts its request ids with the id of the run.
    pub binds_ids: bool,
}

/// A cut-off node does not even refuse connections.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_millis(50);

static NEXT_ID: AtomicU64 = AtomicU64::new(1);

/// All clients of a test share one HTTP client, so that connections are reused.
pub fn http(connections: usize) -> Result<reqwest::Client, reqwest::Error> {
    http_from(None, connections)
}

/// The server limits the connections of each address. On Linux, `address` can be any of 127.0.0.0/8.
pub fn http_from(address: Option<IpAddr>, connections: usize) -> Result<reqwest::Client, reqwest::Error> {
    // Fails if a provider is installed already, which is fine.
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc takes minutes to build")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let client = reqwest::Client::builder().pool_max_idle_per_host(connections).connect_timeout(CONNECT_TIMEOUT);
    client.timeout(CALL_TIMEOUT).local_address(address).build()
}

impl Client {
    /// `node` may exceed the number of URLs: it wraps around.
    pub fn new(http: reqwest::Client, urls: impl Into<Endpoints>, node: usize, token: impl Into<String>) -> Self {
        Self { http, endpoints: urls.into(), node, token: token.into(), binds_ids: false }
    }

    /// The same identity, first calling another node.
    #[must_use]
    pub fn starting_at(&self, node: usize) -> Self {
        Self { node, ..self.clone() }
    }

    #[must_use]
    pub fn starting_at_next_node(&self) -> Self {
        self.starting_at(self.node + 1)
    }

    /// The same identity, calling one node only.
    #[must_use]
    pub fn pinned_to(&self, node: usize) -> Self {
        let url = self.endpoints.get(node).map(|(_, url)| url);
        Self { endpoints: Vec::from_iter(url).into(), node: 0, ..self.clone() }
    }

    pub async fn call(&self, tool: &str, arguments: &Value) -> Outcome {
        self.call_node(self.node, tool, arguments).await
    }

    /// Repeats a write with the same `requestId` until its outcome is known or `give_up` returns true. Also returns the
    /// node that answered last. Refusals with code `retry` stay at their node; calls without an answer go on to the next.
    pub async fn call_with_retries(
        &self,
        tool: &str,
        arguments: &Value,
        give_up: impl Fn() -> bool,
    ) -> (Outcome, usize) {
        let mut node = self.node;
        loop {
            let outcome = self.call_node(node, tool, arguments).await;
            let retry = match &outcome {
                Outcome::Done(_) => false,
                Outcome::Refused(code, _) => code == "retry",
                Outcome::NotAccepted(_) | Outcome::Unknown(_) => true,
            };
            if !retry || give_up() {
                return (outcome, self.endpoints.get(node).map_or(0, |(node, _)| node));
            }
            node += usize::from(matches!(outcome, Outcome::NotAccepted(_) | Outcome::Unknown(_)));
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn call_node(&self, node: usize, tool: &str, arguments: &Value) -> Outcome {
        let Some((_, url)) = self.endpoints.get(node) else {
            return Outcome::Unknown("this client has no server".to_owned());
        };
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let params = json!({"name": tool, "arguments": arguments});
        let request = self
            .http
            .post(url)
            .bearer_auth(&self.token)
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", "2025-11-25")
            .json(&json!({"jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params}));
        let reply = match request.send().await {
            Ok(response) if response.status().is_success() => response.json::<Value>().await,
            Ok(response) if response.status() == StatusCode::SERVICE_UNAVAILABLE => {
                return Outcome::NotAccepted("HTTP 503".to_owned());
            }
            Ok(response) => return Outcome::Unknown(format!("HTTP {}", response.status())),
            Err(e) if e.is_connect() => return Outcome::NotAccepted(format!("{e:?}")),
            Err(e) => Err(e),
        };
        match reply {
            Ok(reply) => outcome(&reply),
            Err(e) => Outcome::Unknown(format!("{e:?}")),
        }
    }
}

fn outcome(reply: &Value) -> Outcome {
    let envelope = &reply["result"]["structuredContent"];
    match envelope["ok"].as_bool() {
        Some(true) => Outcome::Done(envelope["data"].clone()),
        Some(false) => {
            let code = envelope["error"]["code"].as_str().unwrap_or_default().to_owned();
            Outcome::Refused(code, envelope["error"].clone())
        }
        None => Outcome::Unknown(format!("not an envelope: {reply}")),
    }
}
