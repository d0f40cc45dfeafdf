//! The actions of a run, or what a work item allows (ACTIONS, `docs/reference/profiles/actions.md`).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use quorate_proto::forecast::LimitFinding;
use quorate_proto::money::AmountRule;
use quorate_proto::showing::ValueKind;
pub use quorate_proto::views::{AttributedAmendment, Objection, ObjectionKind, Reason};
use serde::{Deserialize, Deserializer};

use super::{exact_if_present, exact_object, lenient};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Actions {
    pub run: String,
    pub process: String,
    pub test: bool,
    pub actions: Vec<Action>,
    #[serde(deserialize_with = "lenient")]
    pub reasons: Vec<Reason>,
    /// What the limits know about the actions of an open approval.
    pub limits: Vec<LimitFinding>,
    /// What `tools` and `receipts` allow after the approval.
    pub calls: Vec<BoundCall>,
    /// What the same approval showed before a rework, and no longer does.
    pub replaced: Vec<Action>,
    /// The run's other actions that were begun, or that a person may have made by hand.
    pub made: Vec<Action>,
    /// Whether the same approval has shown actions before.
    pub is_again: bool,
    /// Whether the work item is a question of the server, and no approval.
    pub is_question: bool,
    /// Whether a rule of `actions` belongs to a step after the approval.
    pub expects_actions: bool,
    /// The tools whose calls can be proposed after the approval, and made without another one.
    pub unseen_tools: Vec<String>,
    /// The number of actions, if the answer had no room for them. All lists are empty then.
    pub too_large: Option<u64>,
    /// By tool.
    pub definitions: BTreeMap<String, Definition>,
    /// What approvers have left out since the agents last proposed.
    pub left_out: Vec<Action>,
    #[serde(deserialize_with = "lenient")]
    pub amendments: Vec<AttributedAmendment>,
    /// The run's first refused calls. They have an objection, and no number, step or state.
    pub refused: Vec<Action>,
    /// The ids of the given approvals that an amendment would void.
    pub voids: Vec<String>,
    /// Those of them that come before this approval.
    pub returns_to: Vec<String>,
    /// Whether another person must approve a value that she corrects.
    pub excludes_correctors: bool,
}

/// What a tool says about itself.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Definition {
    pub title: Option<String>,
    pub description: Option<String>,
    pub destructive: bool,
    /// Where its calls land, according to the proposer. The maker must have the same.
    pub destination: Option<String>,
    #[serde(deserialize_with = "exact_object")]
    pub input_schema: Object,
}

/// An argument that is no longer the agent's.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Corrected {
    pub pointer: String,
    /// The agent's value.
    #[serde(deserialize_with = "exact_if_present")]
    pub from: Option<Value>,
    pub by: String,
}

/// The name of an id.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Name {
    pub text: String,
    /// `SERVER/TOOL`, `inputs` or `steps.ID`.
    pub from: String,
    pub at: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Action {
    pub action: u32,
    /// `SERVER/TOOL`.
    pub tool: String,
    #[serde(deserialize_with = "exact_object")]
    pub arguments: Object,
    pub proposed_in: String,
    pub made_in: String,
    /// `proposed`, `open`, `running`, `done`, `failed`, `unknown`, `skipped`, `not_made`, `made_by_hand`, `expired` or `left_out`.
    pub state: String,
    #[serde(deserialize_with = "amount_rule")]
    pub amount: Option<AmountRule>,
    /// By pointer.
    pub show: BTreeMap<String, Show>,
    pub is_new: bool,
    /// The number of its call in the making step.
    pub call: Option<u32>,
    pub result: Option<String>,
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
    #[serde(deserialize_with = "lenient")]
    pub objection: Option<Objection>,
    pub passed_over: Option<Takeover>,
}

/// A person's completion of the step that had an action still to make. She may have made it by hand.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Takeover {
    pub by: String,
}

impl Action {
    /// The pointers of the arguments that have a title or are money.
    pub fn shown_pointers(&self) -> BTreeSet<&str> {
        self.show.keys().chain(self.amount.as_ref().map(|amount| &amount.at)).map(String::as_str).collect()
    }

    pub fn title(&self, pointer: &str) -> Option<&str> {
        self.show.get(pointer)?.title.as_deref()
    }

    pub fn amount_at(&self, pointer: &str) -> Option<AmountRule> {
        self.amount.clone().filter(|amount| amount.at == pointer).or_else(|| {
            let Show { title, currency, minor_units, kind } = self.show.get(pointer)?.clone();
            quorate_proto::actions::Show { title, currency, minor_units, kind, name: None }.amount(pointer)
        })
    }
}

fn amount_rule<'de, D: Deserializer<'de>>(json: D) -> Result<Option<AmountRule>, D::Error> {
    Ok(AmountRule::from_json(&exact_object(json)?))
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Show {
    pub title: Option<String>,
    /// A code, or a pointer to the argument that has it.
    pub currency: Option<String>,
    pub minor_units: bool,
    #[serde(deserialize_with = "known_kind")]
    pub kind: Option<ValueKind>,
}

fn known_kind<'de, D: Deserializer<'de>>(json: D) -> Result<Option<ValueKind>, D::Error> {
    Ok(ValueKind::parse(&String::deserialize(json)?))
}

/// A rule of `tools` or `receipts`, with the values of this run.
#[derive(Clone, Debug, Deserialize)]
pub struct BoundCall {
    pub step: String,
    /// `None` for a receipt.
    pub tool: Option<String>,
    #[serde(deserialize_with = "exact_object")]
    pub arguments: Object,
    /// Where each argument comes from, also one that the run lacks.
    pub paths: BTreeMap<String, String>,
    /// The arguments that the agent chooses. `None` if it chooses all.
    pub free: Option<Vec<String>>,
    pub count: Option<u32>,
    /// Whether the record keeps only hashes.
    pub secret: bool,
}
