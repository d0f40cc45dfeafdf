//! Proposes, withdraws and begins actions (ACTIONS).

use quorate_proto::limits::Clearance;
use quorate_proto::shard::Token;
use quorate_proto::{Code, Refusal, Reply};

use super::tool_calls::{REVISIONS_MAX, RequestedCall, call_refused, check_none_runs, check_not_held, refuse_call};
use super::{CommandResult, WriteCall, admission};
use crate::shard::actions::propose;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::candidate::Candidate;
use crate::shard::effects::effect::EffectState;
use crate::shard::run::change::Change;
use crate::shard::run::facts::Facts;

pub(super) fn propose(call: &WriteCall, mut change: Change, token: &Token, asked: RequestedCall) -> CommandResult {
    check_size(&change)?;
    let rules = &call.rules(&change.head.process)?.controls.tools;
    match propose::add(&mut change, rules, token.step as usize, &asked.call, asked.in_try, asked.schema.clone())? {
        Ok(action) => {
            if let Some(description) = asked.description {
                change.emit(description)?;
            }
            let reply =
                Reply::Proposed { action, is_done: EffectState::of_number(Facts::of(&change), action)?.is_done() };
            call.finish(change, reply)
        }
        Err(objection) => refuse_call(&change, token, asked.call, asked.description, &objection),
    }
}

pub(super) fn withdraw(call: &WriteCall, token: &Token, action: Option<u32>) -> CommandResult {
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
    call: &WriteCall,
    token: &Token,
    action: u32,
    schema: Option<&str>,
    clearance: &Clearance,
) -> CommandResult {
    let (change, step) = call.open_token(token)?;
    check_not_held(call)?;
    check_none_runs(call, &change, &Calls::in_change(&change, step)?, None)?;
    if let Some(stop) = super::paused::of_action(call, &change, step, action)? {
        return super::paused::end_claim(call, change, step, &stop);
    }
    let request = admission::request(&change, token, clearance)?;
    match Candidate::of_action(&change, call.rules(&change.head.process)?, request, action, schema)? {
        Some(candidate) => admission::execute(call, change, token, candidate, None),
        None => Err(call_refused(&format!("The step has no action {action}.")).into()),
    }
}
