//! Adds the calls that a shard had before feature level 5 to the index of [`unreconciled`] calls, and then to the list of all calls.
//!
//! The row [`Key::CallBackfill`] exists until all were read. Until then the shard needs ticks, and each does a part.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::tools::CallOutcome;
use quorate_proto::{RunId, codec};

use super::old_calls;
use crate::digest::key_after;
use crate::key_bytes::range;
use crate::shard::effects::calls::Calls;
use crate::shard::people::reminders;
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::head::Head;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::tools::unreconciled;
use crate::store::{Fatal, Read, Store};

/// A tick stops after the step that brings it to this many calls, so that it does not block the shard.
pub const CALLS_PER_TICK: usize = 200;
/// Maximum number of runs that one tick reads. It also stops after the run that reaches the size limit below.
const RUNS_PER_TICK: usize = 500;
const BYTES_PER_TICK: usize = 1 << 20;

/// Call it when the shard gets the level.
pub(crate) fn start(store: &mut dyn Store) -> Result<(), Fatal> {
    if may_have_calls(store)? {
        store.put(Key::CallBackfill.encode(), Tag::ToolCalls.all().start);
    }
    Ok(())
}

/// Reads the next calls. Returns whether more may follow.
pub(crate) fn advance(store: &mut dyn Store, definitions: &Definitions, at: Timestamp) -> Result<bool, Fatal> {
    let Some(mut next) = store.get(&Key::CallBackfill.encode())? else { return Ok(false) };
    if Tag::Head.starts(&next) {
        return list_calls(store, definitions, next, at);
    }
    let mut count = 0;
    while count < CALLS_PER_TICK {
        let Some((key, _)) = store.scan(next..Tag::ToolCalls.all().end, false, 1)?.pop() else {
            return list_calls(store, definitions, Tag::Head.all().start, at);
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

/// Refused calls are only in the journal, so this reads that of each run with calls, or with rules for them.
fn list_calls(store: &mut dyn Store, definitions: &Definitions, from: Vec<u8>, at: Timestamp) -> Result<bool, Fatal> {
    let heads = store.scan(from..Tag::Head.all().end, false, RUNS_PER_TICK + 1)?;
    let mut bytes = 0;
    for (done, (key, row)) in heads.into_iter().enumerate() {
        if done == RUNS_PER_TICK || bytes > BYTES_PER_TICK {
            store.put(Key::CallBackfill.encode(), key);
            return Ok(true);
        }
        let head: Head = codec::decode(&row)?;
        let rules = Key::ToolRules { org: head.org.clone(), process: head.process.clone() };
        let calls = range(Tag::ToolCalls.prefix().run(head.run), None);
        if store.get(&rules.encode())?.is_some() || !store.scan(calls, false, 1)?.is_empty() {
            let mut writes = WriteBatch::default();
            bytes += old_calls::list(&Change::open(store, definitions, head, at)?, &mut writes)?;
            writes.apply(store);
        }
    }
    store.delete(Key::CallBackfill.encode());
    Ok(false)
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
    unreconciled::update(&mut change, &mut calls)?;
    calls.store(&mut change);
    let Change { head, mut rows, notices, .. } = change;
    unreconciled::update_retention(store, &head, &mut rows)?;
    reminders::add_rows(store, &mut rows, Vec::new(), notices)?;
    rows.apply(store);
    Ok(())
}

pub fn is_running(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(store.get(&Key::CallBackfill.encode())?.is_some())
}

/// Rules can have refused a call.
fn may_have_calls(store: &dyn Read) -> Result<bool, Fatal> {
    let has = |tag: Tag| store.scan(tag.all(), false, 1).map(|rows| !rows.is_empty());
    Ok(has(Tag::ToolCalls)? || (has(Tag::ToolRules)? && has(Tag::Head)?))
}
