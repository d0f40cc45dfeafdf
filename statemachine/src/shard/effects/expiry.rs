//! The time within which the call of an action must begin (`valid_for`).

use agentprocess::StepIndex;
use agentprocess::time::{Span, Timestamp};
use quorate_proto::tiers::Tier;
use quorate_proto::tools::ToolRules;

use super::ledger::Ledger;
use super::plan::Action;
use super::waivers::{Waiver, Waivers};
use crate::replay;
use crate::store::Fatal;

/// For how long one tier allows an action.
pub(crate) struct Validity {
    pub(super) approval: String,
    /// When it was given or last renewed.
    pub(super) allowed_at: Timestamp,
    pub(super) valid_for: Span,
}

impl Validity {
    pub(crate) fn is_over(&self, now: Timestamp) -> bool {
        self.allowed_at.plus(self.valid_for) <= now
    }

    /// The shortest time counts, of the present rule and of each page that has allowed the action. An action without any approval
    /// counts from its proposal, and goes to the last tier.
    pub(crate) fn all(
        ledger: &Ledger<'_>,
        rules: &ToolRules,
        waivers: &Waivers,
        Action { row, call, .. }: &Action,
    ) -> Result<Vec<Self>, Fatal> {
        let (Ledger { facts, plan }, step) = (ledger, row.executed_in as StepIndex);
        let Some(rule) = ledger.rule(rules, step, &call.tool) else { return Ok(Vec::new()) };
        let completed_in = |step: StepIndex| facts.head.steps[step].current.map(|done| done.at.revision);
        let given = |tier: &Tier| facts.process.step_index(&tier.approval).filter(|step| completed_in(*step).is_some());
        let mut tiers: Vec<_> = rule.tiers().filter(|tier| given(tier).is_some()).collect();
        if tiers.is_empty() {
            tiers.extend(rule.tiers().last());
        }
        let mut all = Vec::new();
        for tier in tiers {
            let completions = given(tier).into_iter().chain([row.proposed_in as StepIndex]).filter_map(completed_in);
            let decided_in = completions.fold(row.proposed.revision, u64::max);
            let renewal = waivers.get(&Waiver::Expiry { step: row.executed_in, approval: tier.approval.clone() });
            let mut spans = Vec::from_iter(rule.valid_for);
            if replay::SHOWN_VALIDITY.applies(facts.store())? {
                let approved = given(tier).and_then(|approval| plan.items_of(approval).next());
                let asked =
                    plan.items_of(step).filter(|item| renewal.is_some() && plan.shown[item].1.revision > decided_in);
                for item in asked.chain(approved) {
                    let shown = plan.shown(facts.journal, item)?;
                    spans.extend(shown.and_then(|shown| ledger.rule(&shown.rules, step, &call.tool)?.valid_for));
                }
            }
            let Some(valid_for) = spans.into_iter().min() else { continue };
            let decided_at = facts.journal.with_row(decided_in, |row| row.at)?;
            let allowed_at = renewal.map_or(decided_at, |renewal| renewal.at.max(decided_at));
            all.push(Self { approval: tier.approval.clone(), allowed_at, valid_for });
        }
        Ok(all)
    }
}
