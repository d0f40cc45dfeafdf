//! The people of a process that pays. They tell the bank what they approve and write off.

use quorate_proto::shard::{Decide, Decision, WriteAction};
use quorate_proto::tools::{CallAnswer, CallOutcome, Reconciliation};
use quorate_statemachine::replay::questions::notes::SKIP_CHOICE;
use serde_json::{Value, json};

use super::claim::any_work;
use super::{TREASURER, approver};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::repairs::{is_accepted, send};
use crate::dice::dice;
use crate::invariants::tool_calls::{self, Recorded};
use crate::invariants::{actions, ledger, limits};
use crate::world::elapsed;
use crate::{report, rules};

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
    decide_as(approver::of_item(item), view, item, decision).await
}

pub async fn decide_as(
    person: &'static str,
    view: &'static Value,
    item: &'static Value,
    decision: &str,
) -> Option<&'static Value> {
    if decision == "approved" {
        approver::announce(person, view, item).await?;
    } else if item["escalation"]["note"].is_string() {
        approver::read_question(person, item).await;
    }
    let mut arguments = if decision == "completed" { any_work(item) } else { json!({ "note": "seen" }) };
    arguments["decision"] = json!(decision);
    for field in ["runId", "workItemId", "snapshot"] {
        arguments[field] = item["decide"]["arguments"][field].clone();
    }
    let send = Call::write(person, "decide", arguments).send();
    if decision == "returned" && item.to_string().contains("The limit ") {
        return limits::allow(view["run"]["id"].as_str()?, send).await;
    }
    let asked = elapsed();
    let answer = send.await?;
    if decision == "completed" && item["stepId"] == rules::PAY {
        actions::check_completion(view["run"]["id"].as_str()?, asked);
    }
    Some(answer)
}

/// Sometimes skips the action that the note of an escalation names first. `None` if she has not.
pub async fn skip_sometimes(run: &str, item: &'static Value) -> Option<()> {
    let note = item["escalation"]["note"].as_str().filter(|note| note.contains(SKIP_CHOICE) && dice().percent(40))?;
    let action = note.split([' ', ',']).find_map(|word| word.parse().ok());
    ledger::skip(run, action);
    let run = run.parse().ok()?;
    let decide = Decide {
        run,
        work_item: item["id"].as_str()?.to_owned(),
        snapshot: item["snapshot"].as_str()?.to_owned(),
        decision: Decision::Skipped { note: "a duplicate".to_owned() },
    };
    let is_skipped = is_accepted(approver::of_item(item), run, WriteAction::Decide(Box::new(decide))).await?;
    is_skipped.then(|| report::count("event", "SkippedBeforeCall"))
}

pub async fn decide_first(run: &str, decision: &str) -> Option<()> {
    let view = read(run).await?;
    decide(view, view["workItems"].get(0)?, decision).await.map(drop)
}

pub async fn cancel(run: &str) -> Option<()> {
    Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "too late" })).send().await.map(drop)
}

/// Answers about a call of the run, mostly an unknown one. She never invents a payment, but sometimes overlooks one.
pub async fn reconcile_any(process: &str, run: &str) -> Option<()> {
    let calls = tool_calls::calls_of(run);
    // Not for actions: even a refused answer would exempt the action from the invariant `limits`.
    if let Some(call) = dice().any(&calls).filter(|call| call.action.is_none()) {
        contradict(process, run, &call).await;
    }
    let unknown =
        calls.iter().rfind(|call| call.is_unknown() || call.is_failed_action()).filter(|_| dice().percent(80));
    let call = unknown.cloned().or_else(|| dice().any(&calls))?;
    let by = dice().of(&[TREASURER, OPERATOR]);
    let answer = match dice().between(1, 10) {
        1 => return free(by, run, &call).await,
        2 => dice().of(&[CallAnswer::NotHappened, CallAnswer::Again]),
        3..=4 if call.action.is_some() => CallAnswer::Skip,
        3..=8 if call.outcome == CallOutcome::Done => CallAnswer::Again,
        _ if ledger::has_paid(run, &call) => CallAnswer::Happened,
        _ => CallAnswer::NotHappened,
    };
    settle(by, process, run, &call, answer).await
}

/// Gives the answer that the recorded outcome rules out, as from an outdated page. `None` if it is not accepted.
pub async fn contradict(process: &str, run: &str, call: &Recorded) -> Option<()> {
    let answer = if call.outcome == CallOutcome::Done { CallAnswer::NotHappened } else { CallAnswer::Again };
    settle(OPERATOR, process, run, call, answer).await
}

pub async fn settle(by: &'static str, process: &str, run: &str, call: &Recorded, answer: CallAnswer) -> Option<()> {
    let id = run.parse().ok()?;
    let reconciliation = Box::new(Reconciliation { answer, note: "statement 7".to_owned() });
    let action =
        WriteAction::ReconcileCall { run: id, step: call.step.to_owned(), number: call.number, reconciliation };
    if answer == CallAnswer::Skip {
        ledger::skip(run, call.action);
    }
    if answer != CallAnswer::Happened {
        limits::write_off(run, call.action);
    }
    let asked = elapsed();
    let is_accepted = is_accepted(by, id, action).await;
    if answer != CallAnswer::Happened && is_accepted != Some(false) {
        // Without a reply, it can take effect under any later rules.
        let needs_two = answer == CallAnswer::Again
            && is_accepted.is_some()
            && rules::possible(process, asked, elapsed()).iter().all(|rules| rules.needs_second_person());
        ledger::write_off(run, call, by, if needs_two { 2 } else { 1 });
    }
    is_accepted?.then_some(())
}

pub async fn free(by: &'static str, run: &str, call: &Recorded) -> Option<()> {
    ledger::write_off(run, call, by, 1);
    limits::write_off(run, call.action);
    let run = run.parse().ok()?;
    let step = call.step.to_owned();
    send(by, run, WriteAction::FreeCall { run, step, number: call.number, reason: "unpaid".to_owned() }).await
}
