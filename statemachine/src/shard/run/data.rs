//! Run data (§3.1): its JSON, its hash, and its size.

use std::fmt::{self, Write};

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{DataPath, Process};
use quorate_views::record::{self as views, Evidence, StepDecision};
use quorate_views::run::{Data, StepEntry};
use quorate_views::{Fields, Raw, View};
use sha2::{Digest, Sha256};

use super::event::{CheckEscalation, Delivery, Event, EvidenceRecord, Record, WorkRecord};
use super::head::{Head, Pointer, StepHead};
use super::journal::Journal;
use crate::store::Fatal;

pub use agentprocess::hex;

/// `data` of the run view, without file URLs: the inputs, and the steps with a record in file order (VIEW-TIME).
pub fn run_data(head: &Head, process: &Process, journal: &Journal) -> Result<Value, Fatal> {
    let mut steps = Object::new();
    for (step, state) in process.steps.iter().zip(&head.steps) {
        if let Some(entry) = step_data(state, journal)? {
            steps.set(step.id.as_str(), entry);
        }
    }
    Ok(Data { inputs: inputs(journal)?, steps }.into_json())
}

/// `snapshot` of the run view: SHA-256 over the NUM-COMPARE form of run data (SNAP-HASH).
pub fn snapshot(data: &Value) -> String {
    hex(&Sha256::digest(json::canonical(data).as_bytes()))
}

/// Length of run data and of the held events' data as compact JSON (CAP-MEASURE). The head has the lengths of all
/// parts, so this reads no journal rows.
pub fn bytes(head: &Head, process: &Process) -> u64 {
    let mut total = len(r#"{"inputs":,"steps":{}}"#) + head.input_bytes;
    let mut entries = 0;
    for (step, state) in process.steps.iter().zip(&head.steps) {
        let Some(record_bytes) = record_bytes(state) else { continue };
        entries += 1;
        // `"id":{…,"history":[…]}`: the record without its braces, then a comma. No record is empty.
        total += len(&step.id) + len(r#""":{"history":[]}"#);
        total += if record_bytes == 0 { 0 } else { record_bytes - 2 + 1 };
        total += state.history.iter().map(|c| c.bytes).sum::<u64>() + commas(state.history.len());
    }
    total + commas(entries) + head.held_bytes
}

/// Length of a value as compact JSON.
pub fn value_bytes(value: &Value) -> u64 {
    struct Counter(u64);
    impl Write for Counter {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            self.0 += len(text);
            Ok(())
        }
    }
    let mut counter = Counter(0);
    // Counting cannot fail.
    let _ = write!(counter, "{value}");
    counter.0
}

pub fn inputs(journal: &Journal) -> Result<Object, Fatal> {
    journal.find(Pointer { revision: 1, index: 0 }, |event, _| {
        if let Event::Started(started) = event { Some(started.inputs.clone()) } else { None }
    })
}

/// The value at a path, from current records only, never from `history` (PATH-ABSENT).
pub fn at_path(head: &Head, journal: &Journal, path: &DataPath) -> Result<Option<Value>, Fatal> {
    with_value(head, journal, path, |value| value.map(Value::to_owned))
}

/// Passes the value at a path in run data to `read` without copying it. `read` must not use the journal.
pub(crate) fn with_value<T>(
    head: &Head,
    journal: &Journal,
    path: &DataPath,
    read: impl FnOnce(Option<&Value>) -> T,
) -> Result<T, Fatal> {
    let (place, field) = match path {
        DataPath::Input(field) => (Pointer { revision: 1, index: 0 }, field),
        DataPath::Output { step, field } => {
            let Some(current) = head.steps.get(*step).and_then(|s| s.current) else { return Ok(read(None)) };
            let place = journal.find(current.at, |event, _| {
                let Event::Completed { record, .. } = event else { return None };
                Some(if let Record::Delivered(Delivery::Held(held)) = record { held.place } else { current.at })
            })?;
            (place, field)
        }
    };
    journal.find(place, |event, _| Some(read(fields_of(event).and_then(|fields| fields.get(field)))))
}

/// The inputs, the output or the event data that an event brings.
fn fields_of(event: &Event) -> Option<&Object> {
    if let Event::Started(started) = event {
        Some(&started.inputs)
    } else if let Event::Completed { record: Record::Work(work), .. } = event {
        Some(&work.output)
    } else if let Event::Completed { record: Record::Delivered(Delivery::Now(data)), .. }
    | Event::EventHeld { data, .. } = event
    {
        Some(data)
    } else {
        None
    }
}

/// Digest of one input, for the run lists. Equal values have equal digests: 1 and 1.0, for example (RUNS-MATCH).
pub fn input_digest(name: &str, value: &Value) -> [u8; 16] {
    let mut pair = Object::new();
    pair.set(name, value.clone());
    let full: [u8; 32] = Sha256::digest(json::canonical(&pair.into()).as_bytes()).into();
    let mut half = [0; 16];
    half.copy_from_slice(&full[..16]);
    half
}

/// A completion's record as run data shows it, without `history`.
pub fn record(record: &Record, by: &str, at: Timestamp, journal: &Journal) -> Result<views::Record, Fatal> {
    let signed = views::Record { by: by.to_owned(), at: at.to_string(), ..views::Record::default() };
    let (decision, note) = match record {
        Record::Work(work) => return Ok(with_work(signed, work)),
        Record::Approved { note } => (StepDecision::Approved, note.as_ref()),
        Record::Rejected { note, .. } => (StepDecision::Rejected, Some(note)),
        Record::Failed { note } => (StepDecision::Failed, Some(note)),
        Record::Waited => return Ok(signed),
        Record::Delivered(Delivery::Now(data)) => return Ok(views::Record { output: Some(data.clone()), ..signed }),
        Record::Delivered(Delivery::Held(held)) => {
            let data = journal.find(held.place, |event, _| {
                if let Event::EventHeld { data, .. } = event { Some(data.clone()) } else { None }
            })?;
            return Ok(views::Record { output: Some(data), ..signed });
        }
    };
    Ok(views::Record { decision: Raw::new(decision), note: note.cloned(), ..signed })
}

/// The escalation of a step by its check.
pub fn escalation(place: Pointer, journal: &Journal) -> Result<CheckEscalation, Fatal> {
    journal.find(
        place,
        |event, _| {
            if let Event::CheckEscalated(escalation) = event { Some((**escalation).clone()) } else { None }
        },
    )
}

fn record_at(place: Pointer, journal: &Journal) -> Result<views::Record, Fatal> {
    let (stored, by, at) = journal.find(place, |event, at| {
        if let Event::Completed { record, by, .. } = event { Some((record.clone(), by.clone(), at)) } else { None }
    })?;
    record(&stored, &by, at, journal)
}

/// Length of a step's record without `history`, or 0 if it has only a history. `None` if run data does not show the step.
fn record_bytes(state: &StepHead) -> Option<u64> {
    let current = state.current.map(|current| current.bytes);
    current.or(state.check.escalated.map(|check| check.bytes)).or((!state.history.is_empty()).then_some(0))
}

fn step_data(state: &StepHead, journal: &Journal) -> Result<Option<Object>, Fatal> {
    let mut entry = Object::new();
    if let Some(current) = state.current {
        entry = record_at(current.at, journal)?.into_object();
    } else if let Some(check) = state.check.escalated {
        entry.set_static(views::Record::CHECK, escalation(check.at, journal)?.verdict);
    } else if state.history.is_empty() {
        return Ok(None);
    }
    let history = state.history.iter().map(|c| record_at(c.at, journal).map(View::into_json));
    entry.set_static(StepEntry::HISTORY, history.collect::<Result<Vec<_>, _>>()?);
    Ok(Some(entry))
}

fn with_work(record: views::Record, work: &WorkRecord) -> views::Record {
    let evidence = |item: &EvidenceRecord| Evidence {
        kind: item.kind.as_str().to_owned(),
        reference: item.reference.clone(),
        sha256: item.sha256.as_ref().map(|sha256| hex(sha256)),
        url: None,
    };
    views::Record {
        output: Some(work.output.clone()),
        evidence: Some(work.evidence.iter().map(evidence).collect()),
        summary: work.summary.clone(),
        next: work.next.clone(),
        reason: work.reason.clone(),
        check: Raw::stored(work.check.as_ref()),
        ..record
    }
}

fn len(text: &str) -> u64 {
    text.len() as u64
}

fn commas(entries: usize) -> u64 {
    entries.saturating_sub(1) as u64
}
