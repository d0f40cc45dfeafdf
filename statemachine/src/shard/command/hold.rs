//! Legal holds: a run with one is not deleted, however long ago it ended.

use quorate_proto::{CallerKind, Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::shard::refuse;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;

/// Sets or releases the legal hold of a run, which may have ended. Only operators may do this.
pub(super) fn execute(call: &WriteCall, run: RunId, is_held: bool, reason: &str) -> CommandResult {
    let head = call.find(run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    if call.caller().kind != CallerKind::Human || !call.caller().operator {
        return Err(refuse::forbidden("Only an operator sets and releases legal holds.").into());
    }
    if head.legal_hold == is_held {
        let (issue, message) = if is_held {
            ("held", "This run has a legal hold already.")
        } else {
            ("not_held", "This run has no legal hold.")
        };
        return Err(refuse::conflict(issue, message).into());
    }
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    let reason = reason.to_owned();
    change.emit(if is_held { Event::HoldSet { reason } } else { Event::HoldReleased { reason } })?;
    let reply = Reply::Run(change.run_revision());
    call.finish(change, reply)
}
