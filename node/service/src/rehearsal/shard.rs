//! A shard in memory with one test run. It has no log and no background work, so its rows reach nobody.

use std::collections::BTreeMap;

use agentprocess::Document;
use agentprocess::time::Timestamp;
use quorate_model::view::{self, Actions, Change, RunView, WorkItem};
use quorate_proto::actions::ActionsOf;
use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::controls::Controls;
use quorate_proto::shard::{InstallVersion, ShardCommand, Write, WriteAction};
use quorate_proto::{
    Attempt, Caller, CallerKind, Command, Entry, FeatureLevels, Grant, Reply, RequestIdStatus, RunId, RunRevision,
    ShardedId, WorkItemId, codec,
};
use quorate_statemachine::Machine;
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::{actions, audit, read};
use quorate_statemachine::store::{Fatal, MemoryStore, Read as _};
use quorate_views::Fields;

use super::MoveError;
use crate::api::Settings;

pub(super) const RUN: RunId = RunId(ShardedId { shard: 0, random: [0; 10] });
const ORG: &str = "rehearsal";
const OPERATORS: &str = "operators";
/// The only shard is the home of all request ids, and no refusal makes this attempt stale.
const AT_HOME: RequestIdStatus = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });

#[cfg(test)]
thread_local! {
    /// How many run views this thread has built.
    pub(super) static VIEWS: std::cell::Cell<usize> = const { std::cell::Cell::new(0) };
}

#[derive(Default)]
pub(super) struct Shard {
    machine: Machine,
    store: MemoryStore,
    /// The time of the next entry.
    pub(super) now: Timestamp,
    writes: u64,
    has_actions: bool,
}

/// The run after a move.
pub(super) struct State {
    pub(super) head: Head,
    pub(super) work_items: Vec<WorkItem>,
    pub(super) actions: Actions,
    /// What each open work item allows, by its id.
    pub(super) shown: BTreeMap<String, Actions>,
}

impl Shard {
    /// Installs the process as version 1. Each role is bound to a group of its own name.
    pub(super) fn install(&mut self, document: &Document, controls: &Controls) -> Result<Reply, MoveError> {
        self.has_actions = !controls.tools.is_empty();
        if *controls != Controls::default() {
            let rules = RunRules { controls: controls.clone(), ..RunRules::default() };
            let install =
                InstallRules { org: ORG.to_owned(), process: document.process.name.clone(), number: 1, rules };
            self.apply(ShardCommand::InstallRules(Box::new(install)))?;
        }
        let roles = document.process.roles().into_iter().map(|role| (role.to_owned(), role.to_owned()));
        self.apply(ShardCommand::InstallVersion(Box::new(InstallVersion {
            org: ORG.to_owned(),
            version: 1,
            hash: document.hash.clone(),
            roles: roles.collect(),
            mapping: 0,
            escalations: OPERATORS.to_owned(),
            operators: OPERATORS.to_owned(),
            process: document.process.clone(),
            // No rule reads it, and each view would copy it.
            body: String::new(),
        })))
    }

    pub(super) fn apply(&mut self, command: ShardCommand) -> Result<Reply, MoveError> {
        let level = FeatureLevels::SERVED.newest;
        let entry = Entry { level, at: self.now, origin: 1, command: Command::Shard(command) };
        Ok(self.machine.apply(&mut self.store, &entry)??)
    }

    /// A write with a new request id and the default settings.
    pub(super) fn new_write(&mut self, caller: Caller, action: WriteAction) -> Write {
        self.writes += 1;
        let mut fingerprint = [0; 32];
        fingerprint[..8].copy_from_slice(&self.writes.to_be_bytes());
        let (request, context) = (self.writes.to_string(), Settings::new("").write_context());
        Write { caller, request, fingerprint, context, evaluation: None, action }
    }

    pub(super) fn propose(&mut self, write: Write) -> Result<Reply, MoveError> {
        self.apply(ShardCommand::Write { id_status: AT_HOME, write: Box::new(write) })
    }

    pub(super) fn write(&mut self, caller: Caller, action: WriteAction) -> Result<Reply, MoveError> {
        let write = self.new_write(caller, action);
        self.propose(write)
    }

    pub(super) fn head(&self) -> Result<Head, Fatal> {
        let row = self.store.get(&Key::Head { run: RUN }.encode())?.ok_or_else(no_run)?;
        Ok(codec::decode(&row)?)
    }

    pub(super) fn state(&self) -> Result<State, Fatal> {
        let head = self.head()?;
        // A view has the data of all earlier moves, and only the snapshot of a work item needs them.
        let has_items = head.steps.iter().any(|step| step.item.is_some());
        let work_items = if has_items { self.view(head.revision, self.now)?.work_items } else { Vec::new() };
        let mut shown = BTreeMap::new();
        for item in &work_items {
            let number = item.id.parse::<WorkItemId>().ok().map(|id| id.number);
            shown.insert(item.id.clone(), self.actions(number)?);
        }
        Ok(State { head, work_items, actions: self.actions(None)?, shown })
    }

    pub(super) fn view(&self, revision: u64, at: Timestamp) -> Result<RunView, Fatal> {
        #[cfg(test)]
        VIEWS.set(VIEWS.get() + 1);
        let json = read::run_at(&self.store, &self.machine.definitions, &RunRevision { run: RUN, revision, at })?;
        RunView::read(&json.ok_or_else(no_run)?).map_err(|error| Fatal(error.to_string()))
    }

    /// Returns the actions of the run, or of one of its work items.
    fn actions(&self, item: Option<u32>) -> Result<Actions, Fatal> {
        if !self.has_actions {
            return Ok(Actions::default());
        }
        let wanted = [ActionsOf { run: RUN, item }];
        let found = actions::view::of_runs(&self.store, &self.machine.definitions, self.now, ORG, &wanted, u64::MAX)?;
        view::actions::of(&found.first().ok_or_else(no_run)?.1).map_err(|error| Fatal(error.to_string()))
    }

    pub(super) fn changes(&self, revision: u64) -> Result<Vec<Change>, Fatal> {
        let (mut changes, mut next) = (Vec::new(), Some(1));
        while let Some(first) = next {
            let part = audit::journal_part(&self.store, &self.machine.definitions, ORG, RUN, first)?;
            let part = part.ok_or_else(no_run)?;
            for (_, change) in (first..=revision).zip(&part.changes) {
                changes.push(Change::read_fields(change).map_err(|error| Fatal(error.to_string()))?);
            }
            next = part.next;
        }
        Ok(changes)
    }
}

fn no_run() -> Fatal {
    Fatal("the rehearsal has no run".to_owned())
}

pub(super) fn agent() -> Caller {
    let mut agent = Caller::new(ORG, CallerKind::Agent, "agent");
    agent.grant(Grant::Journal);
    agent.grant(Grant::Actions);
    agent
}

/// The person with this address, who is also a member of the group with this name.
pub(super) fn person(name: &str) -> Caller {
    let mut person = Caller {
        person: Some(name.to_owned()),
        groups: [name.to_owned()].into(),
        ..Caller::new(ORG, CallerKind::Human, name)
    };
    // Each turn shows all actions.
    person.grant(Grant::Actions);
    person
}
