//! Reads and decodes rows. Functions that take an organization treat the rows of others as absent (AUTH-401).

use std::collections::BTreeMap;
use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::shard::{LastMessage, NoticeReceiver, Notification};
use quorate_proto::{Caller, FileId, RunId, RunRevision, codec};
use serde::de::DeserializeOwned;

use super::keys::{Key, KeyRef, ShardKey, Tag};
use super::ranges::{notices_range, outbox_range};
use super::rows::{DeletedRun, FileRow, InstalledVersion, RequestRow};
use crate::digest::key_after;
use crate::key_bytes::Part;
use crate::shard::run::fold::fold_rows;
use crate::shard::run::head::{Assigned, Head};
use crate::shard::run::journal::Journal;
use crate::store::{Fatal, Read};

/// Number of rows to read at once.
const SCAN_ROWS: usize = 100;

/// Returns at most `limit` notifications of the outbox, oldest first, starting at the sequence number `from`.
pub fn outbox(store: &dyn Read, from: u64, limit: usize) -> Result<Vec<(u64, Notification)>, Fatal> {
    let rows = store.scan(outbox_range(from), false, limit)?;
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::Outbox { sequence }) => Ok((sequence, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("an outbox row without an outbox key".to_owned())),
    };
    rows.into_iter().map(decode).collect()
}

/// Returns at most `limit` notices for people, oldest first, starting at the sequence number `from`.
pub fn notices(store: &dyn Read, from: u64, limit: usize) -> Result<Vec<(u64, Notification)>, Fatal> {
    let rows = store.scan(notices_range(from), false, limit)?;
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::Notice { sequence }) => Ok((sequence, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("a notice without a key of one".to_owned())),
    };
    rows.into_iter().map(decode).collect()
}

pub fn last_messages(store: &dyn Read) -> Result<BTreeMap<NoticeReceiver, LastMessage>, Fatal> {
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::LastMessage { receiver }) => Ok((receiver, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("a receiver of notices without a key of one".to_owned())),
    };
    store.scan(Tag::LastMessage.all(), false, usize::MAX)?.into_iter().map(decode).collect()
}

pub fn notification(store: &dyn Read, sequence: u64) -> Result<Option<Notification>, Fatal> {
    row(store, &Key::Outbox { sequence })
}

/// The row of a request id. `None` if this shard knows of no call that uses it.
pub fn request(store: &dyn Read, org: &str, id: &str) -> Result<Option<RequestRow>, Fatal> {
    row(store, &KeyRef::Request { org, id })
}

/// Whether a write has taken effect in this shard with a request id.
pub(crate) fn is_recorded(store: &dyn Read, org: &str, id: &str) -> Result<bool, Fatal> {
    Ok(matches!(request(store, org, id)?, Some(RequestRow::Recorded { .. })))
}

pub fn file(store: &dyn Read, org: &str, file: FileId) -> Result<Option<FileRow>, Fatal> {
    Ok(any_file(store, file)?.filter(|row| row.org == org))
}

/// One chunk of a file. Does not check whose file it is: call [`file`] first.
pub fn file_chunk(store: &dyn Read, file: FileId, index: u32) -> Result<Option<Vec<u8>>, Fatal> {
    store.get(Key::FileChunk { file, index }.writer().as_bytes())
}

pub fn version(store: &dyn Read, org: &str, process: &str, version: u32) -> Result<Option<InstalledVersion>, Fatal> {
    row(store, &KeyRef::Version { org, process, version })
}

/// The shard's clock: the time of its last entry.
pub fn clock(store: &dyn Read) -> Result<Timestamp, Fatal> {
    Ok(row(store, &Key::Clock)?.unwrap_or(Timestamp(0)))
}

/// The shard's feature level: the highest level of its entries so far.
pub fn feature_level(store: &dyn Read) -> Result<u32, Fatal> {
    Ok(row(store, &Key::FeatureLevel)?.unwrap_or_default())
}

/// The ways to assign work to a human caller alone: by e-mail address if it is known, and by identity id (PERSON-VALUE).
pub(crate) fn assignees(caller: &Caller) -> impl Iterator<Item = Assigned> {
    caller.person.clone().map(Assigned::Person).into_iter().chain([Assigned::Identity(caller.id.clone())])
}

pub(crate) fn head(store: &dyn Read, org: &str, run: RunId) -> Result<Option<Head>, Fatal> {
    Ok(any_head(store, run)?.filter(|head| head.org == org))
}

/// The head of a run of any organization.
pub(crate) fn any_head(store: &dyn Read, run: RunId) -> Result<Option<Head>, Fatal> {
    row(store, &Key::Head { run })
}

/// A file of any organization.
pub(crate) fn any_file(store: &dyn Read, file: FileId) -> Result<Option<FileRow>, Fatal> {
    row(store, &Key::File { file })
}

/// The rest of a run that is being deleted.
pub(crate) fn deleted_run(store: &dyn Read, run: RunId) -> Result<Option<DeletedRun>, Fatal> {
    row(store, &Key::DeletedRun { run })
}

/// A counter. It is 0 before its first use.
pub(crate) fn counter(store: &dyn Read, key: &Key) -> Result<u64, Fatal> {
    Ok(row(store, key)?.unwrap_or(0))
}

pub(crate) fn row<T: DeserializeOwned>(store: &dyn Read, key: &ShardKey<impl Part>) -> Result<Option<T>, Fatal> {
    match store.get(key.writer().as_bytes())? {
        Some(bytes) => Ok(Some(codec::decode(&bytes)?)),
        None => Ok(None),
    }
}

/// The run's head at an earlier revision, computed from the journal if the run has changed since. `None` if the run was deleted.
pub(crate) fn head_at<'a>(store: &'a dyn Read, at: &RunRevision) -> Result<Option<(Head, Journal<'a>)>, Fatal> {
    let RunRevision { run, revision, .. } = *at;
    let Some(head) = any_head(store, run)? else { return Ok(None) };
    let journal = Journal::new(store, run);
    if head.revision == revision {
        return Ok(Some((head, journal)));
    }
    let head = fold_rows(run, (1..=revision).map(|revision| journal.row(revision)))?;
    Ok(Some((head, journal)))
}

pub(crate) fn for_each(
    shard: &dyn Read,
    mut range: Range<Vec<u8>>,
    mut check: impl FnMut(&[u8], &[u8]) -> Result<(), Fatal>,
) -> Result<(), Fatal> {
    loop {
        let rows = shard.scan(range.clone(), false, SCAN_ROWS)?;
        let Some((last, _)) = rows.last() else { return Ok(()) };
        range.start = key_after(last);
        for (key, row) in &rows {
            check(key, row)?;
        }
    }
}
