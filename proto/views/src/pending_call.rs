//! A pending call: the run that a gateway starts for a write outside of a step, and what the server tells the gateway about it (GATEWAY).

use agentprocess::json::{Object, Value};

use crate::View;

/// The steps of the process that `gateway init` writes. An owner can add others.
pub const PROPOSE: &str = "propose";
pub const APPROVE: &str = "approve";
pub const EXECUTE: &str = "make";
/// Its finishes.
pub const DONE: &str = "done";
pub const REFUSED: &str = "refused";
pub const NOT_EXECUTED: &str = "not_made";
pub const SESSION_RECORDED: &str = "session_recorded";
/// The fields of the output of the step [`EXECUTE`].
pub const RESULT: &str = "result";
pub const CONTENT: &str = "content";

/// The process of 0.4.0 lacks some of them, and an owner can declare more.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys, snake_case)]
pub struct PendingCallInputs {
    /// The name of the run.
    pub call: String,
    pub agent: String,
    /// The tool, as `SERVER/TOOL`.
    pub tool: String,
    pub arguments: Option<Object>,
    /// The hash of the call.
    pub digest: String,
    pub destination: Option<String>,
    /// The person for whom the agent acts.
    pub requester: String,
    pub agent_reason: Option<String>,
    /// The session of the tool server in which the call must be executed.
    pub session: Option<String>,
    /// The gateway that has this session.
    pub replica: Option<String>,
    /// A sentence about the earlier calls.
    pub earlier: String,
    /// Whether the call may double an effect.
    pub again: bool,
    /// Its place among the calls of its agent, from 1. It is 0 if the process has no such input.
    pub position: u64,
}

/// How far the run of a pending call has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum RunProgress {
    /// The run waits for a person.
    Waiting,
    Running,
    Done,
    /// The tool has answered with an error. Without `final_errors`, the run stays open for an owner.
    Failed,
    Rejected,
    Refused,
    /// The call's agent has withdrawn it.
    Withdrawn,
    #[view(rename = "not_made")]
    NotExecuted,
    /// The run has ended after the call began.
    Unknown,
}

#[derive(Clone, Debug, View)]
pub struct PendingCall {
    /// The id of its run.
    pub id: String,
    pub process: String,
    /// The page of its run.
    pub url: String,
    pub agent: String,
    pub tool: String,
    pub state: RunProgress,
    /// Whether the call was allowed, and has then gone to a person or has ended early.
    pub has_problem: bool,
    /// The note of the rejection, the refusal, the escalation or the run's end.
    pub reason: String,
    /// The tool's recorded result or error.
    pub result: Option<String>,
    pub result_cut: bool,
    /// The output [`CONTENT`].
    pub content: Option<String>,
    pub corrections: Vec<CorrectedValue>,
    /// The notes of corrections and approvals.
    pub notes: Vec<String>,
    pub started_at: String,
    pub updated_at: String,
    /// Changes with any field but the times.
    pub etag: String,
}

#[derive(Clone, Debug, View)]
pub struct CorrectedValue {
    pub pointer: String,
    /// The value that the agent proposed.
    pub from: Value,
    pub to: Value,
}

/// The answer of `quorate_pending_call`.
#[derive(Clone, Debug, View)]
pub struct PendingCallAnswer {
    /// `None` if the call still has the `etag` that the caller knows.
    pub call: Option<PendingCall>,
}

/// The answer of `quorate_find_call`.
#[derive(Clone, Debug, View)]
#[view(tag = "kind")]
pub enum FoundCall {
    Repeat { repeat: Repeat, call: Box<PendingCall> },
    New(NewPendingCall),
}

/// Why a request gets a pending call that exists already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum Repeat {
    Retry,
    /// The call is still open, and others have come since. The agent may mean a retry or a second call.
    Ambiguous,
    /// Like `Ambiguous`, because the agent has asked with another order of keys.
    Reordered,
}

/// How to start the run of a request that repeats no call. Each gateway that asks at the same moment gets the same answer.
#[derive(Clone, Debug, View)]
pub struct NewPendingCall {
    pub request_id: String,
    /// The start of the run's name, such as "Second time: ".
    pub warning: String,
    /// This field and the next two are inputs of the run.
    pub earlier: String,
    pub again: bool,
    pub position: u64,
    /// At least so many more calls of the agent may be open.
    pub room: u64,
}

/// The answer of `quorate_turn`.
#[derive(Clone, Debug, View)]
pub struct Turn {
    pub started_at: String,
    /// `None` if the call may be executed now.
    pub obstacle: Option<Obstacle>,
}

#[derive(Clone, Debug, View)]
#[view(tag = "kind")]
pub enum Obstacle {
    /// An earlier call of the agent is still open. Ask again when that call has changed.
    Wait { run_id: String, etag: String, note: String },
    /// A person has to decide whether the call still fits the agent's other calls.
    Escalate { note: String },
}

impl RunProgress {
    pub fn is_open(self) -> bool {
        matches!(self, Self::Waiting | Self::Running)
    }
}
