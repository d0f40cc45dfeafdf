//! Records the calls of outside tools (TOOL-JOURNAL).

use quorate_proto::call_state::{CallNews, CallState};
use quorate_proto::limits::Clearance;
use quorate_proto::question::Question;
use quorate_proto::shard::Token;
use quorate_proto::tools::{CallEntry, CallOutcome, CallResult, ToolCall, ToolRule, Try};
use quorate_proto::{CallerKind, Code, Grant, Refusal, Reply};
use quorate_views::texts::DO_NOT_CALL;

use super::{CommandResult, WriteCall, admission};
use crate::replay;
use crate::shard::effects::calls::{CallRow, Calls};
use crate::shard::effects::candidate::Candidate;
use crate::shard::effects::event;
use crate::shard::effects::identity::identity;
use crate::shard::effects::new_call::NewCall;
use crate::shard::effects::objection::Objection;
use crate::shard::limits::late;
use crate::shard::questions::ask::ask;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::advance::fail_step;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::tools::{conceal, receipts, size};
use crate::store::Fatal;

/// A run with this many changes records no more reads, refusals and repeats.
pub(super) const REVISIONS_MAX: u64 = 10_000;

pub(super) struct RequestedCall {
    pub(super) call: ToolCall,
    pub(super) in_try: Option<Try>,
    pub(super) schema: Option<String>,
    /// Follows the event of the call, if the run lacks the tool's definition.
    pub(super) description: Option<Event>,
}

pub(super) fn record(call: &WriteCall, token: &Token, entry: &CallEntry) -> CommandResult {
    record_with(call, token, entry, &Clearance::default())
}

fn record_with(call: &WriteCall, token: &Token, entry: &CallEntry, clearance: &Clearance) -> CommandResult {
    let new = |call, in_try, schema| RequestedCall { call, in_try, schema, description: None };
    // The proposer has done this too, unless the rules have changed since.
    match conceal::entry(call.store, &call.caller().org, token, entry.clone())? {
        CallEntry::Cleared(entry, clearance) => record_with(call, token, &entry, &clearance),
        CallEntry::Begin(tool_call) => begin(call, token, new(tool_call, None, None), clearance),
        CallEntry::BeginInTry(tool_call, in_try) => begin(call, token, new(tool_call, Some(in_try), None), clearance),
        CallEntry::BeginWithSchema(tool_call, in_try, schema) => {
            begin(call, token, new(tool_call, Some(in_try), Some(schema)), clearance)
        }
        CallEntry::BeginWithDefinition(tool_call, in_try, schema, definition) => {
            let description =
                Some(event(token.step, ToolEvent::Described { tool: tool_call.tool.clone(), definition }));
            begin(call, token, RequestedCall { description, ..new(tool_call, Some(in_try), Some(schema)) }, clearance)
        }
        CallEntry::Withdraw { action } => super::actions::withdraw(call, token, action),
        CallEntry::BeginAction { action, schema } => {
            super::actions::begin(call, token, action, schema.as_deref(), clearance)
        }
        CallEntry::End { number, result } => end(call, token, number, result, None),
        CallEntry::EndWithStatus { number, result, status } => end(call, token, number, result, status),
        CallEntry::Reads(reads) => record_reads(call, token, reads),
        CallEntry::Receipt => record_receipt(call, token),
    }
}

fn record_receipt(call: &WriteCall, token: &Token) -> CommandResult {
    let (mut change, step) = call.open_token(token)?;
    receipts::check_not_paused(call.store, call.definitions, call.caller(), token)??;
    receipts::record(&mut change, step)?;
    call.finish(change, Reply::Reported)
}

fn record_reads(call: &WriteCall, token: &Token, reads: Vec<(ToolCall, CallResult)>) -> CommandResult {
    let (mut change, _) = call.open_token(token)?;
    if let Some(limit) = reached_limit(&change)? {
        return Err(refuse::conflict("journal_full", &format!("{limit}, and records no more reads.")).into());
    }
    for (call, result) in reads {
        change.emit(event(token.step, ToolEvent::Read { call, result }))?;
    }
    call.finish(change, Reply::Reported)
}

fn reached_limit(change: &Change) -> Result<Option<String>, Fatal> {
    if change.head.revision >= REVISIONS_MAX {
        return Ok(Some(format!("This run has changed {REVISIONS_MAX} times")));
    }
    Ok(size::is_full(change.store, change.head.run)?
        .then(|| format!("This run has {} MiB of tool calls", size::MIB_MAX)))
}

pub(super) fn call_refused(reason: &str) -> Refusal {
    refuse::conflict("call_refused", &format!("{DO_NOT_CALL}{reason}"))
}

pub(super) fn check_not_held(call: &WriteCall) -> Result<(), Refusal> {
    let message = "Do not make this call yet, since this cluster may not act on other systems.";
    if call.caller().has(Grant::Held) { Err(Refusal::new(Code::Retry, message)) } else { Ok(()) }
}

/// A client that has waited too long repeats its call at another replica of its gateway. That is no attempt to break a rule, so it stays
/// off the record, and the gateway waits for the first call. With `same_as`, only that call counts.
pub(super) fn check_none_runs(
    call: &WriteCall,
    change: &Change,
    calls: &Calls,
    same_as: Option<&ToolCall>,
) -> Result<(), Refusal> {
    let digest = same_as.map(|tool_call| identity((calls.run, calls.position), tool_call, None));
    let is_meant = |row: &CallRow| digest.as_ref().is_none_or(|digest| row.details.digest == *digest);
    let step = &change.head.steps[calls.position as usize];
    match calls.numbered().find(|(_, row)| row.is_running(step) && is_meant(row)) {
        Some((number, _)) if call.caller().gateway().is_some() => {
            Err(refuse::conflict("call_running", &format!("{DO_NOT_CALL}Call {number} has no outcome yet.")))
        }
        Some(_) | None => Ok(()),
    }
}

/// People see the attempt, unless the journal is full.
pub(super) fn refuse_call(
    change: &Change,
    token: &Token,
    refused: ToolCall,
    description: Option<Event>,
    objection: &Objection,
) -> CommandResult {
    let reason = objection.for_model();
    let refusal = call_refused(&reason);
    if reached_limit(change)?.is_some() {
        return Err(refusal.into());
    }
    let mut events = vec![event(token.step, ToolEvent::Refused { call: refused, reason })];
    if replay::EXPLAINED_REFUSALS.applies(change.store)? {
        events.push(event(token.step, ToolEvent::Explained { objection: objection.to_json() }));
    }
    events.extend(description);
    Err(CommandError::Recorded { run: token.run, events, refusal })
}

fn begin(call: &WriteCall, token: &Token, asked: RequestedCall, clearance: &Clearance) -> CommandResult {
    let (change, _) = call.open_token(token)?;
    let (rules, request) =
        (&call.rules(&change.head.process)?.controls.tools, admission::request(&change, token, clearance)?);
    let Some(candidate) = Candidate::of_call(&change, rules, request, &asked.call, asked.in_try)? else {
        return super::actions::propose(call, change, token, asked);
    };
    check_not_held(call)?;
    admission::execute(call, change, token, candidate, asked.description)
}

/// Answers `new` with the result of the call with this number.
pub(super) fn repeat(call: &WriteCall, mut change: Change, new: NewCall, number: u32) -> CommandResult {
    let NewCall { mut calls, row: asked, .. } = new;
    if change.head.revision >= REVISIONS_MAX {
        let reason =
            format!("It repeats call {number}, and this run has changed {REVISIONS_MAX} times. Escalate the step.");
        return Err(call_refused(&reason).into());
    }
    let Calls { run, position, .. } = calls;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    let recorded = row.recorded().ok_or_else(|| Fatal(format!("run {run}: a repeat of a call without a result")))?;
    let is_done = row.outcome() == CallOutcome::Done;
    if is_done {
        row.details.seen_in = asked.details.seen_in;
    }
    let status = row.details.status.filter(|_| !is_done);
    let reply = Reply::CallRepeated { number, key: row.key(), status, run, recorded };
    change.emit(event(position, ToolEvent::Repeated { number, tool: row.tool.clone() }))?;
    calls.store(&mut change);
    call.finish(change, reply)
}

pub(super) fn no_such_call() -> Refusal {
    Refusal::new(Code::NotFound, "The step has no call with this number.")
}

/// The claim and the run may have ended: a late outcome still tells people what happened.
fn end(call: &WriteCall, token: &Token, number: u32, result: CallResult, status: Option<u8>) -> CommandResult {
    let head = call.find(token.run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    let step = token.step as usize;
    if step >= head.steps.len() {
        return Err(no_such_call().into());
    }
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    let mut calls = Calls::in_change(&change, step)?.or_past(call.store, number)?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    if call.caller().kind != CallerKind::Agent || call.caller().id != token.holder || row.by != token.holder {
        return Err(refuse::foreign_token().into());
    }
    if row.details.gateway.as_deref().is_some_and(|gateway| call.caller().gateway() != Some(gateway)) {
        return Err(refuse::forbidden("A gateway makes this call, and only it reports the outcome.").into());
    }
    let outcome = result.outcome;
    if row.ended.is_some_and(|(known, _)| known != CallOutcome::Unknown || outcome == CallOutcome::Unknown) {
        return Err(refuse::conflict("already_ended", "This call has its outcome already.").into());
    }
    late::learn(&mut change, step, row, CallNews::Ended(outcome))?;
    row.details.status = status;
    let state = &change.head.steps[step];
    let stops_actions =
        row.details.action.is_some() && outcome == CallOutcome::Failed && row.is_of_present_claim(state);
    let is_escalated = (row.needs_person(state) || stops_actions) && state.claim.is_some();
    let tool = row.tool.clone();
    change.emit(event(token.step, ToolEvent::Ended { number, tool: tool.clone(), result }))?;
    calls.store(&mut change);
    if is_escalated && stops_actions && is_final_error(call, &change, &calls, &tool)? {
        fail_step(&mut change, step, SERVER, &format!("The call of {tool} has failed, and its errors are final."))?;
    } else if is_escalated {
        let question = if stops_actions {
            Question::FailedAction { call: number, tool }
        } else {
            Question::UnknownCall { call: number, tool }
        };
        ask(&mut change, step, question)?;
        crate::shard::catch_up::catch_up(&mut change)?;
    }
    let reply = if calls.has_details {
        Reply::OutcomeRecorded { outcome, is_escalated }
    } else {
        Reply::CallEnded { is_escalated }
    };
    call.finish(change, reply)
}

/// The error of a repeat says nothing about an earlier call of unknown outcome.
fn is_final_error(call: &WriteCall, change: &Change, calls: &Calls, tool: &str) -> Result<bool, Fatal> {
    let step = &change.process().steps[calls.position as usize].id;
    let rule = call.rules(&change.head.process)?.controls.tools.rule(step, tool).and_then(ToolRule::action);
    Ok(rule.is_some_and(|rule| rule.final_errors) && calls.rows.iter().all(|row| row.state() != CallState::Unknown))
}
