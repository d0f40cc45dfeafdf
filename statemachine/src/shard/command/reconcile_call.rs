//! A person says what has become of a tool call, or frees it (TOOL-JOURNAL).

use agentprocess::StepIndex;
use quorate_proto::call_state::CallNews;
use quorate_proto::question::{Answer, Question};
use quorate_proto::tools::{CallAnswer, Reconciled, Reconciliation};
use quorate_proto::{Code, Refusal, Reply, RunId};

use super::return_step::{self, Calling};
use super::tool_calls::no_such_call;
use super::{CommandResult, WriteCall};
use crate::replay;
use crate::shard::actions::skip;
use crate::shard::catch_up::catch_up;
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::event;
use crate::shard::effects::ledger::Ledger;
use crate::shard::limits::late;
use crate::shard::questions::ask;
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::steps::claimable::step_not_found;
use crate::shard::tools::unreconciled;
use crate::store::Fatal;

pub(super) fn execute(
    call: &WriteCall,
    run: RunId,
    step: &str,
    number: u32,
    reconciliation: &Reconciliation,
) -> CommandResult {
    let head = call.find(run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    let (mut calls, pending) = open(&change, step, number)?;
    let (step, has_details) = (pending.step, calls.has_details);
    let respondent = Respondent::new(&change, call.rules(&change.head.process)?, &pending, call.caller())?;
    // Whoever may answer about a call at all may say that it happened.
    respondent.permit(Answer::Happened)?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    check_has_ended(&change, step, row)?;
    if !has_details {
        return Err(Refusal::new(Code::Retry, "The upgrade has not reached this run yet. Try again.").into());
    }
    unreconciled::check_answer(&change.head, row, reconciliation.answer)?;
    let permit = respondent.permit(reconciliation.answer.into())?;
    let needs_second_person = permit.needs_second_person;

    let (tool, revision) = (row.tool.clone(), change.head.revision + 1);
    let skipped = row.details.action.filter(|_| reconciliation.answer == CallAnswer::Skip);
    if let Some(action) = skipped {
        skip::mark(&mut change, action)?;
    }
    if needs_second_person {
        row.details.asked_by = call.caller().own_names().map(str::to_owned).collect();
    } else if reconciliation.answer == CallAnswer::Happened {
        late::learn(&mut change, step, row, CallNews::Happened)?;
    } else {
        free_effect(&mut calls, number, revision);
    }
    let reconciled =
        ToolEvent::Reconciled { number, tool, reconciliation: reconciliation.clone(), needs_second_person };
    change.emit(event(calls.position, reconciled))?;
    permit.record(&mut change, &reconciliation.note)?;
    calls.store(&mut change);

    if needs_second_person {
        return call.finish(change, Reply::CallReconciled(Reconciled::NeedsSecondPerson));
    }
    let needs_outcome =
        skipped.map_or(Ok(false), |action| Ledger::of(Facts::of(&change))?.would_end_undone(step, action))?;
    if needs_outcome || !waits_only_for_calls(&change, &calls)? {
        return call.finish(change, Reply::CallReconciled(Reconciled::Recorded));
    }
    let note = note_for_agent(number, reconciliation.answer);
    return_step::execute(&mut change, permit, step, &call.caller().id, note, Calling::Continued)?;
    catch_up(&mut change)?;
    call.finish(change, Reply::CallReconciled(Reconciled::Resumed))
}

/// Lets a call no longer count, whatever its outcome. The step stays where it is.
pub(super) fn free(call: &WriteCall, run: RunId, step: &str, number: u32, reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    let (mut calls, pending) = open(&change, step, number)?;
    let respondent = Respondent::new(&change, call.rules(&change.head.process)?, &pending, call.caller())?;
    let permit = respondent.permit(Answer::Free)?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    check_has_ended(&change, pending.step, row)?;
    if row.is_freed() {
        return Err(refuse::conflict("already_freed", "This call is freed already.").into());
    }
    if row.state().is_done() && row.details.action.is_some() {
        return Err(unreconciled::no_second_effect().into());
    }
    let tool = row.tool.clone();
    let freed = if permit.needs_second_person {
        row.details.asked_by = call.caller().own_names().map(str::to_owned).collect();
        let reconciliation = Reconciliation { answer: CallAnswer::Again, note: reason.to_owned() };
        ToolEvent::Reconciled { number, tool, reconciliation, needs_second_person: true }
    } else {
        free_effect(&mut calls, number, change.head.revision + 1);
        ToolEvent::Freed { number, tool, reason: reason.to_owned() }
    };
    change.emit(event(calls.position, freed))?;
    permit.record(&mut change, reason)?;
    calls.store(&mut change);
    if permit.needs_second_person {
        return call.finish(change, Reply::CallReconciled(Reconciled::NeedsSecondPerson));
    }
    call.catch_up_and_finish(change)
}

/// The calls that include the one with the number, and the question about it.
fn open(change: &Change, step: &str, number: u32) -> Result<(Calls, PendingQuestion), CommandError> {
    let step = change.process().step_index(step).ok_or_else(step_not_found)?;
    let calls = Calls::in_change(change, step)?.or_past(change.store, number)?;
    let pending = PendingQuestion::of_call(step, number, calls.get(number).ok_or_else(no_such_call)?);
    Ok((calls, pending))
}

fn check_has_ended(change: &Change, step: StepIndex, row: &CallRow) -> Result<(), Refusal> {
    if !row.is_freed() && row.is_running(&change.head.steps[step]) {
        return Err(refuse::conflict("call_running", "This call is still running. Wait for it, or end the claim."));
    }
    Ok(())
}

/// A person looks for the key in the other system, so her answer also covers the earlier calls with that key.
fn free_effect(calls: &mut Calls, number: u32, revision: u64) {
    let Some(freed) = calls.get(number).cloned() else { return };
    let is_covered = |row: &CallRow| {
        let is_contradicted = row.state().is_done() && !freed.state().is_done();
        row.begun < freed.begun && row.key_parts() == freed.key_parts() && !is_contradicted
    };
    for row in &mut calls.rows {
        if row.begun == freed.begun || (calls.has_details && is_covered(row)) {
            row.learn(CallNews::Freed, revision);
        }
    }
}

/// Whether people have the step, and nothing else keeps it there, such as a restore, a closed gate or a check.
fn waits_only_for_calls(change: &Change, calls: &Calls) -> Result<bool, Fatal> {
    let step = &change.head.steps[calls.position as StepIndex];
    if step.item.as_ref().is_none_or(|item| item.escalation.is_none()) || step.check.escalated.is_some() {
        return Ok(false);
    }
    let question = ask::open(Facts::of(change), calls.position as StepIndex)?;
    if !calls.is_past {
        let is_about_calls =
            matches!(question, None | Some(Question::UnknownCall { .. } | Question::FailedAction { .. }));
        return Ok(is_about_calls && unreconciled::numbers(calls, step).is_empty());
    }
    // A rework can put a failed action behind a new one. The question is then about a past call.
    let is_asked = matches!(question, Some(Question::FailedAction { call, .. }) if calls.get(call).is_some());
    let latest = Calls::in_change(change, calls.position as StepIndex)?;
    let is_last_obstacle = [calls, &latest].into_iter().all(|calls| unreconciled::numbers(calls, step).is_empty());
    Ok(is_asked && is_last_obstacle && replay::RETURN_AFTER_FAILED_ACTION.applies(change.store)?)
}

fn note_for_agent(number: u32, answer: CallAnswer) -> String {
    match answer {
        CallAnswer::Happened => format!("Call {number} happened. Continue after it."),
        CallAnswer::NotHappened => format!("Call {number} did not happen. Make it again."),
        CallAnswer::Again => format!("Make call {number} once more."),
        CallAnswer::Skip => format!("Call {number} did not happen, and is skipped. Continue after it."),
    }
}
