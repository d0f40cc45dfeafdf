//! The calls that name a claim of their agent. They go through the same [`Caller`] as those of a worker's model.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rmcp::model::CallToolResult;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::claim::Claim;
use super::cluster::Agent;
use super::{ANSWER_TIMEOUT, Gateway};
use crate::answer::Failure;
use crate::exact;
use crate::replies;
use crate::tools::{CallReply, CallResult, Caller, Holder, OpenAction, Outcome, Tool};

/// The pause between two checks of a call that another request is making.
const RUNNING_PAUSE: Duration = Duration::from_millis(250);
const STILL_RUNNING: &str = "Not done yet: the same call is running, and is not executed twice. Call it again for its result. \
    If it never ends, escalate the step.";
pub const STILL_EXECUTING: &str =
    "Not done yet: an action is running. Call make_actions again. If it never ends, escalate the step.";

fn is_running(failure: &Failure) -> bool {
    matches!(failure, Failure::Lost(error) if error.has_issue("call_running"))
}

/// Returns false if the agent has waited long enough.
async fn wait_for_running(start: Instant) -> bool {
    let has_time = start.elapsed() + RUNNING_PAUSE < ANSWER_TIMEOUT;
    if has_time {
        sleep(RUNNING_PAUSE).await;
    }
    has_time
}

impl Gateway {
    /// Each owner writes the rules of her own process. So a rule alone must not give her the gateway's credentials.
    #[expect(clippy::result_large_err, reason = "the error is the agent's reply, and is returned once per call")]
    async fn claim_of<'a>(&'a self, agent: &'a Agent, token: &str) -> Result<Claim<'a>, CallToolResult> {
        let claim = Claim::open(self, Some(agent), token).await;
        let claim = claim.map_err(|error| replies::not_executed(&replies::sentence(&error)))?;
        let process = &claim.process;
        if self.args.process.contains(process) {
            return Ok(claim);
        }
        Err(replies::not_executed(&format!(
            "The gateway gives no tools to the process {process}. Its operator can add --process {process}."
        )))
    }

    pub(super) async fn call_in_claim(
        &self,
        agent: &Agent,
        token: &str,
        tool: &Tool,
        arguments: Value,
    ) -> CallToolResult {
        let start = Instant::now();
        let claim = match self.claim_of(agent, token).await {
            Ok(claim) => claim,
            Err(refusal) => return refusal,
        };
        let (caller, was_sent) = (claim.caller(), AtomicBool::new(false));
        // A tool server that has restarted has lost its session. The second try has a new one.
        let mut may_retry = true;
        loop {
            let failure = match Box::pin(self.call_once(&claim, &caller, tool, arguments.clone(), &was_sent)).await {
                Ok(ended) => {
                    self.count_unsent(tool, &ended);
                    caller.journal.send_reads().await;
                    let answer = replies::of_called(ended);
                    self.links.add(&claim.holder, &tool.server, &answer);
                    return answer;
                }
                Err(failure) => failure,
            };
            if is_running(&failure) {
                if !wait_for_running(start).await {
                    return replies::text(STILL_RUNNING);
                }
            } else if matches!(failure, Failure::Temporary { pause: None, .. })
                && was_sent.swap(false, Ordering::Relaxed)
            {
                if !std::mem::take(&mut may_retry) {
                    return replies::error(replies::explain(failure));
                }
            } else if was_sent.load(Ordering::Relaxed) && matches!(failure, Failure::Lost(_)) {
                let reason = replies::explain(failure);
                return replies::error(format!(
                    "The call was sent, and may have taken effect. {reason} Stop this work."
                ));
            } else {
                return replies::not_executed(&replies::explain(failure));
            }
        }
    }

    async fn call_once(
        &self,
        claim: &Claim<'_>,
        caller: &Caller<'_>,
        tool: &Tool,
        arguments: Value,
        was_sent: &AtomicBool,
    ) -> Result<CallReply, Failure> {
        let (path, rules) = (tool.path(), &caller.rules);
        self.pool.check_unchanged(tool).map_err(Failure::temporary)?;
        let session = self.pool.session_of(&claim.holder, tool).map_err(Failure::temporary)?;
        // A proposal or a refusal needs no tool server.
        let slot = if rules.requires_proposal(&path) || rules.withhold(tool) || !caller.may_reach(&path) {
            None
        } else {
            Some(self.pool.reserve(tool, session.as_deref()).await.map_err(Failure::temporary)?)
        };
        let send = async |request| {
            let slot = match slot {
                Some(slot) => slot,
                None => match self.pool.reserve(tool, session.as_deref()).await {
                    Ok(slot) => slot,
                    Err(reason) => return CallResult::new(Outcome::NotExecuted, reason),
                },
            };
            // After the permit, so that a repeat gets its recorded result in any session.
            if let Err(reason) = claim.enter(session.as_deref(), tool, rules.need_permission(tool)).await {
                return CallResult::new(Outcome::NotExecuted, reason);
            }
            was_sent.store(true, Ordering::Relaxed);
            claim.send(&slot, tool, request, caller).await
        };
        caller.call_listed(tool, arguments, send).await
    }

    /// The pool counts the calls that reach a tool.
    fn count_unsent(&self, tool: &Tool, called: &CallReply) {
        match called {
            CallReply::Recorded(_) => self.metrics.count_call(&tool.server, "repeated"),
            CallReply::Proposed(_) => self.metrics.count_call(&tool.server, "proposed"),
            CallReply::Refused(_) => self.metrics.count_call(&tool.server, "refused"),
            CallReply::Executed(_) | CallReply::Replayed(_) => (),
        }
    }

    async fn execute_action(&self, claim: &Claim<'_>, open: &OpenAction, caller: &Caller<'_>) -> Result<(), Failure> {
        let session = match self.accepted.by_path(&open.tool) {
            Some(tool) => self.pool.session_of(&claim.holder, tool).map_err(Failure::temporary)?,
            None => None,
        };
        claim.execute(open, session.as_deref(), caller).await
    }

    /// Several requests can do this at once, since the cluster lets each action begin only once.
    pub(super) async fn execute_actions(&self, agent: &Agent, token: &str) -> CallToolResult {
        let start = Instant::now();
        let claim = match self.claim_of(agent, token).await {
            Ok(claim) => claim,
            Err(refusal) => return refusal,
        };
        let caller = claim.caller();
        if !caller.rules.execute_actions() {
            return replies::error(
                "This step executes no actions. A later step executes those that you have proposed.",
            );
        }
        for open in caller.open_actions() {
            while let Err(failure) = Box::pin(self.execute_action(&claim, &open, &caller)).await {
                // Another replica gets the next request.
                if self.stopping.is_cancelled() && matches!(failure, Failure::Temporary { .. }) {
                    return replies::text(STILL_EXECUTING);
                }
                if !is_running(&failure) {
                    let advice = if matches!(failure, Failure::Temporary { .. }) {
                        " Call make_actions again later."
                    } else {
                        ""
                    };
                    return replies::error(format!(
                        "Action {} is not done. {}{advice}",
                        open.action,
                        replies::explain(failure)
                    ));
                }
                if !wait_for_running(start).await {
                    return replies::text(STILL_EXECUTING);
                }
            }
        }
        let start =
            if caller.is_live() { "All actions are done or skipped." } else { "A test run executes no action." };
        match caller.list_actions().await {
            Ok(actions) => replies::text(format!("{start} Submit the step now.\n{}", exact::to_string(&actions))),
            Err(failure) => replies::error(format!("{start} {}", replies::explain(failure))),
        }
    }

    pub(super) async fn withdraw_action(&self, agent: &Agent, token: &str, action: &Value) -> CallToolResult {
        let claim = match self.claim_of(agent, token).await {
            Ok(claim) => claim,
            Err(refusal) => return refusal,
        };
        match claim.record("quorate_withdraw_action", json!({ "action": action }), Some(ANSWER_TIMEOUT)).await {
            Ok(_) => replies::text(format!("Action {} is withdrawn.", exact::to_string(action))),
            Err(error) => replies::error(replies::sentence(&error)),
        }
    }
}
