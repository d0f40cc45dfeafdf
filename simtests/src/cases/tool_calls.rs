//! Rare sequences of tool calls, approvals and gates (TOOL-JOURNAL).

use serde_json::json;

use crate::clients::payments::claim::{Claim, work};
use crate::clients::payments::owner::Owner;
use crate::clients::payments::shape::Shape;
use crate::clients::payments::{refund, start_run, treasurer};
use crate::invariants::bank::CHEQUE;
use crate::rules::Rules;
use crate::world::sleep_ms;

const PROCESS: &str = "payment-scripted";

/// A gate closes during a call, and opens again. The call has no outcome, so a person gets the step before any agent.
pub async fn blocked_after_call() -> Option<()> {
    let mut owner = Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let claim = Claim::of_step(PROCESS, start_towards("pay").await?, "pay").await?;
    let run = claim.origin.run;
    claim.call_bank(CHEQUE, &json!({})).await?;
    owner.tighten("pay").await?;
    claim.give_back().await?;
    assert_eq!(treasurer::read(run).await?["workItems"], json!([]), "nobody gets a blocked step");
    owner.remove_gates().await?;
    sleep_ms(1000).await;
    assert!(Claim::of_step(PROCESS, run, "pay").await.is_none(), "an agent can pay again");
    treasurer::decide_first(run, "returned").await?;
    Claim::of_step(PROCESS, run, "pay").await.map(drop)
}

/// A repeated claim lists a call as it did at first, although the call has got another outcome since.
pub async fn late_outcome() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let run = start_towards("pay").await?;
    let first = Claim::of_step(PROCESS, run, "pay").await?;
    let number = first.call_bank(CHEQUE, &json!({})).await?;
    first.end_call(number, "unknown").await?;
    treasurer::decide_first(run, "returned").await?;
    let second = Claim::of_step(PROCESS, run, "pay").await?;
    first.end_call(number, "done").await?;
    second.give_back().await?;
    second.repeat_when_lost().await
}

/// The rejection leads to the payment itself, so no step before the approval is done again.
pub async fn rejected_approval() -> Option<()> {
    let mut shape = refund::shape();
    shape.steps[1]["on_reject"] = json!("pay");
    Owner::publish(PROCESS, shape, refund::rules("assess")).await?;
    let run = start_towards("release").await?;
    treasurer::decide_first(run, "rejected").await?;
    check_cannot_pay(run).await
}

/// In an older version, the amount comes from a step after the approval.
pub async fn value_after_approval() -> Option<()> {
    let shape = |second, third| Shape::new(vec!["assess", second, third, "pay", "end"], Vec::new());
    Owner::publish(PROCESS, shape("release", "amend"), Rules::default()).await?;
    let run = start_towards("release").await?;
    Owner::publish(PROCESS, shape("amend", "release"), refund::rules("amend")).await?;
    treasurer::decide_first(run, "approved").await?;
    Claim::of_step(PROCESS, run, "amend").await?.submit(work(1, None)).await?;
    check_cannot_pay(run).await
}

pub async fn too_many_calls() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let claim = Claim::of_step(PROCESS, start_towards("pay").await?, "pay").await?;
    for _ in 0..1000 {
        claim.call_bank(CHEQUE, &json!({})).await?;
    }
    assert_eq!(claim.call_bank(CHEQUE, &json!({})).await, None);
    Some(())
}

async fn start_towards(route: &str) -> Option<&'static str> {
    let run = start_run(json!({ "process": PROCESS, "inputs": {} })).await?;
    Claim::of_step(PROCESS, run, "assess").await?.submit(work(1, Some(route))).await?;
    Some(run)
}

async fn check_cannot_pay(run: &str) -> Option<()> {
    let claim = Claim::of_step(PROCESS, run, "pay").await?;
    assert_eq!(claim.call_bank(CHEQUE, &json!({ "amount": 1 })).await, None);
    Some(())
}
