//! Adds the [terms](crate::shard::search_terms) of feature level 2 to the runs that a shard had before that level.
//!
//! The row [`Key::Reindex`] exists until all runs have them. Until then the shard needs ticks, and each does a part.

use quorate_proto::{RunsKey, codec};

use crate::digest::key_after;
use crate::shard::lists::{list, search_index};
use crate::shard::run::head::Head;
use crate::shard::storage::keys::{Key, Tag};
use crate::store::{Fatal, Read, Store};

/// A tick stops after this many runs, or this many bytes of inputs, so that it does not block the shard.
pub const RUNS_PER_TICK: usize = 100;
const BYTES_PER_TICK: u64 = 1 << 20;

/// Call it when the shard gets the level.
pub(crate) fn start(store: &mut dyn Store) -> Result<(), Fatal> {
    if !store.scan(Tag::Head.all(), false, 1)?.is_empty() {
        store.put(Key::Reindex.encode(), Tag::Head.all().start);
    }
    Ok(())
}

/// Indexes the next runs. Returns whether more follow.
pub(crate) fn advance(store: &mut dyn Store) -> Result<bool, Fatal> {
    let Some(mut next) = store.get(&Key::Reindex.encode())? else { return Ok(false) };
    let heads = store.scan(next.clone()..Tag::Head.all().end, false, RUNS_PER_TICK + 1)?;
    let mut bytes = 0;
    for (done, (key, head)) in heads.into_iter().enumerate() {
        if done == RUNS_PER_TICK || bytes > BYTES_PER_TICK {
            store.put(Key::Reindex.encode(), next);
            return Ok(true);
        }
        let head: Head = codec::decode(&head)?;
        let (place, inputs) = (RunsKey { started: head.started_at, run: head.run }, list::run_inputs(store, head.run)?);
        for row in search_index::term_rows(&head.org, place, &inputs) {
            store.put(row.encode(), Vec::new());
        }
        bytes += head.input_bytes;
        next = key_after(&key);
    }
    store.delete(Key::Reindex.encode());
    Ok(false)
}

pub fn is_running(store: &dyn Read) -> Result<bool, Fatal> {
    Ok(store.get(&Key::Reindex.encode())?.is_some())
}
