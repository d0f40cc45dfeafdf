//! Moves a run from step to step (§3.2).

use agentprocess::json::Value;
use agentprocess::time::{Span, Timestamp};
use agentprocess::{Assignee, StepIndex, StepKind, Target};
use quorate_views::View;

use super::change::{Change, SERVER};
use super::data;
use super::event::{Event, Record};
use super::head::{Assigned, StepState, position};
use crate::store::Fatal;

pub fn complete(change: &mut Change, step: StepIndex, by: &str, record: Record) -> Result<(), Fatal> {
    let completed = completed(change, step, by, record)?;
    change.emit(completed)
}

pub fn completed(change: &Change, step: StepIndex, by: &str, record: Record) -> Result<Event, Fatal> {
    let bytes = data::value_bytes(&data::record(&record, by, change.at, &change.journal)?.into_json());
    Ok(Event::Completed { step: position(step)?, by: by.to_owned(), record, bytes })
}

/// Follows an edge of the step `from`.
pub fn follow(change: &mut Change, from: StepIndex, target: Target) -> Result<(), Fatal> {
    match target {
        Target::Step(step) => reach(change, step),
        Target::Join => join(change, from),
    }
}

/// Starts a new attempt of a step. It fails if run data lacks the value for its person or `wait_until` (PATH-ABSENT).
pub fn reach(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    match start(change, step)? {
        Some(reason) => fail_step(change, step, SERVER, reason),
        None => Ok(()),
    }
}

/// Starts a new attempt of a step. Returns the reason if the step must fail.
fn start(change: &mut Change, step: StepIndex) -> Result<Option<&'static str>, Fatal> {
    let definition = std::sync::Arc::clone(&change.definition);
    let Some(found) = definition.process.steps.get(step) else {
        return Err(Fatal(format!("run {}: an edge leads to no step", change.head.run)));
    };
    if !super::gates::admit(change, step)? {
        return Ok(None);
    }
    match &found.kind {
        StepKind::Agent(work) => emit_reached(change, step, true, work.due, None)?,
        StepKind::Task { person, work } => return start_person(change, step, person, work.due),
        StepKind::Approve { person, due, .. } => return start_person(change, step, person, *due),
        StepKind::Wait { span, .. } => {
            let fires = change.at.plus(*span);
            emit_reached(change, step, false, None, Some(fires))?;
        }
        StepKind::WaitUntil { at, .. } => {
            let value = data::at_path(&change.head, &change.journal, at)?;
            let fires = value.as_ref().and_then(Value::as_str).and_then(Timestamp::parse);
            emit_reached(change, step, false, None, fires)?;
            if fires.is_none() {
                return Ok(Some("The datetime that this step waits until is missing or not a datetime."));
            }
        }
        StepKind::WaitFor { timeout, .. } => {
            let fires = timeout.map(|span| change.at.plus(span));
            emit_reached(change, step, false, None, fires)?;
        }
        StepKind::Finish { outcome } => {
            change.emit(Event::Passed { step: position(step)? })?;
            end(change, Some(outcome.clone()), SERVER, None)?;
        }
        StepKind::Parallel { branches, .. } => fork(change, step, branches)?,
    }
    Ok(None)
}

/// Fails a step, which ends the run (§3.5).
pub fn fail_step(change: &mut Change, step: StepIndex, by: &str, note: &str) -> Result<(), Fatal> {
    complete(change, step, by, Record::Failed { note: note.to_owned() })?;
    end(change, Some("failed".to_owned()), by, Some(note.to_owned()))
}

/// Ends the run. No `outcome` means that it was cancelled.
pub fn end(change: &mut Change, outcome: Option<String>, by: &str, note: Option<String>) -> Result<(), Fatal> {
    change.emit(Event::Ended { outcome, by: by.to_owned(), note })
}

/// The names of the events that steps wait for.
pub fn awaited_events<'a>(change: &'a Change) -> impl Iterator<Item = &'a str> {
    change.process().steps.iter().zip(&change.head.steps).filter_map(|(step, state)| {
        let StepKind::WaitFor { event, .. } = &step.kind else { return None };
        (state.state == Some(StepState::Waiting)).then_some(event.as_str())
    })
}

/// The `wait_for` step that takes an event of this name, and the edge that it follows then. If several wait for it, the
/// one that waits longest takes it, then the first in the file (EVENT-MATCH).
pub fn waiting_for(change: &Change, name: &str) -> Option<(StepIndex, Target)> {
    let steps = change.process().steps.iter().zip(&change.head.steps).enumerate();
    let waiting = steps.filter_map(|(index, (step, state))| {
        let StepKind::WaitFor { event, next, .. } = &step.kind else { return None };
        let waits = event == name && state.state == Some(StepState::Waiting);
        waits.then_some((state.ready_since, index, *next))
    });
    waiting.min_by_key(|(since, index, _)| (*since, *index)).map(|(_, index, next)| (index, next))
}

fn emit_reached(
    change: &mut Change,
    step: StepIndex,
    claimable: bool,
    due: Option<Span>,
    fires: Option<Timestamp>,
) -> Result<(), Fatal> {
    let due = due.map(|span| change.at.plus(span));
    change.emit(Event::Reached { step: position(step)?, claimable, due, fires })
}

fn start_person(
    change: &mut Change,
    step: StepIndex,
    person: &Assignee,
    due: Option<Span>,
) -> Result<Option<&'static str>, Fatal> {
    let assigned = assignee(change, person)?;
    emit_reached(change, step, false, due, None)?;
    let Some(assigned) = assigned else {
        return Ok(Some("The person this step is assigned to is missing in the run's data."));
    };
    change.emit(Event::ItemOpened { step: position(step)?, assigned })?;
    Ok(None)
}

/// Who may decide a person step's work item. `None` if the run's data names nobody.
pub(crate) fn assignee(change: &Change, person: &Assignee) -> Result<Option<Assigned>, Fatal> {
    match person {
        Assignee::Role(role) => match change.version()?.roles.get(role) {
            Some(group) => Ok(Some(Assigned::Group(group.clone()))),
            // A version is installed only with a group for each role (ROLE-UNMAPPED).
            None => Err(Fatal(format!("run {}: role {role} has no group", change.head.run))),
        },
        Assignee::Initiator => Ok(change.head.initiator.clone()),
        Assignee::Path(path) => {
            let value = data::at_path(&change.head, &change.journal, path)?;
            Ok(value.as_ref().and_then(Value::as_str).map(|person| Assigned::Person(person.to_owned())))
        }
    }
}

/// Starts all branches. Only then the first step that must fail ends the run, which cancels the others (FORK-READY).
fn fork(change: &mut Change, step: StepIndex, branches: &[StepIndex]) -> Result<(), Fatal> {
    emit_reached(change, step, false, None, None)?;
    let mut failed = None;
    for entry in branches {
        let reason = start(change, *entry)?;
        failed = failed.or(reason.map(|reason| (*entry, reason)));
    }
    match failed {
        Some((entry, reason)) => fail_step(change, entry, SERVER, reason),
        None => Ok(()),
    }
}

fn join(change: &mut Change, from: StepIndex) -> Result<(), Fatal> {
    let definition = std::sync::Arc::clone(&change.definition);
    let steps = &definition.process.steps;
    let no_branch = || Fatal(format!("run {}: a join outside a branch", change.head.run));
    let branch = steps.get(from).and_then(|s| s.branch).ok_or_else(no_branch)?;
    let StepKind::Parallel { branches, next } = &steps.get(branch.parallel).ok_or_else(no_branch)?.kind else {
        return Err(no_branch());
    };
    let parallel = position(branch.parallel)?;
    change.emit(Event::Joined { parallel, entry: position(branch.entry)? })?;
    if change.head.steps[branch.parallel].joined.len() < branches.len() {
        return Ok(());
    }
    change.emit(Event::Passed { step: parallel })?;
    reach(change, *next)
}
