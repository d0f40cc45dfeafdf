//! The index rows of a run. They are computed from its head alone, so that they always match it.

use std::collections::BTreeSet;

use agentprocess::time::Timestamp;
use quorate_proto::{RunsKey, StuckCause, WorkKey};
use smallvec::SmallVec;

use super::batch::WriteBatch;
use super::keys::{Facet, KeyRef};
use crate::key_bytes::Writer;
use crate::shard::run::head::{Assigned, Head, StepHead, StepState};
use crate::shard::run::timer::{Timer, timers_of_step};
use crate::store::RowChange;

/// The due time of work items without one: they come last in an inbox.
pub const NEVER: Timestamp = Timestamp(i64::MAX);

type Keys = SmallVec<[Writer; 4]>;

pub fn rows(head: &Head) -> BTreeSet<Vec<u8>> {
    let of_steps = (0..).zip(&head.steps).flat_map(|step| step_keys(head, step));
    start_keys(head).chain(state_keys(head)).chain(of_steps).map(Writer::done).collect()
}

/// Writes the difference between the [`rows`] of two heads of a run. It builds only the rows of the parts that differ.
pub(crate) fn update(before: Option<&Head>, after: &Head, writes: &mut WriteBatch) {
    let Some(before) = before else {
        return writes.0.extend(rows(after).into_iter().map(|key| (key, RowChange::Insert)));
    };
    let first = writes.0.len();
    if before.state() != after.state() || before.ended != after.ended || before.legal_hold != after.legal_hold {
        replace(&state_keys(before), &state_keys(after), writes);
    }
    for (position, (old, new)) in (0..).zip(before.steps.iter().zip(&after.steps)) {
        if old != new {
            replace(&step_keys(before, (position, old)), &step_keys(after, (position, new)), writes);
        }
    }
    debug_assert!(is_difference(before, after, &writes.0[first..]), "wrong index rows of {}", after.run);
}

fn replace(old: &[Writer], new: &[Writer], writes: &mut WriteBatch) {
    for (keys, others, change) in [(old, new, RowChange::Delete), (new, old, RowChange::Insert)] {
        let changed = keys.iter().filter(|key| !others.contains(key));
        writes.0.extend(changed.map(|key| (key.clone().done(), change.clone())));
    }
}

fn is_difference(before: &Head, after: &Head, changes: &[(Vec<u8>, RowChange)]) -> bool {
    let mut keys = rows(before);
    let changes_keys = |(key, change): &(Vec<u8>, RowChange)| match change.value() {
        Some(_) => keys.insert(key.clone()),
        None => keys.remove(key),
    };
    changes.iter().all(changes_keys) && keys == rows(after)
}

/// The row by which retention finds a run. A run with an unreconciled tool call does not have it.
pub(crate) fn ended_key(head: &Head) -> Option<KeyRef<'_>> {
    let ended = head.ended.as_ref().filter(|_| !head.legal_hold)?;
    Some(KeyRef::Ended { org: &head.org, process: &head.process, at: ended.at, run: head.run })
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

/// The rows that never change.
fn start_keys(head: &Head) -> impl Iterator<Item = Writer> {
    let inputs = head.input_digests.iter().map(|digest| Facet::Input(*digest));
    [Facet::All, Facet::Process(head.process.clone())].into_iter().chain(inputs).map(|facet| run_list_key(head, facet))
}

/// The rows that follow the run's state, its end and its legal hold.
fn state_keys(head: &Head) -> Keys {
    let state = head.state();
    let outcome = head.ended.as_ref().and_then(|ended| ended.outcome.clone()).map(Facet::Outcome);
    let facets = [Facet::State(state), Facet::ProcessState(head.process.clone(), state)].into_iter().chain(outcome);
    let mut keys: Keys = facets.map(|facet| run_list_key(head, facet)).collect();
    keys.extend(head.legal_hold.then(|| KeyRef::LegalHold { run: head.run }.writer()));
    keys.extend(ended_key(head).map(|key| key.writer()));
    keys
}

fn run_list_key(head: &Head, facet: Facet) -> Writer {
    KeyRef::RunList { org: &head.org, facet, place: RunsKey { started: head.started_at, run: head.run } }.writer()
}

fn step_keys(head: &Head, (position, step): (u32, &StepHead)) -> Keys {
    let (org, run) = (head.org.as_str(), head.run);
    let place = |since| WorkKey { since, run, position };
    let lists = [None, Some(head.process.as_str())];
    let mut keys = Keys::new();
    let mut add = |key: KeyRef| keys.push(key.writer());
    if let Some(due) = step.due.filter(|_| step.overdue_notified && step.is_open()) {
        add(KeyRef::Stuck { org, cause: StuckCause::Overdue, place: place(due) });
    }
    if step.state == Some(StepState::Blocked) {
        add(KeyRef::Stuck { org, cause: StuckCause::Blocked, place: place(step.ready_since) });
    }
    // A paused step is in no work list. So it costs `get_work` nothing, and the end of its pause wakes those who wait for work.
    if step.state == Some(StepState::Ready) && step.paused_until().is_none() {
        for process in lists {
            add(KeyRef::Ready { org, process, place: place(step.ready_since) });
        }
    }
    if let Some(item) = &step.item {
        let (assigned, place) = (index_form(&item.assigned), place(item.opened));
        if item.escalation.is_some() {
            add(KeyRef::Stuck { org, cause: StuckCause::Escalated, place });
        }
        for process in lists {
            add(KeyRef::Item { org, assigned: assigned.clone(), process, place });
        }
        add(KeyRef::Inbox { org, assigned, due: step.due.unwrap_or(NEVER), place });
    }
    for Timer { at, position, kind } in timers_of_step(head, (position, step)) {
        add(KeyRef::Timer { at, run, position, kind });
    }
    keys
}
