//! The result of `claim` with its extensions, and what a gateway learns about a claim later.

use agentprocess::json::{Object, Value};

use crate::input_file::InputFile;
use crate::report::Report;
use crate::run::Data;
use crate::tool_rule::ToolRuleView;
use crate::work_item::{Handoff, Route};
use crate::{OrderedMap, Raw, View};

/// The result of `claim`. A take adds the run, step, process and version of a [`ReadyItem`](crate::work_item::ReadyItem).
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct ClaimAnswer {
    /// The node adds it.
    #[view(optional)]
    pub token: String,
    pub expires_at: String,
    pub mode: String,
    pub step: ClaimedStep,
    pub handoff: Option<Handoff>,
    pub body: String,
    pub data: Raw<Data>,
    #[view(optional)]
    pub extensions: Raw<Extensions>,
}

impl ClaimAnswer {
    pub fn given_back(&self) -> GivenBack {
        self.extensions.get().and_then(|extensions| extensions.given_back).unwrap_or_default()
    }
}

/// What a step declares. Its requirements are those of a [`WorkItem`](crate::work_item::WorkItem).
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct ClaimedStep {
    pub id: String,
    pub instructions: String,
    pub output: Option<Object>,
    pub evidence: Option<Vec<String>>,
    pub next: Option<Vec<Route>>,
}

#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Extensions {
    pub workflow: Raw<Value>,
    /// By the name of the input.
    pub input_files: OrderedMap<InputFile>,
    /// How many earlier calls the next field has no room for.
    pub tool_calls_omitted: u64,
    /// The calls of earlier claims, oldest first.
    pub tool_calls: Vec<Value>,
    /// What earlier claims have taken from the budgets.
    pub used: Option<Report>,
    pub tools: Option<StepTools>,
    /// The state machine writes the statement, and the node replaces it with the signed receipt.
    pub receipt: Raw<Value>,
    /// For each step, how many records of its history have lost their output.
    pub omitted_outputs: Object,
    pub leases_ended: Option<u32>,
    pub given_back: Option<GivenBack>,
}

/// How often and how long a step has waited for a later try (CLAIM-GIVE-BACK).
#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct GivenBack {
    pub count: u64,
    pub since: String,
    pub seconds: u64,
    pub paused_seconds: u64,
}

/// What the bindings say about the tools of a step. The keys of all maps are `SERVER/TOOL`.
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct StepTools {
    /// `None` if the bindings do not name the step.
    pub only: Option<OrderedMap<ToolRuleView>>,
    pub writes: OrderedMap<bool>,
    #[view(optional)]
    pub actions: Option<StepActions>,
}

/// What the holder of a claim can propose, what it must make, and what people have said about earlier proposals.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct StepActions {
    #[view(required)]
    pub propose: OrderedMap<ToolRuleView>,
    /// The tools of actions that also have calls which only read.
    #[view(required)]
    pub reads: Vec<String>,
    /// `None` unless the step makes actions.
    #[view(rename = "make")]
    pub execute: Option<Vec<OpenAction>>,
    pub decisions: Vec<ActionDecision>,
    /// The recorded [definition](crate::actions::Definition) of each tool. `None` if the server takes none.
    pub definitions: Option<Object>,
    /// Whether a definition can have the tool's destination.
    pub binds_destinations: bool,
    /// Whether the step goes on because a person has answered about a call, and not because she has returned it.
    #[view(rename = "followsSettlement")]
    pub follows_reconciliation: bool,
}

/// An action that the step has to make.
#[derive(Clone, Debug, View)]
pub struct OpenAction {
    pub action: u32,
    pub tool: String,
}

/// What an approver has said about earlier proposals.
#[derive(Clone, Debug, Default, View)]
pub struct ActionDecision {
    pub approval: String,
    /// `rejected`, `left_out` or `corrected`.
    pub decision: String,
    pub actions: Vec<DecidedAction>,
    /// Only a correction has this field and the next two.
    #[view(optional)]
    pub pointer: Option<String>,
    #[view(optional)]
    pub from: Raw<Value>,
    #[view(optional)]
    pub to: Raw<Value>,
    pub by: String,
    pub note: String,
}

#[derive(Clone, Debug, View)]
pub struct DecidedAction {
    pub action: u32,
    pub tool: String,
    /// `None` if the claim has no room for them.
    #[view(optional)]
    pub arguments: Option<Value>,
}

/// The answer of `quorate_claimed`.
#[derive(Clone, Debug, Default, View)]
#[view(lenient)]
pub struct CurrentClaim {
    pub run_id: String,
    pub process: String,
    pub step_id: String,
    pub mode: String,
    pub tools: Option<StepTools>,
    pub lease_left_ms: u64,
    /// The identity id of its holder. A cluster of 0.4.0 lacks it.
    pub agent: String,
    /// On request, the calls that have reached their tools, the latest first.
    #[view(optional)]
    pub calls: Option<Vec<SentCall>>,
}

#[derive(Clone, Debug, View)]
pub struct SentCall {
    pub tool: String,
    /// The id of the request that has recorded its outcome.
    pub request_id: String,
}

/// The answer of `quorate_take`. That of `quorate_submit` has the same field beside the run.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct TakeAnswer {
    /// `null` if no step was ready.
    pub claim: Raw<ClaimAnswer>,
}

/// The answer of `renew`.
#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Renewal {
    pub token: String,
    pub expires_at: String,
}
