//! `send_event` (§3.6).

use agentprocess::is_valid_id;
use agentprocess::json::Object;
use quorate_proto::{CallerKind, Reply, RunId};

use super::{Call, CommandResult};
use crate::shard::refuse;
use crate::shard::run::event::{Delivery, Event, Record};
use crate::shard::run::settle::settle;
use crate::shard::run::{advance, data};
use crate::shard::submission::accept;

/// Delivers an event to a step that waits for it (EVENT-MATCH), or holds it. Only the cap on run data limits the held
/// events (EVENT-HELD, CAP-WHERE).
pub(super) fn execute(call: &Call, run: RunId, name: &str, data: Option<&Object>) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    if caller.kind != CallerKind::Agent && !caller.operator {
        return Err(refuse::forbidden("Only an agent or an operator sends events.").into());
    }
    call.check_process(&change.head.process)?;
    if !is_valid_id(name) {
        let issue = "name: expected a lower-case letter, then letters, digits, _ or -, at most 64 in all";
        return Err(refuse::invalid(vec![issue.to_owned()]).into());
    }
    let data = data.cloned().unwrap_or_default();
    let waiting = advance::waiting_for(&change, name);
    if let Some((step, _)) = waiting {
        advance::complete(&mut change, step, &caller.id, Record::Delivered(Delivery::Now(data)))?;
    } else {
        let bytes = data::value_bytes(&data.clone().into());
        change.emit(Event::EventHeld { name: name.to_owned(), by: caller.id.clone(), data, bytes })?;
    }
    if data::bytes(&change.head, change.process()) > call.context().run_data_bytes_max {
        return Err(refuse::invalid(vec![accept::too_much_data(call.context().run_data_bytes_max)]).into());
    }
    if let Some((step, target)) = waiting {
        advance::follow(&mut change, step, target)?;
    }
    settle(&mut change)?;
    let consumed_by = waiting.map(|(step, _)| change.process().steps[step].id.clone());
    call.finish(change, Reply::EventSent { consumed_by })
}
