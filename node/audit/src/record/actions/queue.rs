//! What the calls of one step share: the order of its fixed actions, and what a rule says about all their arguments.
//!
//! A step can have 1,000 actions. So both are computed at its first call, and kept until an event changes what they depend on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::condition::Relation;
use quorate_proto::reading::ReadingRules;
use quorate_proto::tiers::Tier;
use quorate_proto::views::RecordedRule;
use quorate_statemachine::shard::actions::secrets::overlaps;

use super::{Actions, RecordedAction};
use crate::record::rules::RunData;

/// The fixed actions of an executing step.
#[derive(Default)]
pub(super) struct Queue {
    pub(super) members: BTreeSet<u64>,
    /// The members in their order, without some finished ones at the start.
    remaining: VecDeque<u64>,
    /// The judgement by the rule of the latest call, for each tool.
    judgements: BTreeMap<String, Judgement>,
}

/// What a rule says about the actions of one tool in one step.
pub(super) struct Judgement {
    pub(super) rule: ActionRule,
    reading_rules: ReadingRules,
    /// The number of actions, including those that may have happened before a rework.
    pub(super) count: usize,
    /// The pointer of each check of `require` that is about no secret, and whether the check holds.
    pub(super) required: Vec<(String, bool)>,
    /// For each tier, whether the arguments need its approval.
    pub(super) reached_tiers: Vec<bool>,
}

/// The arguments that a rule judges: those of one tool in one step.
struct JudgedArguments<'a> {
    rule: &'a ActionRule,
    /// How the shard has read them.
    reading_rules: ReadingRules,
    queued: Vec<&'a Value>,
    /// The values that are summed, including those of calls that may have happened before a rework.
    summed: Vec<&'a Value>,
    secrets: Option<&'a BTreeSet<String>>,
}

impl Actions {
    /// Must follow each change of the fixed lists, the secrets or the run data.
    pub(in crate::record) fn forget_queues(&mut self) {
        self.queues.clear();
    }

    /// Returns an action, to record what has happened to it. Outside its queue, that decides whether its arguments are summed.
    pub(super) fn action_mut(&mut self, number: u64) -> Option<&mut RecordedAction> {
        let action = self.all.get_mut(&number)?;
        if let Some(queue) = self.queues.get_mut(&action.executed_in)
            && !queue.members.contains(&number)
        {
            queue.judgements.remove(&action.tool);
        }
        Some(action)
    }

    pub(super) fn queue(&self, step: &str, run: &RunData) -> Queue {
        let lists = self.fixed.iter().filter(|(proposer, _)| run.is_done(proposer));
        let mut queue = Queue::default();
        for number in lists.flat_map(|(_, list)| list) {
            if self.action(*number).executed_in == step && queue.members.insert(*number) {
                queue.remaining.push_back(*number);
            }
        }
        queue
    }

    /// A finished action stays finished, so this removes it from the queue's order.
    pub(super) fn first_unfinished(&self, queue: &mut Queue) -> Option<u64> {
        while queue.remaining.pop_front_if(|first| self.action(*first).is_finished()).is_some() {}
        queue.remaining.front().copied()
    }

    /// Judges the actions with the tool and the step of `own`. Returns `None` if this release cannot read the rule.
    pub(super) fn judgement<'q>(
        &self,
        queue: &'q mut Queue,
        own: &RecordedAction,
        recorded: &RecordedRule,
        run: &RunData,
    ) -> Option<&'q Judgement> {
        let rule = ActionRule::from_record(&recorded.bound)?;
        let reading_rules = if recorded.level.is_present() { ReadingRules::Declared } else { ReadingRules::Literal };
        let known = queue.judgements.get(&own.tool);
        if known.is_none_or(|known| known.rule != rule || known.reading_rules != reading_rules) {
            let mut arguments = JudgedArguments {
                rule: &rule,
                reading_rules,
                queued: Vec::new(),
                summed: Vec::new(),
                secrets: self.secrets.get(&own.tool),
            };
            let all = self.all.keys().map(|number| (number, self.action(*number)));
            for (number, action) in all.filter(|(_, it)| it.tool == own.tool && it.executed_in == own.executed_in) {
                if queue.members.contains(number) {
                    arguments.queued.push(&action.arguments);
                }
                if queue.members.contains(number) || action.may_have_happened() {
                    arguments.summed.push(&action.arguments);
                }
            }
            queue.judgements.insert(own.tool.clone(), arguments.judge(run));
        }
        queue.judgements.get(&own.tool)
    }

    fn action(&self, number: u64) -> &RecordedAction {
        #[cfg(test)]
        self.read_count.update(|count| count + 1);
        &self.all[&number]
    }
}

impl JudgedArguments<'_> {
    fn judge(&self, run: &RunData) -> Judgement {
        let required = self.rule.require.0.iter().filter(|check| !self.is_masked(check)).map(|check| {
            let is_summed = matches!(check.relation, Relation::AtMost | Relation::Below);
            (check.pointer.clone(), self.all_give(true, check, is_summed, run))
        });
        Judgement {
            rule: self.rule.clone(),
            reading_rules: self.reading_rules,
            count: self.summed.len(),
            required: required.collect(),
            reached_tiers: self.rule.tiers().map(|tier| self.needs(tier, run)).collect(),
        }
    }

    fn is_masked(&self, check: &Check) -> bool {
        self.secrets.into_iter().flatten().any(|pointer| overlaps(&check.pointer, pointer))
    }

    fn needs(&self, tier: &Tier, run: &RunData) -> bool {
        let passes = |check: &Check| {
            self.is_masked(check)
                || self.all_give(false, check, matches!(check.relation, Relation::Above | Relation::AtLeast), run)
        };
        let has_doubt = self.rule.amount.as_ref().is_some_and(|amount| amount.totals(&self.queued).is_err());
        has_doubt || !tier.has_threshold() || !tier.needed_if.0.iter().all(passes)
    }

    fn all_give(&self, expected: bool, check: &Check, is_summed: bool, run: &RunData) -> bool {
        let operand = check.path().map_or(Some(&check.operand), |path| run.value(path));
        let reading = self.rule.reading(&check.pointer, self.reading_rules);
        let findings = if is_summed {
            reading.judge_sums(check, operand, &self.summed)
        } else {
            reading.judge_each(check, operand, &self.queued)
        };
        findings.iter().all(|finding| finding.holds == Some(expected))
    }
}
