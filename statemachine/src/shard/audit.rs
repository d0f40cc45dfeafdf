//! Shows the journal to auditors: all changes of a run for its record, and the acts of people and the calls for the audit log.
//!
//! The audit log of a shard has a row for each run that was started, for each write of a person, for each work item
//! that a deputy got, and for each event about a writing call ([`super::call_index`]). The row only names the place in the journal.

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{EvidenceKind, Process};
use quorate_proto::WorkItemId;
use quorate_proto::comment::Comment;
use quorate_proto::{AuditKey, ClientInfo, EventName, FileId, JournalPart, Page, RunId, codec};

use super::call_index::{amendments, entries, erasure};
use super::questions::for_auditors;
use super::run::change::WriteBatch;
use super::run::data::{self, set_if_some};
use super::run::event::{Delivery, Event, JournalRow, Record, ToolEvent, WorkRecord};
use super::run::gates::Facts;
use super::run::head::Head;
use super::run::input_files;
use super::run::journal::Journal;
use super::steps::item::{assigned_to, mode};
use super::steps::reports;
use super::storage::definitions::Definitions;
use super::storage::keys::Key;
use super::storage::ranges::{audit_range, audit_range_before};
use super::storage::read;
use super::submission::blind;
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
    let secrets = Secrets::of_run(store, run)?;
    while revision <= head.revision && bytes < PART_BYTES {
        let row = journal.row(revision)?;
        let mut shown = change(&head, &definition.process, &journal, revision, &row)?;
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
    let secrets = Secrets::of_run(store, run)?;
    let rules = tools::rules(store, org, &head.process)?;
    while first > 1 && end + 1 - first < limit && bytes < PART_BYTES {
        first -= 1;
        let mut row = journal.row(first)?;
        blind::hide_in_row(&hidden, first, &mut row);
        let mut shown = change(&head, &definition.process, &journal, first, &row)?;
        secrets.hide(&mut shown);
        tools::for_people::add_displays(&rules, &mut shown);
        bytes += data::value_bytes(&shown.clone().into());
        changes.push(shown);
    }
    changes.reverse();
    let next = (first > 1).then_some(first);
    Ok(Some(JournalPart { process: head.process, version: head.version, changes, files: Vec::new(), next }))
}

/// At most `limit` entries of an organization's audit log after `after`, oldest first.
pub fn log_page(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    after: AuditKey,
    limit: usize,
) -> Result<Page<AuditKey, Object>, Fatal> {
    show_log(store, definitions, store.scan(audit_range(org, after), false, limit)?, limit)
}

/// At most `limit` entries of an organization's audit log before `before`, newest first.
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
        let mut fields = entry(&head, &definition.process, &row);
        amendments::add_fields(Facts::stored(&definition.process, &head, &journal), &row, &mut fields)?;
        entries::add_fields(store, run, revision, &row, &mut fields)?;
        secrets.get(store, run)?.hide_until(revision, &mut fields);
        bytes += codec::encoded_len(&fields) as u64;
        page.rows.push((place, fields));
    }
    page.more = last.filter(|_| is_full);
    Ok(page)
}

/// The work in an event, if it has some.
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
pub(super) fn subject(head: &Head, process: &Process, row: &JournalRow) -> Object {
    // An approval without some actions is still an approval.
    let decision = row.events.iter().filter(|event| event.amendment().is_none()).find_map(act);
    let (what, step) = decision.or_else(|| row.events.iter().find_map(act)).unwrap_or(("changed", None));
    let mut fields = Object::new();
    fields.set("at", row.at.to_string()).set("by", row.by.as_str()).set("what", what);
    fields.set("run", head.run.to_string()).set("process", head.process.as_str());
    set_if_some(&mut fields, "step", step.and_then(|step| step_id(process, step)));
    fields
}

/// An entry of the audit log: who did what, when and from where. `hash` is that of the started version, or of the run data
/// that the person saw.
fn entry(head: &Head, process: &Process, row: &JournalRow) -> Object {
    let mut fields = subject(head, process, row);
    let version = if let Some(Event::Started(started)) = row.events.first() { Some(&started.hash) } else { None };
    let snapshot = row.write.as_ref().and_then(|write| write.snapshot.as_ref());
    set_if_some(&mut fields, "hash", version.or(snapshot).map(String::as_str));
    if let Some(Event::Reassigned { from, to, reason, .. }) = row.events.first() {
        fields.set("assignedBefore", assigned_to(from)).set("assignedTo", assigned_to(to));
        fields.set("reason", reason.as_str());
    }
    if let Some(Event::HoldSet { reason } | Event::HoldReleased { reason } | Event::ReaderRemoved { reason, .. }) =
        row.events.first()
    {
        fields.set("reason", reason.as_str());
    }
    if let Some(Event::Tool { event, .. }) = row.events.first()
        && let ToolEvent::Freed { reason, .. } = &**event
    {
        fields.set("reason", reason.as_str());
    }
    if let Some(Event::Tool { event, .. }) = row.events.first()
        && let ToolEvent::Settled { number, tool, settlement, .. } = &**event
    {
        let reason = format!("Call {number}, of {tool}: {}. {}", settlement.answer.as_str(), settlement.note);
        fields.set("reason", reason.trim_end());
    }
    for event in &row.events {
        if let Event::Answered { answer, .. } = event {
            let mut answered = Object::new();
            for_auditors::add_answer(&mut answered, head, &answer.0);
            fields.set("answered", answered).set("requester", head.started_by.as_str());
        } else if let Event::OneOfSeveral { count, .. } = event {
            fields.set("reason", format!("One of {count} approvals at once."));
        } else if let Event::Tool { event, .. } = event
            && let ToolEvent::Skipped { action, tool, note } = &**event
        {
            fields.set("reason", format!("Action {action}, of {tool}. {note}"));
        } else if let Some(amendment) = event.amendment() {
            fields.set("reason", amendment.summary());
        }
    }
    if let Some(write) = &row.write {
        set_client(&mut fields, &write.client);
    }
    fields
}

/// The name of what a caller did, and its step. `None` for the consequences.
pub(super) fn act(event: &Event) -> Option<(&'static str, Option<u32>)> {
    match event {
        Event::Started(_) => Some(("started", None)),
        Event::EventHeld { .. } => Some(("event_sent", None)),
        Event::Ended { outcome: None, .. } => Some(("cancelled", None)),
        Event::HoldSet { .. } => Some(("hold_set", None)),
        Event::HoldReleased { .. } => Some(("hold_released", None)),
        Event::Reassigned { step, .. } => Some(("reassigned", Some(*step))),
        Event::StopRequested { .. } => Some(("stop_requested", None)),
        Event::StopDeclined { .. } => Some(("stop_declined", None)),
        Event::Confirmed { .. } => Some(("confirmed", None)),
        Event::ReaderRemoved { .. } => Some(("reader_removed", None)),
        Event::Commented(comment) => Some((if comment.question.is_some() { "asked" } else { "commented" }, None)),
        Event::ClaimEnded { step, .. } => Some(("claim_ended", Some(*step))),
        Event::Tool { step, event } if matches!(**event, ToolEvent::Settled { .. }) => {
            Some(("call_settled", Some(*step)))
        }
        Event::Tool { step, event } if matches!(**event, ToolEvent::Skipped { .. }) => {
            Some(("action_skipped", Some(*step)))
        }
        Event::Tool { step, event } if matches!(**event, ToolEvent::MadeByHand { .. }) => {
            Some(("call_made_by_hand", Some(*step)))
        }
        Event::Tool { step, .. } if event.amendment().is_some() => Some((event.amendment()?.act(), Some(*step))),
        // Any other answer has an effect, and the event of that follows.
        Event::Answered { step, answer, .. } => answer.0.needs_second_person.then_some(("answered", Some(*step))),
        Event::Tool { step, event } => {
            matches!(**event, ToolEvent::Freed { .. }).then_some(("call_freed", Some(*step)))
        }
        Event::CheckEscalated(escalation) => Some(("submitted", Some(escalation.step))),
        Event::Escalated { step, .. } | Event::Asked { step, .. } => Some(("escalated", Some(*step))),
        Event::Returned { step, .. } => Some(("returned", Some(*step))),
        Event::Completed { step, record, .. } => record_name(record).map(|name| (name, Some(*step))),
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

fn record_name(record: &Record) -> Option<&'static str> {
    Some(match record {
        Record::Work(_) => "completed",
        Record::Approved { .. } => "approved",
        Record::Rejected { .. } => "rejected",
        Record::Failed { .. } => "failed",
        Record::Delivered(Delivery::Now(_)) => "event_sent",
        Record::Delivered(Delivery::Held(_)) | Record::Waited => return None,
    })
}

/// A journal row with all its events.
fn change(head: &Head, process: &Process, journal: &Journal, revision: u64, row: &JournalRow) -> Result<Object, Fatal> {
    let mut fields = Object::new();
    fields.set("revision", revision).set("at", row.at.to_string()).set("by", row.by.as_str());
    if let Some(write) = &row.write {
        set_if_some(&mut fields, "requestId", Some(write.request.as_str()).filter(|id| !id.is_empty()));
        set_if_some(&mut fields, "snapshot", write.snapshot.as_deref());
        set_client(&mut fields, &write.client);
    }
    let events = row.events.iter().map(|event| Ok(show(head, process, journal, event, row.at)?.into()));
    fields.set("events", events.collect::<Result<Vec<Value>, Fatal>>()?);
    Ok(fields)
}

/// Adds where a call came from, as far as that is known.
pub fn set_client(fields: &mut Object, client: &ClientInfo) {
    let mut from = Object::new();
    set_if_some(&mut from, "address", client.address.as_deref());
    set_if_some(&mut from, "client", client.id.as_deref());
    if !from.is_empty() {
        fields.set("from", from);
    }
}

fn show(head: &Head, process: &Process, journal: &Journal, event: &Event, at: Timestamp) -> Result<Object, Fatal> {
    let of_run = |what: EventName| with(Object::new(), "what", what.as_str());
    let of_step = |what: EventName, step: &u32| {
        let mut fields = of_run(what);
        set_if_some(&mut fields, "step", step_id(process, *step));
        fields
    };
    let mut fields = match event {
        Event::Started(_) => of_run(EventName::Started),
        Event::Reached { step, .. } => of_step(EventName::Reached, step),
        Event::ItemOpened { step, .. } => of_step(EventName::WorkItemOpened, step),
        Event::Claimed { step, .. } => of_step(EventName::Claimed, step),
        Event::Renewed { step, .. } => of_step(EventName::Renewed, step),
        Event::LeaseEnded { step } => of_step(EventName::LeaseEnded, step),
        Event::Refused { step, .. } => of_step(EventName::Refused, step),
        Event::Escalated { step, .. } | Event::Asked { step, .. } => of_step(EventName::Escalated, step),
        Event::Answered { step, .. } => of_step(EventName::Answered, step),
        Event::EvaluationStarted { step, .. } => of_step(EventName::CheckStarted, step),
        Event::EvaluationEnded { step, .. } => of_step(EventName::CheckEnded, step),
        Event::CheckFailed { step, .. } => of_step(EventName::CheckFailed, step),
        Event::CheckEscalated(escalation) => of_step(EventName::CheckEscalated, &escalation.step),
        Event::Returned { step, .. } => of_step(EventName::Returned, step),
        Event::Completed { step, .. } => of_step(EventName::Completed, step),
        Event::Passed { step } => of_step(EventName::Passed, step),
        Event::Joined { entry, .. } => of_step(EventName::Joined, entry),
        Event::Rewound { .. } => of_run(EventName::Rewound),
        Event::ApprovalsVoided { .. } => of_run(EventName::ApprovalsVoided),
        Event::EventHeld { .. } => of_run(EventName::EventHeld),
        Event::Overdue { step } => of_step(EventName::Overdue, step),
        Event::Ended { outcome: Some(_), .. } => of_run(EventName::Ended),
        Event::Ended { outcome: None, .. } => of_run(EventName::Cancelled),
        Event::HoldSet { .. } => of_run(EventName::HoldSet),
        Event::HoldReleased { .. } => of_run(EventName::HoldReleased),
        Event::Reassigned { step, .. } => of_step(EventName::Reassigned, step),
        Event::StopRequested { .. } => of_run(EventName::StopRequested),
        Event::StopDeclined { .. } => of_run(EventName::StopDeclined),
        Event::Restored { .. } => of_run(EventName::Restored),
        Event::Confirmed { .. } => of_run(EventName::Confirmed),
        Event::ReaderRemoved { .. } => of_run(EventName::ReaderRemoved),
        Event::GivenBack { step, .. } => of_step(EventName::GivenBack, step),
        Event::ClaimEnded { step, .. } => of_step(EventName::ClaimEnded, step),
        Event::Paused { step, .. } => of_step(EventName::Paused, step),
        Event::PauseEnded { step } => of_step(EventName::PauseEnded, step),
        Event::Reported { step, .. } => of_step(EventName::Reported, step),
        Event::Blocked { step, .. } => of_step(EventName::Blocked, step),
        Event::RuleHeld { step, .. } => of_step(EventName::RuleHeld, step),
        Event::Commented(_) => of_run(EventName::Commented),
        Event::OneOfSeveral { step, .. } => of_step(EventName::OneOfSeveral, step),
        Event::VerdictHidden { step } => of_step(EventName::VerdictHidden, step),
        Event::SampleEnded { step } => of_step(EventName::SampleEnded, step),
        Event::Tool { step, event } => of_step(tools::view::name(event), step),
    };
    add_details(&mut fields, (head, process, journal), event, at)?;
    Ok(fields)
}

/// Adds all that an event holds besides its step.
fn add_details(
    fields: &mut Object,
    (head, process, journal): (&Head, &Process, &Journal),
    event: &Event,
    at: Timestamp,
) -> Result<(), Fatal> {
    match event {
        Event::Started(started) => {
            fields.set("process", started.process.as_str()).set("version", u64::from(started.version));
            fields.set("hash", started.hash.as_str()).set("mode", mode(head)).set("inputs", started.inputs.clone());
            input_files::add_to(fields, journal)?;
        }
        Event::Reached { due, fires, .. } => {
            set_if_some(fields, "due", due.map(|at| at.to_string()).as_deref());
            set_if_some(fields, "fires", fires.map(|at| at.to_string()).as_deref());
        }
        Event::ItemOpened { assigned, .. } => {
            fields.set("assignedTo", assigned_to(assigned));
        }
        Event::Claimed { expires, .. } => {
            fields.set("expiresAt", expires.to_string());
        }
        Event::Renewed { expires, progress, .. } => {
            fields.set("expiresAt", expires.to_string());
            set_if_some(fields, "progress", progress.as_deref());
        }
        Event::Refused { issues, .. } => {
            fields.set("issues", texts(issues));
        }
        Event::Escalated { note, group, .. } => {
            fields.set("note", note.as_str()).set("group", group.as_str());
        }
        Event::Asked { to, question, .. } => for_auditors::add_question(fields.set("group", to.name()), &question.0),
        Event::Answered { answer, rules, .. } => {
            for_auditors::add_answer(fields.set("rules", rules.clone()), head, &answer.0);
        }
        Event::CheckFailed { issues, verdict, .. } => {
            fields.set("issues", texts(issues)).set("check", verdict.clone());
        }
        Event::CheckEscalated(check) => {
            let work = data::record(&Record::Work(check.candidate.clone()), &check.by, at, journal)?;
            fields.set("issues", texts(&check.issues)).set("check", check.verdict.clone());
            fields.set("group", check.group.as_str()).set("record", work);
        }
        Event::Returned { note, .. } | Event::Confirmed { note } => _ = fields.set("note", note.as_str()),
        Event::Restored { summary, undone } => _ = fields.set("summary", summary.as_str()).set("undone", texts(undone)),
        Event::Completed { by, record, .. } => {
            fields.set("record", data::record(record, by, at, journal)?);
        }
        Event::Rewound { steps } => _ = fields.set("steps", step_ids(process, steps)),
        Event::ApprovalsVoided { steps, branches } => {
            let entries = branches.iter().map(|(_, entry)| entry);
            fields.set("steps", step_ids(process, steps)).set("branches", step_ids(process, entries));
        }
        Event::EventHeld { name, data, .. } => {
            fields.set("name", name.as_str()).set("data", data.clone());
        }
        Event::Ended { outcome, note, .. } => {
            set_if_some(fields, "outcome", outcome.as_deref());
            set_if_some(fields, "note", note.as_deref());
        }
        Event::HoldSet { reason }
        | Event::HoldReleased { reason }
        | Event::StopRequested { reason }
        | Event::StopDeclined { reason } => {
            fields.set("reason", reason.as_str());
        }
        Event::Reassigned { from, to, reason, .. } => {
            fields.set("assignedBefore", assigned_to(from)).set("assignedTo", assigned_to(to));
            fields.set("reason", reason.as_str());
        }
        Event::GivenBack { note, .. } => set_if_some(fields, "note", note.as_deref()),
        Event::ClaimEnded { holder, reason, .. } => {
            fields.set("holder", holder.as_str()).set("reason", reason.as_str());
        }
        Event::Paused { until, .. } => {
            fields.set("until", until.to_string());
        }
        Event::Blocked { lacking, .. } => _ = fields.set("lacking", texts(lacking)),
        Event::ReaderRemoved { reader, reason } => {
            fields.set("reader", reader.to_string()).set("reason", reason.as_str());
        }
        Event::RuleHeld { rule, .. } => _ = fields.set("rule", rule.clone()),
        Event::Commented(comment) => add_comment(fields, head.run, comment),
        Event::OneOfSeveral { count, .. } => _ = fields.set("count", u64::from(*count)),
        Event::Tool { event, .. } => tools::view::add_details(fields, event),
        Event::Reported { report, .. } => {
            fields.set("report", reports::fields(report));
        }
        Event::LeaseEnded { .. }
        | Event::PauseEnded { .. }
        | Event::VerdictHidden { .. }
        | Event::SampleEnded { .. }
        | Event::EvaluationStarted { .. }
        | Event::EvaluationEnded { .. }
        | Event::Passed { .. }
        | Event::Joined { .. }
        | Event::Overdue { .. } => {}
    }
    Ok(())
}

fn step_ids<'a>(process: &Process, steps: impl IntoIterator<Item = &'a u32>) -> Vec<Value> {
    steps.into_iter().filter_map(|step| step_id(process, *step).map(Value::from)).collect()
}

fn add_comment(fields: &mut Object, run: RunId, Comment { text, file, question }: &Comment) {
    fields.set("text", text.as_str());
    if let Some(question) = question {
        fields.set("to", question.to.name()).set("item", WorkItemId { run, number: question.item }.to_string());
    }
    if let Some(file) = file {
        fields.set("file", input_files::to_json(file.clone()));
    }
}

fn with(mut fields: Object, key: &str, value: impl Into<Value>) -> Object {
    fields.set(key, value);
    fields
}

pub(super) fn step_id(process: &Process, step: u32) -> Option<&str> {
    process.steps.get(step as usize).map(|step| step.id.as_str())
}

fn texts(texts: &[String]) -> Vec<Value> {
    texts.iter().map(|text| text.as_str().into()).collect()
}
