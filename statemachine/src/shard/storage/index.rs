//! The index rows of a run. They are computed from its head alone, so that they always match it.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::{RunsKey, StuckCause, WorkKey};

use super::keys::{Facet, Key};
use crate::shard::run::head::{Assigned, Head, StepHead, StepState};
use crate::shard::run::timer::{Timer, timers};

/// The due time of work items without one: they come last in an inbox.
pub const NEVER: Timestamp = Timestamp(i64::MAX);

pub fn rows(head: &Head) -> BTreeSet<Vec<u8>> {
    let mut keys = BTreeSet::new();
    add_run_lists(head, &mut keys);
    if head.legal_hold {
        keys.insert(Key::LegalHold { run: head.run }.encode());
    }
    keys.extend(ended_key(head).as_ref().map(Key::encode));
    for (position, step) in (0..).zip(&head.steps) {
        add_stuck(head, (position, step), &mut keys);
        // A paused step is in no work list. So it costs `get_work` nothing, and the end of its pause wakes those who wait for work.
        if step.state == Some(StepState::Ready) && step.paused_until().is_none() {
            let place = WorkKey { since: step.ready_since, run: head.run, position };
            for process in [None, Some(head.process.clone())] {
                keys.insert(Key::Ready { org: head.org.clone(), process, place }.encode());
            }
        }
        if let Some(item) = &step.item {
            let place = WorkKey { since: item.opened, run: head.run, position };
            for process in [None, Some(head.process.clone())] {
                let assigned = index_form(&item.assigned);
                keys.insert(Key::Item { org: head.org.clone(), assigned, process, place }.encode());
            }
            let (assigned, due) = (index_form(&item.assigned), step.due.unwrap_or(NEVER));
            keys.insert(Key::Inbox { org: head.org.clone(), assigned, due, place }.encode());
        }
    }
    for Timer { at, position, kind } in timers(head) {
        keys.insert(Key::Timer { at, run: head.run, position, kind }.encode());
    }
    keys
}

/// The row by which retention finds a run. A run with an unreconciled tool call does not have it.
pub(crate) fn ended_key(head: &Head) -> Option<Key> {
    let ended = head.ended.as_ref().filter(|_| !head.legal_hold)?;
    Some(Key::Ended { org: head.org.clone(), process: head.process.clone(), at: ended.at, run: head.run })
}

/// An assignee as it appears in the keys of work lists. People are in lower case there: case does not distinguish them
/// (PERSON-VALUE).
pub fn index_form(assigned: &Assigned) -> Assigned {
    match assigned {
        Assigned::Group(group) => Assigned::Group(group.clone()),
        Assigned::Person(person) => Assigned::Person(person.to_ascii_lowercase()),
        Assigned::Identity(id) => Assigned::Identity(id.clone()),
    }
}

fn add_run_lists(head: &Head, keys: &mut BTreeSet<Vec<u8>>) {
    let state = head.state();
    let facets = [
        Facet::All,
        Facet::Process(head.process.clone()),
        Facet::State(state),
        Facet::ProcessState(head.process.clone(), state),
    ];
    let place = RunsKey { started: head.started_at, run: head.run };
    let outcome = head.ended.as_ref().and_then(|ended| ended.outcome.clone()).map(Facet::Outcome);
    let inputs = head.input_digests.iter().map(|digest| Facet::Input(*digest));
    for facet in facets.into_iter().chain(outcome).chain(inputs) {
        keys.insert(Key::RunList { org: head.org.clone(), facet, place }.encode());
    }
}

fn add_stuck(head: &Head, (position, step): (u32, &StepHead), keys: &mut BTreeSet<Vec<u8>>) {
    let mut add = |cause, since| {
        let place = WorkKey { since, run: head.run, position };
        keys.insert(Key::Stuck { org: head.org.clone(), cause, place }.encode());
    };
    if let Some(due) = step.due.filter(|_| step.overdue_notified && step.is_open()) {
        add(StuckCause::Overdue, due);
    }
    if step.state == Some(StepState::Blocked) {
        add(StuckCause::Blocked, step.ready_since);
    }
    if let Some(item) = step.item.as_ref().filter(|item| item.escalation.is_some()) {
        add(StuckCause::Escalated, item.opened);
    }
}
