//! The time within which the call of an action must begin (`valid_for`).

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionRule;
use quorate_proto::tiers::Tier;

use super::plan::ActionRow;
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// The first tier that is no longer valid at `now`, and when it last allowed the action. An action without any approval counts from its
/// proposal, and goes to the last tier.
pub(super) fn first_expired<'a>(
    facts: Facts<'_>,
    rule: &'a ActionRule,
    waivers: &Waivers,
    action: &ActionRow,
    now: Timestamp,
) -> Result<Option<(&'a str, Timestamp)>, Fatal> {
    let Some(valid_for) = rule.valid_for else { return Ok(None) };
    let completed_in = |step: StepIndex| facts.head.steps[step].current.map(|done| done.at.revision);
    let given_in = |tier: &Tier| facts.process.step_index(&tier.approval).and_then(completed_in);
    let mut tiers: Vec<_> = rule.tiers().filter(|tier| given_in(tier).is_some()).collect();
    if tiers.is_empty() {
        tiers.extend(rule.tiers().last());
    }
    for tier in tiers {
        let completions = completed_in(action.proposed_in as StepIndex).into_iter().chain(given_in(tier));
        let decided_at = facts.journal.with_row(completions.fold(action.proposed.revision, u64::max), |row| row.at)?;
        let renewal = waivers.get(&Waiver::Expiry { step: action.made_in, approval: tier.approval.clone() });
        let allowed_at = renewal.map_or(decided_at, |renewal| renewal.at.max(decided_at));
        if allowed_at.plus(valid_for) <= now {
            return Ok(Some((&tier.approval, allowed_at)));
        }
    }
    Ok(None)
}
