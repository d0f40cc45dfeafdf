//! The time within which the call of an action must begin (`valid_for`). Since feature level 6.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionRule;

use super::plan::ActionRow;
use crate::shard::questions::waivers::{Waiver, Waivers};
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// When the action was last allowed, if that is no longer valid at `now`. An action that needs no approval counts from its proposal.
pub(super) fn expired_since(
    facts: Facts<'_>,
    rule: &ActionRule,
    waivers: &Waivers,
    action: &ActionRow,
    now: Timestamp,
) -> Result<Option<Timestamp>, Fatal> {
    let Some(valid_for) = rule.valid_for else { return Ok(None) };
    let steps = [action.proposed_in as StepIndex].into_iter().chain(facts.process.step_index(&rule.approval));
    let completions = steps.filter_map(|step| facts.head.steps[step].current).map(|done| done.at.revision);
    let latest = completions.fold(action.proposed.revision, u64::max);
    let decided_at = facts.journal.with_row(latest, |row| row.at)?;
    let renewal = waivers.get(&Waiver::Expiry { step: action.made_in, approval: rule.approval.clone() });
    let allowed_at = renewal.map_or(decided_at, |renewal| renewal.at.max(decided_at));
    Ok((allowed_at.plus(valid_for) <= now).then_some(allowed_at))
}
