//! Proposes, withdraws and begins actions (ACTIONS).

use quorate_proto::limits::Clearance;
use quorate_proto::shard::Token;
use quorate_proto::{Code, Refusal, Reply};
use quorate_views::texts::DO_NOT_CALL;

use super::tool_calls::{REVISIONS_MAX, RequestedCall, call_refused, check_none_runs, check_not_held, refuse_call};
use super::{Call, CommandResult};
use crate::shard::actions::make::{self, NextCall};
use crate::shard::actions::propose;
use crate::shard::catch_up::catch_up;
use crate::shard::refuse;
use crate::shard::run::change::Change;
use crate::shard::tools::Calls;

pub(super) fn propose(call: &Call, mut change: Change, token: &Token, asked: RequestedCall) -> CommandResult {
    check_size(&change)?;
    let rules = &call.rules(&change.head.process)?.controls.tools;
    match propose::add(&mut change, rules, token.step as usize, &asked.call, asked.in_try, asked.schema.clone())? {
        Ok(action) => {
            if let Some(description) = asked.description {
                change.emit(description)?;
            }
            let reply = Reply::Proposed { action, is_done: make::is_done(&change, action)? };
            call.finish(change, reply)
        }
        Err(objection) => refuse_call(&change, token, asked, &objection),
    }
}

pub(super) fn withdraw(call: &Call, token: &Token, action: Option<u32>) -> CommandResult {
    let (mut change, _) = call.open_token(token)?;
    check_size(&change)?;
    if !propose::withdraw(&mut change, token.step, action)? {
        return Err(
            Refusal::new(Code::NotFound, "Your claim has not proposed this action, or has withdrawn it.").into()
        );
    }
    call.finish(change, Reply::Reported)
}

fn check_size(change: &Change) -> Result<(), Refusal> {
    if change.head.revision < REVISIONS_MAX {
        return Ok(());
    }
    Err(call_refused(&format!("This run has changed {REVISIONS_MAX} times. Escalate the step.")))
}

pub(super) fn begin(
    call: &Call,
    token: &Token,
    action: u32,
    schema: Option<&str>,
    clearance: &Clearance,
) -> CommandResult {
    let (mut change, step) = call.open_token(token)?;
    check_not_held(call)?;
    check_none_runs(call, &change, &Calls::in_change(&change, step)?, None)?;
    if let Some(stop) = super::paused::of_action(call, &change, step, action)? {
        return super::paused::end_claim(call, change, step, &stop);
    }
    let rules = &call.rules(&change.head.process)?.controls.tools;
    match make::next(&mut change, rules, step, action, schema)? {
        NextCall::Call(new, progressed) => {
            super::admission::begin(call, change, token, *new, clearance, |change, number| {
                progressed.store(change, number)
            })
        }
        NextCall::Asked => {
            catch_up(&mut change)?;
            call.finish(change, Reply::CallEnded { is_escalated: true })
        }
        NextCall::Finished => {
            let message = format!("{DO_NOT_CALL}Action {action} is done or skipped. Go on with the next.");
            Err(refuse::conflict("action_finished", &message).into())
        }
        NextCall::Refused(reason) => Err(call_refused(&reason).into()),
    }
}
