//! After a restore, people learn what the bank has really got.
//!
//! For example, an approver corrects 900 to 800, the bank pays that, and a restore loses both. If a page then asks whether a call of
//! 900 has happened, the seed fails. So it does if the invoice is paid again before a page has shown the values or the key of the lost
//! call, or has said that it was corrected.
//!
//! The previous feature level announces a corrected call under the agent's values, so its runs are left out.

use quorate_model::admin::RecordedCall;

use crate::report;
use crate::swarm::bank::{Bank, Entry};
use crate::swarm::order::Link;
use crate::swarm::page::{Page, order_in};

const SAYS_CORRECTED: &str = "An approver had corrected it";

/// Checks the calls of other clusters on a page, and notes the lost calls that it describes.
pub async fn check_page(bank: &mut Bank, case: usize, page: &Page) {
    if !bank.cases[case].has_lost_moves || bank.cases[case].has_old_start {
        return;
    }
    let mut shown = if page.asks("unknown_call") { page.orders() } else { Vec::new() };
    if page.asks("passed_over_action") {
        shown.extend(page.earlier_orders());
    }
    for call in page.calls().await.iter().filter(|call| call.foreign_intent_at.is_some()) {
        check_intent_recorded(bank, case, call);
        shown.push(order_in(call));
    }
    for lost in bank.entries.iter_mut().filter(|entry| entry.case == case && entry.is_lost) {
        let has_values = shown.iter().any(|order| order.resolved() == lost.order.resolved());
        let has_key = lost.key.is_some_and(|key| page.note().contains(key));
        lost.is_described |= has_values || has_key || page.note().contains(SAYS_CORRECTED);
    }
}

fn check_intent_recorded(bank: &Bank, case: usize, call: &RecordedCall) {
    let order = order_in(call);
    // A restore also records an action that needs a lost result, although it can find no intent record of it.
    if order.link.is_reference() {
        return;
    }
    let was_requested = bank.cases[case].requested.iter().any(|requested| requested.resolved() == order);
    require!(was_requested, "{} asks about a lost call with {order:?}, which no agent has tried to make", call.run);
    let is_same = |lost: &&Entry| {
        let is_of_step = lost.run == call.run && lost.step() == call.step && lost.way.tool == call.tool;
        is_of_step && lost.order == order && order.link == Link::None
    };
    if let Some(key) = bank.entries_of(case).filter(is_same).find_map(|lost| lost.key) {
        require!(key == call.key, "{} shows the key {} for {order:?}, but the bank has got {key}", call.run, call.key);
    }
}

/// Before the bank books a call.
pub fn check_call(bank: &Bank, call: &Entry) {
    let case = &bank.cases[call.case];
    let is_lost_correction = |entry: &&Entry| entry.is_lost && entry.is_call() && entry.is_paid && entry.is_corrected;
    for lost in bank.entries_of(call.case).filter(is_lost_correction) {
        if case.can_become(call.order.invoice, lost.order.invoice) && !case.has_old_start {
            require!(lost.is_described, "{} pays {:?}, and no page has described {lost:?}", call.run, call.order);
            report::count("event", "LostCorrection");
        }
    }
}
