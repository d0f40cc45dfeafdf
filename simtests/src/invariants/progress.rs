//! There is no dead end: with room in the limits and willing people, agents pay each invoice that is still wanted.

use serde_json::Value;

use crate::rare::{self, RareState};
use crate::swarm::bank::{Bank, Case, EntryKind};
use crate::swarm::order::Order;
use crate::swarm::page::Page;
use crate::swarm::policy::PAY;

/// After an agent has completed the payment of a run.
pub fn check_is_done(bank: &Bank, case: usize) {
    let run = &bank.cases[case].run;
    // After the skip of a call, a person may return the step. A restore can record a call that the bank never got.
    let has_call = bank.entries_of(case).any(|entry| entry.kind != EntryKind::Skip)
        || run.orders.iter().any(|order| bank.misreported.contains(&order.invoice));
    let has_routes = !bank.policy.routes_after_payment().is_empty();
    require!(has_call || has_routes, "{:?} ends as done without any payment", run.id);
    for order in &run.orders {
        let mut entries = bank.entries_of(case).filter(|entry| entry.order.invoice == order.invoice && !entry.is_lost);
        let is_done = entries.any(|entry| entry.kind != EntryKind::Completion && !entry.is_denied);
        require!(is_done, "{:?} goes on without {order:?}", run.id);
    }
}

/// Whether a payment can only fail, since it must not end as done without any action.
pub fn has_nothing_left(bank: &Bank, case: usize, page: &Page) -> bool {
    let is_skipped = |order: &Order| {
        bank.entries_of(case).any(|entry| entry.kind == EntryKind::Skip && entry.order == *order && !entry.is_lost)
    };
    // An order whose reference has no value cannot be made either.
    let is_impossible = |order: &Order| order.link.is_reference() && page.asks("missing_result");
    page.step() == PAY && bank.cases[case].run.orders.iter().all(|order| is_skipped(order) || is_impossible(order))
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
