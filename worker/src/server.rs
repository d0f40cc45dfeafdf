//! Calls and subscriptions at any node of the process server.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use prometheus_client::metrics::counter::Counter;
use quorate_views::envelope::{EnvelopeView, RefusalView};
use reqwest::header::{HeaderName, HeaderValue};
use rmcp::model::{CallToolResult, SubscriptionFilter};
use rmcp::transport::streamable_http_client::StreamableHttpClientTransportConfig;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::sync::{Mutex, Notify};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use crate::args::Connection;
use crate::credentials::Credentials;
use crate::exact::{self, ExactClient, RESPONSE_BYTES};
use crate::log::{log, shorten};
use crate::transport::{self, HttpError, Mcp};
use crate::views::RawFields;

/// How long an ordinary call is repeated.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(50);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// A subscription at a node that has vanished can stay silent, so silence also counts as an update.
const SILENCE: Duration = Duration::from_secs(30);
const REQUEST_ID_MAX: usize = 128;
/// The extension for the journal of tool calls (TOOL-JOURNAL).
pub const TOOLS_PROFILE: &str = "quorate-tools-1";
/// The extensions that a worker implements if it records its calls.
pub fn own_profiles(args: &Connection) -> &'static str {
    if args.allow_copy {
        "quorate-tools-1, quorate-actions-1, quorate-copy-1"
    } else {
        "quorate-tools-1, quorate-actions-1"
    }
}

/// A server with this profile is a copy of another cluster.
pub const COPY_PROFILE: &str = "quorate-copy-1";
pub const COPY_REFUSAL: &str = "The cluster is a copy, and would duplicate the calls of its original. Check --server. If all tools here are \
    those of test systems, add --allow-copy.";

#[derive(Debug)]
pub enum CallError {
    Refused(RefusalView),
    /// HTTP 401 or 403 until the time limit.
    Unauthorized(String),
    /// No usable answer until the time limit. A write may have taken effect.
    Unavailable(String),
}

impl CallError {
    pub fn is(&self, code: &str) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.code == code)
    }

    pub fn has_issue(&self, issue: &str) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.issues.iter().any(|own| own == issue))
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Refused(refusal) => write!(f, "{} ({})", refusal.message, refusal.code),
            Self::Unauthorized(reason) | Self::Unavailable(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for CallError {}

pub struct Server {
    pub urls: Vec<String>,
    /// Counts up at each failure. Calls go to this position in `urls`, which wraps around.
    node: AtomicUsize,
    session: Mutex<Option<Arc<Session>>>,
    credentials: Credentials,
    pub http: reqwest::Client,
    /// Whether the worker keeps to the tools that bindings give a step. Only then does it get such steps.
    records_calls: bool,
    profiles: &'static str,
    poll: Duration,
    failures: Counter,
}

/// rmcp binds a client to one URL and one token.
struct Session {
    node: usize,
    token: String,
    mcp: Mcp,
}

impl Server {
    pub async fn new(
        args: &Connection,
        records_calls: bool,
        http: reqwest::Client,
        failures: Counter,
    ) -> anyhow::Result<Self> {
        let (credentials, urls) = Credentials::find(args, &http)?;
        credentials.token().await?;
        let random_node = usize::from(Uuid::new_v4().as_bytes()[0]).into();
        Ok(Self {
            urls,
            node: random_node,
            session: Mutex::default(),
            credentials,
            http,
            records_calls,
            profiles: own_profiles(args),
            poll: args.poll,
            failures,
        })
    }

    /// All repetitions carry the same request id, so the write takes effect at most once.
    pub async fn write<T: DeserializeOwned>(
        &self,
        run: &str,
        tool: &str,
        mut arguments: Value,
        limit: Duration,
    ) -> Result<T, CallError> {
        arguments["requestId"] = request_id(run).into();
        self.call(tool, &arguments, limit).await
    }

    pub async fn call<T: DeserializeOwned>(
        &self,
        tool: &str,
        arguments: &Value,
        limit: Duration,
    ) -> Result<T, CallError> {
        let data = Box::pin(self.call_with_retries(tool, arguments, limit)).await?;
        serde_json::from_str(data.get()).map_err(|error| invalid_result(tool, &error))
    }

    /// Reads only one field of the result.
    pub async fn call_for_field<T: DeserializeOwned>(
        &self,
        tool: &str,
        arguments: &Value,
        limit: Duration,
        key: &'static str,
    ) -> Result<T, CallError> {
        self.call::<RawFields>(tool, arguments, limit)
            .await?
            .required(key)
            .map_err(|error| invalid_result(tool, &error))
    }

    /// The numbers of the result keep all their digits: see [`exact`].
    pub async fn call_exactly(&self, tool: &str, arguments: &Value, limit: Duration) -> Result<Value, CallError> {
        let data = Box::pin(self.call_with_retries(tool, arguments, limit)).await?;
        exact::parse(data.get()).map_err(|error| invalid_result(tool, &error))
    }

    async fn call_with_retries(
        &self,
        tool: &str,
        arguments: &Value,
        limit: Duration,
    ) -> Result<Box<RawValue>, CallError> {
        let deadline = Instant::now() + limit;
        let mut pause = FIRST_PAUSE;
        loop {
            let node = self.node.load(Ordering::Relaxed);
            // A node that hangs must leave time for the others.
            let try_limit = (limit / 3).min(deadline - Instant::now());
            let error = match timeout(try_limit, self.call_node(node, tool, arguments)).await {
                Ok(Ok(Ok(data))) => return Ok(data),
                Ok(Ok(Err(refusal))) if refusal.code == "retry" => anyhow!(refusal.message),
                Ok(Ok(Err(refusal))) => return Err(CallError::Refused(refusal)),
                Ok(Err(error)) if has_status(&error, 413) => {
                    let message = "the request is too large for the server or its proxy".to_owned();
                    return Err(CallError::Refused(RefusalView::new("too_large", message)));
                }
                Ok(Err(error)) => error,
                Err(_) => anyhow!("no answer within {try_limit:.1?}"),
            };
            self.failures.inc();
            // Fails if a concurrent call has moved on already.
            let _ = self.node.compare_exchange(node, node + 1, Ordering::Relaxed, Ordering::Relaxed);
            let reason = format!("{tool} at {}: {}", self.url(node), shorten(&transport::explain(&error), 500));
            let wait = transport::retry_after(&error).map_or(pause, |asked| asked.min(limit / 3).max(pause));
            if Instant::now() + wait >= deadline {
                return Err(if is_unauthorized(&error) {
                    CallError::Unauthorized(reason)
                } else {
                    CallError::Unavailable(reason)
                });
            }
            if pause == FIRST_PAUSE {
                log!("{reason}; trying again");
            }
            sleep(wait).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    async fn call_node(
        &self,
        node: usize,
        tool: &str,
        arguments: &Value,
    ) -> anyhow::Result<Result<Box<RawValue>, RefusalView>> {
        let token = self.credentials.token().await?;
        let result =
            async { transport::call_tool(&self.session(node, &token).await?.mcp, tool, arguments).await }.await;
        if result.as_ref().is_err_and(is_unauthorized) {
            self.credentials.discard(&token).await;
        }
        // An error page can repeat the request, with its tokens.
        let result = result.map_err(|error| match transport::http_error(&error) {
            Some(HttpError::UnexpectedServerResponse(text)) => {
                let tokens = arguments["token"].as_str().into_iter().chain([token.as_str()]);
                let text = tokens
                    .filter(|token| !token.is_empty())
                    .fold(text.to_string(), |text, token| text.replace(token, "[token]"));
                HttpError::UnexpectedServerResponse(text.into()).into()
            }
            Some(_) | None => error,
        });
        open_envelope(&result?).context("the result is not one of the Agent Process protocol")
    }

    /// Connects without holding the lock, so that a node that hangs does not delay calls to the next one.
    async fn session(&self, node: usize, token: &str) -> anyhow::Result<Arc<Session>> {
        let current = self.session.lock().await.clone();
        if let Some(session) = current.filter(|session| session.node == node && session.token == token) {
            return Ok(session);
        }
        let profiles = (HeaderName::from_static("quorate-profiles"), HeaderValue::from_static(self.profiles));
        let config = StreamableHttpClientTransportConfig::with_uri(self.url(node))
            .custom_headers(self.records_calls.then_some(profiles).into_iter().collect())
            .auth_header(token)
            // Renewals must not queue behind uploads. `--concurrency` bounds the requests.
            .max_concurrent_requests(usize::from(u16::MAX))
            .max_json_response_size(RESPONSE_BYTES)
            .max_sse_event_size(RESPONSE_BYTES);
        let mcp = transport::connect(&ExactClient(self.http.clone()), config).await?;
        let session = Arc::new(Session { node, token: token.to_owned(), mcp });
        *self.session.lock().await = Some(session.clone());
        Ok(session)
    }

    /// The URL of the node that calls go to.
    pub fn current_url(&self) -> &str {
        self.url(self.node.load(Ordering::Relaxed))
    }

    fn url(&self, node: usize) -> &str {
        &self.urls[node % self.urls.len()]
    }

    /// Notifies whenever a resource may have changed: by subscription, or else at each polling interval. Subscribes to the first list
    /// of resources that the server accepts completely.
    pub async fn watch(&self, choices: &[Vec<String>], changed: &Notify) -> Infallible {
        loop {
            let next_poll = sleep(self.poll);
            for uris in choices {
                // The read that follows the notification reports errors, and moves on to another node.
                if !matches!(Box::pin(self.subscribe(uris, changed)).await, Ok(false)) {
                    break;
                }
            }
            changed.notify_one();
            next_poll.await;
        }
    }

    /// Returns whether the server has accepted the resources.
    async fn subscribe(&self, uris: &[String], changed: &Notify) -> anyhow::Result<bool> {
        let (node, token) = (self.node.load(Ordering::Relaxed), self.credentials.token().await?);
        let session = timeout(CALL_TIMEOUT, self.session(node, &token)).await??;
        let mut filter = SubscriptionFilter::new();
        filter.resource_subscriptions = Some(uris.to_vec());
        let mut subscription = timeout(CALL_TIMEOUT, session.mcp.listen(filter)).await??;
        let accepted = subscription.acknowledged().resource_subscriptions.clone().unwrap_or_default();
        if !uris.iter().all(|uri| accepted.contains(uri)) {
            return Ok(false);
        }
        while self.node.load(Ordering::Relaxed) == node {
            changed.notify_one();
            if let Ok(Ok(None) | Err(_)) = timeout(SILENCE, subscription.next()).await {
                break;
            }
        }
        Ok(true)
    }
}

pub fn invalid_result(tool: &str, error: &impl fmt::Display) -> CallError {
    CallError::Unavailable(format!("invalid result of {tool}: {error}"))
}

/// An id that starts with that of its run needs only the run's shard. Run ids of other servers may be too long for that.
pub fn request_id(run: &str) -> String {
    let unique = Uuid::new_v4().to_string();
    if run.len() + unique.len() < REQUEST_ID_MAX { format!("{run}:{unique}") } else { unique }
}

/// [`ExactClient`] has turned the structured content into a block of text.
fn open_envelope(result: &CallToolResult) -> Option<Result<Box<RawValue>, RefusalView>> {
    let open = |text: &str| {
        let envelope: EnvelopeView<_> = serde_json::from_str(text).ok()?;
        envelope.error.map(Err).or(envelope.data.map(Ok))
    };
    result.content.iter().find_map(|block| open(&block.as_text()?.text))
}

fn is_unauthorized(error: &anyhow::Error) -> bool {
    has_status(error, 401) || has_status(error, 403)
}

fn has_status(error: &anyhow::Error, status: u16) -> bool {
    transport::http_error(error).and_then(transport::status) == Some(status)
}
