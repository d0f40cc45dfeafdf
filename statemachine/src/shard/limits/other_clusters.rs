//! Finds the calls that another cluster has announced for the same step, whatever their arguments.
//!
//! For example, a cluster pays an invoice, and is lost before its backup has the proposal. After the restore, the agent words the
//! purpose differently, so the call's own object does not exist. But the old cluster has also listed its call under the step. No action
//! of the run explains that object, so it is an [earlier effect](crate::shard::actions::effects), and a person is asked.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::{Value, canonical};
use agentprocess::time::Timestamp;
use quorate_proto::limits::{Announcement, Clearance, Obstacle};
use quorate_proto::question::{EarlierEffect, EarlierEffects, Question};

use super::admission::{identity, identity_of_action, object_name, start_request};
use crate::replay;
use crate::shard::actions::plan::{Action, ActionRow, Plan};
use crate::shard::actions::{effects, make, skip};
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::tools::NewCall;
use crate::store::Fatal;

/// The object that lists the call of an action under its step and tool.
pub(super) fn announcement_in_step(change: &Change, new: &NewCall) -> Result<Option<Announcement>, Fatal> {
    if new.row.details.action.is_none() || !replay::STEP_ANNOUNCEMENTS.applies(change.store)? {
        return Ok(None);
    }
    let head = &change.head;
    let start = start_request(change)?.filter(|request| !request.is_empty()).unwrap_or_else(|| head.run.to_string());
    let step = &change.process().steps[new.calls.position as StepIndex].id;
    let parts = [&*head.process, &*start, &**step, &*new.call.tool].map(Value::from);
    let step = object_name(&head.org, &canonical(&parts.to_vec().into()));
    Ok(Some(Announcement::in_step(&step, &object_name(&head.org, &identity(change, new)?))))
}

/// The name and the time of a call that another cluster has listed under the step.
pub(super) fn call_in_step(obstacle: &Obstacle) -> Option<(&str, Option<Timestamp>)> {
    let Obstacle::Announced(found, at) = obstacle else { return None };
    Some((found.step_and_call()?.1, *at))
}

/// The question about those calls, unless each one equals an action of the run, or people have answered it for the present list.
pub(super) fn unexplained_calls(
    change: &Change,
    plan: &Plan,
    waivers: &Waivers,
    new: &NewCall,
    clearance: &Clearance,
) -> Result<Option<Question>, Fatal> {
    let mut foreign: Vec<_> = clearance.obstacles.iter().filter_map(call_in_step).collect();
    let Some(action) = new.row.details.action.filter(|_| !foreign.is_empty()) else { return Ok(None) };
    let (step, tool) = (new.calls.position as StepIndex, new.call.tool.clone());
    let round = effects::round(Facts::of(change), plan, step);
    let waiver = Waiver::EarlierEffects { step: new.calls.position, tool: tool.clone(), round, of_other_cluster: true };
    if waivers.get(&waiver).is_some() {
        return Ok(None);
    }
    let mut known = known_calls(change, plan, step)?;
    known.insert(object_name(&change.head.org, &identity(change, new)?));
    foreign.retain(|(name, _)| !known.contains(*name));
    let found = foreign.into_iter().map(|(_, at)| EarlierEffect::OtherCluster { at }).collect();
    let Some(earlier) = EarlierEffects::new(round, found) else { return Ok(None) };
    let can_skip = skip::is_possible(change, step, action)?;
    Ok(Some(Question::PassedOverAction { action, tool, can_skip, earlier: Some(earlier) }))
}

/// The names of the actions that the run has called, or that will look for their own object before their call.
fn known_calls(change: &Change, plan: &Plan, step: StepIndex) -> Result<BTreeSet<String>, Fatal> {
    let facts = Facts::of(change);
    let mut names = BTreeSet::new();
    let Some(start) = start_request(change)? else { return Ok(names) };
    let queue: BTreeSet<_> = plan.queue(facts, step).into_iter().collect();
    for number in 1..=plan.last {
        if !queue.contains(&number) && ActionRow::of(facts, number)?.call.is_none() {
            continue;
        }
        let action = Action::of(facts, number)?;
        let mut arguments = Value::from(action.call.arguments.clone());
        if make::resolve(facts, &mut arguments)?.is_none() {
            names.insert(object_name(&change.head.org, &identity_of_action(change, &start, &action, arguments)?));
        }
    }
    Ok(names)
}
