//! Deletes ended runs, a little with each entry
//! (`docs/contributors/adr/audit-and-retention.md`).
//!
//! A run is deleted in three steps. The node that leads the shard proposes them, and continues after a failure:
//!
//! 1. [`delete_runs`] hides the run, and then frees its request ids in this shard.
//! 2. [`release_requests`] frees them in their home shards. Files that no run cites any more are deleted, too.
//! 3. [`erase_runs`] deletes the journal, which the second step needs.

use std::collections::BTreeSet;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::retention::{ExpiredRuns, Rules};
use quorate_proto::shard::{Notification, ReservedRequest};
use quorate_proto::{Attempt, Code, FileId, Outcome, Refusal, Reply, Reservation, RunId, codec};

use super::attached_files;
use crate::replay;
use crate::shard::access::readers;
use crate::shard::audit::{cited_files, submitted_work};
use crate::shard::call_index::{self, entries, erasure};
use crate::shard::lists::search_index;
use crate::shard::people::{four_eyes, refused_calls};
use crate::shard::request_ids::{homes, request};
use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::head::Head;
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::ranges::{
    all_held, audit_range_at, ended_after, ended_until, file_uses, notices_range, outbox_range,
};
use crate::shard::storage::rows::{DeletedRun, RequestRow};
use crate::shard::storage::{read, usage};
use crate::shard::tools::unreconciled;
use crate::shard::{Definitions, figures};
use crate::store::{Fatal, Read, Store};

/// One entry deletes about this many journal rows, so that it does not block the shard.
pub const ROWS_PER_ENTRY: u64 = 500;
/// Maximum number of one process's runs that a preview counts.
const COUNTED_RUNS_MAX: usize = 10_000;

/// Hides runs that ended at least `ended_for` ago, except those with a legal hold or an unreconciled call, and frees their request ids. Repeat it until
/// [`DeletedRun::is_free`] of all runs. Without `ended_for`, it is an erasure by an operator.
pub(crate) fn delete_runs(store: &mut dyn Store, at: Timestamp, runs: &[RunId], ended_for: Span) -> Result<(), Fatal> {
    let mut left = ROWS_PER_ENTRY;
    for run in runs {
        if let Some(head) = read::any_head(store, *run)?.filter(|head| can_delete(head, at, ended_for))
            && !figures::is_marked(store, &head)?
            && !may_have_unreconciled_call(store, &head)?
        {
            if ended_for == Span(0) {
                erasure::keep_entries(store, &head)?;
            }
            hide(store, at, &head)?;
        }
        if left == 0 {
            break;
        }
        free_requests(store, *run, &mut left)?;
    }
    Ok(())
}

/// Hides an ended run that a restore has brought back. If it has a legal hold, that was released before the erasure.
pub(crate) fn erase_restored(store: &mut dyn Store, definitions: &Definitions, run: RunId) -> Result<(), Fatal> {
    let Some(head) = read::any_head(store, run)? else { return Ok(()) };
    let uncounted = figures::batch::before_deletion(store, definitions, &head.org, &[run])?;
    if !uncounted.is_empty() {
        figures::apply(store, &uncounted.batch)?.map_err(|refusal| Fatal(refusal.message))?;
    }
    let at = read::clock(store)?;
    erasure::keep_entries(store, &head)?;
    hide(store, at, &head)
}

fn can_delete(head: &Head, at: Timestamp, ended_for: Span) -> bool {
    // After a reset of the clock, a run can have ended in the future. An operator can still erase it.
    !head.legal_hold && head.ended.as_ref().is_some_and(|ended| ended.at.min(at).plus(ended_for) <= at)
}

fn may_have_unreconciled_call(store: &dyn Read, head: &Head) -> Result<bool, Fatal> {
    if replay::backfill::is_running(store)? {
        return Ok(!unreconciled::calls_of_run(store, head)?.is_empty());
    }
    Ok(!unreconciled::keys(store, head)?.is_empty())
}

/// Removes a run from all lists and indexes, so that nobody finds it.
fn hide(store: &mut dyn Store, at: Timestamp, head: &Head) -> Result<(), Fatal> {
    figures::delete_rows(store, head)?;
    crate::shard::webhooks::forget_run(store, at, head)?;
    search_index::delete_rows(store, head)?;
    refused_calls::delete_row(store, head)?;
    four_eyes::forget_names(store, head)?;
    for key in unreconciled::index_rows(store, head)? {
        store.delete(key);
    }
    crate::shard::effects::forget_run(store, head.run)?;
    readers::delete_rows(store, head)?;
    store.delete(Key::FollowUp { run: head.run }.encode());
    store.delete(Key::Head { run: head.run }.encode());
    for file in attached_files::of_run(store, head.run)? {
        store.delete(Key::FileUse { file, run: head.run }.encode());
    }
    let row = DeletedRun { org: head.org.clone(), rows: head.revision, free: 0 };
    store.put(Key::DeletedRun { run: head.run }.encode(), codec::encode(&row));
    Ok(())
}

/// Frees the request ids of up to `left` journal rows of a hidden run, and deletes the index rows that lead to them.
fn free_requests(store: &mut dyn Store, run: RunId, left: &mut u64) -> Result<(), Fatal> {
    let key = Key::DeletedRun { run }.encode();
    let Some(mut deleted) = read::deleted_run(store, run)?.filter(|deleted| !deleted.is_free()) else { return Ok(()) };
    while *left > 0 && !deleted.is_free() {
        deleted.free += 1;
        *left -= 1;
        let row = Journal::new(store, run).row(deleted.free)?;
        if let Some(write) = row.write.as_ref().filter(|write| !write.request.is_empty()) {
            let home = run.0.shard;
            request::forget(store, (&deleted.org, &write.request), write.reserved, home)?;
        }
        delete_index_rows(store, run, &deleted.org, deleted.free, &row)?;
    }
    store.put(key, codec::encode(&deleted));
    Ok(())
}

fn delete_index_rows(
    store: &mut dyn Store,
    run: RunId,
    org: &str,
    revision: u64,
    row: &JournalRow,
) -> Result<(), Fatal> {
    for file in row.events.iter().filter_map(submitted_work).flat_map(cited_files) {
        store.delete(Key::FileUse { file, run }.encode());
    }
    let is_call = entries::is_possible(row) && entries::exists(store, run, revision)?;
    let mut is_logged = false;
    if is_call || row.write.is_some() || matches!(row.events.first(), Some(Event::Reassigned { .. })) {
        for (key, value) in store.scan(audit_range_at(org, row.at), false, usize::MAX)? {
            let (logged_run, logged_revision): (RunId, u64) = codec::decode(&value)?;
            is_logged |= logged_run == run && logged_revision == revision;
            if logged_run == run && !erasure::is_kept(store, run, logged_revision)? {
                store.delete(key);
            }
        }
    }
    if is_call { call_index::delete_rows(store, org, run, revision, is_logged) } else { Ok(()) }
}

/// Frees request ids that this home shard had reserved for calls of deleted runs. Refuses if one of them has left the shard.
pub(crate) fn release_requests(store: &mut dyn Store, requests: &[ReservedRequest]) -> Result<Outcome, Fatal> {
    for ReservedRequest { org, request, .. } in requests {
        if homes::other_home(store, (org, request))?.is_some() {
            return Ok(Err(Refusal::new(Code::Retry, "Request ids are moving to other shards.")));
        }
    }
    for ReservedRequest { org, request, attempt } in requests {
        let row = read::request(store, org, request)?;
        if matches!(row, Some(RequestRow::Reserved { reservation, .. }) if is_released(reservation, *attempt)) {
            store.delete(Key::Request { org: org.clone(), id: request.clone() }.encode());
            let attempt = homes::own_attempt(store, *attempt)?.unwrap_or(*attempt);
            request::refuse_attempts_up_to(store, attempt)?;
        }
    }
    Ok(Ok(Reply::Done))
}

fn is_released(reservation: Reservation, attempt: Attempt) -> bool {
    let reserved = reservation.attempt;
    // A former home takes an attempt when it hands over a record, and a later one when it deletes the record.
    let is_deleted_record =
        homes::is_record(reservation) && reserved.home == attempt.home && reserved.number < attempt.number;
    reserved == attempt || reserved.number == Attempt::MIGRATED || is_deleted_record
}

/// Deletes the journals of hidden runs whose request ids are free. Repeat it until the runs are gone.
pub(crate) fn erase_runs(store: &mut dyn Store, runs: &[RunId]) -> Result<(), Fatal> {
    delete_notifications(store, &runs.iter().copied().collect())?;
    let mut left = ROWS_PER_ENTRY;
    for run in runs {
        let Some(mut deleted) = read::deleted_run(store, *run)?.filter(DeletedRun::is_free) else { continue };
        let held = store.scan(all_held(*run), false, usize::try_from(left).unwrap_or(usize::MAX))?;
        left -= held.len() as u64;
        for (key, _) in held {
            store.delete(key);
        }
        let erased = left.min(deleted.rows);
        let kept = deleted.rows - erased;
        usage::delete_journal_rows(store, (&deleted.org, *run), kept + 1..=deleted.rows)?;
        if kept == 0 {
            for file in attached_files::of_run(store, *run)? {
                store.delete(Key::AttachedFile { run: *run, file }.encode());
            }
        }
        (deleted.rows, left) = (kept, left - erased);
        deleted.free = deleted.rows;
        let key = Key::DeletedRun { run: *run }.encode();
        if left == 0 {
            // There may be more rows.
            store.put(key, codec::encode(&deleted));
            break;
        }
        store.delete(key);
    }
    Ok(())
}

/// Notifications and notices that were not sent in all this time.
fn delete_notifications(store: &mut dyn Store, runs: &BTreeSet<RunId>) -> Result<(), Fatal> {
    let notifications = store.scan(outbox_range(0), false, usize::MAX)?;
    for (key, value) in notifications.into_iter().chain(store.scan(notices_range(0), false, usize::MAX)?) {
        let notification: Notification = codec::decode(&value)?;
        if runs.contains(&notification.run) {
            store.delete(key);
        }
    }
    Ok(())
}

/// The processes with ended runs: organization, name, and when the first of these runs ended. Runs with a legal hold do not count.
pub fn processes_with_ended_runs(store: &dyn Read) -> Result<Vec<(String, String, Timestamp)>, Fatal> {
    let mut found: Vec<(String, String, Timestamp)> = Vec::new();
    loop {
        let after = found.last().map(|(org, process, _)| (org.as_str(), process.as_str()));
        let Some((key, _)) = store.scan(ended_after(after), false, 1)?.pop() else { return Ok(found) };
        let (org, process, at, _) = read_ended(&key)?;
        found.push((org, process, at));
    }
}

/// Returns at most `limit` runs of a process that ended at `until` or before, oldest first.
pub fn ended_runs(
    store: &dyn Read,
    (org, process): (&str, &str),
    until: Timestamp,
    limit: usize,
) -> Result<Vec<RunId>, Fatal> {
    let rows = store.scan(ended_until(org, process, until), false, limit)?;
    rows.into_iter().map(|(key, _)| read_ended(&key).map(|(.., run)| run)).collect()
}

/// The time that lies `span` before `at`.
pub fn before(at: Timestamp, span: Span) -> Timestamp {
    Timestamp(at.0.saturating_sub(i64::try_from(span.0).unwrap_or(i64::MAX)))
}

/// Counts the runs that the rules delete at `at`, by process.
pub fn expired_runs(store: &dyn Read, rules: &Rules, at: Timestamp) -> Result<Vec<ExpiredRuns>, Fatal> {
    let mut expired = Vec::new();
    for (org, process, _) in processes_with_ended_runs(store)? {
        let Some(kept) = rules.ended_runs(&org, &process) else { continue };
        let found = store.scan(ended_until(&org, &process, before(at, kept)), false, COUNTED_RUNS_MAX + 1)?.len();
        if found > 0 {
            let runs = found.min(COUNTED_RUNS_MAX) as u64;
            expired.push(ExpiredRuns { org, process, runs, has_more: found > COUNTED_RUNS_MAX });
        }
    }
    Ok(expired)
}

fn read_ended(key: &[u8]) -> Result<(String, String, Timestamp, RunId), Fatal> {
    match Key::decode(key) {
        Some(Key::Ended { org, process, at, run }) => Ok((org, process, at, run)),
        Some(_) | None => Err(Fatal("an ended run without a key of one".to_owned())),
    }
}

/// Returns at most `limit` runs that are being deleted.
pub fn deleted_runs(store: &dyn Read, limit: usize) -> Result<Vec<(RunId, DeletedRun)>, Fatal> {
    let rows = store.scan(Tag::DeletedRun.all(), false, limit)?;
    let decode = |(key, value): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::DeletedRun { run }) => Ok((run, codec::decode(&value)?)),
        Some(_) | None => Err(Fatal("a deleted run without a key of one".to_owned())),
    };
    rows.into_iter().map(decode).collect()
}

/// The number of runs with a legal hold, at most `limit`.
pub fn legal_holds(store: &dyn Read, limit: usize) -> Result<usize, Fatal> {
    Ok(store.scan(Tag::LegalHold.all(), false, limit)?.len())
}

/// What a journal row of a deleted run has left in other shards: a reserved request id, and files. The first row, which is
/// deleted last, also stands for the attached files.
pub fn traces(
    store: &dyn Read,
    run: RunId,
    org: &str,
    revision: u64,
) -> Result<(Option<ReservedRequest>, Vec<FileId>), Fatal> {
    let row = Journal::new(store, run).row(revision)?;
    let mut files: Vec<_> = row.events.iter().filter_map(submitted_work).flat_map(cited_files).collect();
    if revision == 1 {
        files.extend(attached_files::of_run(store, run)?);
    }
    let reserved = row.write.and_then(|write| {
        Some(ReservedRequest { org: org.to_owned(), request: write.request, attempt: write.reserved? })
    });
    Ok((reserved, files))
}

/// Returns those of these files that a run of this shard cites.
pub fn files_in_use(store: &dyn Read, files: &[FileId]) -> Result<Vec<FileId>, Fatal> {
    let mut used = Vec::new();
    for file in files {
        if !store.scan(file_uses(*file), false, 1)?.is_empty() {
            used.push(*file);
        }
    }
    Ok(used)
}
