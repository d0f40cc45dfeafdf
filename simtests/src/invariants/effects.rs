//! No run pays an invoice twice, or against a person's decision, unless a question has warned somebody of that.
//!
//! The bank knows an invoice by its true number. For example, a person pays invoice 7 by hand, and after a rework the agent words it
//! differently. If that call begins without a question, the seed fails. Between two runs, only a limit compares invoices.
//!
//! A list can have two instalments of one invoice. Those are two effects, although the bank gets equal arguments.

use crate::swarm::bank::{Bank, Entry, EntryKind};

/// Two effects never share an idempotency key. A bank that honours the key would pay only the first one.
pub fn check_key(bank: &Bank, call: &Entry) {
    for earlier in bank.entries.iter().filter(|earlier| earlier.key == call.key) {
        // A restored cluster can number equal calls in another way.
        let is_same_order = if earlier.is_lost {
            earlier.order.resolved() == call.order.resolved()
        } else {
            earlier.order == call.order
        };
        let is_retry = earlier.run == call.run && earlier.way == call.way && is_same_order;
        require!(is_retry, "two effects have one idempotency key: {call:?} follows {earlier:?}");
    }
}

/// Before the bank books a call.
pub fn check_call(bank: &Bank, call: &Entry) {
    let run = &bank.cases[call.case].run;
    require!(!run.is_stopped, "{} is cancelled or has failed, and pays {:?}", call.run, call.order);
    require!(!run.waits_for_owner, "{} pays {:?} after a restore, and no owner has confirmed it", call.run, call.order);
    let same_invoice = bank.entries_of(call.case).filter(|earlier| earlier.order.invoice == call.order.invoice);
    for earlier in same_invoice.filter(|earlier| earlier.is_paid || earlier.kind == EntryKind::Skip) {
        let is_listed_too = earlier.order.is_other_instalment(&call.order) && run.orders.contains(&earlier.order);
        require!(
            earlier.is_shown || is_listed_too,
            "{} pays an invoice unasked after {:?} (lost: {}, same arguments: {}): {call:?} follows {earlier:?}",
            call.run,
            earlier.kind,
            earlier.is_lost,
            earlier.order == call.order
        );
    }
}
