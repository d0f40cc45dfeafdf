//! The actions of one run, and what has become of them.

use std::collections::BTreeSet;

use agentprocess::{Next, StepIndex, StepKind, Work};
use quorate_proto::actions::ActionRule;
use quorate_proto::tools::{ToolRule, ToolRules};

use super::effect::EffectState;
use super::plan::{Action, ActionRow, Plan, Progress};
use super::waivers::Waivers;
use super::{judge, tiers};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// It reads an action only when it is asked for it, so the thousandth call costs little more than the first.
pub(crate) struct Ledger<'a> {
    pub(crate) facts: Facts<'a>,
    pub(crate) plan: Plan,
}

/// Which action of a queue may begin.
pub(super) enum Turn {
    Of(u32),
    AllFinished,
    /// The present rules or approvals allow none, for this reason.
    Impossible(String),
}

impl<'a> Ledger<'a> {
    pub(crate) fn of(facts: Facts<'a>) -> Result<Self, Fatal> {
        Ok(Self { facts, plan: Plan::of(facts)? })
    }

    pub(crate) fn queue(&self, step: StepIndex) -> Vec<u32> {
        self.plan.queue(self.facts, step)
    }

    pub(crate) fn waivers(&self, step: StepIndex) -> Result<Waivers, Fatal> {
        Waivers::of(self.facts, &self.plan, step)
    }

    /// The rule of a tool, if the step executes it as an action.
    pub(crate) fn rule<'r>(&self, rules: &'r ToolRules, step: StepIndex, tool: &str) -> Option<&'r ActionRule> {
        rules.rule(&self.facts.process.steps[step].id, tool).and_then(ToolRule::action)
    }

    /// The actions that the step still has to execute.
    pub(crate) fn unfinished(&self, step: StepIndex) -> Result<Vec<u32>, Fatal> {
        let mut open = Vec::new();
        for number in self.queue(step) {
            if !EffectState::of_number(self.facts, number)?.is_finished() {
                open.push(number);
            }
        }
        Ok(open)
    }

    /// The action with this number, if the step still has to execute it.
    pub(crate) fn unfinished_action(&self, step: StepIndex, number: u32) -> Result<Option<Action>, Fatal> {
        if !self.queue(step).contains(&number) {
            return Ok(None);
        }
        let action = Action::of(self.facts, number)?;
        Ok((!EffectState::of(self.facts, &action.row)?.is_finished()).then_some(action))
    }

    pub(crate) fn can_skip(&self, step: StepIndex, action: u32) -> Result<bool, Fatal> {
        let is_open = matches!(EffectState::of_number(self.facts, action)?, EffectState::Open);
        Ok(is_open && !self.would_end_undone(step, action)?)
    }

    /// Whether the step would take its only route without any effect, once this action is skipped. The run could then end as `paid`
    /// without a payment.
    pub(crate) fn would_end_undone(&self, step: StepIndex, action: u32) -> Result<bool, Fatal> {
        let queue = self.queue(step);
        for other in queue.iter().filter(|other| **other != action) {
            if !ActionRow::of(self.facts, *other)?.is_skipped {
                return Ok(false);
            }
        }
        let kind = &self.facts.process.steps[step].kind;
        Ok(matches!(kind, StepKind::Agent(Work { next: Next::One(_), .. })) && !queue.is_empty())
    }

    /// Notes the result in the plan, which saves the next action from judging the queue again.
    pub(super) fn turn(&mut self, rules: &ToolRules, step: StepIndex, queue: &[u32]) -> Result<Turn, Fatal> {
        let basis = judge::basis(self.facts, rules)?;
        let mut progress = match self.plan.progress.remove(&position(step)?).filter(|known| known.basis == basis) {
            Some(known) => known,
            None => match self.given_approvals(rules, step, queue)? {
                Ok(needs) => Progress { basis, needs, finished: 0 },
                Err(why) => return Ok(Turn::Impossible(why)),
            },
        };
        while let Some(number) = queue.get(progress.finished)
            && EffectState::of_number(self.facts, *number)?.is_finished()
        {
            progress.finished += 1;
        }
        let turn = queue.get(progress.finished).copied().map_or(Turn::AllFinished, Turn::Of);
        self.plan.progress.insert(position(step)?, progress);
        Ok(turn)
    }

    /// The approvals that a queue needs, if it has them all and breaks no rule. Otherwise, why not.
    fn given_approvals(
        &self,
        rules: &ToolRules,
        step: StepIndex,
        queue: &[u32],
    ) -> Result<Result<BTreeSet<String>, String>, Fatal> {
        let judgement = judge::judgement(self.facts, rules, &self.plan, step)?;
        if let Some(violation) = judgement.violations.into_iter().next() {
            return Ok(Err(violation.text));
        }
        let needs: BTreeSet<_> = judgement.reasons.into_iter().map(|reason| reason.approval).collect();
        for approval in &needs {
            for other in rules.other_tiers(approval).into_iter().filter(|other| needs.contains(*other)) {
                if tiers::have_one_approver(self.facts, approval, other)? {
                    return Ok(Err(format!(
                        "One person has given both {approval} and {other}, and the rule needs two."
                    )));
                }
            }
            let approved: BTreeSet<_> =
                tiers::approved_actions(self.facts, &self.plan, approval)?.into_iter().collect();
            for number in queue.iter().filter(|number| !approved.contains(number)) {
                let rule = self.rule(rules, step, &Action::of(self.facts, *number)?.call.tool);
                if rule.is_some_and(|rule| rule.tier(approval).is_some()) {
                    return Ok(Err(format!("The approval {approval} has not shown action {number}.")));
                }
            }
        }
        Ok(Ok(needs))
    }
}
