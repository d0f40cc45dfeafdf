//! Lets a person skip an action that the server has stopped before its call.
//!
//! For example, a run pays ten invoices, and a limit stops the third as a duplicate. The person who gets the step skips that action, and
//! the other seven are made. An action whose call has begun is skipped by settling that call.

use agentprocess::{Next, StepIndex, StepKind, Work};
use quorate_proto::Caller;

use super::plan::{Action, ActionRow, Plan};
use super::state::State;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::advance::position;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::gates::Facts;
use crate::shard::tools;
use crate::store::Fatal;

/// A line in the note of an escalation. Pages and commands then offer the decision.
pub const SKIP_CHOICE: &str = "To go on without this action, choose “Skip it” (skipped).";
/// The subject of the offer in [`Plan::questions`] is this and the number of the action.
const SUBJECT: &str = "skip ";

/// Gives the step to people with `note`. If they can skip the action, the note says so before its `last_line`.
pub(crate) fn escalate(
    change: &mut Change,
    step: StepIndex,
    action: Option<u32>,
    note: &str,
    last_line: Option<&str>,
) -> Result<(), Fatal> {
    let offered = match action {
        Some(action) if is_possible(change, step, action)? => Some(action),
        Some(_) | None => None,
    };
    let lines: Vec<_> = [Some(note), offered.map(|_| SKIP_CHOICE), last_line].into_iter().flatten().collect();
    tools::give_to_people(change, step, lines.join("\n"))?;
    if let Some(action) = offered {
        let mut plan = Plan::of(Facts::of(change))?;
        plan.questions.insert(format!("{SUBJECT}{action}"), change.head.revision);
        plan.store(change);
    }
    Ok(())
}

fn is_possible(change: &Change, step: StepIndex, action: u32) -> Result<bool, Fatal> {
    let is_open = matches!(State::of_number(Facts::of(change), action)?, State::Open);
    Ok(is_open && !would_end_undone(change, step, action)?)
}

/// Whether the step would take its only route without having made any action, once this one is skipped. The run could then end as `paid`
/// without a payment.
pub(crate) fn would_end_undone(change: &Change, step: StepIndex, action: u32) -> Result<bool, Fatal> {
    let facts = Facts::of(change);
    let queue = Plan::of(facts)?.queue(facts, step);
    for other in queue.iter().filter(|other| **other != action) {
        if !ActionRow::of(facts, *other)?.is_skipped {
            return Ok(false);
        }
    }
    let has_one_route = matches!(change.process().steps[step].kind, StepKind::Agent(Work { next: Next::One(_), .. }));
    Ok(has_one_route && !queue.is_empty())
}

/// If the action has a call, the caller frees that.
pub(crate) fn mark(change: &mut Change, action: u32) -> Result<(), Fatal> {
    ActionRow { is_skipped: true, ..ActionRow::of(Facts::of(change), action)? }.store(change, action);
    Ok(())
}

/// Skips the action that the step's escalation is about, and returns the step to the agents.
pub(crate) fn decide(change: &mut Change, step: StepIndex, caller: &Caller, note: &str) -> Result<(), CommandError> {
    let mut plan = Plan::of(Facts::of(change))?;
    let subjects = plan.open_questions(&change.head.steps[step]);
    let offered = subjects.iter().find_map(|subject| subject.strip_prefix(SUBJECT)?.parse().ok());
    let action = match offered {
        // The outcome of an earlier call can arrive after the offer.
        Some(action) if is_possible(change, step, action)? => action,
        Some(_) | None => {
            let message = "This work item has no action that you can skip. Choose another decision.";
            return Err(refuse::conflict("no_action", message).into());
        }
    };
    // Otherwise the return would answer them with yes, also for the later actions.
    plan.questions.retain(|subject, _| !subjects.contains(subject));
    plan.store(change);
    mark(change, action)?;
    let tool = Action::of(Facts::of(change), action)?.call.tool;
    let step = position(step)?;
    change.emit(tools::event(step, ToolEvent::Skipped { action, tool, note: note.to_owned() }))?;
    let note = format!("Action {action} is skipped. Continue after it.");
    Ok(change.emit(Event::Returned { step, by: caller.id.clone(), note })?)
}
