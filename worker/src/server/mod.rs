//! The MCP client of the process server, for the worker, the gateway and the commands.
//!
//! This module chooses a node, and repeats a request until its outcome is known. [`direct`] sends it as one plain post, which a
//! Quorate server accepts. [`session`] lets rmcp negotiate first: for subscriptions, and for the worker, whose server can be any.

mod direct;
mod session;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::anyhow;
use prometheus_client::metrics::counter::Counter;
use quorate_views::envelope::{EnvelopeView, RefusalView};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

pub use self::direct::{Bearer, Denial, METADATA, SHORT_TIMEOUT, tool_data};
pub use self::session::Changes;
use self::session::{Session, is_unauthorized};
use crate::args::Connection;
use crate::credentials::{Credentials, Secret};
use crate::log::{log, shorten};
use crate::views::RawFields;
use crate::{exact, transport};

/// How long an ordinary call is repeated.
pub const CALL_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(25);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// Only a take waits for longer than ten seconds.
const GATEWAY_TRY_MAX: Duration = Duration::from_secs(25);
const REQUEST_ID_MAX: usize = 128;
/// The extension for the journal of tool calls (TOOL-JOURNAL).
pub const TOOLS_PROFILE: &str = "quorate-tools-1";
/// The extensions that a worker implements if it records its calls.
pub(crate) fn own_profiles(args: &Connection) -> &'static str {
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
    /// HTTP 401 or 403. A worker has tried until the time limit, since its token may be replaced.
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

/// The outcome of a request. The outer error means that it is not known, so another try makes sense.
pub type Attempt = anyhow::Result<Result<Box<RawValue>, CallError>>;

#[derive(Clone, Copy, PartialEq)]
pub enum Role {
    Worker,
    /// An agent waits for most of its requests, and reads their errors.
    Gateway,
    /// A person waits, and a server that is not running is an error at once.
    Command,
}

pub struct Server {
    role: Role,
    pub urls: Vec<String>,
    /// Counts up at each failure. Calls go to this position in `urls`, which wraps around.
    node: AtomicUsize,
    session: Mutex<Option<Arc<Session>>>,
    pub(crate) credentials: Credentials,
    pub http: reqwest::Client,
    /// Each request has them.
    headers: HeaderMap,
    failures: Counter,
}

impl Server {
    /// `profiles` are the extensions that the client implements. Only with them does it get steps whose tools bindings limit.
    pub(crate) fn new(
        role: Role,
        args: &Connection,
        profiles: Option<&'static str>,
        http: reqwest::Client,
        failures: Counter,
    ) -> anyhow::Result<Self> {
        let (credentials, urls) = Credentials::find(args, &http)?;
        let random_node = usize::from(Uuid::new_v4().as_bytes()[0]).into();
        let header = |profiles| (HeaderName::from_static("quorate-profiles"), HeaderValue::from_static(profiles));
        let headers = profiles.map(header).into_iter().collect();
        Ok(Self { role, urls, node: random_node, session: Mutex::default(), credentials, http, headers, failures })
    }

    /// A client for one request or subscription of a command.
    pub fn for_command(url: &str, token: String, headers: HeaderMap, http: &reqwest::Client) -> Self {
        Self {
            role: Role::Command,
            urls: vec![url.to_owned()],
            node: AtomicUsize::new(0),
            session: Mutex::default(),
            credentials: Credentials::Token(Secret::Fixed(token)),
            http: http.clone(),
            headers,
            failures: Counter::default(),
        }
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
        let data = Box::pin(self.call_tool(None, tool, arguments, limit)).await?;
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

    /// Calls a tool, for an `agent` if this is a gateway. The numbers of the result keep all their digits: see [`exact`].
    pub async fn call_exactly(
        &self,
        agent: Option<&Bearer>,
        tool: &str,
        arguments: &Value,
        limit: Duration,
    ) -> Result<Value, CallError> {
        let data = Box::pin(self.call_tool(agent, tool, arguments, limit)).await?;
        exact::parse(data.get()).map_err(|error| invalid_result(tool, &error))
    }

    /// A write has its request id in `arguments`, so it is safe to repeat.
    async fn call_tool(
        &self,
        agent: Option<&Bearer>,
        tool: &str,
        arguments: &Value,
        limit: Duration,
    ) -> Result<Box<RawValue>, CallError> {
        if self.role == Role::Worker {
            return outcome(self.repeat(tool, limit, |node| self.call_in_session(node, tool, arguments)).await);
        }
        let params = exact::to_string(&json!({ "name": tool, "arguments": arguments }));
        tool_data(&outcome(self.request(agent, ("tools/call", &params), None, limit).await)?)
    }

    /// Tries one node after the other, until one knows the outcome or the time is over.
    async fn repeat<F: Future<Output = Attempt>>(
        &self,
        name: &str,
        limit: Duration,
        once: impl Fn(usize) -> F,
    ) -> Attempt {
        let (deadline, mut pause) = (Instant::now() + limit, FIRST_PAUSE);
        loop {
            let node = self.node.load(Ordering::Relaxed);
            // A node that hangs must leave time for the others.
            let try_limit = match self.role {
                Role::Worker => (limit / 3).min(deadline - Instant::now()),
                Role::Gateway => (limit / 2).min(GATEWAY_TRY_MAX).min(deadline - Instant::now()),
                // It has one node, and its HTTP client has a time limit.
                Role::Command => Duration::MAX,
            };
            let error = match timeout(try_limit, once(node)).await {
                Ok(Ok(Err(refused))) if refused.is("retry") => refused.into(),
                Ok(Ok(known)) => return Ok(known),
                Ok(Err(error)) => error,
                Err(_) => anyhow!("no answer within {try_limit:.1?}"),
            };
            self.leave(node);
            let reason = match self.role {
                Role::Worker => format!("{name} at {}: {}", self.url(node), shorten(&transport::explain(&error), 500)),
                Role::Gateway | Role::Command => {
                    format!("the cluster does not answer: {}", transport::root_cause(&*error))
                }
            };
            let is_first = pause == FIRST_PAUSE;
            let is_down = is_first && error.downcast_ref().is_some_and(reqwest::Error::is_connect);
            let wait = transport::retry_after(&error).map_or(pause, |asked| asked.min(limit / 3).max(pause));
            if Instant::now() + wait >= deadline || (is_down && self.role == Role::Command) {
                return Err(error.context(reason));
            }
            if is_first && self.role == Role::Worker {
                log!("{reason}; trying again");
            }
            sleep(wait).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    fn leave(&self, node: usize) {
        self.failures.inc();
        // Fails if a concurrent call has moved on already.
        let _ = self.node.compare_exchange(node, node + 1, Ordering::Relaxed, Ordering::Relaxed);
    }

    /// The URL of the node that calls go to.
    pub fn current_url(&self) -> &str {
        self.url(self.node.load(Ordering::Relaxed))
    }

    fn url(&self, node: usize) -> &str {
        &self.urls[node % self.urls.len()]
    }
}

/// Turns the last failed try into an error of the call.
pub fn outcome(attempt: Attempt) -> Result<Box<RawValue>, CallError> {
    attempt.map_err(|error| {
        if is_unauthorized(&error) {
            CallError::Unauthorized(error.to_string())
        } else {
            CallError::Unavailable(error.to_string())
        }
    })?
}

pub fn invalid_result(tool: &str, error: &impl fmt::Display) -> CallError {
    CallError::Unavailable(format!("invalid result of {tool}: {error}"))
}

/// An id that starts with that of its run needs only the run's shard. Run ids of other servers may be too long for that.
pub fn request_id(run: &str) -> String {
    let unique = Uuid::new_v4().to_string();
    if run.len() + unique.len() < REQUEST_ID_MAX { format!("{run}:{unique}") } else { unique }
}

/// `None` if the text is no envelope of the protocol.
fn open_envelope(text: &str) -> Option<Result<Box<RawValue>, CallError>> {
    let envelope: EnvelopeView<_> = serde_json::from_str(text).ok()?;
    envelope.error.map(|refusal| Err(CallError::Refused(refusal))).or(envelope.data.map(Ok))
}

fn too_large() -> CallError {
    CallError::Refused(RefusalView::new("too_large", "The request is too large for the server or its proxy."))
}
