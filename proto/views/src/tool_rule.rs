//! The rule of one tool in one step, as in the bindings, in claims and in signed records.

use agentprocess::json::{Object, Value};

use crate::{Raw, View};

/// A rule of the section `tools` or `actions`. `docs/reference/bindings.md` describes the fields.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, snake_case)]
pub struct ToolRuleView {
    /// One step id, or a list of them. So is `approval`.
    pub proposed_in: Raw<Value>,
    pub approval: Raw<Value>,
    /// The path into run data of each bound argument.
    pub arguments: Raw<Object>,
    pub amount: Raw<Object>,
    pub approvals: Raw<Object>,
    pub approval_if: Raw<Object>,
    pub require: Raw<Object>,
    pub reads_if: Raw<Object>,
    pub show: Raw<Object>,
    pub limits: Raw<Object>,
    pub same_approver: bool,
    pub ignore_case: Vec<String>,
    pub correctable: Vec<String>,
    pub headline: Option<String>,
    pub final_errors: bool,
    pub receipt: Raw<bool>,
    pub valid_for: Option<String>,
    pub free: Raw<Vec<String>>,
    pub calls: Raw<u64>,
    pub writes: Option<bool>,
    pub repeatable: Raw<bool>,
    pub hash_only: bool,
    pub success: Raw<Object>,
    pub required: Option<bool>,
    pub key_argument: Option<String>,
    pub announce: Option<bool>,
}

impl ToolRuleView {
    /// Whether the calls have an amount, and nothing tells a payment from a refusal in their answers.
    pub fn pays_without_success(&self) -> bool {
        let mut shown = self.show.json().and_then(Value::as_object).into_iter().flat_map(Object::iter);
        let shows_money = shown.any(|(_, show)| show.as_object().is_some_and(|show| show.get("currency").is_some()));
        (self.amount.is_present() || shows_money) && !self.success.is_present()
    }
}
