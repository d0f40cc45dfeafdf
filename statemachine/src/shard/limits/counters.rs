//! The counters that a shard keeps. Each has one row for every call that counts.
//!
//! A counter is found like a [business key](crate::shard::request_ids::run_keys). It begins only in the home of its *anchor*, a request
//! id that it uses for as long as it counts a call. If that home moves, the counter stays, and the new home points at it.

use std::collections::BTreeMap;

use agentprocess::hex;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::amount::Amount;
use quorate_proto::codec::Named;
use quorate_proto::limits::{
    CounterCommand, CounterId, CounterPlace, Fate, Full, Hold, LateUse, LimitUse, Reserve, UseId,
};
use quorate_proto::{Code, Outcome, Refusal, Reply, RunId, codec};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha512};

use crate::digest::key_after;
use crate::key_bytes::range;
use crate::shard::request_ids::homes;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::storage::rows::RequestRow;
use crate::store::{Fatal, Read, Store};

/// One entry deletes at most this many uses whose period is over.
const EXPIRED_MAX: usize = 256;
/// Reservations delete them in passing. Without any, they wait this long for an entry of their own.
const SWEEP_AFTER: Span = Span(3_600_000);
/// For the usage of a limit, a shard reads this many of its counters.
const COUNTERS_MAX: usize = 1000;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterRow {
    /// The sum of its uses.
    used: Amount,
    uses: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UseRow {
    amount: Amount,
    run: RunId,
    /// When it was last reserved.
    pub(super) at: Timestamp,
    until: Option<Timestamp>,
}

/// Homes store it, so the result must never change. It is longer than the request ids of clients.
pub fn anchor(counter: &CounterId) -> String {
    format!("limit {}", hex(&Sha512::digest(counter_key(counter).encode())))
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

pub(crate) fn apply(store: &mut dyn Store, at: Timestamp, command: &CounterCommand) -> Result<Outcome, Fatal> {
    let expired = expired(store, at)?;
    for (_, id) in &expired {
        remove(store, id)?;
    }
    match command {
        CounterCommand::Reserve(wanted) => reserve(store, at, wanted, expired.len() < EXPIRED_MAX),
        CounterCommand::Resolve(fates) => {
            for (id, hold, fate) in fates {
                let key = Key::CounterHold { id: id.clone() };
                if read::row::<Hold>(store, &key)? != Some(*hold) {
                    continue;
                }
                match fate {
                    Fate::Open => {}
                    Fate::Counts => store.delete(key.encode()),
                    Fate::NotMade => remove(store, id)?,
                }
            }
            Ok(Ok(Reply::Done))
        }
        CounterCommand::Count(Named(late)) => count(store, at, late),
        CounterCommand::Counted(ids) => {
            for id in ids {
                store.delete(Key::LateUse { id: id.clone() }.encode());
            }
            Ok(Ok(Reply::Done))
        }
    }
}

fn has_moved(store: &dyn Read, counter: &CounterId) -> Result<bool, Fatal> {
    let CounterPlace { is_here, later_home, .. } = place(store, counter)?;
    Ok(!is_here && later_home.is_some())
}

fn moved() -> Refusal {
    Refusal::new(Code::Retry, "The counter has moved to another shard.")
}

/// The use is final. So this also ends its reservation, whose fate may be on its way.
fn count(store: &mut dyn Store, now: Timestamp, late: &LateUse) -> Result<Outcome, Fatal> {
    let LateUse { id, run, amount, at, per } = late;
    if has_moved(store, &id.counter)? {
        return Ok(Err(moved()));
    }
    let until = per.map(|per| at.plus(per));
    if store.get(&Key::CounterUse { id: id.clone() }.encode())?.is_some() {
        store.delete(Key::CounterHold { id: id.clone() }.encode());
    } else if until.is_none_or(|until| now < until) {
        put(store, id, UseRow { amount: *amount, run: *run, at: *at, until })?;
    }
    Ok(Ok(Reply::Done))
}

/// `is_exact`: no use is left whose period is over. The proposer has seen that no earlier home has the counter.
fn reserve(store: &mut dyn Store, at: Timestamp, wanted: &Reserve, is_exact: bool) -> Result<Outcome, Fatal> {
    let Reserve { id, hold, amount, at_most, per } = wanted;
    let counter = read::row::<CounterRow>(store, &counter_key(&id.counter))?;
    if counter.is_none() && has_moved(store, &id.counter)? {
        return Ok(Err(moved()));
    }
    let used = counter.unwrap_or_default().used;
    let own = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
    let is_repeat = own.is_some_and(|own| own.amount >= *amount);
    let others = used.minus(own.map(|own| own.amount).unwrap_or_default());
    let fits = |total: Amount| at_most.is_none_or(|max| total <= max);
    if !is_repeat && !others.checked_add(*amount).is_some_and(fits) {
        if !is_exact {
            return Ok(Err(Refusal::new(Code::Retry, "The counter still has calls of an earlier period.")));
        }
        let other = store.scan(range(Tag::CounterUse.prefix().part(&id.counter), None), false, 1)?.pop();
        let other = other.map(|(_, row)| codec::decode::<UseRow>(&row)).transpose()?;
        return Ok(Ok(Reply::CounterFull(Full { used: others, other: other.map(|row| (row.run, row.at)) })));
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
    put(store, id, UseRow { amount, run: hold.run, at, until: per.map(|per| at.plus(per)) })?;
    Ok(Ok(Reply::Done))
}

/// Adds a use, or replaces it.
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
fn expired(store: &dyn Read, at: Timestamp) -> Result<Vec<(Timestamp, UseId)>, Fatal> {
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

pub(super) fn usage(
    store: &dyn Read,
    at: Timestamp,
    org: &str,
    process: &str,
    limits: &[String],
) -> Result<Vec<LimitUse>, Fatal> {
    let mut over = BTreeMap::<CounterId, Vec<Amount>>::new();
    for (_, id) in expired(store, at)? {
        let row = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
        over.entry(id.counter).or_default().extend(row.map(|row| row.amount));
    }
    let mut found = BTreeMap::<(&String, String), LimitUse>::new();
    for limit in limits {
        let rows =
            store.scan(range(Tag::Counter.prefix().text(org).text(process).text(limit), None), false, COUNTERS_MAX)?;
        for (key, row) in &rows {
            let Some(Key::Counter { counter }) = Key::decode(key) else { continue };
            let (row, over): (CounterRow, _) = (codec::decode(row)?, over.remove(&counter).unwrap_or_default());
            let empty = LimitUse { limit: limit.clone(), currency: counter.currency.clone(), ..LimitUse::default() };
            let sum = found.entry((limit, counter.currency)).or_insert(empty);
            sum.counters += u64::from(row.uses > over.len() as u64);
            sum.highest = sum.highest.max(over.into_iter().fold(row.used, Amount::minus));
            sum.has_more = rows.len() == COUNTERS_MAX;
        }
    }
    Ok(found.into_values().collect())
}
