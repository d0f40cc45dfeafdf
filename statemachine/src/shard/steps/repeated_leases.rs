//! Steps whose lease ends again and again, for example because they crash their agent (LEASE-REPEATED).
//!
//! The count is that of the step's row in [`super::stuck`]. Such a step is paused. Before
//! [`PAUSES_AFTER_LEASES`](crate::replay::PAUSES_AFTER_LEASES), it was *deferred*: `get_work` lists it only if no other work is ready.

use agentprocess::StepIndex;
use agentprocess::json::Object;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::codec;

use super::stuck::{Failures, failures_key};
use crate::replay;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, position};
use crate::shard::run::journal::Journal;
use crate::shard::run::notices::Receivers;
use crate::shard::storage::keys::Key;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// The default of the setting `repeated_leases`.
pub const LIMIT_DEFAULT: u32 = 3;
/// The kind of the notification and of the notice for operators.
pub const KIND: &str = "lease_repeated";
/// How long a step is left out when its count reaches the limit. Each further lease that ends doubles the time.
const FIRST_DELAY: Span = Span(10 * 60_000);
const DELAY_MAX: Span = Span(4 * 3_600_000);
/// A step is no longer deferred once its run has changed this often.
const ROWS_MAX: usize = 64;

/// Returns the number of ended leases from which the rules apply.
pub(crate) fn limit(store: &dyn Read) -> Result<u32, Fatal> {
    Ok(read::row(store, &Key::LeaseLimit)?.unwrap_or(LIMIT_DEFAULT))
}

pub(crate) fn store_limit(store: &dyn Read, new: u32, writes: &mut WriteBatch) -> Result<(), Fatal> {
    if limit(store)? != new {
        writes.put(&Key::LeaseLimit, codec::encode(&new));
    }
    Ok(())
}

/// How many leases of a step have ended in a row.
pub(crate) fn count(store: &dyn Read, head: &Head, step: StepIndex) -> Result<u32, Fatal> {
    let Some(state) = head.steps.get(step).filter(|_| head.claims > 0) else { return Ok(0) };
    let failures: Option<Failures> = read::row(store, &failures_key(head, (position(step)?, state)))?;
    Ok(failures.map_or(0, |failures| failures.leases_ended))
}

/// Whether a person returns the step to the agents. That ends the series.
pub(crate) fn restarts_count(store: &dyn Read, events: &[Event], position: u32) -> Result<bool, Fatal> {
    Ok(events.iter().any(|event| matches!(event, Event::Returned { step, .. } if *step == position))
        && replay::REPEATED_LEASES.applies(store)?)
}

/// Ends a lease whose time is over. Operators are told when the count reaches the limit, and each time that it has doubled.
pub(crate) fn end_lease(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    change.emit(Event::LeaseEnded { step: position(step)? })?;
    if !replay::REPEATED_LEASES.applies(change.store)? || crate::shard::tools::after_claim(change, step)? {
        return Ok(());
    }
    let (ended, limit) = (count(change.store, &change.head, step)?.saturating_add(1), limit(change.store)?.max(1));
    if let Some(beyond) = ended.checked_sub(limit)
        && replay::PAUSES_AFTER_LEASES.applies(change.store)?
    {
        change.emit(Event::Paused { step: position(step)?, until: change.at.plus(delay(beyond)) })?;
    }
    if ended.is_multiple_of(limit) && (ended / limit).is_power_of_two() {
        let operators = Receivers::default().and_group(change.version()?.operators);
        let mut details = Object::new();
        details.set("leasesEnded", u64::from(ended));
        change.notify(KIND, step, operators.clone(), details);
        change.queue_notice(KIND, step, operators);
    }
    Ok(())
}

/// Whether `get_work` leaves a ready step out while other work is ready.
pub(crate) fn is_deferred(store: &dyn Read, head: &Head, step: StepIndex, at: Timestamp) -> Result<bool, Fatal> {
    let ended = count(store, head, step)?;
    if ended == 0 || !replay::REPEATED_LEASES.applies(store)? {
        return Ok(false);
    }
    let Some(beyond) = ended.checked_sub(limit(store)?) else { return Ok(false) };
    let (delay, journal) = (delay(beyond), Journal::new(store, head.run));
    let position = position(step)?;
    let lease_ended = Event::LeaseEnded { step: position };
    for revision in (1..=head.revision).rev().take(ROWS_MAX) {
        let row = journal.row(revision)?;
        if row.at.plus(delay) <= at {
            break;
        }
        if row.events.contains(&lease_ended) {
            // A step that was paused and is listed nevertheless has been claimed and given back since.
            return Ok(!row
                .events
                .iter()
                .any(|event| matches!(event, Event::Paused { step, .. } if *step == position)));
        }
    }
    Ok(false)
}

pub fn delay(beyond_limit: u32) -> Span {
    Span(FIRST_DELAY.0.saturating_mul(2u64.saturating_pow(beyond_limit)).min(DELAY_MAX.0))
}
