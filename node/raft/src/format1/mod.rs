//! Migrates a store of format 1 (release 2b474ee) in place, before its groups start.
//!
//! | File | Converts |
//! |---|---|
//! | `replica` | A group's log and Raft metadata. It explains how the replicas get equal states. |
//! | `rows`, `journal` | A group's state |
//! | `entry` | Log entries that were not applied yet |
//!
//! The first batch marks the store, and records the work for each group. One batch completes each group, and deletes its old
//! rows. The last batch removes the mark. A crash loses only the last batches, so the next start continues with the first
//! incomplete group.

mod entry;
mod journal;
mod replica;
mod rows;

use std::ops::Range;
use std::sync::Arc;

use quorate_env::clock::system_time;
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::{Batch, Engine, Table};
use quorate_proto::{FeatureLevels, GroupId, Release, codec};
use quorate_statemachine::shard::verify::Contents;
use quorate_statemachine::store::{Fatal, Read, Row};
use serde::Deserialize;

use crate::raft::{StoreInfo, group_name};

/// The first byte of [`MetaKey::Store`] during the migration. Earlier releases refuse it.
const MIGRATING: u8 = 0xf1;
/// The feature level of migrated rows.
const LEVEL: u32 = 1;
/// Number of rows to read at once. A row can have several MiB.
const SCAN_ROWS: usize = 100;

#[derive(Clone, Copy, Deserialize)]
struct OldStore {
    _format: u32,
    node: u64,
    shards: u16,
    created: bool,
}

pub fn needs_migration(engine: &dyn Engine) -> Result<bool, Fatal> {
    let description = engine.get(Table::Meta, &MetaKey::Store.encode())?;
    Ok(matches!(description.as_deref(), Some([codec::FORMAT_1 | MIGRATING, ..])))
}

/// Migrates the store if it has format 1. `progress` gets a sentence for operators from time to time.
pub fn migrate(engine: &Arc<dyn Engine>, progress: &dyn Fn(String)) -> Result<(), Fatal> {
    let description = engine.get(Table::Meta, &MetaKey::Store.encode())?;
    let (format, content) = match description.as_deref() {
        Some([format @ (codec::FORMAT_1 | MIGRATING), content @ ..]) => (*format, content),
        Some(_) => return Ok(()),
        // A node that waited for the other initial nodes has no groups yet.
        None => return convert_meta(engine.as_ref(), MetaKey::Bootstrap),
    };
    let store: OldStore = codec::decode_format_1(&[&[codec::FORMAT_1], content].concat())?;
    let groups = || std::iter::once(GroupId::Catalog).chain((0..store.shards).map(GroupId::Shard));
    let in_group = |group| move |error| Fatal(format!("{}: {error}", group_name(group)));
    if format != MIGRATING {
        let mut batch = Batch::default();
        for group in groups() {
            replica::prepare(engine.as_ref(), group, &mut batch).map_err(in_group(group))?;
        }
        batch.put(Table::Meta, MetaKey::Store.encode(), [&[MIGRATING], content].concat());
        engine.write(batch)?;
    }
    for (number, group) in (1..).zip(groups()) {
        let (name, total) = (group_name(group), store.shards + 1);
        let report =
            |what: &str| progress(format!("migrating from data format 1: {name} (group {number} of {total}): {what}"));
        convert_meta(engine.as_ref(), MetaKey::Corrupt(group))?;
        let migrated = replica::migrate(engine, group, store, &report).map_err(in_group(group))?;
        if let (Some(Contents { runs, files, request_ids }), GroupId::Shard(_)) = (migrated, group) {
            report(&format!("done, with {runs} runs, {files} files and {request_ids} request ids"));
        }
    }
    convert_meta(engine.as_ref(), MetaKey::Bootstrap)?;
    let OldStore { node, shards, created, .. } = store;
    let release = Release { levels: FeatureLevels::SERVED, since: system_time() };
    let mut batch = Batch::default();
    StoreInfo { feature_level: LEVEL, release, node, shards, created }.put(&mut batch);
    Ok(engine.write(batch)?)
}

/// Converts a row whose type is the same in both formats, if it has format 1.
fn convert_meta(engine: &dyn Engine, key: MetaKey) -> Result<(), Fatal> {
    if let Some(value) = engine.get(Table::Meta, &key.encode())?.filter(|value| value.first() == Some(&codec::FORMAT_1))
    {
        let mut batch = Batch::default();
        batch.put(Table::Meta, key.encode(), same_type(value)?);
        engine.write(batch)?;
    }
    Ok(())
}

/// Converts a value whose type is the same in both formats.
fn same_type(mut value: Vec<u8>) -> Result<Vec<u8>, Fatal> {
    match value.first_mut() {
        Some(format @ &mut codec::FORMAT_1) => *format = codec::FORMAT,
        Some(_) | None => return Err(Fatal("the value does not have format 1".to_owned())),
    }
    Ok(value)
}

/// Contains the keys of all rows of a state.
fn all_keys() -> Range<Vec<u8>> {
    Vec::new()..vec![u8::MAX]
}

/// Visits all rows of a state in key order, some at a time.
fn for_each_page(state: &dyn Read, mut visit: impl FnMut(Vec<Row>) -> Result<(), Fatal>) -> Result<(), Fatal> {
    let mut range = all_keys();
    loop {
        let rows = state.scan(range.clone(), false, SCAN_ROWS)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        range.start = [last.as_slice(), &[0]].concat();
        visit(rows)?;
    }
}
