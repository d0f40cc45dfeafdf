//! `send_event` (§3.6).

use agentprocess::is_valid_id;
use agentprocess::json::Object;
use quorate_proto::{Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::rights;
use crate::shard::catch_up::catch_up;
use crate::shard::refuse;
use crate::shard::request_ids::run_keys::no_open_run;
use crate::shard::run::event::{Delivery, Event, Record};
use crate::shard::run::{advance, data};
use crate::shard::submission::accept;

/// Delivers an event to a step that waits for it (EVENT-MATCH), or holds it. Only the cap on run data limits the held
/// events (EVENT-HELD, CAP-WHERE).
pub(super) fn execute(call: &WriteCall, run: RunId, name: &str, data: Option<&Object>) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    rights::send_event(caller, &change.head.process, call.rules(&change.head.process)?, Some(name))?;
    if !is_valid_id(name) {
        let issue = "name: expected a lower-case letter, then letters, digits, _ or -, at most 64 in all";
        return Err(refuse::invalid(vec![issue.to_owned()]).into());
    }
    let data = data.cloned().unwrap_or_default();
    let held_bytes = change.head.held_bytes;
    let waiting = advance::waiting_for(&change, name);
    if let Some((step, _)) = waiting {
        advance::complete(&mut change, step, &caller.id, Record::Delivered(Delivery::Now(data)))?;
    } else {
        let bytes = data::value_bytes(&data.clone().into());
        change.emit(Event::EventHeld { name: name.to_owned(), by: caller.id.clone(), data, bytes })?;
    }
    let bytes = data::bytes(&change.head, change.process());
    let bytes_max = call.context().run_data_bytes_max;
    if bytes > bytes_max {
        let refusal = refuse::invalid(vec![accept::too_much_data(bytes_max)]);
        return Err(refuse::with_cause(refusal, refuse::held_events_cause(bytes, held_bytes, bytes_max)).into());
    }
    if let Some((step, target)) = waiting {
        advance::follow(&mut change, step, target)?;
    }
    catch_up(&mut change)?;
    let consumed_by = waiting.map(|(step, _)| change.process().steps[step].id.clone());
    call.finish(change, Reply::EventSent { consumed_by })
}

/// Sends an event to the run that the proposer found by its key. The reply names the run, because the key may have another one when the
/// call is repeated.
pub(super) fn execute_by_key(call: &WriteCall, run: Option<RunId>, name: &str, data: Option<&Object>) -> CommandResult {
    let run = run.ok_or_else(no_open_run)?;
    if call.find(run)?.is_none_or(|head| head.ended.is_some()) {
        return Err(no_open_run().into());
    }
    let (writes, reply) = execute(call, run, name, data)?;
    let consumed_by = if let Reply::EventSent { consumed_by } = reply { consumed_by } else { None };
    Ok((writes, Reply::EventSentTo { run, consumed_by }))
}
