//! `cancel` (§3.5).

use quorate_proto::CallerKind;
use quorate_proto::RunId;

use super::{Call, CommandResult};
use crate::shard::refuse;
use crate::shard::run::advance::end;

/// Cancels a run. Operators and owners may do this (OPERATOR), and the requester where the bindings allow it (RUN-COMMENT).
pub(super) fn execute(call: &Call, run: RunId, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    let allowed = &call.rules(&change.head.process)?.controls.withdraw_at;
    let is_requester =
        change.head.initiator.is_some() && caller.kind == CallerKind::Human && caller.id == change.head.started_by;
    let mut steps = change.process().steps.iter().zip(&change.head.steps);
    let is_early = steps.all(|(step, state)| !state.is_open() || step.is_parallel() || allowed.contains(&step.id));
    let withdraws = is_requester && is_early && !allowed.is_empty();
    if !withdraws && !call.manages(&change.head)? {
        let message = if is_requester && !allowed.is_empty() {
            "You cannot withdraw this run at its present step. Ask the operators to stop it."
        } else {
            "Only an operator cancels a run. Ask one of the organization's operators."
        };
        return Err(refuse::forbidden(message).into());
    }
    end(&mut change, None, &caller.id, Some(reason.to_owned()))?;
    call.catch_up_and_finish(change)
}
