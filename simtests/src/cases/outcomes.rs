//! One call has one effect. Seeds check that nothing is paid too often, and these cases also that each payment is made in the end.

use std::time::Duration;

use quorate_proto::FeatureLevels;
use quorate_proto::tools::{CallAnswer, CallOutcome};
use serde_json::{Value, json};

use super::tool_calls::{PROCESS, start_towards};
use crate::clients::OPERATOR;
use crate::clients::payments::claim::{Begun, Claim, work};
use crate::clients::payments::order::{CHEQUE, Fate, KEY, Order, TRANSFER, Worker};
use crate::clients::payments::owner::Owner;
use crate::clients::payments::{TREASURER, has_outcomes, refund, treasurer};
use crate::invariants::{ledger, liveness, tool_calls, unreconciled};
use crate::rules::{Rules, ToolRule};
use crate::world::{within, world};

/// A call's fate, and whether its agent lives to report it.
const CUTS: [(Fate, bool); 7] = [
    (Fate::PortClosed, true),
    (Fate::RequestLost, false),
    (Fate::Refused, true),
    (Fate::AnswerLost, true),
    (Fate::PaidWithError, true),
    (Fate::Paid, false),
    (Fate::Paid, true),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Next {
    Try,
    Claim,
    Return,
}

/// Each cut, with each kind of worker and each way to go on. Only a return without a rule pays again.
pub async fn cut_calls() -> Option<()> {
    let mut owner = Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    for has_rule in [false, true] {
        for worker in [Worker::Program, Worker::Model, Worker::WithoutTries] {
            let ways = [Next::Try, Next::Claim, Next::Return].into_iter();
            for next in ways.filter(|next| *next != Next::Try || worker != Worker::WithoutTries) {
                for cut in CUTS {
                    let (claim, order) = cut_call(worker, cut).await?;
                    let paid_before = ledger::count(&order.request);
                    go_on(claim, next).await?;
                    reconcile_and_pay(order.request.origin.run, worker).await?;
                    let expected = if next == Next::Return && !has_rule { paid_before + 1 } else { 1 };
                    assert_eq!(ledger::count(&order.request), expected, "{has_rule} {worker:?} {next:?} {cut:?}");
                }
            }
        }
        owner.bind(rules(bound())).await?;
    }
    Some(())
}

/// A program that asks twice in one try pays twice. A model does so only after two people have said so.
pub async fn second_effects() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), Rules { second_person: None, ..rules(bound()) }).await?;
    let run = start_towards("pay").await?;
    let mut claim = claim_as(Worker::Program, run).await?;
    assert_eq!(pay_each(&claim, &["rent", "rent"]).await, ["paid 1", "paid 2"]);
    claim.origin.try_number += 1;
    assert_eq!(pay_each(&claim, &["fee", "rent", "rent", "fee"]).await, ["refused", "done 1", "done 2", "paid 3"]);
    claim.give_back().await?;

    let (claim, order) = cut_call(Worker::Model, (Fate::Paid, true)).await?;
    let run = order.request.origin.run;
    let call = tool_calls::calls_of(run).pop()?;
    for (person, told) in [(TREASURER, "done 1"), (TREASURER, "done 1"), (OPERATOR, "paid 2")] {
        treasurer::settle(person, PROCESS, run, &call, CallAnswer::Again).await;
        assert_eq!(pay(&claim, "rent").await, told);
    }
    Some(())
}

/// Nobody can deny a call that is done, or ask for a second effect of one that has failed.
/// From level 6 on, the table of answers refuses both, too. So only an older level shows whether the check of the outcome works.
pub async fn level_5_contradicting_answers() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), rules(bound())).await?;
    for fate in [Fate::Paid, Fate::PaidWithError] {
        let (_, order) = cut_call(Worker::Model, (fate, true)).await?;
        let run = order.request.origin.run;
        let call = tool_calls::calls_of(run).pop()?;
        assert!(treasurer::contradict(PROCESS, run, &call).await.is_none(), "an answer contradicts {call:?}");
    }
    Some(())
}

/// The rule changes between the calls of one claim.
pub async fn changed_bindings() -> Option<()> {
    let safe = |calls| rules(ToolRule { calls, repeatable: true, key_argument: Some(KEY), ..bound() });
    let mut owner = Owner::publish(PROCESS, refund::shape(), rules(bound())).await?;
    let (unsafe_claim, _) = cut_call(Worker::Model, (Fate::PaidWithError, true)).await?;
    assert_eq!(pay(&unsafe_claim, "fee").await, "refused", "a model may have reworded its retry");
    let claim = claim_as(Worker::Model, start_towards("pay").await?).await?;
    owner.bind(safe(Some(1))).await?;
    assert_eq!(pay(&unsafe_claim, "rent").await, "failed 1", "the bank has not seen its key");

    let order = claim.order(CHEQUE, &arguments("rent")).await?;
    claim.end_call(&order.send(Fate::AnswerLost)).await?;
    owner.bind(rules(bound())).await?;
    assert_eq!(pay(&claim, "rent").await, "refused", "the bank would not see the key");
    owner.bind(safe(Some(1))).await?;
    assert_eq!(pay(&claim, "fee").await, "paid 1");
    owner.bind(safe(None)).await?;
    assert_eq!(pay(&claim, "rent").await, "done 1");
    assert_eq!(ledger::count(&order.request), 1);
    Some(())
}

/// Without bound arguments, each argument tells calls apart. The idempotency key is still not the agent's choice.
pub async fn unbound_arguments() -> Option<()> {
    let rule = ToolRule { key_argument: Some(KEY), ..ToolRule::default() };
    Owner::publish(PROCESS, refund::shape(), rules(rule)).await?;
    let claim = claim_as(Worker::Model, start_towards("pay").await?).await?;
    assert!(claim.begin_call(CHEQUE, &json!({ "amount": 1, KEY: "made up" })).await.is_none());
    assert_eq!(pay_each(&claim, &["rent", "fee"]).await, ["paid 1", "paid 1"]);
    Some(())
}

/// A frozen worker pays after a person has looked for the payment in vain.
pub async fn late_success() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), rules(bound())).await?;
    let run = start_towards("pay").await?;
    let frozen = claim_as(Worker::Program, run).await?;
    let order = frozen.order(CHEQUE, &arguments("rent")).await?;
    frozen.give_back().await?;
    settle(run).await?;
    frozen.end_call(&order.send(Fate::Paid)).await?;
    reconcile_and_pay(run, Worker::Program).await
}

/// Neither another tool, nor another amount, nor a refusal stands for the required call.
pub async fn required_call() -> Option<()> {
    let mut owner = Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let (claim, _) = cut_call(Worker::Program, (Fate::Refused, true)).await?;
    for (tool, amount) in [(TRANSFER, 1), (CHEQUE, 2)] {
        let order = claim.order(tool, &json!({ "amount": amount })).await?;
        claim.end_call(&order.send(Fate::Paid)).await?;
    }
    owner.bind(rules(ToolRule { required: true, ..bound() })).await?;
    assert_eq!(claim.submit(work(1, None)).await, None);
    assert_eq!(pay(&claim, "rent").await, "paid 1");
    claim.submit(work(1, None)).await.map(drop)
}

pub async fn cancelled_in_call() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), Rules::default()).await?;
    let (claim, order) = cut_call(Worker::Program, (Fate::Paid, false)).await?;
    treasurer::cancel(claim.origin.run).await?;
    assert_eq!(unreconciled::listed().await.ok()?.pop()?.key, order.key);
    settle(claim.origin.run).await?;
    assert!(unreconciled::listed().await.ok()?.is_empty());
    Some(())
}

/// The calls of feature level 4 keep their keys and results, and the unknown ones reach a person, also in a run that has ended.
pub async fn upgrade_with_open_calls() -> Option<()> {
    assert!(!has_outcomes());
    Owner::publish(PROCESS, refund::shape(), rules(bound())).await?;
    let mut open = Vec::new();
    for cut in CUTS {
        open.push(cut_call(Worker::WithoutTries, cut).await?);
    }
    let (ended, _) = cut_call(Worker::WithoutTries, (Fate::Paid, false)).await?;
    treasurer::cancel(ended.origin.run).await?;

    world().has_had_fault.set(true);
    world().release.set(FeatureLevels::SERVED);
    world().machines.get()[0].stop().await;
    within(Duration::from_mins(1), async || has_outcomes().then_some(()).ok_or_else(String::new)).await.ok()?;
    liveness::wait_until_healthy().await;
    unreconciled::check().await;
    for (claim, order) in open {
        let run = claim.origin.run;
        go_on(claim, Next::Claim).await?;
        reconcile_and_pay(run, Worker::Program).await?;
        assert_eq!(ledger::count(&order.request), 1, "{order:?}");
        assert!(tool_calls::calls_of(run).iter().all(|call| call.key == order.key), "{order:?}");
    }
    Some(())
}

/// Without a limit, which would hide a second effect.
fn bound() -> ToolRule {
    ToolRule { arguments: [("amount", "assess")].into(), free: vec!["note"], ..ToolRule::default() }
}

fn rules(rule: ToolRule) -> Rules {
    Rules { tools: [("pay", [(CHEQUE, rule)].into())].into(), second_person: Some(false), ..Rules::default() }
}

fn arguments(note: &str) -> Value {
    json!({ "amount": 1, "note": note })
}

async fn claim_as(worker: Worker, run: &str) -> Option<Claim> {
    let mut claim = Claim::of_step(PROCESS, run, "pay").await?;
    claim.origin.worker = worker;
    Some(claim)
}

/// The first call of a new run.
async fn cut_call(worker: Worker, (fate, is_reported): (Fate, bool)) -> Option<(Claim, Order)> {
    let claim = claim_as(worker, start_towards("pay").await?).await?;
    let order = claim.order(CHEQUE, &arguments("rent")).await?;
    let report = order.send(fate);
    if is_reported {
        claim.end_call(&report).await?;
    }
    Some((claim, order))
}

/// Tries to pay again before a person has answered. After an unknown outcome, the step is with people already.
async fn go_on(mut claim: Claim, next: Next) -> Option<()> {
    let run = claim.origin.run;
    if next == Next::Try {
        claim.origin.try_number += 1;
    } else {
        if next == Next::Return {
            claim.write("escalate", json!({ "note": "stuck" })).send().await;
            treasurer::decide_first(run, "returned").await?;
        } else {
            claim.give_back().await;
        }
        let Some(next) = claim_as(claim.origin.worker, run).await else { return Some(()) };
        claim = next;
    }
    pay(&claim, "rent").await;
    claim.give_back().await;
    Some(())
}

/// A person says the truth about each call that is in doubt.
async fn settle(run: &str) -> Option<()> {
    for call in tool_calls::calls_of(run) {
        if matches!(call.outcome, CallOutcome::Unknown | CallOutcome::Failed) {
            let answer = if ledger::has_paid(run, &call) { CallAnswer::Happened } else { CallAnswer::NotHappened };
            treasurer::settle(TREASURER, PROCESS, run, &call, answer).await?;
        }
    }
    Some(())
}

async fn reconcile_and_pay(run: &str, worker: Worker) -> Option<()> {
    settle(run).await?;
    let told = pay(&claim_as(worker, run).await?, "rent").await;
    assert!(["paid 1", "done 1"].contains(&told.as_str()) || worker == Worker::WithoutTries, "{run}: {told}");
    Some(())
}

/// Returns "refused", or "paid" or the recorded outcome with the counter of the key.
async fn pay(claim: &Claim, note: &str) -> String {
    let told = |what: &str, key: &str| format!("{what} {}", key.rsplit('-').next().unwrap_or_default());
    match claim.begin_call(CHEQUE, &arguments(note)).await {
        Some(Begun::Allowed(order)) => {
            claim.end_call(&order.send(Fate::Paid)).await;
            told("paid", order.key)
        }
        Some(Begun::Recorded { outcome, key }) => told(outcome, key),
        Some(Begun::Proposed(_)) | None => "refused".to_owned(),
    }
}

async fn pay_each(claim: &Claim, notes: &[&str]) -> Vec<String> {
    let mut told = Vec::new();
    for note in notes {
        told.push(pay(claim, note).await);
    }
    told
}
