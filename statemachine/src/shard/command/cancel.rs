//! `cancel` (§3.5).

use quorate_proto::question::{Question, StopCause};
use quorate_proto::{CallerKind, RunId};

use super::{CommandResult, WriteCall};
use crate::shard::effects::calls::CallRow;
use crate::shard::questions::ask;
use crate::shard::run::advance::end;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;
use crate::shard::tools::unreconciled;
use crate::shard::{refuse, restored};
use crate::store::Fatal;
use crate::{replay, rights};

/// Cancels a run. Operators and owners may do this (OPERATOR). Where the bindings allow it, so may the requester (RUN-COMMENT), and
/// the agent or the gateway of a pending call (GATEWAY).
pub(super) fn execute(call: &WriteCall, run: RunId, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    let allowed = &call.rules(&change.head.process)?.controls.withdraw_at;
    let is_requester =
        change.head.initiator.is_some() && caller.kind == CallerKind::Human && caller.id == change.head.started_by;
    let mut steps = change.process().steps.iter().zip(&change.head.steps);
    let is_early = steps.all(|(step, state)| !state.is_open() || step.is_parallel() || allowed.contains(&step.id));
    let is_holder = holds_call(call, &change)?;
    let withdraws = (is_requester || is_holder) && is_early && !allowed.is_empty();
    if !withdraws && !call.manages(&change.head)? {
        let message = if is_requester && !allowed.is_empty() {
            "You cannot withdraw this run at its present step. Ask the operators to stop it."
        } else {
            "Only an operator cancels a run. Ask one of the organization's operators."
        };
        return Err(refuse::forbidden(message).into());
    }
    if is_holder && may_have_effect(&change)? {
        return Err(refuse::conflict("call_begun", "A call of this run has begun, or may have been made.").into());
    }
    end(&mut change, None, &caller.id, Some(reason.to_owned()))?;
    call.catch_up_and_finish(change)
}

fn holds_call(call: &WriteCall, change: &Change) -> Result<bool, Fatal> {
    let head = &change.head;
    Ok(head.initiator.is_none()
        && rights::is_gateway_or_its_starter(call.caller(), &head.started_by, &call.rules(&head.process)?.access)
        && replay::WITHDRAWN_CALLS.applies(call.store)?)
}

/// Whether a call counts here, or may have been made in the history that a restore has lost.
fn may_have_effect(change: &Change) -> Result<bool, Fatal> {
    for step in 0..change.head.steps.len() {
        if let Some(Question::StoppedCall(stopped)) = ask::open(Facts::of(change), step)?
            && stopped.causes.iter().any(|cause| !matches!(cause, StopCause::Limit { .. }))
        {
            return Ok(true);
        }
    }
    let calls = unreconciled::calls_of_run(change.store, &change.head)?;
    Ok(calls.iter().any(|of_step| of_step.offset > 0 || of_step.rows.iter().any(CallRow::counts))
        || !restored::doubts(change.store, change.head.run)?.steps.is_empty())
}
