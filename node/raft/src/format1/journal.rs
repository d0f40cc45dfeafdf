//! Converts a run. The state machine replays its journal, and so computes the head and all index rows.

use agentprocess::is_valid_person;
use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use quorate_proto::{Attempt, ClientInfo, RunId, RunsKey};
use quorate_statemachine::shard::change::Change;
use quorate_statemachine::shard::event::{
    Delivery, Event, EvidenceRecord, HeldEvent, Record, Started, WorkRecord, WriteInfo,
};
use quorate_statemachine::shard::head::{Assigned, Head, Pointer};
use quorate_statemachine::shard::journal::Journal;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::{audit, finish, search_index, stuck};
use quorate_statemachine::store::{Fatal, Overlay, Store};
use serde::Deserialize;

use super::rows::OldShard;
use crate::groups::{Shards, home_shard};

#[derive(Deserialize)]
struct OldRow {
    at: Timestamp,
    by: String,
    request: Option<String>,
    events: Vec<OldEvent>,
}

/// A journal event of data format 1. [`OldEvent::convert`] names the fields.
#[derive(Deserialize)]
enum OldEvent {
    Started(OldStarted),
    Reached(u32, bool, Option<Timestamp>, Option<Timestamp>),
    ItemOpened(u32, Assigned),
    Claimed(u32, String, Timestamp),
    Renewed(u32, Timestamp, Option<String>),
    LeaseEnded(u32),
    Refused(u32, Vec<String>),
    Escalated(u32, String, String, String),
    Returned(u32, String, String),
    Completed(u32, String, OldRecord, u64),
    Passed(u32),
    Joined(u32, u32),
    Rewound(Vec<u32>),
    EventHeld(String, String, Object, u64),
    Overdue(u32),
    Ended(Option<String>, String, Option<String>),
}

#[derive(Deserialize)]
struct OldStarted {
    org: String,
    process: String,
    version: u32,
    hash: String,
    test: bool,
    by: String,
    initiator: Option<String>,
    inputs: Object,
    bytes: u64,
    steps: u32,
}

#[derive(Deserialize)]
enum OldRecord {
    Work(Object, Vec<EvidenceRecord>, Option<String>, Option<String>, Option<String>),
    Approved(Option<String>),
    Rejected(String, bool),
    Failed(String),
    Waited,
    Delivered(OldDelivery),
}

#[derive(Deserialize)]
enum OldDelivery {
    Now(Object),
    Held(Pointer),
}

/// Writes all rows of a run whose journal has `revisions` rows.
pub(super) fn replay(old: &OldShard, run: RunId, revisions: u64, new: &mut dyn Store) -> Result<(), Fatal> {
    let (mut writes, mut head) = (Overlay::new(new), None);
    for revision in 1..=revisions {
        let row = old.row(&Key::Journal { run, revision })?;
        let row = row.ok_or_else(|| Fatal(format!("run {run} has no journal row {revision}")))?;
        head = Some(replay_row(old, run, head, row, &mut writes)?);
    }
    for (key, value) in writes.into_writes().0 {
        // People get no notices about the past. Deleted rows need no tombstone: they were never written.
        if let Some(value) = value.filter(|_| !matches!(Key::decode(&key), Some(Key::Notice { .. } | Key::OutboxNext)))
        {
            new.put(key, value);
        }
    }
    Ok(())
}

fn replay_row(old: &OldShard, run: RunId, head: Option<Head>, row: OldRow, new: &mut dyn Store) -> Result<Head, Fatal> {
    let OldRow { at, by, request, events } = row;
    if let (Some(head), [OldEvent::Refused(position, _)]) = (&head, events.as_slice())
        && let Some(step) = head.steps.get(*position as usize)
    {
        stuck::count_refusal(new, head, (*position, step))?;
    }
    let person = events.first().filter(|_| request.is_some()).and_then(|event| event.person(head.as_ref(), &by));
    let is_audited = person.is_some() || head.is_none();
    let mut events = events.into_iter();
    let mut change = if let Some(head) = head {
        Change::open(new, &old.definitions, head, at)?
    } else if let Some(OldEvent::Started(started)) = events.next() {
        let definition = old.definitions.get(new, &started.org, &started.process, started.version)?;
        Change::begin(new, definition, (run, at), started.into())
    } else {
        return Err(Fatal(format!("the journal of run {run} has no start")));
    };
    for event in events {
        let event = event.convert(&change.journal)?;
        change.emit(event)?;
    }
    let head = change.head.clone();
    change.write = request.map(|request| {
        let home = home_shard(&head.org, &request, Shards { initial: old.shards, total: old.shards });
        let reserved = (home != run.0.shard).then_some(Attempt { home, number: Attempt::MIGRATED });
        WriteInfo { request, reserved, client: ClientInfo::default(), snapshot: None }
    });
    let mut writes = finish(change, &by)?;
    if let Some(person) = person {
        search_index::add_person(new, (&head.org, &person), RunsKey { started: head.started_at, run }, &mut writes)?;
    }
    if is_audited {
        audit::add_to_log(new, &head.org, at, (run, head.revision), &mut writes)?;
    }
    writes.apply(new);
    Ok(head)
}

/// Format 1 has the identity id in place of an unknown e-mail address.
fn assignee(person: String) -> Assigned {
    if is_valid_person(&person) { Assigned::Person(person) } else { Assigned::Identity(person) }
}

impl OldEvent {
    /// The person whose write begins with this event. Format 1 does not record whether a caller is a person.
    #[expect(clippy::wildcard_enum_match_arm, reason = "format 1 gets no new events")]
    fn person(&self, before: Option<&Head>, by: &str) -> Option<String> {
        match self {
            Self::Started(started) => started.initiator.clone(),
            Self::Returned(..) | Self::Ended(None, ..) => Some(by.to_owned()),
            Self::Completed(step, ..) => before?.steps.get(*step as usize)?.item.as_ref().map(|_| by.to_owned()),
            _ => None,
        }
    }

    fn convert(self, journal: &Journal) -> Result<Event, Fatal> {
        Ok(match self {
            Self::Started(started) => Event::Started(Box::new(started.into())),
            Self::Reached(step, claimable, due, fires) => Event::Reached { step, claimable, due, fires },
            Self::ItemOpened(step, Assigned::Person(person)) => Event::ItemOpened { step, assigned: assignee(person) },
            Self::ItemOpened(step, assigned) => Event::ItemOpened { step, assigned },
            Self::Claimed(step, holder, expires) => Event::Claimed { step, holder, expires },
            Self::Renewed(step, expires, progress) => Event::Renewed { step, expires, progress },
            Self::LeaseEnded(step) => Event::LeaseEnded { step },
            Self::Refused(step, issues) => Event::Refused { step, issues },
            Self::Escalated(step, by, note, group) => Event::Escalated { step, by, note, group },
            Self::Returned(step, by, note) => Event::Returned { step, by, note },
            Self::Completed(step, by, record, bytes) => {
                Event::Completed { step, by, record: record.convert(journal)?, bytes }
            }
            Self::Passed(step) => Event::Passed { step },
            Self::Joined(parallel, entry) => Event::Joined { parallel, entry },
            Self::Rewound(steps) => Event::Rewound { steps },
            Self::EventHeld(name, by, data, bytes) => Event::EventHeld { name, by, data, bytes },
            Self::Overdue(step) => Event::Overdue { step },
            Self::Ended(outcome, by, note) => Event::Ended { outcome, by, note },
        })
    }
}

impl From<OldStarted> for Started {
    fn from(old: OldStarted) -> Self {
        let OldStarted { org, process, version, hash, test, by, initiator, inputs, bytes, steps } = old;
        Self { org, process, version, hash, test, by, initiator: initiator.map(assignee), inputs, bytes, steps }
    }
}

impl OldRecord {
    fn convert(self, journal: &Journal) -> Result<Record, Fatal> {
        Ok(match self {
            Self::Work(output, evidence, summary, next, reason) => {
                Record::Work(WorkRecord { output, evidence, summary, next, reason, check: None })
            }
            Self::Approved(note) => Record::Approved { note },
            Self::Rejected(note, kept) => Record::Rejected { note, kept },
            Self::Failed(note) => Record::Failed { note },
            Self::Waited => Record::Waited,
            Self::Delivered(OldDelivery::Now(data)) => Record::Delivered(Delivery::Now(data)),
            Self::Delivered(OldDelivery::Held(place)) => {
                let held = journal.find(place, |event, _| {
                    let Event::EventHeld { name, bytes, .. } = event else { return None };
                    Some(HeldEvent { name: name.clone(), place, bytes: *bytes })
                });
                Record::Delivered(Delivery::Held(held?))
            }
        })
    }
}
