//! Calls of a tool that has no rule (TOOL-JOURNAL).

use serde_json::json;

use crate::clients::payments::claim::{Claim, work};
use crate::clients::payments::owner::Owner;
use crate::clients::payments::{refund, start_run, treasurer};
use crate::invariants::bank::CHEQUE;
use crate::rules::Rules;
use crate::world::sleep_ms;

const PROCESS: &str = "payment-scripted";

/// A gate closes during a call, and opens again. The call has no outcome, so a person gets the step before any agent.
pub async fn blocked_after_call() -> Option<()> {
    let mut owner = Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let claim = claim_without_approval().await?;
    let run = claim.origin.run;
    claim.call_bank(CHEQUE, &json!({})).await?;
    owner.tighten("pay").await?;
    claim.give_back().await?;
    assert_eq!(treasurer::read(run).await?["workItems"], json!([]), "nobody gets a blocked step");
    owner.remove_gates().await?;
    sleep_ms(1000).await;
    assert!(Claim::of_step(PROCESS, run, "pay").await.is_none(), "an agent can pay again");
    let view = treasurer::read(run).await?;
    treasurer::decide(view, &view["workItems"][0], "returned").await?;
    Claim::of_step(PROCESS, run, "pay").await.map(drop)
}

pub async fn too_many_calls() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let claim = claim_without_approval().await?;
    for _ in 0..1000 {
        claim.call_bank(CHEQUE, &json!({})).await?;
    }
    assert_eq!(claim.call_bank(CHEQUE, &json!({})).await, None);
    Some(())
}

async fn claim_without_approval() -> Option<Claim> {
    let run = start_run(json!({ "process": PROCESS, "inputs": {} })).await?;
    Claim::of_step(PROCESS, run, "assess").await?.submit(work(1, Some("pay"))).await?;
    Claim::of_step(PROCESS, run, "pay").await
}
