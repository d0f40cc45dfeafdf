//! Key ranges to scan, and the key prefixes that they are made from.

use std::ops::Range;

use agentprocess::time::Timestamp;
use quorate_proto::bindings::Principal;
use quorate_proto::{AuditKey, FileId, RunId, RunsKey, StuckCause, WorkKey};

use super::index::NEVER;
use super::keys::{Facet, Key};
use crate::key_bytes::{Writer, after_prefix, range};
use crate::shard::run::head::Assigned;

/// The events of this name that a run holds, oldest first.
pub fn held_range(run: RunId, name: &str) -> Range<Vec<u8>> {
    range(held(run, name), None)
}

pub fn all_held(run: RunId) -> Range<Vec<u8>> {
    range(Writer::new(0x22).run(run), None)
}

/// Runs that are being deleted.
pub fn deleted_runs() -> Range<Vec<u8>> {
    vec![0x23]..vec![0x24]
}

/// The people who have acted on a run.
pub fn participants(run: RunId) -> Range<Vec<u8>> {
    range(Writer::new(0x24).run(run), None)
}

pub fn attached_range(run: RunId) -> Range<Vec<u8>> {
    range(Writer::new(0x25).run(run), None)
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

/// Open work items of all assignees after one, by urgency.
pub fn all_inboxes(org: &str, after: Option<&Assigned>) -> Range<Vec<u8>> {
    range(Writer::new(0x32).text(org), after.map(|assigned| inbox(org, assigned)))
}

/// Open work items of an assignee that have no due time, after `after`, the oldest first.
pub fn undated_range(org: &str, assigned: &Assigned, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(inbox(org, assigned).instant(NEVER), after)
}

/// One run list after `after`, newest run first.
pub fn runs_range(org: &str, facet: &Facet, after: Option<&RunsKey>) -> Range<Vec<u8>> {
    let prefix = run_list(org, facet);
    let after = after.map(|key| prefix.clone().instant_reversed(key.started).run(key.run));
    range(prefix, after)
}

/// The run lists of all words that start with `prefix`.
pub fn word_range(org: &str, prefix: &str) -> Range<Vec<u8>> {
    range(Writer::new(0x40).text(org).byte(7).fixed(prefix.as_bytes()), None)
}

/// Stuck steps after `after`, the oldest problem first.
pub fn stuck_range(org: &str, cause: StuckCause, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    work_range(stuck(org, cause), after)
}

/// Open work items of all groups after a group.
pub fn all_group_items(org: &str, after: Option<&str>) -> Range<Vec<u8>> {
    let groups = Writer::new(0x31).text(org).byte(0);
    let after = after.map(|group| groups.clone().text(group));
    range(groups, after)
}

/// The entries of an organization's audit log after `after`, oldest first.
pub fn audit_range(org: &str, after: AuditKey) -> Range<Vec<u8>> {
    after_prefix(audit(org, after))..after_prefix(Writer::new(0x41).text(org))
}

/// The entries of an organization's audit log before `before`.
pub fn audit_range_before(org: &str, before: AuditKey) -> Range<Vec<u8>> {
    Writer::new(0x41).text(org).done()..audit(org, before).done()
}

/// The entries of the audit log with this time.
pub fn audit_range_at(org: &str, at: Timestamp) -> Range<Vec<u8>> {
    range(Writer::new(0x41).text(org).instant(at), None)
}

/// Ended runs of an organization's process after `after`; of all others if it is `None`. Oldest end first.
pub fn ended_after(after: Option<(&str, &str)>) -> Range<Vec<u8>> {
    let start = after.map_or(vec![0x42], |(org, process)| after_prefix(Writer::new(0x42).text(org).text(process)));
    start..vec![0x43]
}

/// Runs of a process that ended at `at` or before.
pub fn ended_until(org: &str, process: &str, at: Timestamp) -> Range<Vec<u8>> {
    let process = Writer::new(0x42).text(org).text(process);
    process.clone().done()..after_prefix(process.instant(at))
}

pub fn all_legal_holds() -> Range<Vec<u8>> {
    vec![0x43]..vec![0x44]
}

/// The files after `after`.
pub fn files_after(after: Option<FileId>) -> Range<Vec<u8>> {
    range(Writer::new(0x70), after.map(|file| Writer::new(0x70).file(file)))
}

/// The deleted files after `after` whose bytes are still in the store of uploads.
pub fn deleted_files_after(after: Option<FileId>) -> Range<Vec<u8>> {
    range(Writer::new(0x75), after.map(|file| Writer::new(0x75).file(file)))
}

/// The runs of this shard that cite a file.
pub fn file_uses(file: FileId) -> Range<Vec<u8>> {
    range(Writer::new(0x74).file(file), None)
}

/// Timers due at `at` or before.
pub fn timer_range(at: Timestamp) -> Range<Vec<u8>> {
    vec![0x50]..after_prefix(Writer::new(0x50).instant(at))
}

/// When the timer with this key is due. `None` if the key is no timer's.
pub fn timer_at(key: &[u8]) -> Option<Timestamp> {
    // Callers pass the keys of all writes. Decode only those of timers.
    if key.first() != Some(&0x50) {
        return None;
    }
    if let Some(Key::Timer { at, .. }) = Key::decode(key) { Some(at) } else { None }
}

pub fn all_timers() -> Range<Vec<u8>> {
    vec![0x50]..vec![0x51]
}

pub fn all_reminders() -> Range<Vec<u8>> {
    vec![0x51]..vec![0x52]
}

/// Reminders due at `at` or before.
pub fn reminder_range(at: Timestamp) -> Range<Vec<u8>> {
    vec![0x51]..after_prefix(Writer::new(0x51).instant(at))
}

pub fn all_file_expiries() -> Range<Vec<u8>> {
    vec![0x73]..vec![0x74]
}

/// Outbox rows, starting at the sequence number `from`.
pub fn outbox_range(from: u64) -> Range<Vec<u8>> {
    Writer::new(0x80).u64(from).done()..vec![0x81]
}

/// Notices for people, starting at the sequence number `from`.
pub fn notices_range(from: u64) -> Range<Vec<u8>> {
    Writer::new(0x81).u64(from).done()..vec![0x82]
}

/// The receivers of notices.
pub fn all_told() -> Range<Vec<u8>> {
    vec![0x82]..vec![0x83]
}

/// What each organization uses.
pub fn all_usage() -> Range<Vec<u8>> {
    vec![0x90]..vec![0x91]
}

/// Fences against attempts of one home shard, oldest first.
pub fn fence_ages(home: u16) -> Range<Vec<u8>> {
    range(fence_age(home), None)
}

pub(crate) fn audit(org: &str, place: AuditKey) -> Writer {
    Writer::new(0x41).text(org).instant(place.at).u64(place.number)
}

fn work_range(prefix: Writer, after: Option<&WorkKey>) -> Range<Vec<u8>> {
    let after = after.map(|key| work(prefix.clone(), *key));
    range(prefix, after)
}

pub(crate) fn held(run: RunId, name: &str) -> Writer {
    Writer::new(0x22).run(run).text(name)
}

/// The prefix of a work list's keys for ready steps.
pub(crate) fn ready(org: &str, process: Option<&str>) -> Writer {
    with_process(Writer::new(0x30).text(org), process)
}

/// The prefix of a work list's keys for open work items.
pub(crate) fn item(org: &str, assigned: &Assigned, process: Option<&str>) -> Writer {
    with_process(with_assignee(Writer::new(0x31).text(org), assigned), process)
}

/// This prefix and the next two are followed by the name of a process.
pub(crate) fn ready_by_process(org: &str) -> Writer {
    Writer::new(0x30).text(org).byte(1)
}

pub(crate) fn items_by_process(org: &str, assigned: &Assigned) -> Writer {
    with_assignee(Writer::new(0x31).text(org), assigned).byte(1)
}

pub(crate) fn runs_by_process(org: &str) -> Writer {
    Writer::new(0x40).text(org).byte(1)
}

pub(crate) fn inbox(org: &str, assigned: &Assigned) -> Writer {
    with_assignee(Writer::new(0x32).text(org), assigned)
}

fn with_assignee(writer: Writer, assigned: &Assigned) -> Writer {
    match assigned {
        Assigned::Group(group) => writer.byte(0).text(group),
        Assigned::Person(person) => writer.byte(1).text(person),
        Assigned::Identity(id) => writer.byte(2).text(id),
    }
}

fn with_process(writer: Writer, process: Option<&str>) -> Writer {
    match process {
        None => writer.byte(0),
        Some(name) => writer.byte(1).text(name),
    }
}

/// A work list's key for one step.
pub(crate) fn work(prefix: Writer, place: WorkKey) -> Writer {
    prefix.instant(place.since).run(place.run).u32(place.position)
}

pub(crate) fn stuck(org: &str, cause: StuckCause) -> Writer {
    Writer::new(0x44).text(org).byte(cause as u8)
}

pub(crate) fn fence_age(home: u16) -> Writer {
    Writer::new(0x62).u16(home)
}

pub(crate) fn run_list(org: &str, facet: &Facet) -> Writer {
    let writer = Writer::new(0x40).text(org);
    match facet {
        Facet::All => writer.byte(0),
        Facet::Process(process) => writer.byte(1).text(process),
        Facet::State(state) => writer.byte(2).byte(*state as u8),
        Facet::ProcessState(process, state) => writer.byte(3).text(process).byte(*state as u8),
        Facet::Input(digest) => writer.byte(4).fixed(digest),
        Facet::Outcome(outcome) => writer.byte(5).text(outcome),
        Facet::Person(person) => writer.byte(6).text(person),
        Facet::Word(word) => writer.byte(7).text(word),
        Facet::Reader(Principal::Group(group)) => writer.byte(8).byte(0).text(group),
        Facet::Reader(Principal::Person(address)) => writer.byte(8).byte(1).text(address),
        Facet::Reader(Principal::Identity(id)) => writer.byte(8).byte(2).text(id),
        Facet::Reader(Principal::Agent(id)) => writer.byte(8).byte(3).text(id),
    }
}
