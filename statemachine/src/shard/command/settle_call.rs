//! A person says what has become of a tool call, or frees it (TOOL-JOURNAL).

use agentprocess::StepIndex;
use quorate_proto::tools::{CallAnswer, CallOutcome, Settled, Settlement};
use quorate_proto::{CallerKind, Code, Refusal, Reply, RunId, share_name};

use super::tool_calls::no_such_call;
use super::{Call, CommandResult};
use crate::shard::actions::skip;
use crate::shard::people::four_eyes;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::settle::settle;
use crate::shard::steps::claimable::step_not_found;
use crate::shard::tools::{CallRow, Calls, Round, event, is_about_a_call, unsettled};
use crate::store::Fatal;

pub(super) fn execute(call: &Call, run: RunId, step: &str, number: u32, settlement: &Settlement) -> CommandResult {
    let head = call.find(run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    if call.caller().kind != CallerKind::Human {
        return Err(refuse::forbidden("Only a person settles a call, never an agent.").into());
    }
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    let mut calls = open(call, &change, step, number, "settle")?;
    if !calls.has_details {
        return Err(Refusal::new(Code::Retry, "The upgrade has not reached this run yet. Try again.").into());
    }
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    unsettled::check_answer(&change.head, row, settlement.answer)?;
    let tool = row.tool.clone();
    let skipped = row.details.action.filter(|_| settlement.answer == CallAnswer::Skip);
    if let Some(action) = skipped {
        skip::mark(&mut change, action)?;
    }
    let revision = change.head.revision + 1;
    let needs_second_person = settlement.answer == CallAnswer::Again && is_first_of_two(call, &change, row)?;
    if settlement.answer == CallAnswer::Happened {
        if row.outcome() != CallOutcome::Done {
            // Its program has not learned this. If it calls again, that is a retry.
            row.details.seen_in = None;
        }
        row.details.confirmed = Some(revision);
        // She can correct an earlier "It did not happen".
        row.details.counts_again = row.freed.is_some();
    } else if !needs_second_person {
        free_effect(&mut calls, number, revision);
    }
    let settled = ToolEvent::Settled { number, tool, settlement: settlement.clone(), needs_second_person };
    change.emit(event(calls.position, settled))?;
    let needs_outcome = match skipped {
        Some(action) => skip::would_end_undone(&change, calls.position as StepIndex, action)?,
        None => false,
    };
    if needs_second_person || needs_outcome || !waits_only_for_calls(&change, &calls)? {
        calls.store(&mut change);
        let settled = if needs_second_person { Settled::NeedsSecondPerson } else { Settled::Recorded };
        return call.finish(change, Reply::CallSettled(settled));
    }
    resume(call, &mut change, calls, number, settlement.answer)?;
    call.finish(change, Reply::CallSettled(Settled::Resumed))
}

/// Lets a call no longer count, whatever its outcome. The step stays where it is.
pub(super) fn free(call: &Call, run: RunId, step: &str, number: u32, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let mut calls = open(call, &change, step, number, "free")?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    if row.is_freed() {
        return Err(refuse::conflict("already_freed", "This call is freed already.").into());
    }
    if row.outcome() == CallOutcome::Done && row.details.action.is_some() {
        return Err(unsettled::no_second_effect().into());
    }
    let tool = row.tool.clone();
    if row.outcome() == CallOutcome::Done && is_first_of_two(call, &change, row)? {
        let settlement = Settlement { answer: CallAnswer::Again, note: reason.to_owned() };
        change
            .emit(event(calls.position, ToolEvent::Settled { number, tool, settlement, needs_second_person: true }))?;
        calls.store(&mut change);
        return call.finish(change, Reply::CallSettled(Settled::NeedsSecondPerson));
    }
    free_effect(&mut calls, number, change.head.revision + 1);
    change.emit(event(calls.position, ToolEvent::Freed { number, tool, reason: reason.to_owned() }))?;
    calls.store(&mut change);
    call.settle_and_finish(change)
}

/// The calls of the step, if the caller may do this to the one with the number.
fn open(call: &Call, change: &Change, step: &str, number: u32, verb: &str) -> Result<Calls, CommandError> {
    if !call.manages(&change.head)? {
        return Err(refuse::forbidden(&format!("Only an owner or an operator {verb}s a call.")).into());
    }
    four_eyes::check_protection(change, call.caller(), &format!("Ask another owner to {verb} the call."))?;
    let step = change.process().step_index(step).ok_or_else(step_not_found)?;
    let calls = Calls::in_change(change, step)?.or_past(call.store, number)?;
    let row = calls.get(number).ok_or_else(no_such_call)?;
    if !row.is_freed() && row.is_running(&change.head.steps[step]) {
        return Err(
            refuse::conflict("call_running", "This call is still running. Wait for it, or end the claim.").into()
        );
    }
    Ok(calls)
}

/// Where a second effect needs two people, the first one only asks for it.
fn is_first_of_two(call: &Call, change: &Change, row: &mut CallRow) -> Result<bool, CommandError> {
    if !call.rules(&change.head.process)?.second_person {
        return Ok(false);
    }
    let caller = call.caller();
    if caller.kind != CallerKind::Human || share_name(&row.details.asked_by, caller.own_names()) {
        return Err(refuse::forbidden("This call is done. Two different people must ask for a second effect.").into());
    }
    let is_first = row.details.asked_by.is_empty();
    if is_first {
        row.details.asked_by = caller.own_names().map(str::to_owned).collect();
    }
    Ok(is_first)
}

/// A person looks for the key in the other system, so her answer also covers the earlier calls with that key.
fn free_effect(calls: &mut Calls, number: u32, revision: u64) {
    let Some(freed) = calls.get(number).cloned() else { return };
    let is_covered = |row: &CallRow| {
        let is_contradicted = row.outcome() == CallOutcome::Done && freed.outcome() != CallOutcome::Done;
        row.begun < freed.begun && row.key_parts() == freed.key_parts() && !is_contradicted
    };
    for row in &mut calls.rows {
        if row.begun == freed.begun || (calls.has_details && is_covered(row)) {
            row.freed.get_or_insert(revision);
            row.details.counts_again = false;
        }
    }
}

/// Whether people have the step, and nothing else keeps it there. The server also escalates after a restore, a closed gate or a check.
fn waits_only_for_calls(change: &Change, calls: &Calls) -> Result<bool, Fatal> {
    let step = &change.head.steps[calls.position as StepIndex];
    let Some(escalation) = step.item.as_ref().and_then(|item| item.escalation) else { return Ok(false) };
    let is_about_calls = change.journal.find(escalation, |event, _| {
        Some(matches!(event, Event::Escalated { by, note, .. } if by != SERVER || is_about_a_call(note)))
    })?;
    Ok(is_about_calls && !calls.is_past && unsettled::numbers(calls, step).is_empty())
}

/// Unlike a return, this starts no new round: the step's other calls are not made again.
fn resume(call: &Call, change: &mut Change, mut calls: Calls, number: u32, answer: CallAnswer) -> Result<(), Fatal> {
    let note = match answer {
        CallAnswer::Happened => format!("Call {number} happened. Continue after it."),
        CallAnswer::NotHappened => format!("Call {number} did not happen. Make it again."),
        CallAnswer::Again => format!("Make call {number} once more."),
        CallAnswer::Skip => format!("Call {number} did not happen, and is skipped. Continue after it."),
    };
    let step = calls.position as StepIndex;
    let round = Round::of(&change.head.steps[step]);
    change.emit(Event::Returned { step: calls.position, by: call.caller().id.clone(), note })?;
    for row in calls.rows.iter_mut().filter(|row| row.round == round) {
        row.round = Round::of(&change.head.steps[step]);
    }
    calls.store(change);
    settle(change).map(drop)
}
