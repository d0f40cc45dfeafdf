//! The counters that a shard keeps. Each has one row for every call that counts.
//!
//! A counter is found like a [business key](crate::shard::request_ids::run_keys). It begins only in the home of its *anchor*, a request
//! id that it uses for as long as it counts a call. If that home moves, the counter stays, and the new home points at it.

use agentprocess::time::{Span, Timestamp};
use quorate_proto::amount::Amount;
use quorate_proto::limits::{CounterId, CounterPlace, Fate, Full, Hold, LateUse, Reserve, UseId};
use quorate_proto::recount::EarlierUse;
use quorate_proto::{Code, Outcome, Refusal, Reply, RunId, codec};
use serde::{Deserialize, Serialize};

use crate::digest::key_after;
use crate::key_bytes::range;
use crate::replay;
use crate::shard::effects::demand::anchor;
use crate::shard::request_ids::homes;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Read, Store};

/// One entry deletes at most this many uses whose period is over.
const EXPIRED_MAX: usize = 256;
/// How long expired uses wait for an entry that deletes them. Usually reservations delete them in passing.
const SWEEP_AFTER: Span = Span(3_600_000);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterRow {
    /// The sum of its uses.
    pub(super) used: Amount,
    pub(super) uses: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseRow {
    pub(super) amount: Amount,
    run: RunId,
    /// When it was last reserved.
    pub(super) at: Timestamp,
    until: Option<Timestamp>,
}

fn counter_key(counter: &CounterId) -> Key {
    Key::Counter { counter: counter.clone() }
}

pub(super) fn place(store: &dyn Read, counter: &CounterId) -> Result<CounterPlace, Fatal> {
    let anchor = anchor(counter);
    let earlier_home = match read::request(store, &counter.org, &anchor)? {
        Some(RequestRow::Reserved { reservation, .. }) => Some(reservation.target),
        Some(RequestRow::Recorded { .. }) | None => None,
    };
    Ok(CounterPlace {
        is_here: store.get(&counter_key(counter).encode())?.is_some(),
        earlier_home,
        later_home: homes::other_home(store, (&counter.org, &anchor))?,
    })
}

/// Deletes some uses whose period is over. Returns whether none is left.
pub(super) fn sweep(store: &mut dyn Store, at: Timestamp) -> Result<bool, Fatal> {
    let expired = expired(store, at)?;
    for (_, id) in &expired {
        remove(store, id)?;
    }
    Ok(expired.len() < EXPIRED_MAX)
}

pub(super) fn resolve(store: &mut dyn Store, fates: &[(UseId, Hold, Fate)]) -> Result<Outcome, Fatal> {
    for (id, hold, fate) in fates {
        let key = Key::CounterHold { id: id.clone() };
        if read::row::<Hold>(store, &key)? != Some(*hold) {
            continue;
        }
        match fate {
            Fate::Open => {}
            Fate::Counts => store.delete(key.encode()),
            Fate::NotExecuted => remove(store, id)?,
        }
    }
    Ok(Ok(Reply::Done))
}

fn has_moved(store: &dyn Read, counter: &CounterId) -> Result<bool, Fatal> {
    let CounterPlace { is_here, later_home, .. } = place(store, counter)?;
    Ok(!is_here && later_home.is_some())
}

fn moved() -> Refusal {
    Refusal::new(Code::Retry, "The counter has moved to another shard.")
}

/// The use is final. So this also ends its reservation, whose fate may be on its way.
pub(super) fn count(store: &mut dyn Store, now: Timestamp, late: &LateUse) -> Result<Outcome, Fatal> {
    let LateUse { id, run, amount, at, per } = late;
    if has_moved(store, &id.counter)? {
        return Ok(Err(moved()));
    }
    let until = per.map(|per| at.plus(per));
    let known = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
    if known.is_some() {
        store.delete(Key::CounterHold { id: id.clone() }.encode());
    }
    // After a rework, a person can complete the step a second time. She may have made the action only then.
    let restarts = replay::USE_RESTARTS.applies(store)?;
    if known.is_none_or(|known| restarts && known.at < *at) && until.is_none_or(|until| now < until) {
        put(store, id, UseRow { amount: *amount, run: *run, at: *at, until })?;
    }
    Ok(Ok(Reply::Done))
}

/// Gives each use the amount and the period that it has under the present rules.
pub(super) fn take_in(store: &mut dyn Store, now: Timestamp, uses: &[EarlierUse]) -> Result<Outcome, Fatal> {
    for EarlierUse { call: LateUse { id, run, amount, at, per }, hold } in uses {
        if has_moved(store, &id.counter)? {
            return Ok(Err(moved()));
        }
        let known = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
        // The tries of a call are one use, which counts from the last of them.
        let at = known.map_or(*at, |known| known.at.max(*at));
        let until = per.map(|per| at.plus(per));
        if *amount != Amount::default() && until.is_none_or(|until| now < until) {
            put(store, id, UseRow { amount: *amount, run: *run, at, until })?;
            let hold_key = Key::CounterHold { id: id.clone() }.encode();
            match hold {
                None => store.delete(hold_key),
                Some(hold) if known.is_none() => store.put(hold_key, codec::encode(hold)),
                Some(_) => {}
            }
        } else if known.is_some() {
            remove(store, id)?;
        }
    }
    Ok(Ok(Reply::Done))
}

/// `is_exact`: no use is left whose period is over. The proposer has seen that no earlier home has the counter.
pub(super) fn reserve(
    store: &mut dyn Store,
    at: Timestamp,
    wanted: &Reserve,
    is_exact: bool,
) -> Result<Outcome, Fatal> {
    let Reserve { id, hold, amount, at_most, per } = wanted;
    let counter = read::row::<CounterRow>(store, &counter_key(&id.counter))?;
    if counter.is_none() && has_moved(store, &id.counter)? {
        return Ok(Err(moved()));
    }
    let used = counter.unwrap_or_default().used;
    let own = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
    let is_repeat = own.is_some_and(|own| own.amount >= *amount);
    let others = used.minus(own.map_or_default(|own| own.amount));
    let fits = |total: Amount| at_most.is_none_or(|max| total <= max);
    if !is_repeat && !others.checked_add(*amount).is_some_and(fits) {
        if !is_exact {
            return Ok(Err(Refusal::new(Code::Retry, "The counter still has calls of an earlier period.")));
        }
        return Ok(Ok(Reply::CounterFull(Full { used: others, other: any_use(store, &id.counter)? })));
    }
    let hold_key = Key::CounterHold { id: id.clone() };
    // A late copy must neither open a reservation that is resolved, nor give it back to a claim that has ended.
    let is_latest = match read::row::<Hold>(store, &hold_key)? {
        Some(known) => known.claim < hold.claim,
        None => own.is_none(),
    };
    if is_latest {
        store.put(hold_key.encode(), codec::encode(hold));
    }
    let amount = own.map_or(*amount, |own| own.amount.max(*amount));
    let mut until = per.map(|per| at.plus(per));
    // Nor may it shorten the period that the use has got from newer rules.
    if let Some(own) = own
        && replay::RECOUNTS.applies(store)?
    {
        until = until.zip(own.until).map(|(new, known)| new.max(known));
    }
    put(store, id, UseRow { amount, run: hold.run, at, until })?;
    Ok(Ok(Reply::Done))
}

/// The run and the time of one call in a counter.
pub(super) fn any_use(store: &dyn Read, counter: &CounterId) -> Result<Option<(RunId, Timestamp)>, Fatal> {
    let first = store.scan(range(Tag::CounterUse.prefix().part(counter), None), false, 1)?.pop();
    Ok(first.map(|(_, row)| codec::decode::<UseRow>(&row)).transpose()?.map(|row| (row.run, row.at)))
}

pub(super) fn put(store: &mut dyn Store, id: &UseId, new: UseRow) -> Result<(), Fatal> {
    let mut counter = read::row::<CounterRow>(store, &counter_key(&id.counter))?.unwrap_or_default();
    if counter.uses == 0 {
        // This replaces a pointer to an earlier home.
        let record = RequestRow::Recorded { fingerprint: [0; 32], reply: Reply::Done };
        store.put(anchor_key(&id.counter).encode(), codec::encode(&record));
    }
    take_out(store, id, &mut counter)?;
    // Only a restore, which joins two states, can exceed the largest amount. That counter is full anyway.
    let added = counter.used.checked_add(new.amount).map(|used| (used, new));
    let (used, new) = added.unwrap_or((counter.used, UseRow { amount: Amount::default(), ..new }));
    store.put(counter_key(&id.counter).encode(), codec::encode(&CounterRow { used, uses: counter.uses + 1 }));
    store.put(Key::CounterUse { id: id.clone() }.encode(), codec::encode(&new));
    if let Some(until) = new.until {
        store.put(Key::CounterExpiry { until, id: id.clone() }.encode(), Vec::new());
    }
    Ok(())
}

/// Deletes a use, and with the last one its counter.
pub(super) fn remove(store: &mut dyn Store, id: &UseId) -> Result<(), Fatal> {
    let key = counter_key(&id.counter);
    let mut counter: CounterRow = read::row(store, &key)?.ok_or_else(|| Fatal("a use without a counter".to_owned()))?;
    take_out(store, id, &mut counter)?;
    store.delete(Key::CounterHold { id: id.clone() }.encode());
    if counter.uses > 0 {
        store.put(key.encode(), codec::encode(&counter));
        return Ok(());
    }
    debug_assert_eq!(counter.used, Amount::default(), "a counter differs from its uses");
    let anchor = anchor(&id.counter);
    if homes::other_home(store, (&id.counter.org, &anchor))?.is_some() {
        homes::forget(store, (&id.counter.org, &anchor))?;
    }
    store.delete(key.encode());
    store.delete(anchor_key(&id.counter).encode());
    Ok(())
}

fn take_out(store: &mut dyn Store, id: &UseId, counter: &mut CounterRow) -> Result<(), Fatal> {
    let key = Key::CounterUse { id: id.clone() };
    let Some(old) = read::row::<UseRow>(store, &key)? else { return Ok(()) };
    *counter = CounterRow { used: counter.used.minus(old.amount), uses: counter.uses - 1 };
    store.delete(key.encode());
    if let Some(until) = old.until {
        store.delete(Key::CounterExpiry { until, id: id.clone() }.encode());
    }
    Ok(())
}

fn anchor_key(counter: &CounterId) -> Key {
    Key::Request { org: counter.org.clone(), id: anchor(counter) }
}

/// The first uses whose period is over, each with its end.
pub(super) fn expired(store: &dyn Read, at: Timestamp) -> Result<Vec<(Timestamp, UseId)>, Fatal> {
    let keys = Tag::CounterExpiry.all().start..Tag::CounterExpiry.prefix().instant(at.plus(Span(1))).done();
    let decode = |(key, _): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::CounterExpiry { until, id }) => Ok((until, id)),
        Some(_) | None => Err(Fatal("the end of a use without a key of one".to_owned())),
    };
    store.scan(keys, false, EXPIRED_MAX)?.into_iter().map(decode).collect()
}

/// Whether the uses whose period is over are worth a log entry.
pub fn needs_sweep(store: &dyn Read, at: Timestamp) -> Result<bool, Fatal> {
    let expired = expired(store, at)?;
    Ok(expired.len() == EXPIRED_MAX || expired.first().is_some_and(|(until, _)| until.plus(SWEEP_AFTER) <= at))
}

/// The reservations after `after` whose fate is not known here.
pub fn pending(store: &dyn Read, after: Option<&UseId>, limit: usize) -> Result<Vec<(UseId, Hold)>, Fatal> {
    let mut keys = Tag::CounterHold.all();
    if let Some(id) = after {
        keys.start = key_after(&Key::CounterHold { id: id.clone() }.encode());
    }
    let decode = |(key, row): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::CounterHold { id }) => Ok((id, codec::decode(&row)?)),
        Some(_) | None => Err(Fatal("a reservation without a key of one".to_owned())),
    };
    store.scan(keys, false, limit)?.into_iter().map(decode).collect()
}
