//! Requests to the cluster, in the gateway's own name or in that of an agent (`quorate-gateway-1`).
//!
//! A request for an agent has both tokens, and the cluster checks both. So the gateway decides nothing about identities, and remembers none.
//! Each request has another token, so they are plain posts, and not those of an MCP client with a session.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use prometheus_client::metrics::counter::Counter;
use quorate_views::Lenient;
use quorate_views::call_reply::CheckedCall;
use quorate_views::envelope::{DATA, EnvelopeView, RefusalView};
use reqwest::header::{self, HeaderMap, HeaderValue};
use reqwest::{Client, Response, StatusCode, Url};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::bytes::Bytes;
use uuid::Uuid;

use crate::args::Connection;
use crate::credentials::Credentials;
use crate::server::{CallError, own_profiles};
use crate::tools::ProgressSender;
use crate::{exact, transport, views};

pub const METADATA: &str = "/.well-known/oauth-protected-resource/mcp";
/// Time limit for a request on which an agent waits. Some clients give up after five seconds.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(4);
/// Time limit of a forwarded call. A submission can wait for a check by a model.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(45);
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

/// The sender of one request to the gateway.
pub struct Agent {
    pub authorization: HeaderValue,
    /// The cluster's refusal of the token, if any. The client gets this answer, so that it signs in again.
    pub denial: OnceLock<Denial>,
    /// The sender of progress notifications, if the client asks for them.
    pub progress: OnceLock<ProgressSender>,
}

impl Agent {
    pub fn new(authorization: HeaderValue) -> Self {
        Self { authorization, denial: OnceLock::new(), progress: OnceLock::new() }
    }
}

pub struct Denial {
    pub status: StatusCode,
    pub challenge: Option<HeaderValue>,
    pub body: Bytes,
}

pub struct Cluster {
    urls: Vec<Url>,
    /// Counts up at each failure. Requests go to this position in `urls`, which wraps around.
    node: AtomicUsize,
    credentials: Credentials,
    http: Client,
    profiles: &'static str,
    failures: Counter,
}

impl Cluster {
    pub fn new(args: &Connection, failures: Counter) -> anyhow::Result<Self> {
        let http = transport::http(args.ca_file.as_deref())?;
        let (credentials, urls) = Credentials::find(args, &http)?;
        let urls = urls.iter().map(|url| Url::parse(url)).collect::<Result<_, _>>()?;
        Ok(Self {
            urls,
            node: usize::from(Uuid::new_v4().as_bytes()[0]).into(),
            credentials,
            http,
            profiles: own_profiles(args),
            failures,
        })
    }

    /// The gateway as its own agent. The cluster shows the actions of a run only to a request through a gateway.
    pub async fn own_agent(&self) -> Result<Agent, CallError> {
        let token = self.credentials.token().await.map_err(|error| CallError::Unavailable(error.to_string()))?;
        let authorization = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|error| CallError::Unauthorized(error.to_string()))?;
        Ok(Agent::new(authorization))
    }

    /// Calls a tool, for an agent or else as the gateway. A write has its request id in `arguments`, so it is safe to repeat.
    pub async fn call(
        &self,
        agent: Option<&Agent>,
        tool: &str,
        arguments: Value,
        limit: Duration,
    ) -> Result<Value, CallError> {
        let params = json!({ "name": tool, "arguments": arguments });
        let mut envelope = self.request(agent, ("tools/call", &params), None, limit).await?["structuredContent"].take();
        match EnvelopeView::<IgnoredAny>::deserialize(&envelope) {
            Ok(EnvelopeView { error: Some(refusal), .. }) => Err(CallError::Refused(refusal)),
            Ok(EnvelopeView { ok: true, .. }) => Ok(envelope[DATA].take()),
            Ok(_) | Err(_) => Err(CallError::Unavailable(format!("the result of {tool} is not one of the protocol"))),
        }
    }

    /// The same for an answer that the gateway only reads, and does not pass on.
    pub async fn read<T: Lenient>(
        &self,
        agent: Option<&Agent>,
        tool: &str,
        arguments: Value,
        limit: Duration,
    ) -> Result<T, CallError> {
        Ok(views::lenient(&self.call(agent, tool, arguments, limit).await?))
    }

    /// Asks what a process says about an agent, and about its call if the question has one.
    pub async fn check_call(
        &self,
        agent: Option<&Agent>,
        question: Value,
        limit: Duration,
    ) -> Result<CheckedCall, CallError> {
        self.read(agent, "quorate_check_call", question, limit).await
    }

    /// The result of an MCP request, with [exact] numbers. Tries other nodes until the time limit.
    pub async fn request(
        &self,
        agent: Option<&Agent>,
        (method, params): (&str, &Value),
        query: Option<&str>,
        limit: Duration,
    ) -> Result<Value, CallError> {
        let body =
            Bytes::from(exact::to_string(&json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params })));
        let (deadline, mut pause) = (Instant::now() + limit, FIRST_PAUSE);
        loop {
            let node = self.node.load(Ordering::Relaxed);
            // A node that hangs must leave time for another. Only a take waits for longer than ten seconds.
            let try_limit = (limit / 2).min(Duration::from_secs(25)).min(deadline - Instant::now());
            let reason = match timeout(try_limit, self.request_once(node, agent, query, body.clone())).await {
                Ok(Ok(answer)) => return answer,
                Ok(Err(error)) => error.root_cause().to_string(),
                Err(_) => format!("no answer within {try_limit:.1?}"),
            };
            self.leave(node);
            if Instant::now() + pause >= deadline {
                return Err(CallError::Unavailable(format!("the cluster does not answer: {reason}")));
            }
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// The outer error is worth another try.
    async fn request_once(
        &self,
        node: usize,
        agent: Option<&Agent>,
        query: Option<&str>,
        body: Bytes,
    ) -> anyhow::Result<Result<Value, CallError>> {
        let json = HeaderValue::from_static("application/json");
        let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, json.clone()), (header::ACCEPT, json)]);
        let response = self.post(node, agent, headers, query, body).await?;
        let refused = |code: &str, message: &str| Ok(Err(CallError::Refused(RefusalView::new(code, message))));
        let (status, challenge) = (response.status(), response.headers().get(header::WWW_AUTHENTICATE).cloned());
        let body = response.bytes().await?;
        let mut message: Value = exact::parse(&String::from_utf8_lossy(&body)).unwrap_or_default();
        let envelope = EnvelopeView::<IgnoredAny>::deserialize(&message["result"]["structuredContent"]);
        let refusal = envelope.ok().and_then(|envelope| envelope.error);
        match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                let text = String::from_utf8_lossy(&body).trim().to_owned();
                let reason = message["error_description"].as_str().map_or(text, str::to_owned);
                drop(agent.map(|agent| agent.denial.set(Denial { status, challenge, body })));
                Ok(Err(CallError::Unauthorized(reason)))
            }
            StatusCode::PAYLOAD_TOO_LARGE => refused("too_large", "The request is too large for the cluster."),
            _ if let Some(retry) = refusal.filter(|refusal| refusal.code == "retry") => bail!("{}", retry.message),
            _ if message["result"].is_object() => Ok(Ok(message["result"].take())),
            _ => match message["error"]["message"].as_str().filter(|_| !status.is_server_error()) {
                Some(text) => refused("invalid", text),
                None => bail!("HTTP {status}"),
            },
        }
    }

    /// Passes on a request that is for the cluster. Each write there is idempotent, so a failed connection leads to the next node.
    pub async fn forward(
        &self,
        agent: &Agent,
        headers: &HeaderMap,
        query: Option<&str>,
        body: &Bytes,
    ) -> anyhow::Result<Response> {
        let mut tries_left = self.urls.len();
        loop {
            let node = self.node.load(Ordering::Relaxed);
            let post = self.post(node, Some(agent), headers.clone(), query, body.clone());
            let answer = timeout(FORWARD_TIMEOUT, post).await.inspect_err(|_| self.leave(node)).context("no answer")?;
            if answer.is_ok() {
                return answer;
            }
            self.leave(node);
            if tries_left == 0 {
                return answer;
            }
            tries_left -= 1;
        }
    }

    async fn post(
        &self,
        node: usize,
        agent: Option<&Agent>,
        headers: HeaderMap,
        query: Option<&str>,
        body: Bytes,
    ) -> anyhow::Result<Response> {
        let mut url = self.url(node);
        url.set_query(query);
        let own = self.credentials.token().await?;
        let request = self.http.post(url).headers(headers).header("quorate-profiles", self.profiles).body(body);
        let request = match agent {
            Some(agent) => request.header(header::AUTHORIZATION, &agent.authorization).header("quorate-gateway", &own),
            None => request.bearer_auth(&own),
        };
        let response = request.send().await?;
        if agent.is_none() && response.status() == StatusCode::UNAUTHORIZED {
            self.credentials.discard(&own).await;
        }
        Ok(response)
    }

    /// Where agents get their tokens (RFC 9728).
    pub async fn metadata(&self) -> anyhow::Result<Value> {
        let mut url = self.url(self.node.load(Ordering::Relaxed));
        url.set_path(&format!("{}{METADATA}", url.path().trim_end_matches('/').trim_end_matches("/mcp")));
        Ok(self.http.get(url).timeout(SHORT_TIMEOUT).send().await?.error_for_status()?.json().await?)
    }

    fn url(&self, node: usize) -> Url {
        self.urls[node % self.urls.len()].clone()
    }

    fn leave(&self, node: usize) {
        self.failures.inc();
        // Fails if a concurrent request has moved on already.
        let _ = self.node.compare_exchange(node, node + 1, Ordering::Relaxed, Ordering::Relaxed);
    }
}
