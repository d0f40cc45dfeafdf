//! Calls that an agent proposes, a person approves, and a later step makes (ACTIONS). Since feature level 5.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Span;
use serde::{Deserialize, Serialize};

use crate::checks::Checks;
use crate::id::RunId;
use crate::limits::{Limit, period_text};

/// An argument that is an object with only this field refers to the result of an earlier action.
pub const REFERENCE: &str = "$result";

/// Makes a [`ToolRule`](crate::tools::ToolRule) a rule of the section `actions`. It is stored under the step that makes the calls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionRule {
    /// Ids of agent steps.
    pub proposed_in: BTreeSet<String>,
    pub approval: String,
    /// Each check is a reason for the approval. Without any, it is always needed.
    pub approval_if: Checks,
    /// All of them must hold.
    pub require: Checks,
    /// If there are any, a call for which all hold only reads, and is no action.
    pub reads_if: Checks,
    /// By pointer.
    pub show: BTreeMap<String, Show>,
    /// Whether the tool gets a receipt for each call.
    pub receipt: bool,
    /// By name.
    pub limits: BTreeMap<String, Limit>,
    /// A call must begin within this time after its approval. Since feature level 6, and stored with its [`ToolRule`](crate::tools::ToolRule).
    #[serde(skip)]
    pub valid_for: Option<Span>,
}

impl ActionRule {
    /// Adds the fields as the bindings have them, without `made_in`.
    pub fn add_to(&self, fields: &mut Object) {
        match self.proposed_in.first() {
            Some(only) if self.proposed_in.len() == 1 => fields.set("proposed_in", only.as_str()),
            Some(_) | None => {
                fields.set("proposed_in", self.proposed_in.iter().cloned().map(Value::from).collect::<Vec<_>>())
            }
        };
        fields.set("approval", self.approval.as_str());
        let mut limits = Object::new();
        for (name, limit) in &self.limits {
            limits.set(name.as_str(), limit.to_json());
        }
        let sections = [
            ("approval_if", self.approval_if.to_json()),
            ("require", self.require.to_json()),
            ("reads_if", self.reads_if.to_json()),
            ("show", self.show_json()),
            ("limits", limits),
        ];
        for (name, section) in sections.into_iter().filter(|(_, section)| !section.is_empty()) {
            fields.set(name, section);
        }
        if self.receipt {
            fields.set("receipt", true);
        }
        if let Some(valid_for) = self.valid_for {
            fields.set("valid_for", period_text(valid_for));
        }
    }

    /// Whether a call with these arguments is no action, by `reads_if`. `value_at` finds a value of the run.
    pub fn only_reads<E>(
        &self,
        arguments: &Value,
        value_at: impl Fn(&str) -> Result<Option<Value>, E>,
    ) -> Result<bool, E> {
        for check in &self.reads_if.0 {
            let operand = check.path().map_or_else(|| Ok(Some(check.operand.clone())), &value_at)?;
            if check.judge_each(operand.as_ref(), &[arguments]).iter().any(|finding| finding.holds != Some(true)) {
                return Ok(false);
            }
        }
        Ok(!self.reads_if.0.is_empty())
    }

    pub fn show_json(&self) -> Object {
        let mut all = Object::new();
        for (pointer, Show { title, currency, minor_units }) in &self.show {
            let mut fields = Object::new();
            for (name, text) in [("title", title), ("currency", currency)] {
                if let Some(text) = text {
                    fields.set(name, text.as_str());
                }
            }
            if *minor_units {
                fields.set("minor_units", true);
            }
            all.set(pointer.as_str(), fields);
        }
        all
    }
}

/// How people see an argument.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Show {
    pub title: Option<String>,
    /// A code such as `EUR`, or a pointer to the argument that has it.
    pub currency: Option<String>,
    /// Whether the amount is in cents, or the like.
    pub minor_units: bool,
}

/// `{"$result": {"action": 1, "pointer": "/id"}}` stands for that field of the result of action 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reference<'a> {
    pub action: u32,
    pub pointer: &'a str,
}

impl<'a> Reference<'a> {
    pub fn of(value: &'a Value) -> Option<Self> {
        let outer = value.as_object().filter(|fields| fields.len() == 1)?;
        let fields = outer.get(REFERENCE)?.as_object().filter(|fields| fields.len() == 2)?;
        let pointer = fields.get("pointer")?.as_str().filter(|text| text.is_empty() || text.starts_with('/'))?;
        Some(Self { action: u32::try_from(fields.get("action")?.as_u64()?).ok()?, pointer })
    }
}

/// Asks for the actions of a run, or for what one of its work items allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ActionsOf {
    pub run: RunId,
    /// The number of a work item, which may be decided.
    pub item: Option<u32>,
}
