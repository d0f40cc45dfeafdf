//! Records the tool calls of one claim at the server (TOOL-JOURNAL).
//!
//! A call that may write is made only after the server has accepted it. Reads are collected, and sent while the model thinks, or
//! before the next write.

use std::fmt::Display;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_views::Mismatch;
use quorate_views::actions::Actions;
use quorate_views::call_reply::{CallReply, Proposed, RecordedResult};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::actions::ListedAction;
use super::outcome::{CallResult, Outcome};
use crate::answer::Failure;
use crate::log::log;
use crate::server::{self, CallError};
use crate::task::Usage;
use crate::views;

/// The server's limit for one batch.
const READS_MAX: usize = 50;
/// The server judges this much of a result by the rule of success, although it keeps less. Its calls can have at least 1 MiB.
pub const RESULT_BYTES_MAX: usize = 512 << 10;
const STRUCTURED_BYTES_MAX: usize = 256 << 10;
/// The length to which a read's result is cut. It is more than the server keeps, so that the server knows that there was more.
const SHORT_RESULT_CHARS: usize = 4097;
/// A killed worker loses the reads and the tokens of about this time.
const SEND_INTERVAL: Duration = Duration::from_secs(5);
/// Time limit for requests that the work does not depend on.
const SHORT_TIMEOUT: Duration = Duration::from_secs(9);
const LAST_TIMEOUT: Duration = Duration::from_secs(3);

/// Calls a tool of the server with the token of a claim. The numbers of its answer are [exact](crate::exact).
pub trait Holder: Display + Sync {
    /// Calls a tool that writes to the journal. Without a limit, it tries for as long as a lease lasts.
    fn record(
        &self,
        tool: &'static str,
        arguments: Value,
        limit: Option<Duration>,
    ) -> BoxFuture<'_, Result<Value, CallError>>;

    /// Calls a tool that changes nothing.
    fn read(&self, tool: &'static str) -> BoxFuture<'_, Result<Value, CallError>>;
}

pub enum BeginCallReply {
    Permitted(Permit),
    Repeat(Recorded),
    Proposed(Proposed),
    Refused(String),
}

/// The permission to make one call.
pub struct Permit {
    number: u32,
    pub key: String,
    pub receipt: Option<String>,
    /// The argument for the idempotency key, by the rule with which the call is recorded. The claim may show an older rule.
    pub key_argument: Option<String>,
}

impl Permit {
    fn new(reply: CallReply) -> Result<Self, Mismatch> {
        let number = reply.call.ok_or_else(|| Mismatch::missing(CallReply::CALL))?;
        let key = reply.key.ok_or_else(|| Mismatch::missing(CallReply::KEY))?;
        Ok(Self { number, key, receipt: reply.receipt, key_argument: reply.key_argument })
    }
}

impl BeginCallReply {
    fn read(answer: &Value) -> Result<Self, Mismatch> {
        match views::strict(answer)? {
            CallReply { proposed: Some(proposed), .. } => Ok(Self::Proposed(proposed)),
            CallReply { recorded: Some(recorded), .. } => Recorded::new(recorded).map(Self::Repeat),
            reply => Permit::new(reply).map(Self::Permitted),
        }
    }
}

fn parse_outcome(name: &str) -> Option<Outcome> {
    Outcome::deserialize(Value::from(name)).ok()
}

/// The recorded result that a repeated call gets.
pub struct Recorded {
    pub result: CallResult,
    by_person: bool,
}

impl Recorded {
    fn new(recorded: RecordedResult) -> Result<Self, Mismatch> {
        let outcome = parse_outcome(&recorded.outcome).ok_or_else(|| Mismatch::expected("a known outcome"))?;
        let status = recorded.status.and_then(|status| status.try_into().ok());
        let result = CallResult { is_cut: recorded.result_cut, status, ..CallResult::new(outcome, recorded.result) };
        Ok(Self { result, by_person: recorded.by_person })
    }

    pub fn explanation(&self) -> &'static str {
        if self.by_person {
            "This call was not executed again: a person has confirmed that it happened. The result is that person's reference."
        } else if self.result.outcome == Outcome::Done {
            "This call was not executed again: it has succeeded before, and this is its recorded result."
        } else {
            "This call was not executed again: it has failed before, and may have had an effect. Only a person can allow a retry."
        }
    }
}

pub struct Journal<'a> {
    /// The holder of the claim, or `None` if the server has no journal.
    holder: Option<&'a dyn Holder>,
    /// How often a program or a workflow has started in this claim. A model has one try, since its conversation lasts for the whole claim.
    starts: AtomicU32,
    /// Whether the same call twice in a try means two effects.
    is_program: AtomicBool,
    unsent: Mutex<UnsentRecords>,
}

struct UnsentRecords {
    reads: Vec<Value>,
    /// An outcome that may not have reached the server.
    outcome: Option<Value>,
    since: Instant,
}

/// Reports a read. The server has no outcome for a read that was not executed.
fn short_ending(result: &CallResult) -> Value {
    let outcome = if result.outcome == Outcome::NotExecuted { Outcome::Unknown } else { result.outcome };
    json!({ "outcome": outcome, "result": result.text.chars().take(SHORT_RESULT_CHARS).collect::<String>() })
}

fn ending(result: &CallResult, bytes_max: usize) -> Value {
    let text = &result.text[..result.text.floor_char_boundary(bytes_max)];
    let is_cut = result.is_cut || text.len() < result.text.len();
    let mut ending = json!({ "outcome": result.outcome, "result": text, "resultCut": is_cut });
    if let Some(status) = result.status {
        ending["status"] = status.into();
    }
    ending
}

fn is_unrecordable(error: &CallError) -> bool {
    error.is("invalid") || error.is("too_large")
}

fn invalid_result(tool: &str, error: &impl Display) -> Failure {
    Failure::Lost(server::invalid_result(tool, error))
}

/// Returns the failure for a claim that has ended because a person now has the step.
fn with_a_person(cause: &str) -> Failure {
    Failure::Lost(CallError::Unavailable(format!("{cause}, so a person has the step")))
}

impl<'a> Journal<'a> {
    pub fn new(holder: &'a dyn Holder) -> Self {
        Self { holder: Some(holder), ..Self::absent() }
    }

    /// Records nothing, and permits everything.
    pub fn absent() -> Self {
        let unsent = UnsentRecords { reads: Vec::new(), outcome: None, since: Instant::now() };
        Self { holder: None, starts: AtomicU32::new(0), is_program: AtomicBool::new(false), unsent: Mutex::new(unsent) }
    }

    fn unsent(&self) -> MutexGuard<'_, UnsentRecords> {
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The work starts from its beginning, so its next calls repeat the earlier ones. Unlike `--tries`, this also counts after a wait.
    pub(super) fn start_try(&self, is_program: bool) {
        self.starts.fetch_add(1, Ordering::Relaxed);
        self.is_program.store(is_program, Ordering::Relaxed);
    }

    /// Begins a call in the journal, if the server has one. `schema` is the hash of the input schema, for a call that may become an action.
    pub async fn begin(
        &self,
        tool: &str,
        arguments: &Value,
        schema: Option<String>,
        definition: Option<Value>,
    ) -> Result<Option<BeginCallReply>, Failure> {
        let Some(holder) = self.holder else { return Ok(None) };
        // The claim ends with this call if its outcome is unknown.
        self.send_reads().await;
        let mut call = json!({ "tool": tool, "arguments": arguments });
        call["try"] = self.starts.load(Ordering::Relaxed).max(1).into();
        call["program"] = self.is_program.load(Ordering::Relaxed).into();
        if let Some(schema) = schema {
            call["schema"] = schema.into();
        }
        if let Some(definition) = definition {
            call["definition"] = definition;
        }
        let begun = match holder.record("quorate_begin_call", call, None).await {
            Ok(answer) => BeginCallReply::read(&answer),
            Err(CallError::Refused(refusal)) if refusal.issues == ["call_refused"] => {
                Ok(BeginCallReply::Refused(refusal.message))
            }
            Err(ref error @ CallError::Refused(ref refusal)) if is_unrecordable(error) => Ok(BeginCallReply::Refused(
                format!("The call cannot be recorded: {} {}", refusal.message, refusal.issues.join("; ")),
            )),
            Err(error) => return Err(Failure::Lost(error)),
        };
        begun.map(Some).map_err(|error| invalid_result("quorate_begin_call", &error))
    }

    /// Returns the permit and the arguments, or `None` if the action is done or skipped.
    pub async fn begin_action(
        &self,
        action: u32,
        schema: Option<String>,
        destination: Option<&str>,
    ) -> Result<Option<(Permit, Value)>, Failure> {
        let holder = self.holder.ok_or_else(|| Failure::Escalate("Only a server has actions to make.".to_owned()))?;
        let mut request = json!({ "action": action });
        if let Some(schema) = schema {
            request["schema"] = schema.into();
        }
        if let Some(destination) = destination {
            request["destination"] = destination.into();
        }
        let answer = match holder.record("quorate_begin_action", request, None).await {
            Ok(answer) => answer,
            Err(error) if error.has_issue("action_finished") => return Ok(None),
            Err(CallError::Refused(refusal)) if refusal.issues == ["call_refused"] => {
                return Err(Failure::Escalate(format!("An action was refused.\n{}", refusal.message)));
            }
            Err(error) => return Err(Failure::Lost(error)),
        };
        let invalid = |error| invalid_result("quorate_begin_action", &error);
        let reply: CallReply = views::strict(&answer).map_err(invalid)?;
        if reply.is_escalated() {
            let cause = format!(
                "a limit, an unsettled call or another check has stopped action {action} (`quorate runs show` says which)"
            );
            return Err(with_a_person(&cause));
        }
        if let Some(waiting) = reply.waiting {
            return Err(Failure::Lost(CallError::Unavailable(waiting.reason)));
        }
        let arguments = views::to_value(reply.arguments.clone());
        Ok(Some((Permit::new(reply).map_err(invalid)?, arguments)))
    }

    /// Returns why it is refused.
    pub async fn withdraw(&self, action: Option<u32>) -> Result<Option<String>, Failure> {
        let Some(holder) = self.holder else { return Ok(None) };
        let request = action.map_or_else(|| json!({}), |action| json!({ "action": action }));
        match holder.record("quorate_withdraw_action", request, None).await {
            Ok(_) => Ok(None),
            Err(CallError::Refused(refusal)) if refusal.issues == ["call_refused"] => Ok(Some(refusal.message)),
            Err(error) => Err(Failure::Lost(error)),
        }
    }

    /// All actions of the run. `None` if the server has no journal.
    pub async fn actions(&self) -> Result<Option<Vec<ListedAction>>, Failure> {
        let Some(holder) = self.holder else { return Ok(None) };
        let mut answer = holder.read("quorate_actions").await.map_err(Failure::Lost)?;
        let listed: Option<Vec<Value>> = serde_json::from_value(answer[Actions::ACTIONS].take())
            .map_err(|error| invalid_result("quorate_actions", &error))?;
        Ok(listed.map(|listed| listed.into_iter().map(ListedAction::new).collect()))
    }

    /// Returns the outcome by the rule of success. Fails if the work must not go on.
    pub async fn end(&self, permit: &Permit, result: &CallResult) -> Result<Outcome, Failure> {
        let answer = self.send_whole_ending(permit, result).await;
        let reply: CallReply = views::lenient(&answer.map_err(Failure::Lost)?);
        let outcome = reply.outcome.as_deref().and_then(parse_outcome).unwrap_or(result.outcome);
        if reply.is_escalated() {
            return Err(if outcome == Outcome::Failed {
                let cause = "an action has failed, so a person has the step, or final_errors has ended the run";
                Failure::Lost(CallError::Unavailable(cause.to_owned()))
            } else {
                with_a_person("the outcome of a call is unknown")
            });
        }
        Ok(outcome)
    }

    async fn send_whole_ending(&self, permit: &Permit, result: &CallResult) -> Result<Value, CallError> {
        let mut whole = ending(result, RESULT_BYTES_MAX);
        if let Some(data) = result.structured.as_ref().filter(|data| data.to_string().len() <= STRUCTURED_BYTES_MAX) {
            whole["structured"] = data.clone();
        }
        match self.send_ending(permit, whole).await {
            // The outcome must not get lost because the result is too deep for the server, or too large for its proxy.
            Err(error) if is_unrecordable(&error) => self.send_ending(permit, ending(result, SHORT_RESULT_CHARS)).await,
            answer => answer,
        }
    }

    async fn send_ending(&self, permit: &Permit, mut ending: Value) -> Result<Value, CallError> {
        let Some(holder) = self.holder else { return Ok(Value::Null) };
        ending["call"] = permit.number.into();
        self.unsent().outcome = Some(ending.clone());
        let answer = holder.record("quorate_end_call", ending, None).await?;
        self.unsent().outcome = None;
        Ok(answer)
    }

    pub fn add_read(&self, tool: &str, arguments: Value, result: &CallResult) {
        let mut read = short_ending(result);
        read["tool"] = tool.into();
        read["arguments"] = arguments;
        self.unsent().reads.extend(self.holder.map(|_| read));
    }

    /// Sends the reads and the usage so far, unless that has just happened.
    pub async fn catch_up(&self, usage: &Usage) {
        let Some(holder) = self.holder.filter(|_| self.unsent().since.elapsed() >= SEND_INTERVAL) else { return };
        self.unsent().since = Instant::now();
        self.send_reads().await;
        if usage.turns > 0 {
            // The report at the end of the claim says if this fails.
            drop(holder.record("quorate_report", usage.report(), Some(SHORT_TIMEOUT)).await);
        }
    }

    pub async fn send_reads(&self) {
        let Some(holder) = self.holder else { return };
        let reads = std::mem::take(&mut self.unsent().reads);
        for (number, batch) in reads.chunks(READS_MAX).enumerate() {
            let Err(error) =
                holder.record("quorate_record_reads", json!({ "calls": batch }), Some(SHORT_TIMEOUT)).await
            else {
                continue;
            };
            log!("cannot record {} reads of {holder}: {error}", batch.len());
            if !matches!(error, CallError::Refused(_)) {
                self.unsent().reads.splice(0..0, reads[number * READS_MAX..].iter().cloned());
                return;
            }
        }
    }

    /// Sends the last outcome after the work was stopped. The server takes an outcome even if the claim is lost.
    pub async fn send_last_outcome(&self) {
        let outcome = self.unsent().outcome.take();
        if let Some((holder, outcome)) = self.holder.zip(outcome) {
            drop(timeout(LAST_TIMEOUT, holder.record("quorate_end_call", outcome, Some(LAST_TIMEOUT))).await);
        }
    }
}
