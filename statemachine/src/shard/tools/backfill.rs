//! Adds the calls that a shard had before feature level 5 to the index of [`unsettled`] calls.
//!
//! The row [`Key::CallBackfill`] exists until all were read. Until then the shard needs ticks, and each does a part.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::tools::CallOutcome;
use quorate_proto::{FeatureLevels, RunId};

use super::{Calls, unsettled};
use crate::digest::key_after;
use crate::shard::people::reminders;
use crate::shard::run::change::Change;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// A tick stops after the step that brings it to this many calls, so that it does not block the shard.
pub const CALLS_PER_TICK: usize = 200;

/// Call it when the shard gets the level.
pub(crate) fn start(store: &mut dyn Store) -> Result<(), Fatal> {
    if has_calls(store)? {
        store.put(Key::CallBackfill.encode(), Tag::ToolCalls.all().start);
    }
    Ok(())
}

/// Reads the next calls. Returns whether more may follow.
pub(crate) fn advance(store: &mut dyn Store, definitions: &Definitions, at: Timestamp) -> Result<bool, Fatal> {
    let Some(mut next) = store.get(&Key::CallBackfill.encode())? else { return Ok(false) };
    let mut count = 0;
    while count < CALLS_PER_TICK {
        let Some((key, _)) = store.scan(next..Tag::ToolCalls.all().end, false, 1)?.pop() else {
            store.delete(Key::CallBackfill.encode());
            return Ok(false);
        };
        let Some(Key::ToolCalls { run, position }) = Key::decode(&key) else {
            return Err(Fatal("tool calls without a key of them".to_owned()));
        };
        let calls = Calls::of_step(store, run, position)?;
        if calls.rows.iter().any(|row| row.outcome() == CallOutcome::Unknown) {
            index_step(store, definitions, run, position as StepIndex, at)?;
        }
        count += calls.rows.len().max(1);
        next = key_after(&key);
    }
    store.put(Key::CallBackfill.encode(), next);
    Ok(true)
}

/// The run gets no event, so the change is not finished.
fn index_step(
    store: &mut dyn Store,
    definitions: &Definitions,
    run: RunId,
    step: StepIndex,
    at: Timestamp,
) -> Result<(), Fatal> {
    let Some(head) = read::any_head(store, run)? else { return Ok(()) };
    let mut change = Change::open(store, definitions, head, at)?;
    let mut calls = Calls::in_change(&change, step)?;
    unsettled::update(&mut change, &mut calls)?;
    calls.store(&mut change);
    let Change { head, mut rows, notices, .. } = change;
    unsettled::update_retention(store, &head, &mut rows)?;
    reminders::add_rows(store, &mut rows, Vec::new(), notices)?;
    rows.apply(store);
    Ok(())
}

pub fn is_running(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(store.get(&Key::CallBackfill.encode())?.is_some())
}

/// Whether the shard has calls, but no entry of the level yet.
pub fn needs_entry(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(read::feature_level(store)? < FeatureLevels::OUTCOMES && has_calls(store)?)
}

fn has_calls(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(!store.scan(Tag::ToolCalls.all(), false, 1)?.is_empty())
}
