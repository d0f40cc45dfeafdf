//! There is no dead end: with room in the limits and willing people, agents pay each invoice that is still wanted.

use serde_json::Value;

use crate::rare::{self, RareState};
use crate::swarm::bank::{Bank, Case, EntryKind};
use crate::swarm::order::Order;
use crate::swarm::page::Page;
use crate::swarm::policy::PAY;
use crate::swarm::way::Method;

/// After an agent has completed the step of this method.
pub fn check_is_done(bank: &Bank, case: usize, method: Method) {
    let run = &bank.cases[case].run;
    let orders = run.orders_by(method);
    // After the skip of a call, a person may return the step. A restore can record a call that the bank never got.
    let has_call = bank.entries_of(case).any(|entry| entry.kind != EntryKind::Skip)
        || orders.iter().any(|order| bank.misreported.contains(&order.invoice));
    let has_routes = bank.policy.last_payment() == PAY && !bank.policy.routes_after_payment().is_empty();
    require!(has_call || has_routes || orders.is_empty(), "{:?} ends as done without any payment", run.id);
    for order in orders {
        let mut entries = bank.entries_of(case).filter(|entry| entry.order.invoice == order.invoice && !entry.is_lost);
        let is_done = entries.any(|entry| entry.kind != EntryKind::Completion && !entry.is_denied);
        require!(is_done, "{:?} goes on without {order:?}", run.id);
    }
}

/// For a direct call that has got the result of an earlier one. That one had the same values.
pub fn check_recorded_result(bank: &Bank, case: usize, order: &Order) {
    let is_made = bank.entries_of(case).any(|entry| entry.is_call() && entry.order == *order && !entry.is_denied);
    require!(is_made, "{:?} takes {order:?} for done", bank.cases[case].run.id);
}

/// Whether a payment can only fail, since it must not end as done without any action.
pub fn has_nothing_left(bank: &Bank, case: usize, page: &Page) -> bool {
    let is_skipped = |order: &Order| {
        bank.entries_of(case).any(|entry| entry.kind == EntryKind::Skip && entry.order == *order && !entry.is_lost)
    };
    // An order whose reference has no value cannot be made either.
    let is_impossible = |order: &Order| order.link.is_reference() && page.asks("missing_result");
    let Some(method) = page.method() else { return false };
    bank.cases[case].run.orders_by(method).into_iter().all(|order| is_skipped(order) || is_impossible(order))
}

/// For a run that willing people have not brought to its end. `note` is that of its open question.
pub fn report_dead_end(case: &Case, note: &str) {
    violated!("{:?} does not end, and asks {note:?}: {case:?}", case.run.id);
}

/// For the view of a run in which the work of an agent was refused. Only the end of the run takes a step from its holder.
pub fn check_lost_work(view: Option<&Value>) {
    require!(view.is_some_and(|view| !view["run"]["ended"].is_null()), "an answer has ended a claim in {view:?}");
}

/// An agent that has lost the answer to its claim gets the same one again, whatever has happened since.
pub fn check_repeated_claim(first: &Value, again: Result<&Value, &Value>) {
    require!(again == Ok(first), "a claim is answered with {first}, and then with {again:?}");
}

/// For the answer to a call that an agent has asked for during a pause.
pub fn check_is_paused(run: &str, answer: Result<&Value, &Value>) {
    require!(answer.is_err(), "{run} gets {answer:?} although writes are paused");
}

pub async fn check_is_woken(run: &str, is_listed: impl AsyncFn() -> bool) {
    eventually!(async || is_listed().await.then_some(()).ok_or_else(|| format!("{run} is not listed after the pause")));
    rare::reach(RareState::CallAfterResume);
}
