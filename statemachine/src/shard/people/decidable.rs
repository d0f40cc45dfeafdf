//! Reads a person's work list without the approvals that exclude the person (FOUR-EYES), and without the work of an earlier holder of
//! the address.

use std::ops::Range;

use quorate_proto::{Caller, CallerKind, WorkKey};

use super::assignee::is_assignee;
use super::four_eyes::ExcludedPeople;
use super::marks;
use crate::digest::key_after;
use crate::key_bytes::range;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Row};

/// One read of a list skips about this many items at most.
const SKIPPED_MAX: usize = 5000;

pub(crate) struct DecidableItems {
    pub(crate) rows: Vec<Row>,
    /// The key at which the read gave up, if it did so before it had enough rows.
    pub(crate) cut: Option<WorkKey>,
}

/// The first `limit` rows of a work list or an inbox that the caller is not excluded from.
pub(crate) fn scan(
    store: &dyn Read,
    definitions: &Definitions,
    caller: &Caller,
    mut list: Range<Vec<u8>>,
    limit: usize,
) -> Result<DecidableItems, Fatal> {
    let mut batch = store.scan(list.clone(), false, limit)?;
    let has_items = caller.kind == CallerKind::Human && !batch.is_empty();
    let has_rows = |tag: Tag| -> Result<bool, Fatal> {
        Ok(has_items && !store.scan(range(tag.prefix().text(&caller.org), None), false, 1)?.is_empty())
    };
    let has_rules = has_rows(Tag::FourEyes)? || has_rows(Tag::Limited)?;
    if !has_rules && !has_rows(Tag::ItemMarks)? {
        return Ok(DecidableItems { rows: batch, cut: None });
    }
    let mut rows = Vec::new();
    let mut skipped = 0;
    while let Some((last, _)) = batch.last() {
        list.start = key_after(last);
        for row in batch {
            let Some(Key::Item { place, .. } | Key::Inbox { place, .. }) = Key::decode(&row.0) else {
                return Err(Fatal("a work row without a work key".to_owned()));
            };
            let may_exclude = has_rules || marks::at(store, &caller.org, place)?.is_with_deputy;
            if may_exclude && is_excluded(store, definitions, caller, place)? {
                skipped += 1;
            } else {
                rows.push(row);
            }
            if rows.len() == limit || skipped == SKIPPED_MAX {
                return Ok(DecidableItems { rows, cut: (skipped == SKIPPED_MAX).then_some(place) });
            }
        }
        batch = store.scan(list.clone(), false, limit)?;
    }
    Ok(DecidableItems { rows, cut: None })
}

fn is_excluded(store: &dyn Read, definitions: &Definitions, caller: &Caller, place: WorkKey) -> Result<bool, Fatal> {
    let head = read::any_head(store, place.run)?;
    let head = head.ok_or_else(|| Fatal(format!("run {}: a work row without its work", place.run)))?;
    let excluded = ExcludedPeople::of(store, &head, &definitions.of(store, &head)?.process, place.position as usize)?;
    Ok(excluded.reason(caller.own_names()).is_some() || !is_assignee(store, caller, &head, place.position as usize)?)
}
