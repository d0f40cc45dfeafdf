//! The processes of the story. Their rules stay the same, so the invariants know exactly who is excluded.

use serde_json::json;

use super::people::DIRECTORS;
use crate::clients::payments::order::CHEQUE;
use crate::clients::payments::owner::Owner;
use crate::clients::payments::shape::Shape;
use crate::clients::payments::{has_outcomes, refund};
use crate::dice::dice;
use crate::rules::{ActionRule, AllowedBy, FourEyes, INPUT, Limit, Measure, Need, PAY, Rules};
use crate::world::sleep_ms;

/// They pay by actions. The first is protected.
pub const PROCESSES: [&str; 2] = ["payment-protected", "payment-unprotected"];
/// It pays by a bound call, which can have a second effect.
pub const BOUND_PROCESS: &str = "payment-bound";
/// The approval of the gate.
pub const BUDGET: &str = "budget";
/// The approval of the actions.
pub const RELEASE: &str = "release";
/// It follows the payment, and can send the run back to its start.
pub const REVIEW: &str = "review";
/// Like [`REVIEW`], but it sends the run back only to its payment.
pub const RECHECK: &str = "recheck";
/// A run whose input is larger needs [`BUDGET`].
pub const BUDGET_ABOVE: u64 = 60;
/// A run whose actions have a larger sum needs [`RELEASE`].
pub const THRESHOLD: u64 = 30;
/// For each payee.
pub const SUM_MAX: u64 = 100;
/// For each payee. Further actions wait.
pub const COUNT_MAX: u64 = 3;
const VALID_MINUTES: u64 = 60;

/// Returns the owners of [`PROCESSES`].
pub async fn publish() -> [Owner; 2] {
    let bound = Rules { tools: refund::rules(INPUT).tools, ..controls(dice().percent(50)) };
    publish_one(BOUND_PROCESS, bound).await;
    let with_actions = |is_protected| Rules { actions: [(CHEQUE, action_rule())].into(), ..controls(is_protected) };
    [publish_one(PROCESSES[0], with_actions(true)).await, publish_one(PROCESSES[1], with_actions(false)).await]
}

async fn publish_one(process: &'static str, rules: Rules) -> Owner {
    while !has_outcomes() {
        sleep_ms(200).await;
    }
    Owner::publish(process, shape(), rules).await.expect("a healthy cluster accepts the process")
}

fn shape() -> Shape {
    let mut shape = Shape::new(vec!["assess", BUDGET, RELEASE, PAY, REVIEW, "end"], Vec::new());
    shape.steps[3]["next"] = json!([REVIEW, RECHECK, "end"]);
    shape.steps[4]["on_reject"] = json!("assess");
    shape.steps[4]["next"] = json!("end");
    let mut recheck = shape.steps[4].clone();
    recheck["id"] = json!(RECHECK);
    recheck["on_reject"] = json!(PAY);
    shape.steps.insert(5, recheck);
    shape
}

fn controls(is_protected: bool) -> Rules {
    let budget = FourEyes { requester: dice().percent(50), approvers_of: Vec::new() };
    let release = FourEyes {
        requester: dice().percent(50),
        approvers_of: dice().percent(50).then_some(BUDGET).into_iter().collect(),
    };
    let four_eyes = [(BUDGET, budget), (RELEASE, release)].into_iter();
    Rules {
        gates: [(PAY, vec![Need { approval: BUDGET, above: [(INPUT, BUDGET_ABOVE)].into() }])].into(),
        four_eyes: four_eyes.filter(|(_, rule)| rule.requester || !rule.approvers_of.is_empty()).collect(),
        second_person: dice().percent(60),
        is_protected,
        ..Rules::default()
    }
}

fn action_rule() -> ActionRule {
    let allowed_by =
        || dice().of(&[AllowedBy::Anybody, AllowedBy::Anybody, AllowedBy::Group(DIRECTORS), AllowedBy::Nobody]);
    let customer = Limit { name: "customer", is_for_each_payee: true, ..Limit::daily(SUM_MAX) };
    ActionRule {
        proposed_in: vec!["assess"],
        approval: RELEASE,
        threshold: Some(THRESHOLD),
        valid_minutes: Some(VALID_MINUTES),
        limits: vec![
            Limit { allowed_by: allowed_by(), ..Limit::INVOICE },
            Limit { allowed_by: allowed_by(), ..customer },
            Limit { name: "often", measure: Measure::Count, at_most: COUNT_MAX, waits: true, ..customer },
            // All runs share its counter, and never fill it.
            Limit::daily(1_000_000),
        ],
        ..ActionRule::default()
    }
}
