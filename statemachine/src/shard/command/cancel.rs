//! `cancel` (§3.5).

use quorate_proto::RunId;

use super::{Call, CommandResult};
use crate::shard::refuse;
use crate::shard::run::advance::end;

/// Cancels a run. Only operators and owners may do this (OPERATOR).
pub(super) fn execute(call: &Call, run: RunId, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    if !call.manages(&change.head)? {
        let message = "Only an operator cancels a run. Ask one of the organization's operators.";
        return Err(refuse::forbidden(message).into());
    }
    end(&mut change, None, &caller.id, Some(reason.to_owned()))?;
    call.settle_and_finish(change)
}
