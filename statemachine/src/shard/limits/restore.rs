//! After a restore, counters keep each call that the backup knows, also those of the lost time.
//!
//! A restored run knows nothing of a call that it made later. So no reservation is asked for its fate: all of them count.

use std::collections::BTreeMap;

use quorate_proto::codec;
use quorate_proto::limits::{CounterId, UseId};

use super::counters::{self, UseRow};
use crate::layout::Layout;
use crate::shard::effects::demand::anchor;
use crate::shard::request_ids::homes::homes_row;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::storage::read::for_each;
use crate::store::{Fatal, Read, Store};

/// `shards` are all restored ones, in their order. `later` are states of any shards at the end of the backup.
pub fn join<S: Store>(shards: &mut [&mut S], later: &[&dyn Read]) -> Result<(), Fatal> {
    let mut missing = Vec::new();
    for (number, shard) in shards.iter().enumerate() {
        // Shards are restored to slightly different moments, so two of them can have one counter.
        for_each_use(&**shard, |id, row| {
            missing.extend((holder(shards, &id.counter)? != Some(number)).then_some((Some(number), id, row)));
            Ok(())
        })?;
    }
    for state in later {
        for_each_use(*state, |id, row| {
            let known = holder(shards, &id.counter)?.map(|shard| stored(&*shards[shard], &id)).transpose()?.flatten();
            missing.extend((known != Some(row)).then_some((None, id, row)));
            Ok(())
        })?;
    }
    let mut targets = BTreeMap::new();
    for (source, id, row) in missing {
        let target = match targets.get(&id.counter) {
            Some(known) => *known,
            None => holder(shards, &id.counter)?.map_or_else(|| home(shards, &id.counter), Ok)?,
        };
        targets.insert(id.counter.clone(), target);
        if let Some(source) = source {
            counters::remove(shards[source], &id)?;
        }
        if stored(&*shards[target], &id)?.is_none_or(|known| known.at < row.at) {
            counters::put(shards[target], &id, row)?;
        }
    }
    for shard in shards {
        for (key, _) in shard.scan(Tag::CounterHold.all(), false, usize::MAX)? {
            shard.delete(key);
        }
    }
    Ok(())
}

fn for_each_use(store: &dyn Read, mut visit: impl FnMut(UseId, UseRow) -> Result<(), Fatal>) -> Result<(), Fatal> {
    for_each(store, Tag::CounterUse.all(), |key, row| match Key::decode(key) {
        Some(Key::CounterUse { id }) => visit(id, codec::decode(row)?),
        Some(_) | None => Err(Fatal("a use of a counter without a key of one".to_owned())),
    })
}

fn stored(store: &dyn Read, id: &UseId) -> Result<Option<UseRow>, Fatal> {
    read::row(store, &Key::CounterUse { id: id.clone() })
}

/// The last shard that has the counter. Homes move only to shards with higher numbers.
fn holder<S: Store>(shards: &[&mut S], counter: &CounterId) -> Result<Option<usize>, Fatal> {
    for (number, shard) in shards.iter().enumerate().rev() {
        if shard.get(Key::Counter { counter: counter.clone() }.writer().as_bytes())?.is_some() {
            return Ok(Some(number));
        }
    }
    Ok(None)
}

/// Where a new counter begins. After a recovery, a move of homes can still be running.
fn home<S: Store>(shards: &[&mut S], counter: &CounterId) -> Result<usize, Fatal> {
    let first = shards.first().map(|shard| homes_row(&**shard)).transpose()?.flatten();
    let Some(first) = first else {
        let initial = u16::try_from(shards.len()).unwrap_or(u16::MAX);
        return Ok(usize::from(Layout { initial, shards: 0 }.home(&counter.org, &anchor(counter))));
    };
    let layout = Layout { initial: first.homes.initial, shards: first.homes.from };
    let old = usize::from(layout.home(&counter.org, &anchor(counter))).min(shards.len() - 1);
    let later = counters::place(&*shards[old], counter)?.later_home.map(usize::from);
    Ok(later.filter(|later| *later < shards.len()).unwrap_or(old))
}
