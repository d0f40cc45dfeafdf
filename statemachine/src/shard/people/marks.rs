//! What a shard knows about an open work item besides its assignee. Few items have such a row. It ends with the assignment.

use agentprocess::StepIndex;
use quorate_proto::{Assigned, StuckCause, WorkKey, codec};
use serde::{Deserialize, Serialize};

use crate::shard::run::change::WriteBatch;
use crate::shard::run::event::Event;
use crate::shard::run::head::{Head, position};
use crate::shard::storage::keys::{Key, KeyRef};
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    /// The group from which the assignee took the item.
    pub taken_from: Option<String>,
    /// The same for the task that a check has escalated. It can be returned to its assignee (CHK-TASK).
    pub task_taken_from: Option<String>,
    /// The server has handed this approval to a deputy.
    pub is_with_deputy: bool,
    /// The excluded deputy of the absent assignee.
    pub kept_from: Option<Assigned>,
    pub has_no_approver: bool,
}

impl Marks {
    pub(crate) fn is_stuck(&self) -> bool {
        self.has_no_approver || self.kept_from.is_some()
    }
}

pub(crate) fn get(store: &dyn Read, head: &Head, step: StepIndex) -> Result<Marks, Fatal> {
    at(store, &head.org, WorkKey { since: head.started_at, run: head.run, position: position(step)? })
}

pub(crate) fn at(store: &dyn Read, org: &str, WorkKey { run, position, .. }: WorkKey) -> Result<Marks, Fatal> {
    Ok(read::row(store, &KeyRef::ItemMarks { org, run, position })?.unwrap_or_default())
}

/// Stores a work item's marks, and adds it to the list of stuck items or removes it.
pub(crate) fn set(writes: &mut WriteBatch, head: &Head, step: StepIndex, marks: &Marks) -> Result<(), Fatal> {
    let Some(item) = &head.steps[step].item else { return Ok(()) };
    let place = WorkKey { since: item.opened, run: head.run, position: position(step)? };
    let key = Key::ItemMarks { org: head.org.clone(), run: head.run, position: place.position };
    if *marks == Marks::default() {
        writes.delete(&key);
    } else {
        writes.put(&key, codec::encode(marks));
    }
    let stuck = Key::Stuck { org: head.org.clone(), cause: StuckCause::NoApprover, place };
    if marks.is_stuck() {
        writes.put(&stuck, Vec::new());
    } else {
        writes.delete(&stuck);
    }
    Ok(())
}

/// Deletes the marks of items that were closed or reassigned.
pub(crate) fn update(
    store: &dyn Read,
    (before, after): (&Head, &Head),
    events: &[Event],
    writes: &mut WriteBatch,
) -> Result<(), Fatal> {
    let is_amended = events.iter().any(|event| event.amendment().is_some());
    for (step, (old, new)) in before.steps.iter().zip(&after.steps).enumerate() {
        let Some(closed) = old.item.as_ref().filter(|_| old.item != new.item) else { continue };
        let marks = get(store, before, step)?;
        if marks == Marks::default() {
            continue;
        }
        set(writes, before, step, &Marks::default())?;
        let Some(open) = &new.item else { continue };
        let marks = if open.number == closed.number {
            // The group may have got the item as a deputy, before a member took it.
            let is_released = marks.taken_from.map(Assigned::Group).as_ref() == Some(&open.assigned);
            let is_with_deputy = marks.is_with_deputy && is_released;
            Marks { task_taken_from: marks.task_taken_from, is_with_deputy, ..Marks::default() }
        } else if open.assignee.is_some() {
            Marks { task_taken_from: marks.taken_from, ..Marks::default() }
        } else if closed.assignee.as_ref() == Some(&open.assigned) {
            Marks { taken_from: marks.task_taken_from, ..Marks::default() }
        } else if is_amended && closed.assigned == open.assigned {
            marks
        } else {
            continue;
        };
        set(writes, after, step, &marks)?;
    }
    Ok(())
}
