//! Counts what each organization uses of the shard, so that its limits need no scan.
//!
//! All rows that count are written and deleted through this module, or together with a call of [`update`].

use std::ops::RangeInclusive;

use quorate_proto::{RunId, Usage, codec};

use super::batch::WriteBatch;
use super::keys::{Key, KeyRef, Tag};
use super::read;
use crate::shard::run::event::JournalRow;
use crate::shard::run::head::Head;
use crate::store::{Fatal, Read, Store};

/// What an organization uses of this shard.
pub fn usage(store: &dyn Read, org: &str) -> Result<Usage, Fatal> {
    Ok(read::row(store, &key(org))?.unwrap_or_default())
}

/// What all organizations use of this shard.
pub fn all(store: &dyn Read) -> Result<Vec<(String, Usage)>, Fatal> {
    let rows = store.scan(Tag::Usage.all(), false, usize::MAX)?;
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::Usage { org }) => Ok((org, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("a usage row without a usage key".to_owned())),
    };
    rows.into_iter().map(decode).collect()
}

/// Counts a change: something that used `before` now uses `after`. Call it once for each batch.
pub fn update(
    store: &dyn Read,
    writes: &mut WriteBatch,
    org: &str,
    (before, after): (Usage, Usage),
) -> Result<(), Fatal> {
    if before != after {
        let used = usage(store, org)?.plus(after).minus(before);
        if used == Usage::default() {
            writes.delete(&key(org));
        } else {
            writes.put(&key(org), codec::encode(&used));
        }
    }
    Ok(())
}

/// What a run uses besides its journal.
pub(crate) fn of_run(head: &Head) -> Usage {
    Usage { open_runs: u64::from(head.ended.is_none() && !head.test), stored_bytes: 0 }
}

/// Replaces a row of a run's journal. `bytes_before` is the length of the present row.
pub(crate) fn replace_journal_row(
    store: &mut dyn Store,
    (org, run, revision): (&str, RunId, u64),
    bytes_before: usize,
    row: &JournalRow,
) -> Result<(), Fatal> {
    let (mut writes, row) = (WriteBatch::default(), codec::encode(row));
    update(store, &mut writes, org, (bytes(bytes_before), bytes(row.len())))?;
    writes.put(&Key::Journal { run, revision }, row);
    writes.apply(store);
    Ok(())
}

pub fn delete_journal_rows(
    store: &mut dyn Store,
    (org, run): (&str, RunId),
    revisions: RangeInclusive<u64>,
) -> Result<(), Fatal> {
    let mut deleted = 0;
    for revision in revisions {
        let key = Key::Journal { run, revision }.encode();
        deleted += store.get(&key)?.map_or(0, |row| row.len());
        store.delete(key);
    }
    release(store, org, bytes(deleted))
}

/// Counts that something was deleted, such as a file.
pub fn release(store: &mut dyn Store, org: &str, deleted: Usage) -> Result<(), Fatal> {
    let mut writes = WriteBatch::default();
    update(store, &mut writes, org, (deleted, Usage::default()))?;
    writes.apply(store);
    Ok(())
}

pub(crate) fn bytes(stored: usize) -> Usage {
    Usage { open_runs: 0, stored_bytes: stored as u64 }
}

fn key(org: &str) -> KeyRef<'_> {
    KeyRef::Usage { org }
}
