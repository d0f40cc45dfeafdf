//! What the replicas have applied, seen on its way to the disks. So the invariants also know the rows that were deleted or lost later.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use agentprocess::Document;
use agentprocess::time::Timestamp;
use quorate_env::engine::{Batch, Change, Table};
use quorate_proto::shard::Notification;
use quorate_proto::{RunId, codec};
use quorate_statemachine::shard::change::SERVER;
use quorate_statemachine::shard::event::{Event, JournalRow, Started};
use quorate_statemachine::shard::fold::fold_rows;
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::questions::note;

use crate::clients::processes::SHORT_LIVED;
use crate::invariants::{immutability, run_keys, timers};
use crate::world::{elapsed, world};
use crate::{coverage, rare};

#[derive(Default)]
pub struct Record {
    /// By run and revision.
    pub journals: BTreeMap<RunId, BTreeMap<u64, Vec<u8>>>,
    /// The virtual time at which the first replica applied each revision of a run.
    pub applied: BTreeMap<(RunId, u64), Duration>,
    /// The run and revision of each write, by its request id.
    pub writes: BTreeMap<String, Vec<(RunId, u64)>>,
    /// The ids of the notifications that must be sent.
    pub notifications: BTreeSet<String>,
    /// The true time at which each run was deleted.
    pub deleted: BTreeMap<RunId, Timestamp>,
    /// After a restore or a recovery, history may continue differently.
    pub is_closed: bool,
    log_keys: BTreeSet<Vec<u8>>,
}

impl Record {
    pub fn observe(&mut self, batch: &Batch) {
        for change in &batch.0 {
            match change {
                Change::Put(Table::Log, key, row) if self.log_keys.insert(key.clone()) => coverage::count_log_row(row),
                Change::Put(Table::State, key, value) if !self.is_closed => self.observe_state(key, value),
                Change::Put(Table::State, key, value) => observe_closed_state(key, value),
                Change::Put(..) | Change::Insert(_) | Change::Delete(..) | Change::DeleteRange(..) => {}
            }
        }
        run_keys::check_observed();
    }

    /// The key starts with the group and the generation of its state.
    fn observe_state(&mut self, key: &[u8], value: &[u8]) {
        let Some(shard) = u16::from_be_bytes([key[0], key[1]]).checked_sub(1) else { return };
        match Key::decode(&key[6..]) {
            Some(Key::Journal { run, revision }) => {
                if let Some(before) = self.journals.entry(run).or_default().insert(revision, value.to_vec()) {
                    return immutability::check_row(run, revision, &before, value);
                }
                self.applied.insert((run, revision), elapsed());
                let row = decode(value);
                timers::check_time(run, row.at);
                run_keys::observe(run, &row);
                rare::observe_row(&row);
                if let Some(write) = row.write {
                    self.writes.entry(write.request).or_default().push((run, revision));
                }
            }
            Some(Key::DeletedRun { run }) => {
                self.deleted.entry(run).or_insert(world().now());
            }
            Some(Key::Outbox { sequence }) if must_be_sent(value) => {
                self.notifications.insert(format!("n_{shard}_{sequence}"));
            }
            Some(_) | None => {}
        }
    }
}

fn observe_closed_state(key: &[u8], value: &[u8]) {
    let is_of_shard = key[..2] != [0, 0];
    if is_of_shard && matches!(Key::decode(&key[6..]), Some(Key::Journal { .. })) {
        rare::observe_row(&decode(value));
    }
}

/// Retention deletes the unsent notifications of a run with it.
fn must_be_sent(notification: &[u8]) -> bool {
    codec::decode::<Notification>(notification).expect("a notification").process != SHORT_LIVED
}

pub fn decode(row: &[u8]) -> JournalRow {
    codec::decode(row).expect("a journal row")
}

/// The step that the server gives to people with this event, and the note that they read.
pub fn server_note(event: &Event) -> Option<(u32, String)> {
    if let Event::Asked { step, question, .. } = event {
        return Some((*step, note::of(&question.0)));
    }
    let Event::Escalated { step, by, note, .. } = event else { return None };
    (by == SERVER).then(|| (*step, note.clone()))
}

/// A run with all that ever happened to it.
pub struct Run {
    pub id: RunId,
    pub started: Started,
    pub document: &'static Document,
    pub rows: Vec<JournalRow>,
}

impl Run {
    pub fn all() -> Vec<Self> {
        world().record.with(|record| record.journals.iter().map(|(id, rows)| Self::decode(*id, rows)).collect())
    }

    pub fn get(id: RunId) -> Option<Self> {
        world().record.with(|record| Some(Self::decode(id, record.journals.get(&id)?)))
    }

    fn decode(id: RunId, rows: &BTreeMap<u64, Vec<u8>>) -> Self {
        let rows: Vec<_> = rows.values().map(|row| decode(row)).collect();
        let Event::Started(started) = rows[0].events[0].clone() else { panic!("the journal of {id} has no start") };
        let document = world().history.with(|history| history.documents[&started.hash]);
        Self { id, started: *started, document, rows }
    }

    /// The virtual time at which the first replica applied a revision.
    pub fn applied_at(&self, revision: u64) -> Option<Duration> {
        world().record.with(|record| record.applied.get(&(self.id, revision)).copied())
    }

    pub fn events(&self) -> impl Iterator<Item = (&JournalRow, &Event)> {
        self.rows.iter().flat_map(|row| row.events.iter().map(move |event| (row, event)))
    }

    /// Whether this was its latest revision on any replica at some moment between two virtual times. 0: it did not exist.
    pub fn had_revision(&self, revision: u64, from: Duration, until: Duration) -> bool {
        self.applied_at(revision).is_none_or(|at| at <= until)
            && self.applied_at(revision + 1).is_none_or(|at| at >= from)
    }

    /// Its state after this number of rows.
    pub fn head_at(&self, revision: usize) -> Head {
        fold_rows(self.id, self.rows[..revision].iter().map(Ok)).expect("a valid journal")
    }

    pub fn head(&self) -> Head {
        self.head_at(self.rows.len())
    }

    /// Whether retention or an operator may have deleted it, with its request ids and files.
    pub fn may_be_deleted(&self) -> bool {
        if world().history.with(|history| history.erased.contains(&self.id)) {
            return true;
        }
        // A closed record lacks the later events.
        self.started.process == SHORT_LIVED
            && (world().record.with(|record| record.is_closed)
                || self.events().any(|(_, event)| matches!(event, Event::Ended { .. })))
    }
}
