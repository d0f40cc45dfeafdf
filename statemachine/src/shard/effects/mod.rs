//! The ledger of a run's effects on other systems (`docs/contributors/adr/effects.md`).
//!
//! # Model
//!
//! An **effect** is one thing that a run does in another system, such as one payment. All calls with one idempotency key are attempts
//! at it. An **action** is an effect that is proposed first, and executed in a later step. A **direct call** is proposed and begun in
//! one entry. A payment by hand and the call of another cluster are attempts that no agent of this cluster has made.
//!
//! No row stores the [ledger]. It follows from the rows of actions ([`plan`]), of [`calls`] and of [`waivers`], and from the journal.
//! So no rework and no correction can reset it. Only this module knows the keys of those rows (`scripts/purity`).
//!
//! For example, the agent of `pay` asks for action 1. The ledger collects what it knows about that call as a [`candidate`], and
//! [`admit`](admit::admit) judges it without reading a store. The command then records the call, asks a person, or refuses.
//!
//! # Invariants
//!
//! 1. **Once.** An effect that may have happened gets another call only if a person has freed it, or if its tool takes a repeat.
//! 2. **Approved.** A call has what the present rules demand, and what each of its approvals has shown.
//! 3. **Explained.** While a run has an effect that its present proposals do not explain, a person sees it before the next one.
//! 4. **As shown.** An approval or an answer allows no more than its page said, and for no longer.
//! 5. **Distinct.** Two effects never share an idempotency key, a reservation or an intent record.
//! 6. **Prepared.** A call begins only when its counters have room for it, and no other cluster has an intent record for it.

pub(crate) mod admit;
mod call_state;
pub mod calls;
pub(crate) mod candidate;
pub mod comparison;
pub mod context;
pub mod demand;
pub(crate) mod earlier;
pub(crate) mod effect;
pub(crate) mod expiry;
pub mod foreign_intent;
pub mod identity;
pub mod intents;
pub(crate) mod judge;
pub(crate) mod ledger;
pub(crate) mod lineage;
pub(crate) mod new_call;
pub(crate) mod objection;
pub mod plan;
pub(crate) mod references;
pub(crate) mod repeats;
pub(crate) mod results;
pub(crate) mod seen;
mod sentences;
pub(crate) mod takeovers;
pub(crate) mod tiers;
pub(crate) mod waivers;

use quorate_proto::RunId;

use super::run::event::{Event, ToolEvent};
use super::storage::keys::{Key, Tag};
use crate::key_bytes::range;
use crate::store::{Fatal, Store};

pub(crate) fn event(step: u32, event: ToolEvent) -> Event {
    Event::Tool { step, event: Box::new(event) }
}

/// Deletes the rows about the calls and actions of a run that is deleted.
pub(crate) fn forget_run(store: &mut dyn Store, run: RunId) -> Result<(), Fatal> {
    let has_plan = store.get(Key::Plan { run }.writer().as_bytes())?.is_some();
    let of_plan = [Tag::Plan, Tag::Action, Tag::ActionNumber, Tag::PastCalls].into_iter().filter(|_| has_plan);
    for tag in of_plan.chain([Tag::CallSecrets, Tag::ToolCalls]) {
        for (key, _) in store.scan(range(tag.prefix().run(run), None), false, usize::MAX)? {
            store.delete(key);
        }
    }
    for key in [Key::CallBytes { run }, Key::Waivers { run }, Key::ActionContext { run }].map(|key| key.encode()) {
        if store.get(&key)?.is_some() {
            store.delete(key);
        }
    }
    Ok(())
}
