//! Ends a pending call that has not begun: for its agent, or because it has expired or lost its session.
//!
//! Each of these cancels the run. The shard refuses that once the call has begun, so a call is either made or withdrawn.

use std::sync::Arc;
use std::time::Duration;

use quorate_views::pending_call::RunProgress;
use rmcp::model::{CallToolResult, ContentBlock};
use serde_json::json;
use tokio::time::sleep;

use super::cluster::Agent;
use super::{Gateway, answer};
use crate::log::log;
use crate::replies;
use crate::server::{CallError, SHORT_TIMEOUT, request_id};

pub const EXPIRED: &str = "The call has expired.";
const WITHDRAWN: &str = "The agent has withdrawn the call.";
/// The step `make` also checks the age of its call, so this only clears the inboxes.
const EXPIRY_INTERVAL: Duration = Duration::from_mins(10);

impl Gateway {
    /// Cancels a run in the name of the agent, or else of the gateway.
    pub(super) async fn cancel_run(&self, agent: Option<&Agent>, id: &str, reason: &str) -> Result<(), CallError> {
        let arguments = json!({ "runId": id, "reason": reason, "requestId": request_id(id) });
        self.call_cluster(agent, "cancel", arguments, SHORT_TIMEOUT).await.map(drop)
    }

    /// Returns why the cluster has refused it.
    pub(super) async fn withdraw(&self, agent: &Agent, id: &str) -> Result<Option<&'static str>, CallError> {
        self.find_call(agent, id).await?;
        match self.cancel_run(Some(agent), id, WITHDRAWN).await {
            Ok(()) => Ok(None),
            Err(error) if error.is("conflict") => Ok(Some("it has begun or ended")),
            Err(error) if error.is("forbidden") => {
                Ok(Some("only its own agent can do that, and only at the steps in withdraw_at of the bindings"))
            }
            Err(error) => Err(error),
        }
    }

    pub(super) async fn withdraw_call(&self, agent: &Agent, id: &str) -> CallToolResult {
        match self.answer_withdrawal(agent, id).await {
            Ok(answer) => answer,
            Err(CallError::Unavailable(_)) => replies::error(
                "The cluster has not confirmed it, so the call may still be executed. Withdraw it again.",
            ),
            Err(error) => replies::error(replies::sentence(&error)),
        }
    }

    async fn answer_withdrawal(&self, agent: &Agent, id: &str) -> Result<CallToolResult, CallError> {
        let refusal = self.withdraw(agent, id).await?;
        let call = self.find_call(agent, id).await?;
        let mut answer = answer::of_call(&call, None);
        let refusal = refusal.filter(|_| call.state != RunProgress::Withdrawn);
        answer.is_error = Some(refusal.is_some());
        if let Some(reason) = refusal {
            answer.content.insert(0, ContentBlock::text(format!("[The call was not withdrawn: {reason}.]")));
            // Some clients would show only that.
            answer.structured_content = None;
        }
        Ok(answer)
    }

    pub(super) fn has_expired(&self, started_at: &str) -> bool {
        let age = humantime::parse_rfc3339(started_at).ok().and_then(|at| at.elapsed().ok());
        age.is_some_and(|age| age >= self.args.expire_after)
    }

    /// Returns when the gateway stops.
    pub(super) async fn expire_calls(self: Arc<Self>) {
        let expire = async {
            loop {
                for state in ["active", "waiting"] {
                    // The status says why the cluster does not answer.
                    drop(self.expire_calls_in(state).await);
                }
                sleep(EXPIRY_INTERVAL.min(self.args.expire_after)).await;
            }
        };
        self.stopping.run_until_cancelled(Box::pin(expire)).await;
    }

    async fn expire_calls_in(&self, state: &str) -> Result<(), CallError> {
        let runs = self.runs_in_state(state, &json!({})).await?;
        for run in runs.iter().filter(|run| self.has_expired(&run.started_at)) {
            match self.cancel_run(None, &run.id, EXPIRED).await {
                Ok(()) => log!("{}: {EXPIRED}", run.id),
                Err(CallError::Refused(_)) => (),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}
