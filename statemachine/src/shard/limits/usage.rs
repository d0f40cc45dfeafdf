//! Reads how much the counters of a shard hold.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::amount::Amount;
use quorate_proto::codec;
use quorate_proto::limits::{CounterId, Full, LimitUse, limit_name};

use super::counters::{CounterRow, UseRow, any_use, expired};
use crate::key_bytes::range;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Maximum number of counters that a shard reads for the usage of a limit.
const COUNTERS_MAX: usize = 1000;

/// `limits` are [names of counters](quorate_proto::limits::Limit::counter_name).
pub(super) fn of_limits(
    store: &dyn Read,
    at: Timestamp,
    org: &str,
    process: &str,
    limits: &[String],
) -> Result<Vec<LimitUse>, Fatal> {
    let mut over = expired_amounts(store, at)?;
    let mut found = BTreeMap::<(&String, String), LimitUse>::new();
    for limit in limits {
        let rows =
            store.scan(range(Tag::Counter.prefix().text(org).text(process).text(limit), None), false, COUNTERS_MAX)?;
        for (key, row) in &rows {
            let Some(Key::Counter { counter }) = Key::decode(key) else { continue };
            let (row, over): (CounterRow, _) = (codec::decode(row)?, over.remove(&counter).unwrap_or_default());
            let empty = LimitUse {
                limit: limit_name(limit).to_owned(),
                currency: counter.currency.clone(),
                ..LimitUse::default()
            };
            let sum = found.entry((limit, counter.currency)).or_insert(empty);
            sum.counters += u64::from(row.uses > over.len() as u64);
            sum.highest = sum.highest.max(over.into_iter().fold(row.used, Amount::minus));
            sum.has_more = rows.len() == COUNTERS_MAX;
        }
    }
    Ok(found.into_values().collect())
}

/// Leaves out the counters that this shard does not have.
pub(super) fn of_counters(
    store: &dyn Read,
    at: Timestamp,
    wanted: &[CounterId],
) -> Result<Vec<(CounterId, Full)>, Fatal> {
    let mut over = expired_amounts(store, at)?;
    let mut found = Vec::new();
    for counter in wanted {
        if let Some(row) = read::row::<CounterRow>(store, &Key::Counter { counter: counter.clone() })? {
            let used = over.remove(counter).into_iter().flatten().fold(row.used, Amount::minus);
            found.push((counter.clone(), Full { used, other: any_use(store, counter)? }));
        }
    }
    Ok(found)
}

/// The amounts whose period is over, but which their counters still have.
fn expired_amounts(store: &dyn Read, at: Timestamp) -> Result<BTreeMap<CounterId, Vec<Amount>>, Fatal> {
    let mut over = BTreeMap::<CounterId, Vec<Amount>>::new();
    for (_, id) in expired(store, at)? {
        let row = read::row::<UseRow>(store, &Key::CounterUse { id: id.clone() })?;
        over.entry(id.counter).or_default().extend(row.map(|row| row.amount));
    }
    Ok(over)
}
