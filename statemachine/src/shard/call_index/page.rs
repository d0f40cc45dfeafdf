//! A page of the list of calls, newest first.
//!
//! All indexes have the same order, so each can jump to the next call of another (a leapfrog join). A page reads a limited number of
//! rows, however many calls the shard has.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::call_list::{CallFacet, CallFilter, CallKey};
use quorate_proto::views::{AuditEntry, CallListFields};
use quorate_proto::{Page, RunId, ShardedId, WorkListItem};
use quorate_views::{Fields, Lenient};

use super::entries;
use super::rows::ListedCall;
use crate::key_bytes::range;
use crate::shard::access::RunVisibility;
use crate::shard::effects::results;
use crate::shard::run::change::SERVER;
use crate::shard::run::data::value_bytes;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read;
use crate::shard::tools::masking::SecretsByRun;
use crate::shard::tools::{self, for_people};
use crate::store::{Fatal, Read};

/// A page ends after this many look-ups, once it has passed all calls of one millisecond. Only calls that it leaves out lead there.
const LOOKUPS_MAX: usize = 4000;
/// A page ends with the call that brings it to this size.
const BYTES_MAX: u64 = 1 << 20;

/// The place after all calls of this time. It names no run, so a reader who may not see these calls can get it as a cursor.
fn end_of(at: Timestamp) -> CallKey {
    CallKey { at, run: RunId(ShardedId { shard: u16::MAX, random: [u8::MAX; 10] }), revision: 0 }
}

/// Returns at most `limit` calls after `after`, of the runs in `sight`.
pub(crate) fn page(
    store: &dyn Read,
    org: &str,
    sight: Option<&RunVisibility>,
    filter: &CallFilter,
    after: Option<CallKey>,
    limit: usize,
) -> Result<Page<CallKey, WorkListItem>, Fatal> {
    let facets = if filter.facets.is_empty() { &[CallFacet::All][..] } else { &filter.facets };
    let mut passed = after.max(filter.before.map(end_of));
    let mut page = Page { rows: Vec::new(), more: None };
    let mut readable = BTreeMap::new();
    let mut secrets = SecretsByRun::default();
    let mut candidate: Option<CallKey> = None;
    let (mut agreed, mut bytes) = (0, 0);
    for (lookups, facet) in facets.iter().cycle().enumerate() {
        let next = first(store, org, facet, passed, candidate)?;
        let Some(next) = next.filter(|next| filter.since.is_none_or(|since| next.at >= since)) else { break };
        let reached = candidate.or(passed).map(|place| place.at);
        if let Some(reached) = reached.filter(|reached| lookups >= LOOKUPS_MAX && next.at < *reached) {
            page.more = Some(end_of(reached));
            break;
        }
        agreed = if candidate == Some(next) { agreed + 1 } else { 1 };
        candidate = Some(next);
        if agreed < facets.len() {
            continue;
        }
        (passed, candidate) = (Some(next), None);
        let is_readable = match readable.entry(next.run) {
            Entry::Occupied(known) => *known.get(),
            Entry::Vacant(unknown) => *unknown.insert(is_shown(store, sight, next.run)?),
        };
        if !is_readable {
            continue;
        }
        if page.rows.len() >= limit || bytes >= BYTES_MAX {
            page.more = page.rows.last().map(|(place, _)| *place);
            break;
        }
        let mut call = show(store, next)?;
        secrets.get(store, next.run)?.hide(&mut call);
        let entry = AuditEntry::read_lenient(&call);
        if let Some(tool) = entry.tool.filter(|_| entry.objection.is_present()) {
            let rules = tools::rules(store, org, &entry.process)?;
            let display = for_people::display(&rules, &entry.step, &tool);
            CallListFields { display, ..CallListFields::default() }.write_fields(&mut call);
        }
        let item = Value::from(call);
        let size = value_bytes(&item);
        bytes += size;
        page.rows.push((next, WorkListItem { item, bytes: size }));
    }
    Ok(page)
}

/// The first call of an index that is not before `candidate`. Without one, the first after `passed`.
pub(crate) fn first(
    store: &dyn Read,
    org: &str,
    facet: &CallFacet,
    passed: Option<CallKey>,
    candidate: Option<CallKey>,
) -> Result<Option<CallKey>, Fatal> {
    let index = Tag::CallList.prefix().text(org).part(facet);
    let mut keys = range(index.clone(), passed.map(|place| index.clone().part(&place)));
    if let Some(candidate) = candidate {
        keys.start = index.part(&candidate).done();
    }
    match store.scan(keys, false, 1)?.pop().map(|(key, _)| Key::decode(&key)) {
        None => Ok(None),
        Some(Some(Key::CallList { place, .. })) => Ok(Some(place)),
        Some(_) => Err(Fatal("a row of the list of calls without a key of one".to_owned())),
    }
}

/// The rows of a deleted run go a little later than its head.
fn is_shown(store: &dyn Read, sight: Option<&RunVisibility>, run: RunId) -> Result<bool, Fatal> {
    Ok(read::any_head(store, run)?.is_some() && sight.map_or(Ok(true), |sight| sight.shows_run(store, run))?)
}

fn show(store: &dyn Read, CallKey { run, revision, .. }: CallKey) -> Result<Object, Fatal> {
    let listed = ListedCall::read(store, run, revision)?;
    let standing = listed.ok_or_else(|| Fatal(format!("run {run} lacks a call that an index has")))?.standing;
    let journal = Journal::new(store, run);
    let mut fields = Object::new();
    entries::add_fields(store, run, revision, &journal.row(revision)?, &mut fields)?;
    let AuditEntry { by, foreign_intent_at, .. } = AuditEntry::read_lenient(&fields);
    for name in [AuditEntry::WHAT, AuditEntry::RULE, AuditEntry::BY] {
        fields.remove(name);
    }
    let result = standing.recorded.map(|recorded| results::result(&journal, recorded)).transpose()?;
    let listed = CallListFields {
        // The agent that has met an intent record has not made that call.
        agent: if foreign_intent_at.is_present() { Some(SERVER.to_owned()) } else { by },
        outcome: standing.outcome.as_str().to_owned(),
        result: result.map(|result| results::shortened(result).text),
        reconciled_by: standing
            .reconciled
            .map(|reconciled| journal.with_row(reconciled, |row| row.by.clone()))
            .transpose()?,
        display: None,
    };
    listed.write_fields(&mut fields);
    Ok(fields)
}
