//! An owner takes away the right to read a restricted run that earlier work has given (ACCESS).

use quorate_proto::bindings::Principal;
use quorate_proto::{Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::shard::access::readers;
use crate::shard::refuse;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::head::StepHead;

/// The run may have ended. New work makes the reader a participant again.
pub(super) fn execute(call: &WriteCall, run: RunId, reader: &Principal, reason: &str) -> CommandResult {
    let head = call.find(run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    if !call.manages(&head)? {
        return Err(refuse::forbidden("Only an owner or an operator removes a reader.").into());
    }
    // The requester reads by the identity id.
    let requester = Principal::Identity(head.started_by.clone());
    let is_requester = head.initiator.as_ref().is_some_and(|address| readers::principal(address) == *reader);
    let (named, reader) = (reader, if is_requester { &requester } else { reader });
    if !readers::present(call.store, &head)?.contains(reader) {
        let message = format!("{reader} has no part in this run. To see who has: quorate auth review --run {run}");
        return Err(refuse::conflict("no_participant", &message).into());
    }
    let has_work = |step: &StepHead| {
        step.item.as_ref().is_some_and(|item| readers::principal(&item.assigned) == *named)
            || step.claim.as_ref().is_some_and(|claim| Principal::Agent(claim.holder.clone()) == *reader)
    };
    if head.steps.iter().any(has_work) {
        let message = format!("{reader} has open work in this run. Reassign that, or end the claim, first.");
        return Err(refuse::conflict("has_work", &message).into());
    }
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    change.emit(Event::ReaderRemoved { reader: reader.clone(), reason: reason.to_owned() })?;
    let reply = Reply::Run(change.run_revision());
    call.finish(change, reply)
}
