//! Ends a claim whose next call meets a pause (WRITE-PAUSE).
//!
//! The server ends it, and not the agent. So no agent, however old, waits until its lease ends, counts a failure, or escalates.

use agentprocess::StepIndex;
use agentprocess::time::Span;
use quorate_proto::pauses::PauseScope;
use quorate_proto::{Code, Refusal, Reply};
use quorate_views::texts::DO_NOT_CALL;

use super::{CommandResult, WriteCall};
use crate::shard::effects::calls::Calls;
use crate::shard::effects::ledger::Ledger;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{StepState, position};
use crate::shard::storage::keys::Key;
use crate::shard::{blocking, pauses, tools};
use crate::store::Fatal;

/// The length of a parked step's pause, which needs an end. If the writes are still paused then, the step is parked again.
const PARKED_FOR: Span = Span(7 * 24 * 3_600_000);

pub(super) enum BlockingPause {
    /// No agent may make the call.
    OfCall(PauseScope),
    /// The pause stops only this caller. Another agent may make the call.
    OfCaller(PauseScope),
}

pub(super) fn of_call(call: &WriteCall, change: &Change, tool: &str) -> Result<Option<BlockingPause>, Fatal> {
    Ok(find(&pauses::get(call.store, &change.head.org)?, call, change, tool, None))
}

/// Returns the pause that stops an action. Also `None` for an action that cannot begin anyway.
pub(super) fn of_action(
    call: &WriteCall,
    change: &Change,
    step: StepIndex,
    number: u32,
) -> Result<Option<BlockingPause>, Fatal> {
    let pauses = pauses::get(call.store, &change.head.org)?;
    if pauses.scopes.is_empty() {
        return Ok(None);
    }
    let Some(action) = Ledger::of(Facts::of(change))?.unfinished_action(step, number)? else { return Ok(None) };
    let proposer = change.journal.with_row(action.row.proposed.revision, |row| row.by.clone())?;
    Ok(find(&pauses, call, change, &action.call.tool, Some(&proposer)))
}

fn find(
    pauses: &pauses::ShardPauses,
    call: &WriteCall,
    change: &Change,
    tool: &str,
    proposer: Option<&str>,
) -> Option<BlockingPause> {
    let agents: Vec<_> = proposer.into_iter().chain([change.head.started_by.as_str()]).collect();
    let of_call = pauses.of_call(&change.head.process, tool, &agents).cloned().map(BlockingPause::OfCall);
    of_call.or_else(|| pauses.of_caller(call.caller()).cloned().map(BlockingPause::OfCaller))
}

/// Gives the step back without counting that.
pub(super) fn end_claim(call: &WriteCall, mut change: Change, step: StepIndex, pause: &BlockingPause) -> CommandResult {
    let (BlockingPause::OfCall(scope) | BlockingPause::OfCaller(scope)) = pause;
    // The end of the claim would make the outcome of a running call unknown.
    if Calls::in_change(&change, step)?.has_running(&change.head.steps[step]) {
        let message = format!("{DO_NOT_CALL}{} Record the outcome of the running call.", scope.sentence());
        return Err(Refusal::new(Code::Retry, message).into());
    }
    let position = position(step)?;
    change.emit(Event::GivenBack { step: position, note: Some(scope.sentence()) })?;
    tools::after_claim(&mut change, step)?;
    // The gate of the step may have closed during the claim.
    blocking::enforce(&mut change)?;
    if matches!(pause, BlockingPause::OfCall(_)) && change.head.steps[step].state == Some(StepState::Ready) {
        change.emit(Event::Paused { step: position, until: call.at.plus(PARKED_FOR) })?;
        let key =
            Key::ParkedStep { org: change.head.org.clone(), scope: scope.to_string(), run: change.head.run, position };
        change.rows.put(&key, Vec::new());
    }
    call.finish(change, Reply::WritesPaused(scope.clone()))
}
