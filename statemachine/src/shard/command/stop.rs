//! Requests to stop a run. Only operators cancel runs (OPERATOR), so the person who started one asks them.

use quorate_proto::views::NoticeDetails;
use quorate_proto::{CallerKind, Reply, RunId, codec};

use super::{CommandResult, WriteCall};
use crate::shard::people::requester::{stop_key, stop_request};
use crate::shard::refuse;
use crate::shard::run::event::Event;
use crate::shard::run::head::Pointer;
use crate::shard::run::notices::Receivers;

/// The run continues until an operator cancels it.
pub(super) fn request(call: &WriteCall, run: RunId, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let (caller, head) = (call.caller(), &change.head);
    if caller.kind != CallerKind::Human || head.initiator.is_none() || caller.id != head.started_by {
        return Err(refuse::forbidden("Only the person who started a run can ask to stop it.").into());
    }
    if stop_request(call.store, head)?.is_some() {
        return Err(refuse::conflict("stop_requested", "You have asked the operators already.").into());
    }
    let key = stop_key(head);
    change.emit(Event::StopRequested { reason: reason.to_owned() })?;
    let place = Pointer { revision: change.head.revision, index: 0 };
    let operators = change.with_owners(Receivers::default().and_group(change.version()?.operators))?;
    change.queue_notice_with("stop_requested", 0, operators, details(call, reason));
    let reply = Reply::Run(change.run_revision());
    let (mut writes, reply) = call.finish(change, reply)?;
    writes.put(&key, codec::encode(&place));
    Ok((writes, reply))
}

/// Closes the request, and tells the requester why the run continues.
pub(super) fn decline(call: &WriteCall, run: RunId, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    if !call.manages(&change.head)? {
        return Err(refuse::forbidden("Only an operator declines a request to stop a run.").into());
    }
    if stop_request(call.store, &change.head)?.is_none() {
        return Err(refuse::conflict("no_stop_request", "This run has no open request to stop it.").into());
    }
    let key = stop_key(&change.head);
    change.emit(Event::StopDeclined { reason: reason.to_owned() })?;
    let requester = change.head.initiator.as_ref().map_or_default(Receivers::of);
    change.queue_notice_with("stop_declined", 0, requester, details(call, reason));
    let reply = Reply::Run(change.run_revision());
    let (mut writes, reply) = call.finish(change, reply)?;
    writes.delete(&key);
    Ok((writes, reply))
}

fn details(call: &WriteCall, reason: &str) -> NoticeDetails {
    NoticeDetails { reason: Some(reason.to_owned()), ..NoticeDetails::by(call.caller()) }
}
