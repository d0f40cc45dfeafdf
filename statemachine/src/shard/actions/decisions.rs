//! Shows amendments: in the record, and beside the actions that they have changed.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Value, canonical};
use agentprocess::truncate_for_issue;
use quorate_proto::tools::{ToolRule, ToolRules};
use quorate_proto::views::{self, AttributedAmendment, Replacement};
use quorate_views::{Raw, View, actions};

use crate::shard::effects::context::{Context, RecordedAmendment};
use crate::shard::effects::plan::{Action, Plan};
use crate::shard::run::event::{Amendment, Correction};
use crate::shard::run::facts::Facts;
use crate::shard::tools::timeline::numbers;
use crate::store::Fatal;

impl Amendment {
    pub(crate) fn view(&self) -> views::Amendment {
        let replaced = self.replaced.iter().map(|(old, new)| Replacement { action: (*old).into(), by: (*new).into() });
        let correction =
            self.correction.clone().map(|Correction { action, tool, pointer, from, to }| views::Correction {
                action: action.into(),
                tool,
                pointer,
                from: Raw::new(from),
                to: Raw::new(to),
                ..views::Correction::default()
            });
        let left_out = numbers(&self.left_out);
        views::Amendment {
            item: self.item,
            left_out,
            replaced: replaced.collect(),
            note: self.note.clone(),
            correction,
            voided: None,
        }
    }

    /// Summarizes the amendment for the audit log. Only the run's record has the values.
    pub(crate) fn summary(&self) -> String {
        match &self.correction {
            Some(Correction { action, tool, pointer, .. }) => {
                format!("Corrected {pointer} of action {action}, of {tool}.")
            }
            None => {
                format!("Left out the actions {}.", truncate_for_issue(&self.left_out.clone().into_json().to_string()))
            }
        }
    }
}

/// The identity ids of the people who have typed a value of an action that this approval allows.
pub(crate) fn correctors(
    facts: Facts<'_>,
    plan: &Plan,
    rules: &ToolRules,
    approval: &str,
) -> Result<BTreeSet<String>, Fatal> {
    let mut round = Round::of(facts, plan, &Context::of(facts)?, facts.head.revision)?;
    let mut people = BTreeSet::new();
    for number in plan.fixed_for(facts, |_| true) {
        let Some(values) = round.corrected.remove(&number) else { continue };
        let Action { row, call, .. } = Action::of(facts, number)?;
        let rule = rules.rule(&facts.process.steps[row.executed_in as usize].id, &call.tool).and_then(ToolRule::action);
        if rule.is_some_and(|rule| rule.tier(approval).is_some()) {
            people.extend(values.into_values().map(|value| value.by));
        }
    }
    Ok(people)
}

/// The amendments since the agents last proposed.
#[derive(Default)]
pub(super) struct Round {
    pub(super) amendments: Vec<AttributedAmendment>,
    pub(super) left_out: BTreeSet<u32>,
    /// The corrected values, by action and pointer.
    corrected: BTreeMap<u32, BTreeMap<String, Corrected>>,
}

#[derive(Clone)]
struct Corrected {
    /// The value that the agent proposed.
    from: Value,
    /// The last person who has changed it.
    by: String,
}

impl Round {
    /// Reads the decisions of the current round, up to the revision `until`.
    pub(super) fn of(facts: Facts<'_>, plan: &Plan, context: &Context, until: u64) -> Result<Self, Fatal> {
        let completions = plan.fixed(facts).into_iter().filter_map(|(step, _)| facts.head.steps[step].current);
        let since = completions.map(|completion| completion.at.revision).min().unwrap_or(u64::MAX);
        let mut round = Self::default();
        for recorded in context.recorded_amendments(facts)?.iter().filter(|it| (since..=until).contains(&it.revision)) {
            let shown = AttributedAmendment {
                by: recorded.by.clone(),
                at: recorded.at.to_string(),
                approval: facts.process.steps[recorded.approval].id.clone(),
                amendment: recorded.amendment.view(),
            };
            round.amendments.push(shown);
            round.add(recorded);
        }
        Ok(round)
    }

    fn add(&mut self, RecordedAmendment { by, amendment, .. }: &RecordedAmendment) {
        self.left_out.extend(&amendment.left_out);
        for (old, new) in &amendment.replaced {
            let mut values = self.corrected.get(old).cloned().unwrap_or_default();
            if let Some(correction) = amendment.correction.as_ref().filter(|correction| correction.action == *old) {
                let from = values.remove(&correction.pointer).map_or_else(|| correction.from.clone(), |it| it.from);
                if canonical(&from) != canonical(&correction.to) {
                    values.insert(correction.pointer.clone(), Corrected { from, by: by.clone() });
                }
            }
            self.corrected.insert(*new, values);
        }
    }

    pub(super) fn corrections_of(&self, action: u32) -> Vec<actions::Corrected> {
        let show = |(pointer, Corrected { from, by }): (&String, &Corrected)| actions::Corrected {
            pointer: pointer.clone(),
            from: Some(from.clone()),
            by: by.clone(),
        };
        self.corrected.get(&action).into_iter().flatten().map(show).collect()
    }
}
