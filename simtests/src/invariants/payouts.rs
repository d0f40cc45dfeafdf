//! The [bank](super::bank) pays an action only if a person has seen and approved exactly that call, or if a threshold allows the sum.
//! It pays each one once, in the order that she saw. And what she has approved is paid (ACTIONS).
//!
//! For example, the threshold is 100, and nobody has approved anything. The bank pays an order of 60. If the cluster allows a second
//! one, the seed fails.

use std::time::Duration;

use quorate_proto::shard::WriteAction;
use serde_json::Value;

use super::bank::{self, Account};
use super::{ledger, timers};
use crate::clients::payments::order::{KEY, Order, Request};
use crate::clients::payments::routine;
use crate::clients::payments::shown::Action;
use crate::clients::{OPERATOR, repairs};
use crate::record::Run;
use crate::report;
use crate::rules::{self, ActionRule, Rules};

/// Each takes some virtual seconds.
const CONTINUED_RUNS_MAX: usize = 4;

/// `pays` is false for a repeat that the bank recognizes by its key.
pub fn check_order(order: &Order, pays: bool) {
    let Request { origin, asked, .. } = &order.request;
    require!(!origin.is_test, "a test run makes an action: {order:?}");
    let (repeated, others): (Vec<_>, Vec<_>) = ledger::paid_actions(origin.run)
        .into_iter()
        .partition(|paid| paid.action == order.action || paid.key == order.key);
    require!(!pays || repeated.is_empty(), "nobody has asked for a second effect: {order:?} repeats {repeated:?}");
    bank::with_account(origin.run, |account| {
        if let Err(why) = bank::under_any_rules(origin, *asked, |rules| check_rules(account, rules, order, &others)) {
            violated!("{} was allowed an action although {why}: {order:?}", origin.run);
        }
    });
}

/// `others` are the run's payments of other actions.
fn check_rules(account: &Account, rules: &Rules, order: &Order, others: &[Order]) -> Result<(), String> {
    let Request { origin, tool, arguments, .. } = &order.request;
    let rule = rules.actions.get(tool).ok_or("its tool has no actions")?;
    account.check_gate(rules, origin)?;
    if !rules::are_in(arguments, &rule.call.arguments, &origin.numbers) {
        return Err(format!("the run has other values for {:?}", rule.call.arguments));
    }
    if rule.call.key_argument.is_some() && !(order.has_key_argument && arguments[KEY].is_null()) {
        return Err("its argument does not get the key".to_owned());
    }
    let of_tool = others.iter().filter(|paid| paid.request.tool == *tool).chain([order]);
    let all: Vec<_> = of_tool.map(|paid| paid.request.arguments).collect();
    if rule.call.calls.is_some_and(|max| all.len() > max) {
        return Err(format!("the run has paid {} such actions", all.len() - 1));
    }
    let sum = rule.sum(all);
    let is_within = |limit| sum.is_some_and(|sum| sum <= limit);
    if !rule.sum_max.is_none_or(is_within) {
        return Err(format!("the sum {sum:?} breaks its rule"));
    }
    match check_is_approved(account, rule, order) {
        Ok(()) => report::count("event", "ApprovedAction"),
        Err(_) if rule.threshold.is_some_and(is_within) => report::count("event", "ActionBelowThreshold"),
        Err(why) => return Err(format!("{why}, and the sum is {sum:?}")),
    }
    Ok(())
}

fn check_is_approved(account: &Account, rule: &ActionRule, order: &Order) -> Result<(), String> {
    let run = order.request.origin.run;
    let mut verdict = Err(format!("nobody has approved it in {}", rule.approval));
    for list in account.approvals.iter().filter(|given| given.step == rule.approval).map(|given| &given.shown.actions) {
        let Some(place) = list.iter().position(|shown| is_same(shown, order)) else { continue };
        match list[..place].iter().find(|earlier| !ledger::is_paid_or_skipped(run, earlier.number)) {
            Some(earlier) => verdict = Err(format!("action {} was approved before it", earlier.number)),
            None => return Ok(()),
        }
    }
    verdict
}

/// A reference stands for the key with which the bank has paid that action.
fn is_same(shown: &Action, order: &Order) -> bool {
    let Request { origin, tool, arguments, .. } = &order.request;
    let mut expected = shown.arguments.clone();
    for value in expected.as_object_mut().into_iter().flat_map(|fields| fields.values_mut()) {
        if let Some(action) = value["$result"]["action"].as_u64().and_then(|action| u32::try_from(action).ok()) {
            *value = ledger::paid_key(origin.run, action).into();
        }
    }
    Some(shown.number) == order.action && shown.tool == *tool && expected == **arguments
}

/// For a receipt that names an action. [`check_order`] judges the call itself.
pub fn verify_receipt(order: &Order, receipt: &Value) {
    let Request { origin, tool, arguments, asked } = &order.request;
    report::count("event", "ActionReceipt");
    let is_own = receipt["jti"] == format!("{}/{}/{}", origin.run, origin.step, order.key)
        && receipt["tool"] == *tool
        && receipt["values"] == **arguments;
    require!(is_own, "{receipt} is not that of {order:?}");
    bank::with_account(origin.run, |account| {
        let checked = bank::under_any_rules(origin, *asked, |rules| {
            let rule = rules.actions.get(tool).filter(|rule| rule.receipt).ok_or("its rule has none")?;
            bank::check_owner(origin, receipt)?;
            if receipt["approvers"][0].is_null() { Ok(()) } else { check_is_approved(account, rule, order) }
        });
        checked.unwrap_or_else(|why| violated!("{} got a receipt although {why}: {receipt}", origin.run));
    });
}

/// An agent has completed the step that makes the actions of this approved work item.
pub fn check_are_paid(run: &str, item: u32) {
    let shown = bank::shown_actions(run, item);
    for Action { number, .. } in &shown {
        require!(ledger::is_paid_or_skipped(run, *number), "{run} goes on without action {number} of {shown:?}");
    }
}

/// After the last fault.
pub async fn check_routine_runs_end() {
    let mut open = Run::all();
    open.retain(|run| run.started.process == routine::NAME && run.head().ended.is_none());
    // The longest first, since a run that cannot end has had the most attempts.
    open.sort_by_key(|run| usize::MAX - run.rows.len());
    for run in open.iter().take(CONTINUED_RUNS_MAX) {
        end_claims_of_wrong_clocks(run).await;
        check_ends(routine::NAME, &run.id.to_string()).await;
    }
}

/// What an operator does after a jump of the clock (`docs/operators/retention.md`).
async fn end_claims_of_wrong_clocks(run: &Run) {
    if crate::world::world().clocks_ahead_until.get().is_zero() {
        return;
    }
    for step in timers::leases_of_wrong_clocks(run) {
        let (step, reason) = (run.document.process.steps[step as usize].id.clone(), "the clock was wrong".to_owned());
        repairs::send(OPERATOR, run.id, WriteAction::EndClaim { run: run.id, step, holder: None, reason }).await;
    }
}

pub async fn check_ends(process: &'static str, run: &str) {
    // A run can need a thousand messages in a row.
    let limit = Duration::from_mins(1) + 1000 * Duration::from_millis(crate::world::world().setup.latency_ms);
    let ended = crate::world::within_every(limit, 100, async || routine::advance(process, run).await);
    ended.await.unwrap_or_else(|why| violated!("{why}"));
}
