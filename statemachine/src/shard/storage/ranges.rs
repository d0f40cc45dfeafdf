//! Key ranges to scan, and the key prefixes that they are made from.

use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::{AuditKey, FileId, RunId, RunsKey, StuckCause, WorkKey};

use super::index::NEVER;
use super::keys::{Facet, Key, Tag};
use crate::key_bytes::{Writer, after_prefix, range};
use crate::shard::run::head::Assigned;

/// The events of this name that a run holds, oldest first.
pub fn held_range(run: RunId, name: &str) -> Range<Vec<u8>> {
    range(Tag::Held.prefix().run(run).text(name), None)
}

pub fn all_held(run: RunId) -> Range<Vec<u8>> {
    range(Tag::Held.prefix().run(run), None)
}

/// The people who have acted on a run.
pub fn participants(run: RunId) -> Range<Vec<u8>> {
    range(Tag::Participant.prefix().run(run), None)
}

pub fn attached_range(run: RunId) -> Range<Vec<u8>> {
    range(Tag::AttachedFile.prefix().run(run), None)
}

/// Ready steps after `after`: of one process, or of the whole organization.
pub fn ready_range(org: &str, process: Option<&str>, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(ready(org, process), after)
}

/// Open work items of an assignee after `after`: in one process, or in all. A person's name must be in lower case
/// ([`super::index::index_form`]).
pub fn item_range(org: &str, assigned: &Assigned, process: Option<&str>, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(item(org, assigned, process), after)
}

/// Open work items of an assignee, the most urgent first. A person's name must be in lower case.
pub fn inbox_range(org: &str, assigned: &Assigned) -> Range<Vec<u8>> {
    range(inbox(org, assigned), None)
}

pub(crate) fn questions_range(org: &str, party: &Assigned) -> Range<Vec<u8>> {
    range(Tag::Question.prefix().text(org).part(party), None)
}

/// Open work items of all assignees after one, by urgency.
pub fn all_inboxes(org: &str, after: Option<&Assigned>) -> Range<Vec<u8>> {
    range(Tag::Inbox.prefix().text(org), after.map(|assigned| inbox(org, assigned)))
}

/// Open work items of an assignee that have no due time, after `after`, the oldest first.
pub fn undated_range(org: &str, assigned: &Assigned, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(inbox(org, assigned).instant(NEVER), after)
}

/// One run list after `after`, newest run first.
pub fn runs_range(org: &str, facet: &Facet, after: Option<&RunsKey>) -> Range<Vec<u8>> {
    let prefix = run_list(org, facet);
    let after = after.map(|key| prefix.clone().part(key));
    range(prefix, after)
}

/// The run lists of all words that start with `prefix`.
pub fn word_range(org: &str, prefix: &str) -> Range<Vec<u8>> {
    range(Tag::RunList.prefix().text(org).byte(7).fixed(prefix.as_bytes()), None)
}

/// Stuck steps after `after`, the oldest problem first.
pub fn stuck_range(org: &str, cause: StuckCause, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(stuck(org, cause), after)
}

/// The calls of a process that wait for a person, after `after`, the oldest first.
pub(crate) fn unreconciled_range(org: &str, process: &str, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(unreconciled_by_process(org).text(process), after)
}

pub(crate) fn unreconciled_by_process(org: &str) -> Writer {
    Tag::UnreconciledCall.prefix().text(org)
}

/// Open work items of all groups after a group.
pub fn all_group_items(org: &str, after: Option<&str>) -> Range<Vec<u8>> {
    let groups = Tag::Item.prefix().text(org).byte(0);
    let after = after.map(|group| groups.clone().text(group));
    range(groups, after)
}

/// The entries of an organization's audit log after `after`, oldest first.
pub fn audit_range(org: &str, after: AuditKey) -> Range<Vec<u8>> {
    after_prefix(audit(org, after))..after_prefix(Tag::Audit.prefix().text(org))
}

/// The entries of an organization's audit log before `before`.
pub fn audit_range_before(org: &str, before: AuditKey) -> Range<Vec<u8>> {
    Tag::Audit.prefix().text(org).done()..audit(org, before).done()
}

pub fn audit_range_at(org: &str, at: Timestamp) -> Range<Vec<u8>> {
    range(Tag::Audit.prefix().text(org).instant(at), None)
}

/// Ended runs of an organization's process after `after`; of all others if it is `None`. Oldest end first.
pub fn ended_after(after: Option<(&str, &str)>) -> Range<Vec<u8>> {
    let start = after
        .map_or(Tag::Ended.all().start, |(org, process)| after_prefix(Tag::Ended.prefix().text(org).text(process)));
    start..Tag::Ended.all().end
}

/// Runs of a process that ended at `at` or before.
pub fn ended_until(org: &str, process: &str, at: Timestamp) -> Range<Vec<u8>> {
    let process = Tag::Ended.prefix().text(org).text(process);
    process.clone().done()..after_prefix(process.instant(at))
}

pub fn files_after(after: Option<FileId>) -> Range<Vec<u8>> {
    range(Tag::File.prefix(), after.map(|file| Tag::File.prefix().file(file)))
}

/// The deleted files after `after` whose bytes are still in the store of uploads.
pub fn deleted_files_after(after: Option<FileId>) -> Range<Vec<u8>> {
    range(Tag::DeletedFile.prefix(), after.map(|file| Tag::DeletedFile.prefix().file(file)))
}

/// The runs of this shard that cite a file.
pub fn file_uses(file: FileId) -> Range<Vec<u8>> {
    range(Tag::FileUse.prefix().file(file), None)
}

/// Timers due at `at` or before.
pub fn timer_range(at: Timestamp) -> Range<Vec<u8>> {
    Tag::Timer.all().start..after_prefix(Tag::Timer.prefix().instant(at))
}

/// When the timer with this key is due. `None` if the key is no timer's.
pub fn timer_at(key: &[u8]) -> Option<Timestamp> {
    // Callers pass the keys of all writes. Decode only those of timers.
    if !Tag::Timer.starts(key) {
        return None;
    }
    if let Some(Key::Timer { at, .. }) = Key::decode(key) { Some(at) } else { None }
}

/// Reminders due at `at` or before.
pub fn reminder_range(at: Timestamp) -> Range<Vec<u8>> {
    Tag::Reminder.all().start..after_prefix(Tag::Reminder.prefix().instant(at))
}

/// Outbox rows, starting at the sequence number `from`.
pub fn outbox_range(from: u64) -> Range<Vec<u8>> {
    Tag::Outbox.prefix().u64(from).done()..Tag::Outbox.all().end
}

/// Notices for people, starting at the sequence number `from`.
pub fn notices_range(from: u64) -> Range<Vec<u8>> {
    Tag::Notice.prefix().u64(from).done()..Tag::Notice.all().end
}

/// Fences against attempts of one home shard, oldest first.
pub fn fence_ages(home: u16) -> Range<Vec<u8>> {
    range(Tag::FenceAge.prefix().u16(home), None)
}

pub(crate) fn audit(org: &str, place: AuditKey) -> Writer {
    Tag::Audit.prefix().text(org).part(&place)
}

fn work_range(prefix: Writer, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    let after = after.map(|key| prefix.clone().part(key));
    range(prefix, after)
}

/// The prefix of a work list's keys for ready steps.
pub(crate) fn ready(org: &str, process: Option<&str>) -> Writer {
    with_process(Tag::Ready.prefix().text(org), process)
}

/// The prefix of a work list's keys for open work items.
pub(crate) fn item(org: &str, assigned: &Assigned, process: Option<&str>) -> Writer {
    with_process(Tag::Item.prefix().text(org).part(assigned), process)
}

/// This prefix and the next two are followed by the name of a process.
pub(crate) fn ready_by_process(org: &str) -> Writer {
    Tag::Ready.prefix().text(org).byte(1)
}

pub(crate) fn items_by_process(org: &str, assigned: &Assigned) -> Writer {
    Tag::Item.prefix().text(org).part(assigned).byte(1)
}

pub(crate) fn runs_by_process(org: &str) -> Writer {
    Tag::RunList.prefix().text(org).byte(1)
}

pub(crate) fn inbox(org: &str, assigned: &Assigned) -> Writer {
    Tag::Inbox.prefix().text(org).part(assigned)
}

fn with_process(writer: Writer, process: Option<&str>) -> Writer {
    match process {
        None => writer.byte(0),
        Some(name) => writer.byte(1).text(name),
    }
}

pub(crate) fn stuck(org: &str, cause: StuckCause) -> Writer {
    Tag::Stuck.prefix().text(org).byte(cause as u8)
}

pub(crate) fn run_list(org: &str, facet: &Facet) -> Writer {
    Tag::RunList.prefix().text(org).part(facet)
}
