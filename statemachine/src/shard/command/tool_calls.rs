//! Records the calls of outside tools, and frees them (TOOL-JOURNAL).

use quorate_proto::shard::Token;
use quorate_proto::tools::{CallEntry, CallOutcome, CallResult, ToolCall};
use quorate_proto::{CallerKind, Code, Grant, Refusal, Reply, RunId};

use super::{Call, CommandResult};
use crate::shard::people::four_eyes;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::advance::position;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::gates;
use crate::shard::steps::claimable::step_not_found;
use crate::shard::tools::{self, CallRow, Calls, Round, check, conceal};

/// A run with this many changes records no more reads and refusals.
const REVISIONS_MAX: u64 = 10_000;

pub(super) fn record(call: &Call, token: &Token, entry: &CallEntry) -> CommandResult {
    // The proposer has done this too, unless the rules have changed since.
    match conceal::entry(call.store, &call.caller().org, token, entry.clone())? {
        CallEntry::Begin(tool_call) => begin(call, token, tool_call),
        CallEntry::End { number, result } => end(call, token, number, result),
        CallEntry::Reads(reads) => {
            let (mut change, _) = call.open_token(token)?;
            if change.head.revision >= REVISIONS_MAX {
                let message = format!("This run has changed {REVISIONS_MAX} times, and records no more reads.");
                return Err(refuse::conflict("journal_full", &message).into());
            }
            for (call, result) in reads {
                change.emit(event(token.step, ToolEvent::Read { call, result }))?;
            }
            call.finish(change, Reply::Reported)
        }
    }
}

fn event(step: u32, event: ToolEvent) -> Event {
    Event::Tool { step, event: Box::new(event) }
}

fn begin(call: &Call, token: &Token, tool_call: ToolCall) -> CommandResult {
    let (mut change, step) = call.open_token(token)?;
    if call.caller().has(Grant::Held) {
        let message = "Do not make this call yet. The cluster was restored, and waits until an operator releases it.";
        return Err(Refusal::new(Code::Retry, message).into());
    }
    let rules = &call.rules(&change.head.process)?.controls.tools;
    let rule = rules.rule(&change.process().steps[step].id, &tool_call.tool);
    let mut calls = Calls::of_step(call.store, token.run, token.step)?;
    let identity = conceal::identity((token.run, token.step), &tool_call, rule);
    let row = CallRow {
        tool: tool_call.tool.clone(),
        effect: calls.next_effect(&identity, &change.head.steps[step]),
        identity,
        by: token.holder.clone(),
        begun: change.head.revision + 1,
        ended: None,
        freed: None,
        round: Round::of(&change.head.steps[step]),
        is_of_claim: true,
        is_repeatable: rules.is_repeatable(rule, &tool_call.tool),
        is_secret: rules.is_secret(&tool_call.tool),
    };
    if let Some(reason) = check::refusal(&change, step, rules, &calls, (&tool_call, &row))? {
        let refusal = refuse::conflict("call_refused", &format!("Do not make this call. {reason}"));
        if change.head.revision >= REVISIONS_MAX {
            return Err(refusal.into());
        }
        let event = Box::new(event(token.step, ToolEvent::Refused { call: tool_call, reason }));
        return Err(CommandError::Recorded { run: token.run, event, refusal });
    }
    debug_assert!(gates::lacking_at(&change, step)?.is_empty(), "a call begins although its gate is closed");
    debug_assert!(!row.is_secret || tool_call.arguments.is_empty(), "a secret argument gets into the journal");
    let key = row.key();
    calls.rows.push(row);
    let (number, rule) = (position(calls.rows.len())?, rule.map(quorate_proto::tools::ToolRule::to_json));
    change.emit(event(token.step, ToolEvent::Begun { number, call: tool_call, key: key.clone(), rule }))?;
    calls.store(&mut change);
    call.finish(change, Reply::CallBegun { number, key })
}

fn no_such_call() -> Refusal {
    Refusal::new(Code::NotFound, "The step has no call with this number.")
}

/// The claim and the run may have ended: a late outcome still tells people what happened.
fn end(call: &Call, token: &Token, number: u32, result: CallResult) -> CommandResult {
    let head = call.find(token.run)?.ok_or_else(refuse::run_not_found)?;
    call.check_request()?;
    let mut calls = Calls::of_step(call.store, token.run, token.step)?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    if call.caller().kind != CallerKind::Agent || call.caller().id != token.holder || row.by != token.holder {
        return Err(refuse::foreign_token().into());
    }
    if row.ended.is_some_and(|(known, _)| known != CallOutcome::Unknown || result.outcome == CallOutcome::Unknown) {
        return Err(refuse::conflict("already_ended", "This call has its outcome already.").into());
    }
    row.ended = Some((result.outcome, head.revision + 1));
    let mut change = Change::open(call.store, call.definitions, head, call.at)?;
    let step = token.step as usize;
    let is_escalated = row.needs_person(&change.head.steps[step]) && change.head.steps[step].claim.is_some();
    let tool = row.tool.clone();
    change.emit(event(token.step, ToolEvent::Ended { number, tool: tool.clone(), result }))?;
    if is_escalated {
        tools::escalate(&mut change, step, number, &tool)?;
        crate::shard::run::settle::settle(&mut change)?;
    }
    calls.store(&mut change);
    call.finish(change, Reply::CallEnded { is_escalated })
}

pub(super) fn free(call: &Call, (run, step, number): (RunId, &str, u32), reason: &str) -> CommandResult {
    let mut change = call.open(run)?;
    if !call.manages(&change.head)? {
        return Err(refuse::forbidden("Only an owner or an operator frees a call.").into());
    }
    if call.rules(&change.head.process)?.controls.protected
        && four_eyes::is_requester(call.store, &change.head, call.caller())?
    {
        let message = "You have started this run, and its process is protected. Ask another owner to free the call.";
        return Err(refuse::forbidden(message).into());
    }
    let step = change.process().step_index(step).ok_or_else(step_not_found)?;
    let mut calls = Calls::of_step(call.store, run, position(step)?)?;
    let row = calls.get_mut(number).ok_or_else(no_such_call)?;
    if row.freed.is_some() {
        return Err(refuse::conflict("already_freed", "This call is freed already.").into());
    }
    let state = &change.head.steps[step];
    if row.ended.is_none() && row.is_of_present_claim(state) && state.claim.is_some() {
        return Err(
            refuse::conflict("call_running", "This call is still running. Wait for it, or end the claim.").into()
        );
    }
    row.freed = Some(change.head.revision + 1);
    let freed = ToolEvent::Freed { number, tool: row.tool.clone(), reason: reason.to_owned() };
    change.emit(event(position(step)?, freed))?;
    calls.store(&mut change);
    call.settle_and_finish(change)
}
