//! Does the steps of pending calls, as an agent of their process. Any replica takes any step, so a call goes on without its agent, and without
//! the replica that has held it. Only a call in a session needs that replica.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_views::Lenient;
use quorate_views::actions::Actions;
use quorate_views::claim::{ClaimAnswer, TakeAnswer};
use quorate_views::pending_call::{
    APPROVE, CONTENT, DONE, EXECUTE, NOT_EXECUTED, PROPOSE, PendingCallInputs, REFUSED, RESULT, SESSION_RECORDED,
};
use quorate_views::run::RunAnswer;
use quorate_views::work_item::ReadyItem;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep};

use super::claim::Claim;
use super::cluster::{WAIT_S, WAIT_TIMEOUT};
use super::turn::{CallSequencer, NOTE_CHARS, waiting_note};
use super::{Gateway, session_log, stored_answer, without_claim};
use crate::answer::Failure;
use crate::log::{log, shorten};
use crate::replies;
use crate::server::{CALL_TIMEOUT, CallError, invalid_result, request_id};
use crate::tools::{CallReply, CallResult, Caller, Holder, Outcome, RequestedCall};
use crate::{verdict, views};

/// Maximum number of concurrent steps. The limits of the tool servers apply, too.
const STEPS_MAX: usize = 1000;
/// The steps that wait within their claims must leave room for those that they wait for.
pub const WAITING_STEPS_MAX: usize = STEPS_MAX / 2;
const SESSION_POLL: Duration = Duration::from_secs(1);
/// The cluster ends a claim at once while a limit is full. Such a step is not claimed again at each poll.
const RECLAIM_PAUSE: Duration = Duration::from_secs(8);
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// The limit of the protocol.
const SUMMARY_CHARS: usize = 2000;
/// Maximum size of a stored answer: half of the default limit for the data of a run.
const CONTENT_BYTES_MAX: usize = 512 << 10;
/// The size to which a result is cut if the run's data has no room for more.
const SHORT_RESULT_BYTES: usize = 1024;

impl Gateway {
    /// Returns when the gateway stops.
    pub(super) async fn take_steps(self: Arc<Self>, process: String) {
        let slots = Arc::new(Semaphore::new(STEPS_MAX));
        let take = async {
            while let Ok(slot) = slots.clone().acquire_owned().await {
                let arguments = json!({
                    "processes": [process], "steps": [PROPOSE, EXECUTE], "waitSeconds": WAIT_S, "requestId": request_id("take"),
                });
                match self.call_cluster(None, "quorate_take", arguments, WAIT_TIMEOUT).await {
                    Ok(mut answer) if answer[TakeAnswer::CLAIM].is_object() => {
                        let (gateway, taken) = (self.clone(), answer[TakeAnswer::CLAIM].take());
                        self.calls.spawn(async move {
                            Box::pin(gateway.do_step(&taken)).await;
                            drop(slot);
                        });
                    }
                    Ok(_) => (),
                    // The status says why.
                    Err(_) => sleep(FAILURE_PAUSE).await,
                }
            }
        };
        self.stopping.run_until_cancelled(take).await;
    }

    /// Claims the approved calls of this replica's sessions, which other replicas have given back. Returns when the gateway stops.
    pub(super) async fn claim_steps_of_sessions(self: Arc<Self>) {
        let own = json!({ PendingCallInputs::REPLICA: self.replica });
        let mut claimed_at = HashMap::<String, Instant>::new();
        let claim = async {
            loop {
                sleep(SESSION_POLL).await;
                if !self.pool.sessions().iter().any(|session| session.has_pending_calls()) {
                    continue;
                }
                claimed_at.retain(|_, at| at.elapsed() < RECLAIM_PAUSE);
                for run in self.runs_in_state("active", &own).await.unwrap_or_default() {
                    if claimed_at.contains_key(&run.id) || self.current_steps.end_of(&run.id).is_some() {
                        continue;
                    }
                    let step = json!({ "runId": run.id, "stepId": EXECUTE, "requestId": request_id(&run.id) });
                    if let Ok(taken) = self.call_cluster(None, "claim", step, CALL_TIMEOUT).await {
                        claimed_at.insert(run.id, Instant::now());
                        let gateway = self.clone();
                        self.calls.spawn(async move { Box::pin(gateway.do_step(&taken)).await });
                    }
                }
            }
        };
        self.stopping.run_until_cancelled(claim).await;
    }

    async fn do_step(&self, answer: &Value) {
        let taken: &ClaimAnswer = &views::lenient(answer);
        let claim = match Claim::open(self, None, &taken.token).await {
            Ok(claim) => claim,
            Err(error) => return log!("{} {}: {error}", answer[ReadyItem::RUN_ID], answer[ReadyItem::STEP_ID]),
        };
        let _current = self.current_steps.begin(&claim.place.run);
        let inputs = &PendingCallInputs::read_lenient(&taken.data.get().unwrap_or_default().inputs);
        let step = Step { gateway: self, claim: &claim, caller: claim.caller(), inputs };
        let work = async {
            let done = if claim.place.step == EXECUTE {
                step.execute(taken).await
            } else if session_log::is_record(step.inputs) {
                step.end_session_record().await
            } else {
                step.propose().await
            };
            match done {
                Ok(route) => Ok(format!("next is {route}")),
                Err(Failure::Lost(error)) => Err(error),
                Err(Failure::Temporary { note, pause }) => {
                    let waited = Duration::from_secs(taken.given_back().seconds);
                    step.give_back(&note, verdict::pause(waited, pause)).await
                }
                Err(failure) => step.escalate(&replies::explain(failure)).await,
            }
        };
        log!(
            "{claim}: {}",
            claim.token.renewing(Box::pin(work), || None).await.unwrap_or_else(|error| error.to_string())
        );
    }
}

struct Step<'a> {
    gateway: &'a Gateway,
    claim: &'a Claim<'a>,
    caller: Caller<'a>,
    inputs: &'a PendingCallInputs,
}

/// Each function returns the route that it has taken.
impl Step<'_> {
    async fn propose(&self) -> Result<&str, Failure> {
        let PendingCallInputs { agent, tool, earlier, .. } = self.inputs;
        if let Some(reason) = self.refusal(agent, tool).await? {
            return self.submit(REFUSED, &reason, json!({})).await;
        }
        let is_again = self.inputs.again;
        let wish = if is_again { "asks for a second call of" } else { "asks to call" };
        let facts = format!("The agent {agent} {wish} {tool}. {earlier}");
        let summary = match &self.inputs.agent_reason {
            Some(reason) => {
                format!("{}\nThe rest is the agent's own reason, which nobody has checked: {reason}", facts.trim_end())
            }
            None => facts,
        };
        let actions = self.actions().await?;
        self.submit(self.route(&actions), summary.trim_end(), json!({})).await
    }

    async fn actions(&self) -> Result<Actions, Failure> {
        let answer = self.claim.read("quorate_actions").await.map_err(Failure::Lost)?;
        views::strict(&answer).map_err(|error| Failure::Lost(invalid_result("quorate_actions", &error)))
    }

    /// The route that asks the fewest people, among those that the gates allow. A second call always needs an approval.
    fn route(&self, Actions { reasons, routes, .. }: &Actions) -> &str {
        let mut approvals = self.caller.rules.approvals(&self.inputs.tool);
        approvals.sort_by_key(|id| {
            (reasons.iter().position(|reason| reason.approval == *id).unwrap_or(usize::MAX), *id != APPROVE)
        });
        let without_person = (!self.inputs.again && reasons.is_empty()).then_some(EXECUTE);
        let mut wanted = without_person.into_iter().chain(approvals);
        wanted.find(|route| routes.iter().any(|allowed| allowed == route)).unwrap_or(APPROVE)
    }

    /// Proposes the call, or returns why not.
    async fn refusal(&self, agent: &str, path: &str) -> Result<Option<String>, Failure> {
        let run = self.gateway.read_cluster::<RunAnswer>(
            None,
            "get_run",
            json!({ "runId": self.claim.place.run }),
            CALL_TIMEOUT,
        );
        let arguments = views::to_value(self.inputs.arguments.clone());
        // The approver relies on who asks, and on being told of an earlier call.
        if run.await.map_err(Failure::Lost)?.run.started_by != agent
            || without_claim::digest(agent, path, &arguments).as_ref() != Some(&self.inputs.digest)
        {
            return Ok(Some("Only a gateway starts runs of this process, for the call of an agent.".to_owned()));
        }
        let Some(tool) = self.gateway.accepted.by_path(path) else {
            // Another replica may have been restarted with a newer list.
            return Err(Failure::temporary(format!("The gateway has no accepted tool {path}.")));
        };
        if !self.caller.rules.requires_proposal(path) {
            return Ok(Some(format!("The bindings have no rule for {path} in actions.")));
        }
        let mut tool = self.gateway.pool.locate(tool);
        // The replica that was asked can have another file.
        tool.destination = self.inputs.destination.clone().or(tool.destination);
        let call = RequestedCall { tool: path, arguments, may_write: true, listed: Some(&tool) };
        match self.caller.call(call, async |_| CallResult::new(Outcome::NotExecuted, "")).await {
            Ok(CallReply::Proposed(_)) => Ok(None),
            Ok(CallReply::Refused(reason)) => Ok(Some(replies::without_step(&reason))),
            Ok(CallReply::Executed(_) | CallReply::Recorded(_) | CallReply::Replayed(_))
            | Err(Failure::Temporary { .. }) => {
                Ok(Some("By the present bindings, this call only reads. Make it again.".to_owned()))
            }
            Err(failure) => Err(failure),
        }
    }

    async fn end_session_record(&self) -> Result<&'static str, Failure> {
        let summary = "The agent uses this session of the tool server from now on.";
        // The process of 0.4.0 has no such route.
        let has_route = self.actions().await?.routes.iter().any(|route| route == SESSION_RECORDED);
        self.submit(if has_route { SESSION_RECORDED } else { REFUSED }, summary, json!({})).await
    }

    async fn execute(&self, taken: &ClaimAnswer) -> Result<&'static str, Failure> {
        let turn = CallSequencer { gateway: self.gateway, claim: self.claim, taken, inputs: self.inputs };
        for action in &self.caller.open_actions() {
            Box::pin(turn.execute(action, &self.caller)).await?;
        }
        let actions = self.caller.list_actions().await?;
        let Some(done) = actions.iter().map(|listed| &listed.view).find(|action| action.state == "done") else {
            return self.submit(NOT_EXECUTED, "A person has skipped it.", json!({})).await;
        };
        let (summary, result) = ("The call was made.", done.result.as_str().unwrap_or_default());
        let with_result = |bytes_max| json!({ RESULT: stored_answer::shortened(result, done.result_cut, bytes_max) });
        let content = self.caller.take_last_answer().and_then(|answer| stored_answer::to_json(&answer));
        let content = content.filter(|json| json.len() <= CONTENT_BYTES_MAX);
        // The process of 0.4.0 has no such output.
        let has_output = taken.step.output.as_ref().is_some_and(|fields| fields.get(CONTENT).is_some());
        if let Some(content) = content.filter(|_| has_output) {
            let mut output = with_result(stored_answer::BYTES_MAX);
            output[CONTENT] = content.into();
            match self.submit(DONE, summary, output).await {
                Err(Failure::Escalate(_)) => (),
                submitted => return submitted,
            }
        }
        match self.submit(DONE, summary, with_result(stored_answer::BYTES_MAX)).await {
            // The data of a run have a limit.
            Err(Failure::Escalate(_)) => self.submit(DONE, summary, with_result(SHORT_RESULT_BYTES)).await,
            submitted => submitted,
        }
    }

    async fn submit<'r>(&self, next: &'r str, summary: &str, output: Value) -> Result<&'r str, Failure> {
        let reason = match next {
            EXECUTE => "The rules allow it without a person.",
            REFUSED => "The rules forbid it.",
            NOT_EXECUTED => "The call was skipped.",
            SESSION_RECORDED => "The run has no call.",
            DONE => "The call has happened.",
            _ if self.inputs.again => "A second call always needs the approval.",
            _ => "The rules need the approval.",
        };
        let summary = shorten(summary, SUMMARY_CHARS);
        let work = json!({ "output": output, "summary": summary, "next": next, "reason": reason, "answer": "short" });
        match self.claim.record("quorate_submit", work, None).await {
            Ok(_) => Ok(next),
            Err(error) if ["not_accepted", "invalid", "too_large"].iter().any(|code| error.is(code)) => {
                Err(Failure::Escalate(format!("The gateway cannot complete this step.\n{}", replies::sentence(&error))))
            }
            Err(error) => Err(Failure::Lost(error)),
        }
    }

    async fn give_back(&self, note: &str, pause: Duration) -> Result<String, CallError> {
        let arguments = json!({ "note": waiting_note(note), "pauseSeconds": pause.as_secs().max(1) });
        match self.claim.record("quorate_give_back", arguments, Some(CALL_TIMEOUT)).await {
            Err(error) if error.has_issue("given_back_too_often") => {
                self.escalate(&format!("The call has waited too long.\n{note}")).await
            }
            given => given.map(|_| format!("waiting: {note}")),
        }
    }

    async fn escalate(&self, note: &str) -> Result<String, CallError> {
        let note = shorten(note, NOTE_CHARS).replace(|c: char| c.is_control() && c != '\n', " ");
        self.claim.record("escalate", json!({ "note": note }), None).await.map(|_| format!("escalated: {note}"))
    }
}
