//! A change to a run: works on a copy, so that a refused command leaves nothing behind.

use std::cell::OnceCell;
use std::sync::Arc;

use agentprocess::json::Object;
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex};
use quorate_proto::controls::Gates;
use quorate_proto::shard::Notification;
use quorate_proto::views::NoticeDetails;
use quorate_proto::{RunId, RunRevision};

use super::data;
use super::event::{Event, JournalRow, Started, WriteInfo};
use super::fold::{begin, fold};
use super::head::{Head, Pointer};
use super::held::HeldEvents;
use super::journal::Journal;
use super::notices::{Receivers, item_details, notification};
use crate::replay;
use crate::shard::rules;
pub use crate::shard::storage::batch::WriteBatch;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::storage::rows::{Definition, InstalledVersion};
use crate::store::{Fatal, Overlay, Read};

/// The actor of events that no caller caused (BY-FORM).
pub const SERVER: &str = "server";

/// A run, and the events that the current log entry adds to it.
pub struct Change<'a> {
    pub(crate) store: &'a dyn Read,
    /// The run before the change; `None` for a new run.
    pub(crate) before: Option<Head>,
    /// The run after the events so far.
    pub head: Head,
    pub definition: Arc<Definition>,
    /// The group's clock.
    pub at: Timestamp,
    /// The run's journal, with the new row.
    pub journal: Journal<'a>,
    /// The events that the run holds after the change.
    pub held_events: HeldEvents<'a>,
    gates: OnceCell<Gates>,
    pub(crate) notifications: Vec<Notification>,
    /// The notices for people that this change causes.
    pub(crate) notices: Vec<Notification>,
    /// The accepted write that makes this change.
    pub write: Option<WriteInfo>,
    /// Further rows that belong to this change.
    pub(crate) rows: WriteBatch,
}

impl<'a> Change<'a> {
    pub fn open(store: &'a dyn Read, definitions: &Definitions, head: Head, at: Timestamp) -> Result<Self, Fatal> {
        let definition = definitions.of(store, &head)?;
        if definition.process.steps.len() != head.steps.len() {
            return Err(Fatal(format!("run {} and its definition differ in steps", head.run)));
        }
        let mut journal = Journal::new(store, head.run);
        journal.pending = Some((head.revision + 1, empty_row(at)));
        Ok(Self { before: Some(head.clone()), ..Self::new(store, definition, head, journal, at) })
    }

    pub fn begin(
        store: &'a dyn Read,
        definition: Arc<Definition>,
        (run, at): (RunId, Timestamp),
        started: Started,
    ) -> Self {
        let head = begin(run, at, &started);
        let mut journal = Journal::new(store, run);
        let events = vec![Event::Started(Box::new(started))];
        journal.pending = Some((1, JournalRow { events, ..empty_row(at) }));
        Self::new(store, definition, head, journal, at)
    }

    fn new(store: &'a dyn Read, definition: Arc<Definition>, head: Head, journal: Journal<'a>, at: Timestamp) -> Self {
        Self {
            store,
            before: None,
            held_events: HeldEvents { run: head.run, rows: Overlay::new(store) },
            head,
            definition,
            at,
            journal,
            gates: OnceCell::new(),
            notifications: Vec::new(),
            notices: Vec::new(),
            write: None,
            rows: WriteBatch::default(),
        }
    }

    pub(crate) fn next_place(&self) -> Result<Pointer, Fatal> {
        let Some((revision, row)) = &self.journal.pending else {
            return Err(Fatal(format!("run {}: an event outside a journal row", self.head.run)));
        };
        let index =
            u32::try_from(row.events.len()).map_err(|_| Fatal("too many events in one journal row".to_owned()))?;
        Ok(Pointer { revision: *revision, index })
    }

    pub fn emit(&mut self, event: Event) -> Result<(), Fatal> {
        let place = self.next_place()?;
        fold(&mut self.head, place, self.at, &event)?;
        self.held_events.update(place, &event);
        if let Some((_, row)) = &mut self.journal.pending {
            row.events.push(event);
        }
        Ok(())
    }

    /// Adds a notification about a step to the outbox, except in a test run (§3.3).
    pub fn notify(&mut self, kind: &str, step: StepIndex, receivers: Receivers, details: Object) {
        if !self.head.test {
            self.notifications.push(notification(
                &self.head,
                self.process(),
                (kind, self.at),
                step,
                receivers,
                details,
            ));
        }
    }

    /// Tells people about a step, except in a test run.
    pub fn queue_notice(&mut self, kind: &str, step: StepIndex, receivers: Receivers) {
        self.queue_notice_with(kind, step, receivers, item_details(&self.head, step));
    }

    /// Queues a notice with these details instead of the step's work item.
    pub fn queue_notice_with(&mut self, kind: &str, step: StepIndex, receivers: Receivers, details: NoticeDetails) {
        if !self.head.test {
            self.notices.push(notification(&self.head, self.process(), (kind, self.at), step, receivers, details));
        }
    }

    /// The run's version, with its current role map (ROLE-VERSIONS).
    pub fn version(&self) -> Result<InstalledVersion, Fatal> {
        let Head { run, org, process, version, .. } = &self.head;
        read::version(self.store, org, process, *version)?
            .ok_or_else(|| Fatal(format!("run {run} has no installed version")))
    }

    pub(crate) fn with_owners(&self, mut receivers: Receivers) -> Result<Receivers, Fatal> {
        let access = &rules::get(self.store, &self.head.org, &self.head.process)?.access;
        if !access.owners.is_empty() && replay::OWNER_NOTICES.applies(self.store)? {
            receivers = receivers.and_owners(access);
        }
        Ok(receivers)
    }

    pub(crate) fn gates(&self) -> Result<&Gates, Fatal> {
        if let Some(gates) = self.gates.get() {
            return Ok(gates);
        }
        let gates = rules::gates(self.store, &self.head.org, &self.head.process)?;
        Ok(self.gates.get_or_init(|| gates))
    }

    pub fn process(&self) -> &Process {
        &self.definition.process
    }

    /// The size of the run's data if `event` were added (CAP-MEASURE).
    pub fn bytes_after(&self, event: &Event) -> Result<u64, Fatal> {
        let mut head = self.head.clone();
        // The size does not depend on the event's place in the journal.
        let place = Pointer { revision: head.revision, index: u32::MAX };
        fold(&mut head, place, self.at, event)?;
        Ok(data::bytes(&head, self.process()))
    }

    /// Names the run's state after this change, for the reply.
    pub fn run_revision(&self) -> RunRevision {
        RunRevision { run: self.head.run, revision: self.head.revision, at: self.at }
    }
}

fn empty_row(at: Timestamp) -> JournalRow {
    JournalRow { at, by: String::new(), write: None, events: Vec::new() }
}
