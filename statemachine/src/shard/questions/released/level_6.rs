//! The rules of 0.5.0 that feature level 7 has replaced. Replicas below that level must still decide by them.

use agentprocess::StepIndex;
use quorate_proto::bindings::RunRules;
use quorate_proto::question::Question;
use quorate_proto::{Caller, share_name};

use crate::shard::actions::plan::{ActionRow, Plan};
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::advance::position;
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// Whether the making step has completed since the action was last fixed.
pub(crate) fn was_passed_over(facts: Facts<'_>, row: &ActionRow) -> bool {
    let making = &facts.head.steps[row.made_in as StepIndex];
    let fixed = facts.head.steps[row.proposed_in as StepIndex].current;
    making.current.as_ref().or(making.history.last()).zip(fixed).is_some_and(|(made, fixed)| made.order > fixed.order)
}

/// Finds another tier that the caller has ever renewed, if the question is about an expired approval.
pub(crate) fn renewed_tier(
    facts: Facts<'_>,
    rules: &RunRules,
    step: StepIndex,
    question: Option<&Question>,
    caller: &Caller,
) -> Result<Option<String>, Fatal> {
    let Some(Question::ExpiredApproval { approval, .. }) = question else { return Ok(None) };
    let waivers = Waivers::of(facts, &Plan::of(facts)?, step)?;
    let step = position(step)?;
    let is_hers = |other: &String| {
        let renewal = waivers.get(&Waiver::Expiry { step, approval: other.clone() });
        renewal.is_some_and(|renewal| share_name(&renewal.by, caller.own_names()))
    };
    Ok(rules.controls.tools.other_tiers(approval).into_iter().map(str::to_owned).find(is_hers))
}
