//! Gives an escalated step back to the agents, or a task to its assignee. Each answer that does so comes here.

use agentprocess::StepIndex;

use crate::shard::effects::calls::{Calls, Round};
use crate::shard::questions::respondent::Permit;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::head::position;
use crate::store::Fatal;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Calling {
    /// The step is done again: calls without a rule are made once more.
    Anew,
    /// The step goes on: the calls that it has made are not executed again.
    Continued,
}

/// `by` is the identity id of the person, and `note` is for the next agent.
pub(super) fn execute(
    change: &mut Change,
    permit: Permit<'_>,
    step: StepIndex,
    by: &str,
    note: String,
    calling: Calling,
) -> Result<(), Fatal> {
    assert!(!permit.needs_second_person, "one of two people returns a step");
    let calls = (calling == Calling::Continued).then(|| Calls::in_change(change, step)).transpose()?;
    let round = Round::of(&change.head.steps[step]);
    change.emit(Event::Returned { step: position(step)?, by: by.to_owned(), note })?;
    if let Some(mut calls) = calls.filter(|calls| !calls.rows.is_empty()) {
        for row in calls.rows.iter_mut().filter(|row| row.round == round) {
            row.round = Round::of(&change.head.steps[step]);
        }
        calls.store(change);
    }
    Ok(())
}
