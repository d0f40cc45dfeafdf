//! The actions of a run, or what a work item allows (ACTIONS, `docs/reference/profiles/actions.md`).

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};

use crate::amendment::AttributedAmendment;
use crate::objection::{Objection, Reason};
use crate::{Raw, View};

/// A run, an approval and a question each fill only some of the fields.
#[derive(Clone, Debug, Default, View)]
#[view(default, keys)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Actions {
    pub run: String,
    pub process: String,
    pub test: bool,
    pub actions: Vec<Action>,
    pub reasons: Vec<Reason>,
    /// For the holder of a claim: the routes of its step that the gates allow.
    #[view(optional)]
    pub routes: Vec<String>,
    /// What the limits know about the actions of an open approval. The node adds these findings, since the counters are in other shards.
    #[view(optional)]
    pub limits: Option<Vec<Value>>,
    /// What `tools` and `receipts` allow after the approval.
    pub calls: Vec<BoundCall>,
    /// What the same approval showed before a rework, and no longer does.
    pub replaced: Vec<Action>,
    /// The run's other actions that were begun, or that a person may have executed by hand.
    #[view(rename = "made")]
    pub executed: Vec<Action>,
    /// Whether the same approval has shown actions before.
    pub is_again: bool,
    /// Whether the work item is a question of the server, and no approval.
    #[view(optional)]
    pub is_question: bool,
    /// Whether a rule of `actions` belongs to a step after the approval.
    pub expects_actions: bool,
    /// The tools whose calls can be proposed after the approval, and made without another one.
    pub unseen_tools: Vec<String>,
    /// The number of actions, if the answer had no room for them. All lists are empty then.
    #[view(optional)]
    pub too_large: Option<u64>,
    /// By tool.
    #[view(optional)]
    pub definitions: BTreeMap<String, Definition>,
    /// What approvers have left out since the agents last proposed.
    #[view(optional)]
    pub left_out: Vec<Action>,
    #[view(optional)]
    pub amendments: Vec<AttributedAmendment>,
    /// The run's first refused calls. They have an objection, and no number, step or state.
    #[view(optional)]
    pub refused: Vec<Action>,
    /// The ids of the given approvals that an amendment would void.
    #[view(optional)]
    pub voids: Vec<String>,
    /// Those of them that come before this approval.
    #[view(optional)]
    pub returns_to: Vec<String>,
    /// Whether another person must approve a value that she corrects.
    #[view(optional)]
    pub excludes_correctors: bool,
}

/// What is sent instead of [`Actions`] that do not fit into the answer. It has no list that a reader could take for an empty one.
#[derive(View)]
pub struct OmittedActions {
    pub run: String,
    pub process: String,
    pub test: bool,
    pub too_large: u64,
}

/// What a tool says about itself.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Definition {
    pub title: Option<String>,
    pub description: Option<String>,
    pub destructive: Option<bool>,
    pub input_schema: Object,
    /// Where its calls land, according to the proposer. The maker must have the same.
    pub destination: Option<String>,
}

/// An argument that is no longer the agent's.
#[derive(Clone, Debug, View)]
pub struct Corrected {
    pub pointer: String,
    /// The agent's value.
    pub from: Option<Value>,
    pub by: String,
}

/// The name of an id.
#[derive(Clone, Debug, Default, View)]
#[view(default)]
pub struct Name {
    pub text: String,
    /// `SERVER/TOOL`, `inputs` or `steps.ID`.
    pub from: String,
    pub at: String,
}

#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Action {
    pub action: u32,
    /// `SERVER/TOOL`.
    pub tool: String,
    #[view(default)]
    pub arguments: Object,
    pub proposed_in: String,
    #[view(rename = "madeIn")]
    pub executed_in: String,
    /// `proposed`, `open`, `running`, `done`, `failed`, `unknown`, `skipped`, `not_made`, `made_by_hand`, `expired` or `left_out`.
    pub state: String,
    /// Which argument is money, as in the bindings.
    pub amount: Option<Object>,
    /// By pointer.
    #[view(default)]
    pub show: BTreeMap<String, Show>,
    /// Only the actions of an approval have it.
    pub is_new: Option<bool>,
    /// The number of its call in the executing step.
    pub call: Option<u32>,
    /// It is `null` while a call has none, and missing without a call.
    pub result: Raw<Option<String>>,
    pub result_cut: bool,
    /// The owner's template.
    pub headline: Option<String>,
    /// The actions to whose results it refers.
    pub needs: Vec<u32>,
    /// Pointers to the masked arguments.
    pub secrets: Vec<String>,
    /// By pointer.
    pub names: BTreeMap<String, Name>,
    /// Pointers to the arguments that this approval can correct.
    pub correctable: Vec<String>,
    pub corrected: Vec<Corrected>,
    /// Such as `7d`.
    pub valid_for: Option<String>,
    pub objection: Option<Objection>,
    pub passed_over: Option<PassedOver>,
}

/// A person's completion of the step that had an action still to make. She may have executed it by hand.
#[derive(Clone, Debug, Default, View)]
#[view(default)]
pub struct PassedOver {
    pub by: String,
    pub at: String,
}

/// How to show one argument, as in the bindings.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, snake_case)]
pub struct Show {
    pub title: Option<String>,
    /// A code, or a pointer to the argument that has it.
    pub currency: Option<String>,
    pub minor_units: Option<bool>,
    pub kind: Option<String>,
    /// Where the name of an id comes from.
    pub name: Option<Object>,
}

/// A rule of `tools` or `receipts`, with the values of this run.
#[derive(Clone, Debug, View)]
pub struct BoundCall {
    pub step: String,
    /// `None` for a receipt.
    pub tool: Option<String>,
    pub arguments: Object,
    /// Where each argument comes from, also one that the run lacks.
    pub paths: BTreeMap<String, String>,
    /// The arguments that the agent chooses. `None` if it chooses all.
    pub free: Option<Vec<String>>,
    pub count: Option<u32>,
    /// Whether the record keeps only hashes.
    pub secret: bool,
}

impl Action {
    pub fn title(&self, pointer: &str) -> Option<&str> {
        self.show.get(pointer)?.title.as_deref()
    }
}
