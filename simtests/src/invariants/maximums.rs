//! No run pays more than the maximum of its rule. A call that did not happen takes none of that room.
//!
//! For example, the rule has `calls: 1`, and the bank is down. A person completes the step, and a review sends the run back. If the
//! server then refuses a proposal with another account, the seed fails.

use crate::report;
use crate::swarm::bank::{Bank, Entry, EntryKind};
use crate::swarm::order::Order;
use crate::swarm::way::{Method, Way};

/// Before the bank books a call.
pub fn check_call(bank: &Bank, call: &Entry) {
    let Some(maximum) = bank.policy.maximum else { return };
    let mut paid = vec![&call.order];
    for earlier in recorded_calls(bank, call.case, call.way).filter(|entry| entry.counts()) {
        paid.extend((!paid.contains(&&earlier.order)).then_some(&earlier.order));
    }
    require!(maximum.allows(&paid), "{} pays more than {maximum:?}: {paid:?}", call.run);
}

/// For a list that the server has refused because of a maximum.
pub fn check_refusal(bank: &Bank, case: usize, way: Way, orders: &[Order]) {
    let run = bank.cases[case].run.id;
    let Some(maximum) = bank.policy.maximum else { violated!("{run:?} has no maximum, but refuses {orders:?}") };
    // The previous feature level counts each call. A restore also records calls that the bank never got.
    if bank.cases[case].has_old_start || bank.cases[case].has_lost_moves || bank.cases[case].has_restored_intents {
        return;
    }
    // An equal order with a reference can be another action.
    let is_listed = |order: &Order| orders.contains(order) && !order.link.is_reference();
    let counted = Method::OF_ACTIONS.map(|method| {
        let earlier = recorded_calls(bank, case, way.for_method(method));
        let earlier = earlier.filter(|entry| !entry.is_denied && !is_listed(&entry.order)).map(|entry| &entry.order);
        earlier.chain(orders.iter().filter(|order| order.method == method)).collect::<Vec<_>>()
    });
    let is_full = counted.iter().any(|of_rule| !maximum.allows(of_rule));
    require!(is_full, "{run:?} refuses {orders:?}, although {maximum:?} allows {counted:?}");
    report::count("event", "FullMaximum");
}

/// Each rule has its own maximum.
fn recorded_calls(bank: &Bank, case: usize, way: Way) -> impl Iterator<Item = &Entry> {
    bank.entries_of(case).filter(move |entry| entry.way == way && (entry.is_call() || entry.kind == EntryKind::ByHand))
}
