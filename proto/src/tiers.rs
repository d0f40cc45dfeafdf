//! The approvals of an action's rule, such as finance above €100 and also a director above €10,000.

use agentprocess::json::{Object, Value};
use serde::{Deserialize, Serialize};

use crate::checks::{Check, Checks};
use crate::money::AmountRule;

/// One approval, and when a call needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tier {
    /// The id of the step.
    pub approval: String,
    /// Each check is a reason for the approval. Without any, it is always needed.
    pub needed_if: Checks,
}

impl Tier {
    /// The field for conditions on other arguments than the amount.
    pub const OR_IF: &str = "or_if";

    pub fn has_threshold(&self) -> bool {
        !self.needed_if.0.is_empty()
    }

    /// An entry of `approvals`, such as `{ above: { EUR: 100 }, or_if: { /country: { not_equals: DE } } }`.
    pub fn to_json(&self) -> Object {
        let (of_amount, others): (Vec<Check>, _) = self.needed_if.0.iter().cloned().partition(Check::compares_money);
        let mut fields = Object::new();
        for check in of_amount {
            fields.set(check.relation.name(), check.operand);
        }
        if !others.is_empty() {
            fields.set(Self::OR_IF, Checks(others).to_json());
        }
        fields
    }

    /// Parses a tier, or returns `None` if it has a part that this release does not know.
    pub fn from_json(approval: &str, fields: &Object, amount: Option<&AmountRule>) -> Option<Self> {
        let mut of_amount = fields.clone();
        let others = of_amount.remove(Self::OR_IF).unwrap_or_else(|| Object::new().into());
        let mut checks = Checks::from_json(others.as_object()?)?.0;
        if !of_amount.is_empty() {
            let mut by_pointer = Object::new();
            by_pointer.set(amount?.at.as_str(), Value::from(of_amount));
            checks.extend(Checks::from_json(&by_pointer)?.0);
        }
        Some(Self { approval: approval.to_owned(), needed_if: Checks::sorted(checks) })
    }
}
