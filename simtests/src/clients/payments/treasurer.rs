//! The people of a process that pays. They tell the bank what they approve and free.

use quorate_proto::shard::Action;
use serde_json::{Value, json};

use super::TREASURER;
use super::claim::{Claim, any_work};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::repairs::send;
use crate::dice::dice;
use crate::invariants::bank;
use crate::rules::numbers_in;

pub async fn read(run: &str) -> Option<&'static Value> {
    Call::read(TREASURER, "get_run", json!({ "runId": run })).send().await
}

pub fn any_decision(item: &Value) -> &'static str {
    if item["kind"] != "approve" {
        return if dice().percent(85) { "returned" } else { "completed" };
    }
    if dice().percent(if item["stepId"] == "review" { 65 } else { 25 }) { "rejected" } else { "approved" }
}

/// Decides a work item of the run in `view`, and returns the run.
pub async fn decide(view: &'static Value, item: &'static Value, decision: &str) -> Option<&'static Value> {
    let run = view["run"]["id"].as_str()?;
    let step = item["stepId"].as_str()?;
    if decision == "approved" {
        bank::approve(run, step, numbers_in(view));
    }
    let mut arguments = if decision == "completed" { any_work(item) } else { json!({ "note": "seen" }) };
    arguments["decision"] = json!(decision);
    for field in ["runId", "workItemId", "snapshot"] {
        arguments[field] = item["decide"]["arguments"][field].clone();
    }
    Call::write(TREASURER, "decide", arguments).send().await
}

pub async fn decide_first(run: &str, decision: &str) -> Option<()> {
    let view = read(run).await?;
    decide(view, &view["workItems"][0], decision).await.map(drop)
}

/// Frees one of the earlier calls that a claim lists.
pub async fn free_a_call(claim: &Claim) -> Option<()> {
    let call = dice().any(&Vec::from_iter(claim.view["extensions"]["toolCalls"].as_array()?))?;
    bank::free(claim.origin.run, call["key"].as_str()?);
    let run = claim.origin.run.parse().ok()?;
    let number = call["call"].as_u64()?.try_into().ok()?;
    let step = claim.origin.step.to_owned();
    send(OPERATOR, run, Action::FreeCall { run, step, number, reason: "unpaid".to_owned() }).await
}
