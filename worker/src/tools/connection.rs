//! One connection to a tool server: sends a call, and tells what its answer shows about the connection.

use std::sync::Arc;
use std::time::Duration;

use rmcp::ServiceError;
use rmcp::model::{CallToolRequestParams, CallToolResponse, CallToolResult, MetaObject};
use serde_json::{Map, Value};
use tokio::time::timeout;

use super::outcome::{self, CallResult, MCP_PREFIX, Outcome};
use super::progress::{ProgressRouter, ProgressSender};
use super::secrets::Secrets;
use super::servers::Tool;
use crate::child::Exit;
use crate::transport::{self, Mcp};

const QUESTION: &str = "the tool asks for input, such as sampling or elicitation, which is not supported";

/// Dropping it stops a server that the worker has started.
pub struct Connection {
    pub(super) mcp: Mcp,
    pub(super) call_timeout: Duration,
    pub(super) secrets: Arc<Secrets>,
    pub(super) progress: Arc<ProgressRouter>,
    pub(super) _process: Option<Exit>,
}

/// The state of a connection after a call.
#[derive(Clone, Copy, PartialEq)]
pub enum Liveness {
    Alive,
    /// The request has failed on its way, as with status 500. Other calls may still work.
    Doubtful,
    /// The program has exited, or the server has forgotten the session.
    Ended,
}

enum FailedRound {
    First(ServiceError),
    /// The tool has seen the call in an earlier round, so no error proves that it had no effect.
    Later(ServiceError),
    /// The tool asks for sampling or elicitation. Nothing proves that it had no effect before.
    Question,
}

/// Removes the keys of an answer's `_meta` that are not the tool's own: MCP's describe this connection, and agents trust ours.
pub(super) fn keep_own_meta(meta: &mut Option<MetaObject>) {
    meta.take_if(|keys| {
        keys.retain(|key, _| !key.starts_with(MCP_PREFIX) && !key.starts_with("quorate/"));
        keys.is_empty()
    });
}

impl Connection {
    pub fn is_closed(&self) -> bool {
        self.mcp.is_transport_closed()
    }

    /// What the server tells models about its tools, without credentials.
    pub fn instructions(&self) -> Option<String> {
        self.secrets.hide_in(self.mcp.peer_info()?.instructions.clone()).filter(|text| !text.trim().is_empty())
    }

    /// Makes one call, and returns its result without credentials.
    pub async fn send(
        &self,
        tool: &Tool,
        arguments: &Value,
        mut meta: Map<String, Value>,
        may_write: bool,
        progress: Option<&ProgressSender>,
    ) -> (CallResult, Liveness) {
        if self.is_closed() {
            return (CallResult::new(Outcome::NotExecuted, "the tool server has ended"), Liveness::Ended);
        }
        let _subscription = match progress {
            Some(sender) => {
                let receipt = meta.get("quorate/receipt").and_then(Value::as_str).map(str::to_owned);
                let secrets = self.secrets.with(receipt).into_owned();
                Some(self.progress.subscribe(&mut meta, sender.clone(), secrets))
            }
            None => None,
        };
        let mut call = CallToolRequestParams::new(tool.definition.name.clone());
        call.arguments = arguments.as_object().cloned();
        call.meta = Some(meta.into());
        let answer = async {
            if may_write { self.write(call).await } else { self.mcp.call_tool(call).await.map_err(FailedRound::First) }
        };
        let answer = timeout(self.call_timeout, Box::pin(answer)).await;
        let secrets = &self.secrets;
        let (mut result, error) = match answer {
            Ok(Ok(mut answer)) => {
                keep_own_meta(&mut answer.meta);
                return (CallResult::of_answer(secrets.hide_in(answer)), Liveness::Alive);
            }
            Ok(Err(FailedRound::First(error))) => {
                let error = anyhow::Error::from(error);
                (CallResult::of_error(&error), error)
            }
            Ok(Err(FailedRound::Later(error))) => {
                let error = anyhow::Error::from(error);
                (CallResult::unknown(&outcome::explain(&error)), error)
            }
            Ok(Err(FailedRound::Question)) => return (CallResult::unknown(QUESTION), Liveness::Alive),
            Err(_) => return (CallResult::unknown("no answer"), Liveness::Alive),
        };
        result.text = secrets.hide(&result.text);
        let liveness = self.liveness_after(&error, result.outcome);
        (result, liveness)
    }

    /// Makes a call that may write. With `input_required` and only a `requestState`, the tool asks to continue it. rmcp limits the rounds.
    async fn write(&self, mut call: CallToolRequestParams) -> Result<CallToolResult, FailedRound> {
        let response = self.mcp.call_tool_once(call.clone()).await.map_err(FailedRound::First)?;
        if let CallToolResponse::Complete(answer) = response {
            return Ok(answer);
        }
        let unexpected = || FailedRound::First(ServiceError::UnexpectedResponse);
        let CallToolResponse::InputRequired(next) = response else { return Err(unexpected()) };
        if !next.input_requests.unwrap_or_default().is_empty() {
            return Err(FailedRound::Question);
        }
        call.request_state = Some(next.request_state.ok_or_else(unexpected)?);
        self.mcp.call_tool(call).await.map_err(FailedRound::Later)
    }

    fn liveness_after(&self, error: &anyhow::Error, outcome: Outcome) -> Liveness {
        let http_error = transport::http_error(error);
        if self.is_closed() || http_error.is_some_and(outcome::is_session_unknown) {
            return Liveness::Ended;
        }
        let has_answered = outcome == Outcome::Failed
            || matches!(error.downcast_ref(), Some(ServiceError::McpError(_) | ServiceError::ResponseTooLarge { .. }))
            || http_error.and_then(transport::status) == Some(429);
        if has_answered { Liveness::Alive } else { Liveness::Doubtful }
    }
}
