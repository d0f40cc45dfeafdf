//! Takes one call from its permission to its recorded outcome.

use std::sync::Mutex;
use std::sync::atomic::AtomicBool;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::Proposed;
use super::actions::Actions;
use super::definition;
use super::filter::matches_any;
use super::journal::{BeginCallReply, Journal, Permit, Recorded};
use super::key_argument;
use super::outcome::{CallResult, Outcome};
use super::rules::Rules;
use super::schema::{self, ValidationPurpose};
use super::servers::Tool;
use super::toolbox::Toolbox;
use crate::answer::Failure;
use crate::exact;
use crate::task::Task;

/// Stands in for the tools and the server in a backtest. Texts are JSON with exact numbers.
pub trait Replay: Sync {
    /// A script starts from its beginning, so its next calls repeat the earlier ones.
    fn begin_script(&self);
    fn call(&self, tool: &str, arguments: &str, may_write: bool) -> Replayed;
    /// Takes back one of the present proposals, or all.
    fn withdraw(&self, action: Option<u32>);
    /// Why a server would not accept these arguments of `submit`.
    fn issues(&self, submission: &str) -> Vec<String>;
}

#[derive(Clone)]
pub enum Replayed {
    Done(String),
    Failed(String),
    Refused(String),
    /// A server would store the call as the action with this number.
    Proposed(u32),
    /// Nobody knows what the tool would have answered.
    NoAnswer,
}

pub struct RequestedCall<'a> {
    /// The tool, as `SERVER/TOOL`.
    pub tool: &'a str,
    pub arguments: Value,
    /// Whether the server must accept the call first.
    pub may_write: bool,
    /// The tool as its MCP server lists it, if the call must fit its schema.
    pub listed: Option<&'a Tool>,
}

/// What the tool gets.
#[derive(Deserialize, Serialize)]
pub struct Request {
    pub tool: String,
    pub arguments: Value,
    /// The idempotency key.
    pub key: String,
    pub receipt: Option<String>,
}

pub enum CallReply {
    /// The request was sent. The outcome is the one that the server has recorded.
    Executed(CallResult),
    /// The call repeats an earlier one, so nothing was sent.
    Recorded(Recorded),
    /// The call became a proposal, so nothing was sent.
    Proposed(Proposed),
    Refused(String),
    Replayed(Replayed),
}

/// Makes the calls of one claim.
pub struct Caller<'a> {
    pub journal: Journal<'a>,
    pub rules: Rules,
    /// The source of recorded answers. If it is set, no call that may write is made.
    pub replay: Option<&'a dyn Replay>,
    pub toolbox: &'a Toolbox,
    /// A flag that is set once the worker is told to stop.
    pub is_draining: Option<&'a AtomicBool>,
    pub(super) actions: Mutex<Actions>,
    pub(super) place: CallOrigin,
}

/// Where calls come from.
#[derive(Clone)]
pub struct CallOrigin {
    pub run: String,
    pub step: String,
    /// The run's mode: `live` or `test`.
    pub mode: String,
    /// Tells the calls that get no idempotency key from the server from those of other steps.
    pub key: String,
}

impl<'a> Caller<'a> {
    pub fn new(journal: Journal<'a>, task: &Task, toolbox: &'a Toolbox) -> Self {
        let (run, step) = (task.ready.run_id.clone(), task.ready.step_id.clone());
        let place = CallOrigin { run, step, mode: task.claim.mode.clone(), key: task.key.clone() };
        Self::at(place, Rules::of(task), journal, toolbox)
    }

    pub fn at(place: CallOrigin, rules: Rules, journal: Journal<'a>, toolbox: &'a Toolbox) -> Self {
        let for_tests = toolbox.test.iter().filter(|_| place.mode != "live");
        let rules = rules.with_granted(toolbox.granted.iter().chain(for_tests).cloned().collect());
        Self { journal, actions: Actions::new(&rules).into(), rules, replay: None, toolbox, is_draining: None, place }
    }

    pub fn replaying(replay: &'a dyn Replay, task: &Task, toolbox: &'a Toolbox) -> Self {
        let live = Self::new(Journal::absent(), task, toolbox);
        let place = CallOrigin { mode: "test".to_owned(), key: format!("backtest-{}", task.key), ..live.place.clone() };
        Self { replay: Some(replay), place, ..live }
    }

    /// [`Self::call`] for a tool that an MCP server lists.
    pub async fn call_listed<F>(
        &self,
        tool: &Tool,
        arguments: Value,
        send: impl FnOnce(Request) -> F,
    ) -> Result<CallReply, Failure>
    where
        F: Future<Output = CallResult>,
    {
        let path = tool.path();
        // A test run has its own refusal, and a backtest its recorded answers.
        if let Some(reason) = self.rules.refusal(tool).filter(|_| self.is_live()) {
            return Ok(CallReply::Refused(reason));
        }
        let may_write = self.rules.need_permission(tool);
        self.call(RequestedCall { tool: &path, arguments, may_write, listed: self.rules.tool_to_check(tool) }, send)
            .await
    }

    /// Runs `send` at most once. Fails if the work must stop, or must wait because the call was not executed.
    pub async fn call<F>(
        &self,
        mut call: RequestedCall<'_>,
        send: impl FnOnce(Request) -> F,
    ) -> Result<CallReply, Failure>
    where
        F: Future<Output = CallResult>,
    {
        let tool = call.tool;
        let pointer = self.rules.key_argument(tool);
        if let Some(pointer) = pointer {
            key_argument::clear(&mut call.arguments, pointer);
            if key_argument::place(&mut call.arguments.clone(), pointer).is_none() {
                return Ok(CallReply::Refused(format!(
                    "The arguments have no object for the idempotency key at {pointer}."
                )));
            }
        }
        if call.may_write
            && let Some(reason) = self.toolbox.refusal_of_placeholder(&call.arguments)
        {
            return Ok(CallReply::Refused(reason));
        }
        let may_propose = self.rules.requires_proposal(tool);
        let purpose = if may_propose { ValidationPurpose::Proposal } else { ValidationPurpose::Call };
        let input_schema = call.listed.map(|listed| &*listed.definition.input_schema);
        let mismatch = input_schema.and_then(|schema| schema::mismatch(schema, &call.arguments, pointer, purpose));
        if let Some(answer) = mismatch.map(CallReply::Refused).or_else(|| self.answer_in_test(&call)) {
            return Ok(answer);
        }
        let hash = input_schema.filter(|_| may_propose).map(schema::hash);
        let describe = |listed| definition::to_record(listed, self.rules.bind_destinations());
        let definition = match call.listed.filter(|_| self.needs_definition(tool)).map(describe).transpose() {
            Ok(definition) => definition,
            Err(reason) => return Ok(CallReply::Refused(reason)),
        };
        let begun =
            if call.may_write { self.journal.begin(tool, &call.arguments, hash, definition).await? } else { None };
        let permit = match begun {
            Some(BeginCallReply::Refused(reason)) => return Ok(CallReply::Refused(reason)),
            Some(BeginCallReply::Repeat(recorded)) => return Ok(CallReply::Recorded(recorded)),
            Some(BeginCallReply::Proposed(proposed)) => return Ok(self.note_proposal(&call, Some(proposed))),
            Some(BeginCallReply::Permitted(permit)) => Some(permit),
            None if may_propose => return Ok(self.note_proposal(&call, None)),
            None => None,
        };
        // Only the server knows whether a call of such a tool is a proposal.
        if let Some(permit) = permit.as_ref().filter(|_| !self.may_reach(tool)) {
            self.journal.end(permit, &CallResult::new(Outcome::NotExecuted, "This is a test run.")).await?;
            return Ok(not_in_test(tool));
        }
        let pointer =
            permit.as_ref().and_then(|permit| permit.key_argument.as_deref()).or(pointer.filter(|_| !may_propose));
        let result = self.send(&call, permit.as_ref(), pointer, send).await?;
        if !call.may_write {
            self.journal.add_read(tool, call.arguments, &result);
        }
        Ok(CallReply::Executed(result))
    }

    /// Sends the request with its key at `pointer`, and records its outcome. Fails as [`Self::call`] does.
    pub(super) async fn send<F>(
        &self,
        call: &RequestedCall<'_>,
        permit: Option<&Permit>,
        pointer: Option<&str>,
        send: impl FnOnce(Request) -> F,
    ) -> Result<CallResult, Failure>
    where
        F: Future<Output = CallResult>,
    {
        let tool = call.tool;
        let key = permit.map_or_else(|| self.own_key(call), |permit| permit.key.clone());
        let receipt = permit.and_then(|permit| permit.receipt.clone());
        let mut arguments = call.arguments.clone();
        let has_its_key = pointer.is_none_or(|pointer| {
            key_argument::place(&mut arguments, pointer).map(|place| *place = key.as_str().into()).is_some()
        });

        let mut result = if has_its_key {
            send(Request { tool: tool.to_owned(), arguments, key, receipt: receipt.clone() }).await
        } else {
            CallResult::new(Outcome::NotExecuted, "The rule has changed, and the arguments have no place for its key.")
        };
        // A tool can repeat it in an error.
        if let Some(receipt) = receipt {
            result.text = result.text.replace(&receipt, "[receipt]");
            result.answer.take_if(|answer| exact::to_string(answer).contains(&receipt));
        }
        if let Some(permit) = permit {
            result.outcome = self.journal.end(permit, &result).await?;
        }
        if result.outcome == Outcome::NotExecuted {
            let note = format!("The call of {tool} was not made:\n{}", result.text);
            return Err(Failure::Temporary { note, pause: result.pause });
        }
        Ok(result)
    }

    /// An unknown mode counts as a test.
    pub fn is_live(&self) -> bool {
        self.place.mode == "live"
    }

    pub fn may_reach(&self, tool: &str) -> bool {
        self.is_live() || matches_any(&self.toolbox.test, tool)
    }

    /// Answers a call in a test. `None` if the call may go to the real tool, or can become an action.
    fn answer_in_test(&self, call: &RequestedCall) -> Option<CallReply> {
        let tool = call.tool;
        match self.replay.map(|replay| replay.call(tool, &exact::to_string(&call.arguments), call.may_write)) {
            Some(Replayed::NoAnswer) if !call.may_write && self.may_reach(tool) => None,
            Some(Replayed::Proposed(action)) => {
                Some(self.note_proposal(call, Some(Proposed { action, is_done: false })))
            }
            Some(replayed) => Some(CallReply::Replayed(replayed)),
            None if self.may_reach(tool) || self.rules.requires_proposal(tool) => None,
            None => Some(not_in_test(tool)),
        }
    }

    /// The idempotency key of a call that gets none from the server.
    fn own_key(&self, call: &RequestedCall) -> String {
        agentprocess::hex(&Sha256::digest(exact::sorted(json!([self.place.key, call.tool, call.arguments])))[..16])
    }

    /// The `_meta` of an MCP request.
    pub fn meta(&self, request: &Request) -> Map<String, Value> {
        let CallOrigin { run, step, mode, .. } = &self.place;
        let fields = [("run", run), ("step", step), ("mode", mode), ("idempotencyKey", &request.key)];
        let fields = fields.into_iter().chain(request.receipt.as_ref().map(|receipt| ("receipt", receipt)));
        fields.map(|(name, value)| (format!("quorate/{name}"), value.as_str().into())).collect()
    }
}

fn not_in_test(tool: &str) -> CallReply {
    CallReply::Refused(format!(
        "This is a test run, so {tool} is not called. To allow it, start the worker or gateway with --test-tool {tool}"
    ))
}
