//! Ends a claim before its lease ends: by its holder, or by an operator (CLAIM-GIVE-BACK). Neither counts as an ended lease
//! (LEASE-REPEATED).

use agentprocess::time::Span;
use quorate_proto::shard::Token;
use quorate_proto::{Reply, RunId, codec};

use super::{CommandResult, WriteCall};
use crate::shard::run::event::Event;
use crate::shard::run::head::{StepState, position};
use crate::shard::steps::claimable::step_not_found;
use crate::shard::steps::give_backs::{self, COUNT_MAX};
use crate::shard::{blocking, refuse, tools};

/// Makes the step ready again. The token is stale from now on; `due` stays.
pub(super) fn execute(call: &WriteCall, token: &Token, note: Option<&str>, pause: Span) -> CommandResult {
    let (mut change, step) = call.open_token(token)?;
    let (key, counts) = give_backs::of_step(call.store, &change.head, token.step)?;
    if counts.count >= COUNT_MAX {
        let message =
            format!("This step was given back {COUNT_MAX} times. Submit or escalate it: your claim is still valid.");
        return Err(refuse::conflict("given_back_too_often", &message).into());
    }
    change.emit(Event::GivenBack { step: token.step, note: note.map(str::to_owned) })?;
    tools::after_claim(&mut change, step)?;
    // The gate of the step may have closed during the claim.
    blocking::enforce(&mut change)?;
    if change.head.steps[step].state != Some(StepState::Ready) {
        return call.finish(change, Reply::GivenBack { paused_until: None });
    }
    let paused_until = (pause.0 > 0).then(|| call.at.plus(pause));
    if let Some(until) = paused_until {
        change.emit(Event::Paused { step: token.step, until })?;
    }
    let (mut writes, reply) = call.finish(change, Reply::GivenBack { paused_until })?;
    writes.put(&key, codec::encode(&counts.plus(call.at, pause)));
    Ok((writes, reply))
}

/// Ends a claim for an operator, without a token and without a pause. With `holder`, it ends only a claim of that identity.
pub(super) fn execute_for_operator(
    call: &WriteCall,
    (run, step): (RunId, &str),
    holder: Option<&str>,
    reason: &str,
) -> CommandResult {
    let mut change = call.open(run)?;
    if !call.manages(&change.head)? {
        return Err(refuse::forbidden("Only an operator ends a claim without its token.").into());
    }
    let step = change.process().step_index(step).ok_or_else(step_not_found)?;
    let state = &change.head.steps[step];
    let claim = state.claim.as_ref().ok_or_else(refuse::not_claimed)?;
    if holder.is_some_and(|holder| holder != claim.holder) {
        return Err(refuse::claimed_by_another_holder().into());
    }
    call.check_evaluation(state)?;
    let holder = claim.holder.clone();
    change.emit(Event::ClaimEnded { step: position(step)?, holder, reason: reason.to_owned() })?;
    tools::after_claim(&mut change, step)?;
    call.catch_up_and_finish(change)
}
