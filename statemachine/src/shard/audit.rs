//! Shows the journal to auditors: all changes of a run for its record, and the acts of people and the calls for the audit log.
//!
//! The audit log of a shard has a row for each run that was started, for each write of a person, for each work item
//! that a deputy got, and for each event about a writing call ([`super::call_index`]). The row only names the place in the journal.

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use agentprocess::{EvidenceKind, Process};
use quorate_proto::views::{AuditAct, AuditEntry, Origin};
use quorate_proto::{AuditKey, FileId, JournalPart, Page, RunId, codec};
use quorate_views::{Fields, Raw};

use super::call_index::{amendments, entries, erasure, tool_event};
use super::questions::for_auditors;
use super::run::change::WriteBatch;
use super::run::event::{Delivery, Event, JournalRow, Record, ToolEvent, WorkRecord};
use super::run::facts::Facts;
use super::run::head::Head;
use super::run::journal::Journal;
use super::run::{data, input_files};
use super::storage::definitions::Definitions;
use super::storage::keys::Key;
use super::storage::ranges::{audit_range, audit_range_before};
use super::storage::read;
use super::submission::blind;
use super::timeline::{Timeline, step_id};
use super::tools;
use super::tools::masking::{Secrets, SecretsByRun};
use crate::store::{Fatal, Read, Row};

/// A part of a journal or of the audit log ends with the change that brings it to this size, in bytes.
const PART_BYTES: u64 = 1 << 20;

/// Adds an entry for a journal row to the audit log.
pub fn add_to_log(
    store: &dyn Read,
    org: &str,
    at: Timestamp,
    (run, revision): (RunId, u64),
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let last = match writes.get(&Key::AuditLast) {
        Some(written) => codec::decode(written)?,
        None => read::counter(store, &Key::AuditLast)?,
    };
    let number = last + 1;
    writes.put(&Key::AuditLast, codec::encode(&number));
    writes.put(&Key::Audit { org: org.to_owned(), place: AuditKey { at, number } }, codec::encode(&(run, revision)));
    Ok(())
}

/// The changes of a run, starting at a revision. `None` if the organization has no such run.
pub fn journal_part(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    run: RunId,
    first: u64,
) -> Result<Option<JournalPart>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    let (mut changes, mut files, mut bytes, mut revision) = (Vec::new(), Vec::new(), 0, first);
    let timeline = Timeline { head: &head, process: &definition.process, journal: &journal };
    let secrets = Secrets::of_run(store, run)?;
    while revision <= head.revision && bytes < PART_BYTES {
        let row = journal.row(revision)?;
        let mut shown = timeline.change(revision, &row)?.into_object();
        secrets.hide_until(revision, &mut shown);
        bytes += data::value_bytes(&shown.clone().into());
        changes.push(shown);
        files.extend(row.events.iter().filter_map(submitted_work).flat_map(cited_files));
        if let Some(Event::Commented(comment)) = row.events.first() {
            files.extend(comment.file.as_ref().map(|file| file.id));
        }
        if revision == 1 {
            files.extend(input_files::of_run(&journal)?.values().map(|file| file.id));
        }
        revision += 1;
    }
    let next = (revision <= head.revision).then_some(revision);
    Ok(Some(JournalPart { process: head.process, version: head.version, changes, files, next }))
}

/// The last `limit` changes of a run before a revision, oldest first. `next` is the first revision of these if there are earlier ones.
/// They lack the verdicts that blind samples hide.
pub fn last_changes(
    store: &dyn Read,
    definitions: &Definitions,
    (org, run): (&str, RunId),
    before: Option<u64>,
    limit: u64,
) -> Result<Option<JournalPart>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let end = before.map_or(head.revision, |before| before.saturating_sub(1).min(head.revision));
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, run));
    let hidden = blind::hidden(&head, &definition.process, &journal)?;
    let (mut changes, mut bytes, mut first) = (Vec::new(), 0, end + 1);
    let timeline = Timeline { head: &head, process: &definition.process, journal: &journal };
    let secrets = Secrets::of_run(store, run)?;
    let rules = tools::rules(store, org, &head.process)?;
    while first > 1 && end + 1 - first < limit && bytes < PART_BYTES {
        first -= 1;
        let mut row = journal.row(first)?;
        blind::hide_in_row(&hidden, first, &mut row);
        let mut shown = timeline.change(first, &row)?.into_object();
        secrets.hide(&mut shown);
        tools::for_people::add_displays(&rules, &mut shown);
        bytes += data::value_bytes(&shown.clone().into());
        changes.push(shown);
    }
    changes.reverse();
    let next = (first > 1).then_some(first);
    Ok(Some(JournalPart { process: head.process, version: head.version, changes, files: Vec::new(), next }))
}

/// Returns at most `limit` entries of an organization's audit log after `after`, oldest first.
pub fn log_page(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    after: AuditKey,
    limit: usize,
) -> Result<Page<AuditKey, Object>, Fatal> {
    show_log(store, definitions, store.scan(audit_range(org, after), false, limit)?, limit)
}

/// Returns at most `limit` entries of an organization's audit log before `before`, newest first.
pub fn log_page_before(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    before: AuditKey,
    limit: usize,
) -> Result<Page<AuditKey, Object>, Fatal> {
    show_log(store, definitions, store.scan(audit_range_before(org, before), true, limit)?, limit)
}

fn show_log(
    store: &dyn Read,
    definitions: &Definitions,
    rows: Vec<Row>,
    limit: usize,
) -> Result<Page<AuditKey, Object>, Fatal> {
    let (mut page, mut last) = (Page { rows: Vec::new(), more: None }, None);
    let mut is_full = rows.len() == limit;
    let mut bytes = 0;
    let mut secrets = SecretsByRun::default();
    for (key, value) in rows {
        if bytes >= PART_BYTES {
            is_full = true;
            break;
        }
        let Some(Key::Audit { place, .. }) = Key::decode(&key) else {
            return Err(Fatal("a row of the audit log without a key of one".to_owned()));
        };
        last = Some(place);
        let (run, revision) = codec::decode(&value)?;
        let Some(head) = read::any_head(store, run)? else {
            // The other rows of a deleted run are about to be deleted, too.
            page.rows.extend(erasure::entry(store, run, revision)?.map(|fields| (place, fields)));
            continue;
        };
        let journal = Journal::new(store, run);
        let row = journal.row(revision)?;
        let definition = definitions.of(store, &head)?;
        let mut fields = entry(Facts::stored(&definition.process, &head, &journal), &row)?;
        entries::add_fields(store, run, revision, &row, &mut fields)?;
        secrets.get(store, run)?.hide_until(revision, &mut fields);
        bytes += codec::encoded_len(&fields) as u64;
        page.rows.push((place, fields));
    }
    page.more = last.filter(|_| is_full);
    Ok(page)
}

pub(super) fn submitted_work(event: &Event) -> Option<&WorkRecord> {
    if let Event::CheckEscalated(escalation) = event {
        return Some(&escalation.candidate);
    }
    if let Event::Completed { record: Record::Work(work), .. } = event { Some(work) } else { None }
}

pub(super) fn cited_files(work: &WorkRecord) -> impl Iterator<Item = FileId> {
    let files = work.evidence.iter().filter(|item| item.kind == EvidenceKind::File);
    files.filter_map(|item| item.reference.parse().ok())
}

/// The fields that each entry of a run has.
pub(super) fn subject(head: &Head, process: &Process, row: &JournalRow) -> AuditEntry {
    // An approval without some actions is still an approval.
    let decision = row.events.iter().filter(|event| event.amendment().is_none()).find_map(act);
    let (what, step) = decision.or_else(|| row.events.iter().find_map(act)).unwrap_or((AuditAct::Changed, None));
    AuditEntry {
        at: row.at.to_string(),
        by: Some(row.by.clone()),
        what: Raw::new(what),
        run: head.run.to_string(),
        process: head.process.clone(),
        step: step.and_then(|step| step_id(process, step)).unwrap_or_default().to_owned(),
        ..AuditEntry::default()
    }
}

/// An entry of the audit log, without the fields of a call.
fn entry(facts: Facts<'_>, row: &JournalRow) -> Result<Object, Fatal> {
    let mut entry = subject(facts.head, facts.process, row);
    let version = if let Some(Event::Started(started)) = row.events.first() { Some(&started.hash) } else { None };
    entry.hash = version.or(row.write.as_ref().and_then(|write| write.snapshot.as_ref())).cloned();
    if let Some(Event::Reassigned { from, to, .. }) = row.events.first() {
        entry.assigned_before = Some(from.into());
        entry.assigned_to = Some(to.into());
    }
    entry.reason = reason_of_write(row);
    let mut fields = entry.into_object();
    // The order of these fields is that of the events.
    for event in &row.events {
        let mut added = AuditEntry { reason: reason_of_event(event), ..AuditEntry::default() };
        if let Event::Answered { answer, .. } = event {
            added.answered = Some(for_auditors::answer(facts.head, &answer.0, None));
            added.requester = Some(facts.head.started_by.clone());
        }
        added.write_fields(&mut fields);
    }
    let from = row.write.as_ref().and_then(|write| Origin::of(&write.client));
    AuditEntry { from, amended: amendments::of_row(facts, row)?, ..AuditEntry::default() }.write_fields(&mut fields);
    Ok(fields)
}

fn reason_of_write(row: &JournalRow) -> Option<String> {
    if let Event::Reassigned { reason, .. }
    | Event::HoldSet { reason }
    | Event::HoldReleased { reason }
    | Event::ReaderRemoved { reason, .. } = row.events.first()?
    {
        return Some(reason.clone());
    }
    let (_, event) = tool_event(row)?;
    if let ToolEvent::Freed { reason, .. } = event {
        return Some(reason.clone());
    }
    let ToolEvent::Reconciled { number, tool, reconciliation, .. } = event else { return None };
    let reason = format!("Call {number}, of {tool}: {}. {}", reconciliation.answer.as_str(), reconciliation.note);
    Some(reason.trim_end().to_owned())
}

fn reason_of_event(event: &Event) -> Option<String> {
    if let Event::OneOfSeveral { count, .. } = event {
        Some(format!("One of {count} approvals at once."))
    } else if let Event::Tool { event, .. } = event
        && let ToolEvent::Skipped { action, tool, note } = &**event
    {
        Some(format!("Action {action}, of {tool}. {note}"))
    } else {
        Some(event.amendment()?.summary())
    }
}

/// What a caller did, and its step. `None` for the consequences.
pub(super) fn act(event: &Event) -> Option<(AuditAct, Option<u32>)> {
    match event {
        Event::Started(_) => Some((AuditAct::Started, None)),
        Event::EventHeld { .. } => Some((AuditAct::EventSent, None)),
        Event::Ended { outcome: None, .. } => Some((AuditAct::Cancelled, None)),
        Event::HoldSet { .. } => Some((AuditAct::HoldSet, None)),
        Event::HoldReleased { .. } => Some((AuditAct::HoldReleased, None)),
        Event::Reassigned { step, .. } => Some((AuditAct::Reassigned, Some(*step))),
        Event::StopRequested { .. } => Some((AuditAct::StopRequested, None)),
        Event::StopDeclined { .. } => Some((AuditAct::StopDeclined, None)),
        Event::Confirmed { .. } => Some((AuditAct::Confirmed, None)),
        Event::ReaderRemoved { .. } => Some((AuditAct::ReaderRemoved, None)),
        Event::Commented(comment) => {
            Some((if comment.question.is_some() { AuditAct::Asked } else { AuditAct::Commented }, None))
        }
        Event::ClaimEnded { step, .. } => Some((AuditAct::ClaimEnded, Some(*step))),
        Event::Tool { step, event } if matches!(**event, ToolEvent::Reconciled { .. }) => {
            Some((AuditAct::CallReconciled, Some(*step)))
        }
        Event::Tool { step, event } if matches!(**event, ToolEvent::Skipped { .. }) => {
            Some((AuditAct::ActionSkipped, Some(*step)))
        }
        Event::Tool { step, event } if matches!(**event, ToolEvent::ExecutedByHand { .. }) => {
            Some((AuditAct::CallExecutedByHand, Some(*step)))
        }
        Event::Tool { step, .. } if event.amendment().is_some() => Some((event.amendment()?.act(), Some(*step))),
        // Any other answer has an effect, and the event of that follows.
        Event::Answered { step, answer, .. } => {
            answer.0.needs_second_person.then_some((AuditAct::Answered, Some(*step)))
        }
        Event::Tool { step, event } => {
            matches!(**event, ToolEvent::Freed { .. }).then_some((AuditAct::CallFreed, Some(*step)))
        }
        Event::CheckEscalated(escalation) => Some((AuditAct::Submitted, Some(escalation.step))),
        Event::Escalated { step, .. } | Event::Asked { step, .. } => Some((AuditAct::Escalated, Some(*step))),
        Event::Returned { step, .. } => Some((AuditAct::Returned, Some(*step))),
        Event::Completed { step, record, .. } => act_of_record(record).map(|act| (act, Some(*step))),
        Event::Reached { .. }
        | Event::ItemOpened { .. }
        | Event::Claimed { .. }
        | Event::Renewed { .. }
        | Event::LeaseEnded { .. }
        | Event::GivenBack { .. }
        | Event::Paused { .. }
        | Event::PauseEnded { .. }
        | Event::Reported { .. }
        | Event::Blocked { .. }
        | Event::RuleHeld { .. }
        | Event::OneOfSeveral { .. }
        | Event::VerdictHidden { .. }
        | Event::SampleEnded { .. }
        | Event::Refused { .. }
        | Event::EvaluationStarted { .. }
        | Event::EvaluationEnded { .. }
        | Event::CheckFailed { .. }
        | Event::Passed { .. }
        | Event::Joined { .. }
        | Event::Rewound { .. }
        | Event::ApprovalsVoided { .. }
        | Event::Overdue { .. }
        | Event::Restored { .. }
        | Event::Ended { .. } => None,
    }
}

fn act_of_record(record: &Record) -> Option<AuditAct> {
    Some(match record {
        Record::Work(_) => AuditAct::Completed,
        Record::Approved { .. } => AuditAct::Approved,
        Record::Rejected { .. } => AuditAct::Rejected,
        Record::Failed { .. } => AuditAct::Failed,
        Record::Delivered(Delivery::Now(_)) => AuditAct::EventSent,
        Record::Delivered(Delivery::Held(_)) | Record::Waited => return None,
    })
}
