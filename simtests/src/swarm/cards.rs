//! Payments by card. They are direct calls: the step that proposes puts their values into its output, and a rule binds the arguments to it.

use serde_json::{Value, json};

use super::claim::Claim;
use super::order::Order;
use super::policy::ASSESS;
use super::way::{CARD_TOOL, Route};
use super::{Swarm, requests};
use crate::invariants::progress;

const TEXT_ARGUMENTS: [&str; 6] = ["invoice", "purpose", "payee", "iban", "currency", "method"];
const AMOUNT: &str = "amount";

/// Adds the fields of a payment to the `output` of a step. A run can do without them.
pub fn declare_output(output: &mut Value) {
    for name in TEXT_ARGUMENTS {
        output[name] = json!({ "type": "string", "optional": true });
    }
    output[AMOUNT] = json!({ "type": "number", "optional": true });
}

pub fn add_to_output(output: &mut Value, order: &Order) {
    let arguments = order.arguments(None);
    for name in TEXT_ARGUMENTS.into_iter().chain([AMOUNT]) {
        output[name] = arguments[name].clone();
    }
}

pub fn rule(route: Route) -> Value {
    let bind = |name| (name, format!("steps.{}.output.{name}", route.step(ASSESS)));
    let arguments: Value = TEXT_ARGUMENTS.into_iter().chain([AMOUNT]).map(bind).collect();
    json!({ "arguments": arguments, "announce": true, "success": { "/id": { "exists": true } } })
}

impl Swarm {
    /// Returns whether the agent can complete the step.
    pub async fn pay_by_card(&mut self, case: usize, claim: &Claim) -> bool {
        let Some(order) = self.bank.cases[case].run.card_order.clone() else { return true };
        self.bank.cases[case].requested.push(order.clone());
        let fields = json!({ "tool": CARD_TOOL, "arguments": order.arguments(None), "try": 1, "program": false });
        match requests::call(claim.write("quorate_begin_call", fields)).await {
            Ok(answer) if answer["recorded"]["outcome"] == "done" => {
                progress::check_recorded_result(&self.bank, case, &order);
                return true;
            }
            Ok(answer) if !answer["recorded"].is_null() => claim.escalate("An earlier charge has failed.").await,
            Ok(answer) if !answer["waiting"].is_null() => {}
            Ok(answer) => return self.bring_to_bank(case, claim, &order, answer).await,
            Err(refusal) if refusal["issues"][1] == "escalated" => {}
            Err(_) => claim.escalate("The charge is refused.").await,
        }
        false
    }
}
