//! What the server answers about one call of a tool (TOOL-JOURNAL, GATEWAY).

use agentprocess::json::Value;
use serde::Serialize;

use crate::{Raw, View};

/// The answer of `quorate_begin_call`, `quorate_begin_action` and `quorate_end_call`. Each case has some of the fields.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct CallReply {
    /// The number of the call in its step.
    pub call: Option<u32>,
    /// The idempotency key.
    pub key: Option<String>,
    /// Set if the call is a repeat, and must not be made.
    pub recorded: Option<RecordedResult>,
    pub proposed: Option<Proposed>,
    /// Whether the claim has ended, and a person has the step.
    pub escalated: Option<bool>,
    /// The outcome by the rule of success.
    pub outcome: Option<String>,
    pub waiting: Option<Waiting>,
    /// Only an action has this field and the next one.
    pub tool: Option<String>,
    pub arguments: Raw<Value>,
    pub receipt: Option<String>,
    /// By the rule with which the call is recorded. The claim may show an older one.
    pub key_argument: Option<String>,
}

/// What a repeated call gets.
#[derive(Clone, Debug, View)]
pub struct RecordedResult {
    /// Whether a person has confirmed that the call happened.
    pub by_person: bool,
    pub outcome: String,
    pub result: String,
    pub result_cut: bool,
    /// The exit status, if a program has made the call.
    #[view(default)]
    pub status: Option<u32>,
}

/// A call that is stored, and not made. Scripts and workflows get it in its serde form.
#[derive(Clone, Copy, Debug, Serialize, View)]
pub struct Proposed {
    pub action: u32,
    /// Whether the run has made the same call before, and so does not make it again.
    #[serde(rename = "done")]
    #[view(rename = "done")]
    pub is_done: bool,
}

/// The server has ended the claim, and offers the step again later.
#[derive(Clone, Debug, View)]
#[view(default)]
pub struct Waiting {
    pub until: String,
    pub reason: String,
}

/// The answer of `quorate_check_call`: what a process says about an agent, and about its call outside any run.
#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct CheckedCall {
    pub agent: String,
    /// With the id of a run, this is the URL of its page.
    pub runs_url: String,
    pub acts_for: Option<String>,
    /// The steps that the agent may claim.
    pub steps: Vec<String>,
    /// The names of the declared inputs.
    pub inputs: Vec<String>,
    /// `read`, `write` or `action`. With `null`, the hint of the tool decides. This and all further fields need a question with a tool.
    #[view(optional)]
    pub rule: Raw<Option<String>>,
    #[view(optional)]
    pub key_argument: Raw<Option<String>>,
    /// The pointers of the secret arguments of an action.
    #[view(optional)]
    pub secrets: Option<Vec<String>>,
    #[view(optional)]
    pub correctable: Option<Vec<String>>,
}

impl CallReply {
    pub fn is_escalated(&self) -> bool {
        self.escalated == Some(true)
    }
}

impl CheckedCall {
    pub fn has_input(&self, name: &str) -> bool {
        self.inputs.iter().any(|own| own == name)
    }
}
