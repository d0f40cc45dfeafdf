//! Asks the cluster whether a request repeats a pending call, and otherwise starts its run.

use std::sync::Arc;

use quorate_views::call_reply::CheckedCall;
use quorate_views::pending_call::{FoundCall, NewPendingCall, PendingCall, PendingCallInputs, Repeat};
use quorate_views::run::RunAnswer;
use serde_json::json;
use tokio::time::Instant;

use super::Gateway;
use super::cluster::{Agent, refusal};
use super::session_log::SessionLog;
use super::sessions::Session;
use crate::server::{CallError, SHORT_TIMEOUT};
use crate::tools::Tool;
use crate::views;

/// How often a start is tried after another replica has started the same call with other inputs.
const ROUNDS_MAX: usize = 3;
/// The largest integer that JSON keeps exactly.
const WINDOW_MS_MAX: u128 = (1 << 53) - 1;

/// An agent's request for a write outside of a step.
pub struct WriteRequest<'a> {
    pub gateway: &'a Gateway,
    pub agent: &'a Agent,
    pub process: &'a str,
    pub tool: &'a Tool,
    /// The inputs of its run that do not depend on other calls.
    pub inputs: PendingCallInputs,
    /// The id of the call after which the agent wants a second effect.
    pub again: Option<&'a str>,
    pub session: Option<Arc<Session>>,
    pub checked: &'a CheckedCall,
    pub asked_at: Instant,
}

/// The pending call that a request has found or started.
pub struct FoundOrStartedCall {
    pub call: PendingCall,
    pub repeat: Option<Repeat>,
    /// What the approver of a new call is told, if the agent has asked for the same one before.
    pub warning: Option<String>,
}

impl WriteRequest<'_> {
    pub async fn find_or_start(&self) -> Result<FoundOrStartedCall, CallError> {
        let mut place = self.gateway.admission.enter(&self.inputs.agent).await;
        let mut rounds_left = ROUNDS_MAX;
        loop {
            let new = match self.find().await? {
                FoundCall::Repeat { repeat, call } => {
                    return Ok(FoundOrStartedCall { call: *call, repeat: Some(repeat), warning: None });
                }
                FoundCall::New(new) => new,
            };
            if new.room == 0 {
                let limit = self.gateway.args.max_held;
                return Err(refusal(
                    "limit",
                    format!("You have {limit} calls that are not done yet. Wait for one of them."),
                ));
            }
            if !place.fits(new.room) {
                place = place.wait_until_alone().await;
                continue;
            }
            rounds_left -= 1;
            let warning = (!new.warning.is_empty()).then(|| new.earlier.clone());
            match Box::pin(self.start(new)).await {
                Ok(id) => {
                    let call = self.gateway.pending_call(self.agent, &id).await?;
                    return Ok(FoundOrStartedCall { call, repeat: None, warning });
                }
                Err(error) if error.is("conflict") && rounds_left > 0 => (),
                Err(error) => return Err(error),
            }
        }
    }

    async fn find(&self) -> Result<FoundCall, CallError> {
        let PendingCallInputs { tool, arguments, digest, destination, .. } = &self.inputs;
        let args = &self.gateway.args;
        let question = json!({
            "process": self.process,
            "tool": tool,
            "arguments": views::to_value(arguments.clone().unwrap_or_default()),
            "digest": digest,
            "destination": destination.as_deref().unwrap_or_default(),
            "session": self.session.as_ref().map_or("", |session| &session.id),
            "again": self.again.unwrap_or_default(),
            "idempotent": self.tool.says_it_is_idempotent(),
            "correctable": self.checked.correctable.as_ref().is_some_and(|pointers| !pointers.is_empty()),
            "repeatWindowMs": args.repeat_window.as_millis().min(WINDOW_MS_MAX),
            "openMax": args.max_held,
        });
        self.gateway.ask(Some(self.agent), "quorate_find_call", question, SHORT_TIMEOUT).await
    }

    async fn bind_to_session(&self, inputs: &mut PendingCallInputs) -> Result<(), CallError> {
        let Some(session) = &self.session else { return Ok(()) };
        let agent_id = &self.inputs.agent;
        let log = SessionLog { gateway: self.gateway, agent: self.agent, agent_id, server: &self.tool.server };
        Box::pin(log.enter(session)).await?;
        session.check_write(&self.tool.server, self.asked_at).map_err(|reason| refusal("new_session", reason))?;
        session.keep_for_pending_call();
        inputs.session = Some(session.id.clone());
        inputs.replica = Some(self.gateway.replica.clone());
        Ok(())
    }

    /// Returns the id of the run.
    async fn start(&self, new: NewPendingCall) -> Result<String, CallError> {
        let NewPendingCall { request_id, warning, earlier, again, position, .. } = new;
        let mut inputs = PendingCallInputs { earlier, again, ..self.inputs.clone() };
        inputs.call.insert_str(0, &warning);
        if self.checked.has_input(PendingCallInputs::POSITION) {
            inputs.position = position;
        }
        self.bind_to_session(&mut inputs).await?;
        let start = json!({ "process": self.process, "inputs": views::to_value(inputs), "requestId": request_id });
        let started: RunAnswer = self.gateway.read_cluster(Some(self.agent), "start_run", start, SHORT_TIMEOUT).await?;
        Ok(started.run.id)
    }
}
