//! The gateway's requests to the cluster, in its own name or in that of an agent.

use std::sync::OnceLock;
use std::time::Duration;

use quorate_views::call_reply::CheckedCall;
use quorate_views::envelope::RefusalView;
use quorate_views::pending_call::{PendingCall, PendingCallAnswer};
use quorate_views::{Lenient, View};
use reqwest::header::HeaderValue;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Gateway;
use crate::server::{Bearer, CallError, SHORT_TIMEOUT, invalid_result, outcome};
use crate::tools::ProgressSender;
use crate::{exact, views};

/// For how long the cluster may wait before it answers, and the time limit of such a request with all its tries.
pub const WAIT_S: u64 = 20;
pub const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
const SHORTEST_WAIT: Duration = Duration::from_millis(250);
const PENDING_CALL: &str = "quorate_pending_call";

pub fn refusal(code: &str, message: String) -> CallError {
    CallError::Refused(RefusalView::new(code, message))
}

/// The sender of one request to the gateway.
pub struct Agent {
    pub bearer: Bearer,
    /// The sender of progress notifications, if the client asks for them.
    pub progress: OnceLock<ProgressSender>,
    /// The trace context in the `_meta` of its call.
    pub trace: OnceLock<Map<String, Value>>,
    pub cancelled: CancellationToken,
}

impl Agent {
    pub fn new(authorization: HeaderValue) -> Self {
        let bearer = Bearer { authorization, denial: OnceLock::new() };
        Self { bearer, progress: OnceLock::new(), trace: OnceLock::new(), cancelled: CancellationToken::new() }
    }
}

impl Gateway {
    /// Calls a tool of the cluster, for an agent or else as the gateway.
    pub(super) async fn call_cluster(
        &self,
        agent: Option<&Agent>,
        tool: &str,
        arguments: Value,
        limit: Duration,
    ) -> Result<Value, CallError> {
        self.cluster.call_exactly(agent.map(|agent| &agent.bearer), tool, &arguments, limit).await
    }

    /// The same for an answer that the gateway only reads, and does not pass on.
    pub(super) async fn read_cluster<T: Lenient>(
        &self,
        agent: Option<&Agent>,
        tool: &str,
        arguments: Value,
        limit: Duration,
    ) -> Result<T, CallError> {
        Ok(views::lenient(&self.call_cluster(agent, tool, arguments, limit).await?))
    }

    /// The same for an answer that must have all its fields.
    pub(super) async fn ask<T: View>(
        &self,
        agent: Option<&Agent>,
        tool: &str,
        arguments: Value,
        limit: Duration,
    ) -> Result<T, CallError> {
        views::strict(&self.call_cluster(agent, tool, arguments, limit).await?).map_err(|e| invalid_result(tool, &e))
    }

    pub(super) async fn pending_call(&self, agent: &Agent, id: &str) -> Result<PendingCall, CallError> {
        let answer: PendingCallAnswer =
            self.ask(Some(agent), PENDING_CALL, json!({ "runId": id }), SHORT_TIMEOUT).await?;
        answer.call.ok_or_else(|| invalid_result(PENDING_CALL, &"it has no call"))
    }

    /// Waits until a pending call no longer has this `etag`. `None` if that takes longer than one request may.
    pub(super) async fn next_change(
        &self,
        agent: Option<&Agent>,
        id: &str,
        etag: &str,
    ) -> Result<Option<PendingCall>, CallError> {
        let question = json!({ "runId": id, "etag": etag, "waitSeconds": WAIT_S });
        let asked_at = Instant::now();
        let answer: PendingCallAnswer = self.ask(agent, PENDING_CALL, question, WAIT_TIMEOUT).await?;
        if answer.call.is_none() {
            // A node that is stopping, or has lost its majority, does not wait.
            sleep_until(asked_at + SHORTEST_WAIT).await;
        }
        Ok(answer.call)
    }

    /// Asks what a process says about an agent, and about its call if the question has one.
    pub(super) async fn check_call(
        &self,
        agent: Option<&Agent>,
        question: Value,
        limit: Duration,
    ) -> Result<CheckedCall, CallError> {
        self.read_cluster(agent, "quorate_check_call", question, limit).await
    }

    /// The result of an MCP request other than a tool call, with [exact] numbers.
    pub(super) async fn request(
        &self,
        agent: &Agent,
        method: &str,
        params: &Value,
        query: Option<&str>,
    ) -> Result<Value, CallError> {
        let params = exact::to_string(params);
        let result = outcome(self.cluster.request(Some(&agent.bearer), (method, &params), query, SHORT_TIMEOUT).await)?;
        exact::parse(result.get()).map_err(|error| invalid_result(method, &error))
    }
}
