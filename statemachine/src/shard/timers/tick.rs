//! Fires due timers. A tick does only this, and a write does it first.

use agentprocess::time::Timestamp;
use quorate_proto::RunId;

use crate::shard::catch_up::catch_up;
use crate::shard::finish::finish;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::gates;
use crate::shard::run::timer::first_due;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::timer_range;
use crate::shard::storage::read;
use crate::store::{Fatal, Store};

/// One entry stops after this many timers of other runs, so that many due timers do not block the shard.
pub const TIMERS_PER_ENTRY_MAX: usize = 64;

/// Fires all due timers of a run, in one journal row. Returns how many fired, and at least the [`gates::weight`] of the run.
pub(crate) fn fire_timers_of(
    store: &mut dyn Store,
    definitions: &Definitions,
    run: RunId,
    at: Timestamp,
) -> Result<usize, Fatal> {
    if store.cache().and_then(|cache| cache.no_timer_before).is_some_and(|from| at < from) {
        return Ok(0);
    }
    let Some(head) = read::any_head(store, run)? else { return Ok(0) };
    if first_due(&head, at).is_none() {
        return Ok(0);
    }
    let mut change = Change::open(store, definitions, head, at)?;
    // A gate that has closed can take the timer away.
    let fired = catch_up(&mut change)?.max(gates::weight(&change, TIMERS_PER_ENTRY_MAX)?);
    finish(change, SERVER)?.apply(store);
    Ok(fired)
}

/// Fires the shard's earliest due timers, up to [`TIMERS_PER_ENTRY_MAX`]. Returns whether more are due.
pub(crate) fn fire_timers(store: &mut dyn Store, definitions: &Definitions, at: Timestamp) -> Result<bool, Fatal> {
    let mut fired = 0;
    while fired < TIMERS_PER_ENTRY_MAX {
        let Some(run) = next_due_run(store, at)? else { return Ok(false) };
        match fire_timers_of(store, definitions, run, at)? {
            0 => return Err(Fatal(format!("run {run} has a timer row that does not match its head"))),
            some => fired += some,
        }
    }
    Ok(next_due_run(store, at)?.is_some())
}

/// The run with the earliest due timer. Does not read the store if it remembers that no timer is due yet.
fn next_due_run(store: &mut dyn Store, at: Timestamp) -> Result<Option<RunId>, Fatal> {
    if store.cache().and_then(|cache| cache.no_timer_before).is_some_and(|from| at < from) {
        debug_assert_eq!(store.scan(timer_range(at), false, 1), Ok(Vec::new()), "a timer is due");
        return Ok(None);
    }
    let (first, run) = match store.scan(Tag::Timer.all(), false, 1)?.pop() {
        None => (Timestamp(i64::MAX), None),
        Some((key, _)) => match Key::decode(&key) {
            Some(Key::Timer { at, run, .. }) => (at, Some(run)),
            Some(_) | None => return Err(Fatal("a timer row without a timer key".to_owned())),
        },
    };
    if let Some(cache) = store.cache() {
        cache.no_timer_before = Some(first);
    }
    Ok(run.filter(|_| first <= at))
}
