//! `claim` (§3.3).

use agentprocess::StepIndex;
use quorate_proto::{Claim, Grant, Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::shard::pauses;
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::gates;
use crate::shard::run::head::{StepState, position};
use crate::shard::steps::claimable::{is_ready_since, outdated, ready_step};
use crate::shard::steps::{give_backs, repeated_leases};
use crate::shard::tools::{self, receipts};
use crate::store::Fatal;

/// Gives a ready agent step to the caller for one lease.
pub(super) fn execute(call: &WriteCall, run: RunId, step: &str, key: u32) -> CommandResult {
    let mut change = call.open(run)?;
    let access = &call.rules(&change.head.process)?.access;
    let index = ready_step(&change.head, (change.process(), access), call.caller(), step)?;
    let claim = grant(call, &mut change, index, key)?;
    let reply = Reply::Claimed { revision: change.run_revision(), claim };
    call.finish(change, reply)
}

/// Claims a step only if it has been ready since the revision `seen`. Otherwise, this may be a late copy of a claim that a leader has
/// refused without a log entry.
pub(super) fn execute_if_ready(
    call: &WriteCall,
    (run, step): (RunId, &str),
    key: u32,
    seen: u64,
    lease_limit: u32,
) -> CommandResult {
    let mut change = call.open(run)?;
    let access = &call.rules(&change.head.process)?.access;
    let index = ready_step(&change.head, (change.process(), access), call.caller(), step)?;
    if !is_ready_since(&change.journal, &change.head, position(index)?, seen)? {
        return Err(outdated().into());
    }
    let leases_ended = Some(repeated_leases::count(call.store, &change.head, index)?).filter(|n| *n >= lease_limit);
    let (_, given_back) = give_backs::of_step(call.store, &change.head, position(index)?)?;
    let claim = grant(call, &mut change, index, key)?;
    let revision = change.run_revision();
    let reply = match (given_back.pauses, leases_ended) {
        (Some(pauses), leases_ended) => Reply::ClaimedAfterPause { revision, claim, leases_ended, pauses },
        (None, Some(leases_ended)) => Reply::ClaimedAgain { revision, claim, leases_ended },
        (None, None) => Reply::Claimed { revision, claim },
    };
    let (mut writes, reply) = call.finish(change, reply)?;
    repeated_leases::store_limit(call.store, lease_limit, &mut writes)?;
    Ok((writes, reply))
}

pub(super) fn grant(call: &WriteCall, change: &mut Change, step: StepIndex, key: u32) -> Result<Claim, CommandError> {
    if let Some(lack) = tools::lack_of_agent(call.caller(), &call.rules(&change.head.process)?.controls.tools) {
        return Err(refuse::forbidden(lack).into());
    }
    if call.caller().has(Grant::Held)
        && call.rules(&change.head.process)?.controls.tools.may_write(&change.process().steps[step].id)
    {
        let message = "Steps whose tools may write wait, since this cluster may not act on other systems.";
        return Err(refuse::conflict("cluster_held", message).into());
    }
    let (process, paused) = (&change.head.process, pauses::get(call.store, &change.head.org)?);
    if let Some(scope) = paused.of_claim(call.caller(), process, &change.process().steps[step].id, call.rules(process)?)
    {
        return Err(pauses::refusal(scope, "Find other work with get_work.").into());
    }
    debug_assert_eq!(change.head.steps[step].state, Some(StepState::Ready), "a step that is not ready is claimed");
    debug_assert!(gates::lacking_at(change, step)?.is_empty(), "a step is claimed although its gate is closed");
    let expires = call.at.plus(call.context().lease);
    change.emit(Event::Claimed { step: position(step)?, holder: call.caller().id.clone(), expires })?;
    let rules = call.rules(&change.head.process)?;
    receipts::record_if_due(change, rules, step, None)?;
    Ok(claim_of(change, step, key)?)
}

pub(super) fn claim_of(change: &Change, step: usize, key: u32) -> Result<Claim, Fatal> {
    let run = change.head.run;
    let claim = change.head.steps[step].claim.as_ref();
    let claim = claim.ok_or_else(|| Fatal(format!("run {run}: a claim was not recorded")))?;
    let (number, holder, expires) = (claim.number, claim.holder.clone(), claim.expires);
    Ok(Claim { run, step: position(step)?, number, holder, key, expires })
}
