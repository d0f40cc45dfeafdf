//! The calls that name no claim. A read passes, and any other call becomes a run of the process in `--hold`.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::json;
use quorate_views::call_reply::CheckedCall;
use quorate_views::pending_call::{PendingCall, PendingCallInputs, Repeat, RunProgress};
use rmcp::model::{CallToolResponse, CallToolResult};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};
use tokio::time::{Instant, sleep, timeout};

use super::answer::Place;
use super::cluster::{Agent, refusal};
use super::pool::Slot;
use super::session_log::SessionLog;
use super::sessions::Session;
use super::start::{FoundOrStartedCall, WriteRequest};
use super::{ANSWER_TIMEOUT, Gateway, answer, progress, tasks};
use crate::exact;
use crate::replies;
use crate::server::CallError;
use crate::tools::{Outcome, Tool, ValidationPurpose, key_argument, schema};
use crate::views;

/// The cluster's limit for an action.
const ARGUMENTS_BYTES_MAX: usize = 64 << 10;
const DEPTH_MAX: usize = 64;
/// Time limit for checking a read. When many agents read at once, a late answer is better than a refusal.
const READ_CHECK_TIMEOUT: Duration = Duration::from_secs(10);
const FAILURE_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait without progress notifications. Many clients and proxies give up after a minute.
const SILENT_WAIT_MAX: Duration = Duration::from_secs(50);
const WAIT_MAX: Duration = Duration::from_mins(10);
const UNCONFIRMED: &str = "The cluster has not confirmed this call yet, so it may or may not be pending. Retry it with the same arguments: \
    that never creates a duplicate.";

/// What an agent says about a call. The tool gets none of it.
pub struct CallOptions {
    /// The id of the call after which the agent wants a second effect.
    pub again: Option<String>,
    pub reason: Option<String>,
    pub accepts_task: bool,
}

/// Hashes a call, or returns `None` if its arguments are beyond the cluster's limits. `48.0` and `48` are the same number.
pub fn digest(agent: &str, tool: &str, arguments: &Value) -> Option<String> {
    let call = json::parse(exact::to_string(&json!([agent, tool, arguments])).as_bytes(), DEPTH_MAX).ok()?;
    Some(agentprocess::hex(&Sha256::digest(json::canonical(&call))[..16]))
}

/// The process of 0.4.0 lacks the inputs for order and sessions.
pub fn has_sessions(checked: &CheckedCall) -> bool {
    [PendingCallInputs::POSITION, PendingCallInputs::SESSION, PendingCallInputs::REPLICA]
        .iter()
        .all(|name| checked.has_input(name))
}

impl Gateway {
    pub(super) async fn call_without_claim(
        &self,
        agent: &Agent,
        (tool, mut arguments): (&Tool, Value),
        options: &CallOptions,
    ) -> CallToolResponse {
        let (start, path) = (Instant::now(), tool.path());
        let refuse = |reason: &str| {
            self.metrics.count_call(&tool.server, "refused");
            CallToolResponse::from(replies::not_executed(reason))
        };
        let Some(process) = self.args.hold.as_deref() else {
            return refuse("Claim a step, and pass its token in the argument quorate_claim.");
        };
        let question = json!({ "process": process, "tool": path, "arguments": arguments });
        let limit = if tool.only_reads() { READ_CHECK_TIMEOUT } else { ANSWER_TIMEOUT };
        let checked = match self.check_call(Some(agent), question, limit).await {
            Ok(checked) => checked,
            Err(error) => {
                return refuse(&format!("The process {process} does not take it: {}", replies::sentence(&error)));
            }
        };
        match checked.rule.as_str() {
            Some("action") => (),
            Some("read") => return self.read(agent, &checked, tool, &arguments).await.into(),
            None if tool.only_reads() => return self.read(agent, &checked, tool, &arguments).await.into(),
            Some(_) | None => {
                return refuse(&format!("{path} may write, and the process {process} has no rule for it in actions."));
            }
        }

        let key_argument = checked.key_argument.as_str();
        key_argument.inspect(|pointer| key_argument::clear(&mut arguments, pointer));
        let mismatch =
            schema::mismatch(&tool.definition.input_schema, &arguments, key_argument, ValidationPurpose::Proposal);
        if let Some(reason) = mismatch.or_else(|| self.pool.check_unchanged(tool).err()) {
            return refuse(&replies::without_step(&reason));
        }
        let digest = digest(&checked.agent, &path, &arguments);
        let Some(digest) = digest.filter(|_| exact::to_string(&arguments).len() <= ARGUMENTS_BYTES_MAX) else {
            return refuse("A person has to read its arguments, so they have at most 64 KiB. Shorten them.");
        };
        let labels = match Box::pin(self.labels(agent, &checked, tool, &arguments)).await {
            Ok(labels) => labels,
            Err(reason) => return refuse(&reason),
        };
        let reason = options.reason.as_ref().filter(|_| checked.has_input(PendingCallInputs::AGENT_REASON));
        let inputs = PendingCallInputs {
            call: labels.run_name(),
            agent: checked.agent.clone(),
            tool: path,
            arguments: views::strict(&arguments).ok(),
            digest,
            destination: tool.destination.clone().filter(|_| checked.has_input(PendingCallInputs::DESTINATION)),
            requester: checked.acts_for.clone().unwrap_or_default(),
            agent_reason: reason.map(|reason| labels.reason(reason)),
            ..PendingCallInputs::default()
        };
        let session = match self.session_without_claim(&checked, tool) {
            Ok(session) => session,
            Err(reason) => return refuse(&reason),
        };
        let again = options.again.as_deref();
        let request = WriteRequest {
            gateway: self,
            agent,
            process,
            tool,
            inputs,
            again,
            session,
            checked: &checked,
            asked_at: start,
        };
        let FoundOrStartedCall { call, repeat, warning } =
            match timeout(ANSWER_TIMEOUT.saturating_sub(start.elapsed()), Box::pin(request.find_or_start())).await {
                Ok(Ok(found)) => found,
                Ok(Err(error @ (CallError::Refused(_) | CallError::Unauthorized(_)))) => {
                    return refuse(&replies::sentence(&error));
                }
                Ok(Err(CallError::Unavailable(_))) | Err(_) => return replies::error(UNCONFIRMED).into(),
            };
        self.metrics.count_call(&tool.server, if repeat.is_none() { "held" } else { "repeated" });
        let call = self.follow(agent, call, start + ANSWER_TIMEOUT, |state| state == RunProgress::Running).await;
        if options.accepts_task && call.state.is_open() && !answer::is_unclear(repeat) {
            return CallToolResponse::Task(tasks::created(&call));
        }
        let mut answer = self.answer_of(&call, repeat);
        if let Some(warning) = warning.filter(|_| call.state.is_open()) {
            answer::add_notice(&mut answer, format!("Its approver is told: {warning}"), Place::Last);
        }
        answer.into()
    }

    pub(super) fn answer_of(&self, call: &PendingCall, repeat: Option<Repeat>) -> CallToolResult {
        let answer = answer::of_call(call, repeat);
        self.links.add(&call.agent, self.accepted.server_of(&call.tool), &answer);
        answer
    }

    /// Returns the session for a read without a claim. If pending calls cannot name one, they use the main connection, so reads must too.
    fn session_without_claim(&self, checked: &CheckedCall, tool: &Tool) -> Result<Option<Arc<Session>>, String> {
        if has_sessions(checked) { self.pool.session_of(&checked.agent, tool) } else { Ok(None) }
    }

    pub(super) async fn reserve_read(
        &self,
        agent: &Agent,
        checked: &CheckedCall,
        tool: &Tool,
    ) -> Result<Slot<'_>, String> {
        let session = self.session_without_claim(checked, tool)?;
        if let Some(session) = &session {
            let agent_id = &checked.agent;
            let log = SessionLog { gateway: self, agent, agent_id, server: &tool.server };
            Box::pin(log.enter(session)).await.map_err(|error| replies::sentence(&error))?;
        }
        self.pool.reserve_read(tool, session.as_deref()).await
    }

    async fn read(&self, agent: &Agent, checked: &CheckedCall, tool: &Tool, arguments: &Value) -> CallToolResult {
        let mut may_retry = true;
        loop {
            let result = match self.reserve_read(agent, checked, tool).await {
                Ok(slot) => slot.send(tool, arguments, Map::new(), false, Some(agent)).await,
                Err(reason) => return replies::not_executed(&reason),
            };
            // A tool server that has restarted has lost its session. The second try has a new one.
            if result.outcome != Outcome::NotExecuted || result.pause.is_some() || !std::mem::take(&mut may_retry) {
                let answer = replies::of_result(result);
                self.links.add(&checked.agent, &tool.server, &answer);
                return answer;
            }
        }
    }

    pub(super) async fn wait_for_call(&self, agent: &Agent, id: &str, limit: Duration) -> CallToolResult {
        let heartbeat = agent.progress.get().filter(|_| limit > SILENT_WAIT_MAX);
        let deadline = Instant::now() + limit.min(if heartbeat.is_some() { WAIT_MAX } else { SILENT_WAIT_MAX });
        let call = match self.find_call(agent, id).await {
            Ok(call) => call,
            Err(error) => return replies::error(replies::sentence(&error)),
        };
        let wait = self.follow(agent, call, deadline, RunProgress::is_open);
        let call = match heartbeat {
            Some(sender) => progress::with_heartbeat(sender, wait).await,
            None => wait.await,
        };
        self.answer_of(&call, None)
    }

    /// Finds the pending call with an id that an agent names.
    pub(super) async fn find_call(&self, agent: &Agent, id: &str) -> Result<PendingCall, CallError> {
        let unknown = "There is no pending call with this id. Use the id in the answer “Not done yet”.";
        match Box::pin(self.pending_call(agent, id)).await {
            Ok(call) if Some(&call.process) == self.args.hold.as_ref() => Ok(call),
            Err(error) if !error.is("not_found") => Err(error),
            Ok(_) | Err(_) => Err(refusal("not_found", unknown.to_owned())),
        }
    }

    /// The latest that is known of a call when `goes_on` ends, at the deadline, or when the gateway stops.
    async fn follow(
        &self,
        agent: &Agent,
        mut call: PendingCall,
        deadline: Instant,
        goes_on: fn(RunProgress) -> bool,
    ) -> PendingCall {
        let wait = async {
            while goes_on(call.state) {
                match self.next_change(Some(agent), &call.id, &call.etag).await {
                    Ok(Some(later)) => call = later,
                    Ok(None) => (),
                    Err(_) => sleep(FAILURE_PAUSE).await,
                }
            }
        };
        drop(tokio::time::timeout_at(deadline, self.stopping.run_until_cancelled(Box::pin(wait))).await);
        call
    }
}
