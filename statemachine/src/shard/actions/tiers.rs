//! Which approvals of its rule an action has got, and from whom.

use quorate_proto::actions::ActionRule;
use quorate_proto::share_name;

use super::plan::Plan;
use crate::shard::run::actors::{actor, names_of};
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// Returns the actions that an approval showed. Empty unless the approval counts.
pub(super) fn approved_actions(facts: Facts<'_>, plan: &Plan, approval: &str) -> Result<Vec<u32>, Fatal> {
    let Some(step) = facts.process.step_index(approval) else { return Ok(Vec::new()) };
    match plan.items_of(step).next() {
        Some(item) if facts.counts(step)? => Ok(plan.shown(facts.journal, item)?.map_or_default(|it| it.actions)),
        Some(_) | None => Ok(Vec::new()),
    }
}

/// The ids of the tiers that count, and have shown the action.
pub(crate) fn given<'a>(
    facts: Facts<'_>,
    plan: &Plan,
    rule: &'a ActionRule,
    action: u32,
) -> Result<Vec<&'a str>, Fatal> {
    let mut given = Vec::new();
    for tier in rule.tiers() {
        if approved_actions(facts, plan, &tier.approval)?.contains(&action) {
            given.push(tier.approval.as_str());
        }
    }
    Ok(given)
}

/// Whether one person has given both approvals. That is refused, unless the rule has got its tiers only afterwards.
pub(super) fn have_one_approver(facts: Facts<'_>, one: &str, other: &str) -> Result<bool, Fatal> {
    let names = |approval| {
        let given = facts.process.step_index(approval).and_then(|step| facts.head.steps[step].current);
        let by = given.map(|given| actor(facts.journal, given.at)).transpose()?.flatten();
        by.map_or(Ok(Vec::new()), |by| names_of(facts.store(), facts.head, &by))
    };
    Ok(share_name(&names(one)?, names(other)?.iter().map(String::as_str)))
}
