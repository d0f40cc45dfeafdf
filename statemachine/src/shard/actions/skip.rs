//! Lets a person skip an action that the server has stopped before its call.
//!
//! For example, a run pays ten invoices, and a limit stops the third as a duplicate. The person who gets the step skips that action, and
//! the other seven are made. An action whose call has begun is skipped by settling that call.

use agentprocess::{Next, StepIndex, StepKind, Work};

use super::plan::{Action, ActionRow, Plan};
use super::state::State;
use crate::replay;
use crate::replay::questions::subjects;
use crate::shard::run::advance::position;
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::gates::Facts;
use crate::shard::tools;
use crate::store::Fatal;

pub(crate) fn is_possible(change: &Change, step: StepIndex, action: u32) -> Result<bool, Fatal> {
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

/// Marks an action as skipped. If it has a call, the caller must free that.
pub(crate) fn mark(change: &mut Change, action: u32) -> Result<(), Fatal> {
    ActionRow { is_skipped: true, ..ActionRow::of(Facts::of(change), action)? }.store(change, action);
    Ok(())
}

/// Skips the action that the step's question is about. The caller then returns the step.
pub(crate) fn record(change: &mut Change, step: StepIndex, action: u32, note: &str) -> Result<(), Fatal> {
    subjects::withdraw(change, step)?;
    mark(change, action)?;
    let tool = Action::of(Facts::of(change), action)?.call.tool;
    change.emit(tools::event(position(step)?, ToolEvent::Skipped { action, tool, note: note.to_owned() }))
}

/// Undoes the skip of an action whose call has happened after all. The sums of its step had left it out.
pub(crate) fn unmark(change: &mut Change, action: u32) -> Result<(), Fatal> {
    let row = ActionRow::of(Facts::of(change), action)?;
    if !row.is_skipped || !replay::SKIP_UNDONE.applies(change.store)? {
        return Ok(());
    }
    ActionRow { is_skipped: false, ..row }.store(change, action);
    let mut plan = Plan::of(Facts::of(change))?;
    plan.progress.clear();
    plan.store(change);
    Ok(())
}
