//! Lets a person skip an action that the server has stopped before its call.
//!
//! For example, a run pays ten invoices, and a limit stops the third as a duplicate. The person who gets the step skips that action, and
//! the other seven are executed. An action whose call has begun is skipped by reconciling that call.

use agentprocess::StepIndex;

use crate::replay;
use crate::replay::questions::subjects;
use crate::shard::effects::event;
use crate::shard::effects::plan::{Action, ActionRow, Plan};
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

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
    change.emit(event(position(step)?, ToolEvent::Skipped { action, tool, note: note.to_owned() }))
}

/// Undoes the skip of an action whose call has happened after all. The sums of its step had left it out.
pub(crate) fn unmark(change: &mut Change, action: u32) -> Result<(), Fatal> {
    let row = ActionRow::of(Facts::of(change), action)?;
    if !row.is_skipped || !replay::SKIP_UNDONE.applies(change.store)? {
        return Ok(());
    }
    ActionRow { is_skipped: false, ..row }.store(change, action);
    Plan::forget_judgements(change)
}
