//! Takes one call from its permission to its recorded outcome.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::filter::matches_any;
use super::journal::{Begun, Journal, Recorded};
use super::key_argument;
use super::outcome::{CallResult, Outcome};
use super::rules::Rules;
use crate::answer::Failure;
use crate::exact;
use crate::task::Task;

/// Stands in for the tools and the server in a backtest. Texts are JSON with exact numbers.
pub trait Replay: Sync {
    /// A script starts from its beginning, so its next calls repeat the earlier ones.
    fn begin_script(&self);
    fn call(&self, tool: &str, arguments: &str, may_write: bool) -> Replayed;
    /// Why a server would not accept these arguments of `submit`.
    fn issues(&self, submission: &str) -> Vec<String>;
}

#[derive(Clone)]
pub enum Replayed {
    Done(String),
    Failed(String),
    Refused(String),
    /// Nobody knows what the tool would have answered.
    NoAnswer,
}

pub struct Call<'a> {
    /// `SERVER/TOOL`.
    pub tool: &'a str,
    pub arguments: Value,
    /// Whether the server must accept the call first.
    pub may_write: bool,
}

/// What the tool gets.
#[derive(Deserialize, Serialize)]
pub struct Request {
    pub arguments: Value,
    /// The idempotency key.
    pub key: String,
    pub receipt: Option<String>,
}

pub enum Called {
    /// The request was sent. The outcome is the one that the server has recorded.
    Made(CallResult),
    /// It repeats an earlier call, so nothing was sent.
    Recorded(Recorded),
    Refused(String),
    Replayed(Replayed),
}

/// Makes the calls of one claim.
pub struct Caller<'a> {
    pub journal: Journal<'a>,
    pub rules: Rules,
    /// If set, no call that may write is made.
    pub replay: Option<&'a dyn Replay>,
    /// Patterns of the tools that a test run may call.
    test_tools: &'a [String],
    run: String,
    step: String,
    mode: String,
    task_key: String,
}

impl<'a> Caller<'a> {
    pub fn new(journal: Journal<'a>, task: &Task, test_tools: &'a [String]) -> Self {
        Self {
            journal,
            rules: Rules::of(task),
            replay: None,
            test_tools,
            run: task.ready.run_id.clone(),
            step: task.ready.step_id.clone(),
            mode: task.claim.mode.clone(),
            task_key: task.key.clone(),
        }
    }

    pub fn replaying(replay: &'a dyn Replay, task: &Task, test_tools: &'a [String]) -> Self {
        Self {
            replay: Some(replay),
            mode: "test".to_owned(),
            task_key: format!("backtest-{}", task.key),
            ..Self::new(Journal::absent(), task, test_tools)
        }
    }

    /// Runs `send` at most once. Fails if the work must stop, or must wait because the call was not made.
    pub async fn call<F>(&self, mut call: Call<'_>, send: impl FnOnce(Request) -> F) -> Result<Called, Failure>
    where
        F: Future<Output = CallResult>,
    {
        let tool = call.tool;
        let pointer = self.rules.key_argument(tool);
        if let Some(pointer) = pointer {
            key_argument::clear(&mut call.arguments, pointer);
            if key_argument::place(&mut call.arguments.clone(), pointer).is_none() {
                return Ok(Called::Refused(format!(
                    "The arguments have no object for the idempotency key at {pointer}."
                )));
            }
        }
        if let Some(answer) = self.answer_in_test(&call) {
            return Ok(answer);
        }
        let begun = if call.may_write { self.journal.begin(tool, &call.arguments).await? } else { None };
        let permit = match begun {
            Some(Begun::Refused(reason)) => return Ok(Called::Refused(reason)),
            Some(Begun::Repeat(recorded)) => return Ok(Called::Recorded(recorded)),
            Some(Begun::Permitted(permit)) => Some(permit),
            None => None,
        };
        let key = permit.as_ref().map_or_else(|| self.own_key(&call), |permit| permit.key.clone());
        let receipt = permit.as_ref().and_then(|permit| permit.receipt.clone());
        let mut arguments = call.arguments.clone();
        let pointer = permit.as_ref().and_then(|permit| permit.key_argument.as_deref()).or(pointer);
        let has_its_key = pointer.is_none_or(|pointer| {
            key_argument::place(&mut arguments, pointer).map(|place| *place = key.as_str().into()).is_some()
        });

        let mut result = if has_its_key {
            send(Request { arguments, key, receipt: receipt.clone() }).await
        } else {
            CallResult::new(Outcome::NotMade, "The rule has changed, and the arguments have no place for its key.")
        };
        // A tool can repeat it in an error.
        if let Some(receipt) = receipt {
            result.text = result.text.replace(&receipt, "[receipt]");
        }
        if let Some(permit) = &permit {
            result.outcome = self.journal.end(permit, &result).await?;
        }
        if result.outcome == Outcome::NotMade {
            let note = format!("The call of {tool} was not made:\n{}", result.text);
            return Err(Failure::Temporary { note, pause: result.pause });
        }
        if !call.may_write {
            self.journal.add_read(tool, call.arguments, &result);
        }
        Ok(Called::Made(result))
    }

    /// An unknown mode counts as a test.
    pub fn may_reach(&self, tool: &str) -> bool {
        self.mode == "live" || matches_any(self.test_tools, tool)
    }

    /// `None` if the call may go to the real tool.
    fn answer_in_test(&self, call: &Call) -> Option<Called> {
        let tool = call.tool;
        match self.replay.map(|replay| replay.call(tool, &exact::to_string(&call.arguments), call.may_write)) {
            Some(Replayed::NoAnswer) if !call.may_write && self.may_reach(tool) => None,
            Some(replayed) => Some(Called::Replayed(replayed)),
            None if self.may_reach(tool) => None,
            None => Some(Called::Refused(format!(
                "This is a test run, so {tool} is not called. To allow it, start the worker with --test-tool {tool}"
            ))),
        }
    }

    /// The idempotency key of a call that gets none from the server.
    fn own_key(&self, call: &Call) -> String {
        agentprocess::hex(&Sha256::digest(exact::to_string(&json!([self.task_key, call.tool, call.arguments])))[..16])
    }

    /// The `_meta` of an MCP request.
    pub fn meta(&self, request: &Request) -> Map<String, Value> {
        let fields = [("run", &self.run), ("step", &self.step), ("mode", &self.mode), ("idempotencyKey", &request.key)];
        let fields = fields.into_iter().chain(request.receipt.as_ref().map(|receipt| ("receipt", receipt)));
        fields.map(|(name, value)| (format!("quorate/{name}"), value.as_str().into())).collect()
    }
}
