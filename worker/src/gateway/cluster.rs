//! The gateway's requests to the cluster, in its own name or in that of an agent.

use std::sync::OnceLock;
use std::time::Duration;

use quorate_views::Lenient;
use quorate_views::call_reply::CheckedCall;
use reqwest::header::HeaderValue;
use serde_json::Value;

use super::Gateway;
use crate::server::{Bearer, CallError, SHORT_TIMEOUT, invalid_result, outcome};
use crate::tools::ProgressSender;
use crate::{exact, views};

/// The sender of one request to the gateway.
pub struct Agent {
    pub bearer: Bearer,
    /// The sender of progress notifications, if the client asks for them.
    pub progress: OnceLock<ProgressSender>,
}

impl Agent {
    pub fn new(authorization: HeaderValue) -> Self {
        Self { bearer: Bearer { authorization, denial: OnceLock::new() }, progress: OnceLock::new() }
    }
}

impl Gateway {
    /// The gateway as its own agent. The cluster shows the actions of a run only to a request through a gateway.
    pub(super) async fn own_agent(&self) -> Result<Agent, CallError> {
        let token =
            self.cluster.credentials.token().await.map_err(|error| CallError::Unavailable(error.to_string()))?;
        let authorization = HeaderValue::try_from(format!("Bearer {token}"))
            .map_err(|error| CallError::Unauthorized(error.to_string()))?;
        Ok(Agent::new(authorization))
    }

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
