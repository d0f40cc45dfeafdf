//! Payments by actions whose runs must end. Agents crash and the bank fails, but the rules stay, people say the truth, and nobody
//! cancels a run or completes a step by hand.

use quorate_proto::tools::{CallAnswer, CallOutcome};
use serde_json::{Value, json};

use super::actions::{SCHEMAS, any_arguments, any_schema};
use super::agent::UNRELIABLE;
use super::claim::{Claim, work};
use super::order::Fate;
use super::owner::Owner;
use super::shape::Shape;
use super::{RUNS_MAX, TREASURER, has_outcomes, pause, policy, start_run, treasurer};
use crate::dice::dice;
use crate::invariants::{ledger, tool_calls};
use crate::rules::{self, PAY};
use crate::world::{elapsed, sleep_ms};

pub const NAME: &str = "payment-routine";
/// A run that needs more is continued after the last fault.
const MOVES_MAX: usize = 40;

pub async fn play_runs() {
    let shape = Shape::generate();
    let rules = policy::routine(&shape);
    // Always the same, since a change without an answer can take effect at any later time.
    while !has_outcomes() || Owner::publish(NAME, shape.clone(), rules.clone()).await.is_none() {
        sleep_ms(200).await;
    }
    for _ in 0..RUNS_MAX {
        pause().await;
        let Some(run) = start(NAME).await else { continue };
        for _ in 0..MOVES_MAX {
            pause().await;
            if advance(NAME, run).await.is_ok() {
                break;
            }
        }
    }
}

pub async fn start(process: &str) -> Option<&'static str> {
    let mode = if dice().percent(8) { "test" } else { "live" };
    start_run(json!({ "process": process, "inputs": { "n": 10 }, "mode": mode })).await
}

/// Makes one move. Succeeds if the run has ended before.
pub async fn advance(process: &'static str, run: &str) -> Result<(), String> {
    let view = treasurer::read(run).await.ok_or_else(|| format!("nobody can read {run}"))?;
    if !view["run"]["ended"].is_null() {
        return Ok(());
    }
    make_move(process, run, view).await;
    Err(format!("{run} does not end: {} {}", view["steps"], view["workItems"]))
}

async fn make_move(process: &'static str, run: &str, view: &'static Value) -> Option<()> {
    if let Some(item) = dice().any(&Vec::from_iter(view["workItems"].as_array()?)) {
        let decision = match item["kind"].as_str()? {
            "approve" if dice().percent(20) => "rejected",
            "approve" => "approved",
            _ if settle(process, run).await.is_some() => return Some(()),
            _ if treasurer::skip_sometimes(run, item).await.is_some() => return Some(()),
            _ => "returned",
        };
        return treasurer::decide(view, item, decision).await.map(drop);
    }
    let Some(step) = view["steps"].as_array()?.iter().find(|step| step["state"] == "ready") else {
        // The answer to a claim was lost, so its lease must end.
        sleep_ms(200).await;
        return None;
    };
    let mut claim = Claim::of_step(process, run, step["id"].as_str()?).await?;
    claim.schema = Some(SCHEMAS[0]);
    let is_done = if claim.origin.step == PAY { execute_all(&claim).await } else { propose(&claim).await };
    if is_done.is_none() || submit(&claim).await.is_none() {
        claim.give_back().await;
    }
    Some(())
}

/// `None` if no call is in doubt, or if her answer is refused.
async fn settle(process: &str, run: &str) -> Option<()> {
    let calls = tool_calls::calls_of(run);
    let is_done = |key: &str| calls.iter().any(|call| call.key == key && call.outcome == CallOutcome::Done);
    let call = calls.iter().rfind(|call| call.counts() && !is_done(&call.key))?;
    let answer = if ledger::has_paid(run, call) {
        CallAnswer::Happened
    } else {
        dice().of(&[CallAnswer::NotHappened, CallAnswer::NotHappened, CallAnswer::Skip])
    };
    treasurer::settle(TREASURER, process, run, call, answer).await
}

async fn propose(claim: &Claim) -> Option<()> {
    let rules = rules::possible(claim.origin.process, elapsed(), elapsed())[0];
    for _ in 0..dice().between(1, 3) {
        let Some(tool) = dice().any(&claim.tools_to_propose()) else { break };
        claim.begin_call(tool, &any_arguments(claim, &rules.actions[tool])).await?;
    }
    dice().percent(95).then_some(())
}

/// Can crash before an action, after its start, after its payment, and after its report.
async fn execute_all(claim: &Claim) -> Option<()> {
    let survives = || dice().percent(95).then_some(());
    for number in claim.actions_to_execute() {
        survives()?;
        let order = claim.begin_action(number, any_schema()).await?;
        survives()?;
        let report = order.send(if dice().percent(75) { Fate::Paid } else { dice().of(UNRELIABLE) });
        survives()?;
        claim.end_call(&report).await?;
        (report.known == "done").then_some(())?;
    }
    survives()
}

/// Takes the shortest route that the cluster accepts.
async fn submit(claim: &Claim) -> Option<()> {
    let Some(routes) = claim.view["step"]["next"].as_array() else {
        return claim.submit(work(1, None)).await.map(drop);
    };
    for route in routes.iter().rev().skip(dice().of(&[0, 0, 1])) {
        if claim.submit(work(1, route["to"].as_str())).await.is_some() {
            return Some(());
        }
    }
    None
}
