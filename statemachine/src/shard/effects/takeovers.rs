//! Finds where a person has completed the step of an agent. She may have made its calls by hand.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::question::EarlierEffect;
use quorate_proto::tools::ToolRules;
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient as _;

use super::context::Context;
use super::effect::EffectState;
use super::plan::ActionRow;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::{Completion, StepHead};
use crate::store::Fatal;

#[derive(Clone)]
pub(crate) struct Takeover {
    pub(crate) by: String,
    pub(crate) at: Timestamp,
    pub(crate) revision: u64,
    /// The queue of the step at that time.
    actions: Vec<u32>,
    /// Whether an action was not finished, or a tool that the rules expect was not called.
    has_omitted_calls: bool,
    /// Whether a rework has undone the completion.
    is_voided: bool,
}

impl Takeover {
    /// Returns those of one step, oldest first.
    pub(crate) fn all(facts: Facts<'_>, step: StepIndex) -> Result<Vec<Self>, Fatal> {
        let state = &facts.head.steps[step];
        let mut found = Vec::new();
        // The agents of a test run complete the step without any call.
        for completion in completions(state).filter(|_| !facts.head.test) {
            let revision = completion.at.revision;
            let decision = facts.journal.with_row(revision, |row| {
                row.write.as_ref().and_then(|write| write.snapshot.as_ref()).map(|_| (row.by.clone(), row.at))
            })?;
            let Some((by, at)) = decision else { continue };
            let mut actions = Vec::new();
            for number in fixed_before(facts, completion)? {
                actions.extend((ActionRow::of(facts, number)?.executed_in as StepIndex == step).then_some(number));
            }
            let events = tool_events(facts, step, completion)?;
            let has_omitted_calls = events.iter().any(|event| matches!(event, ToolEvent::Omitted { .. }));
            let is_voided = state.current != Some(completion);
            found.push(Self { by, at, revision, actions, has_omitted_calls, is_voided });
        }
        Ok(found)
    }

    pub(crate) fn of_action(&self, action: u32) -> EarlierEffect {
        EarlierEffect::Completed { action, by: self.by.clone(), at: self.at }
    }

    /// Its effect, if the step could write and no action says what she has done. `step` is the id.
    pub(super) fn without_action(&self, step: &str, rules: &ToolRules) -> Option<EarlierEffect> {
        let could_write = self.has_omitted_calls || rules.executes_actions(step);
        let effect = || EarlierEffect::CompletedStep { step: step.to_owned(), by: self.by.clone(), at: self.at };
        (self.is_voided && self.actions.is_empty() && could_write).then(effect)
    }

    /// The actions that she may have executed: those that are still open, or were skipped or begun only later.
    pub(crate) fn open_actions(&self, facts: Facts<'_>) -> Result<Vec<u32>, Fatal> {
        if !self.has_omitted_calls {
            return Ok(Vec::new());
        }
        let mut later = BTreeSet::new();
        for revision in self.revision + 1..=facts.head.revision {
            facts.journal.with_row(revision, |row| later.extend(row.events.iter().filter_map(skipped_or_begun)))?;
        }
        let mut open = Vec::new();
        for number in &self.actions {
            if later.contains(&u64::from(*number))
                || matches!(EffectState::of_number(facts, *number)?, EffectState::Open)
            {
                open.push(*number);
            }
        }
        Ok(open)
    }
}

/// The last takeover that has left the queue of each action unfinished.
pub(crate) fn by_action(takeovers: &[Takeover]) -> BTreeMap<u32, &Takeover> {
    let unfinished = takeovers.iter().filter(|takeover| takeover.has_omitted_calls);
    unfinished.flat_map(|takeover| takeover.actions.iter().map(move |action| (*action, takeover))).collect()
}

fn skipped_or_begun(event: &Event) -> Option<u64> {
    let Event::Tool { event, .. } = event else { return None };
    if let ToolEvent::Skipped { action, .. } = **event {
        return Some(action.into());
    }
    let ToolEvent::Begun { rule: Some(rule), .. } = &**event else { return None };
    RecordedRule::read_lenient(rule).action.get()
}

/// The lists of all steps at the time of a completion, with their amendments.
fn fixed_before(facts: Facts<'_>, end: Completion) -> Result<Vec<u32>, Fatal> {
    let amendments = Context::of(facts)?.recorded_amendments(facts)?;
    let mut all = Vec::new();
    for (proposer, state) in facts.head.steps.iter().enumerate() {
        let Some(fixing) = completions(state).filter(|completion| completion.order < end.order).last() else {
            continue;
        };
        let as_list = |event| if let ToolEvent::Fixed { actions } = event { Some(actions) } else { None };
        let mut list = tool_events(facts, proposer, fixing)?.into_iter().find_map(as_list).unwrap_or_default();
        for recorded in amendments.iter().filter(|it| (fixing.at.revision..end.at.revision).contains(&it.revision)) {
            let replaced: BTreeMap<_, _> = recorded.amendment.replaced.iter().copied().collect();
            list.retain(|number| !recorded.amendment.left_out.contains(number));
            list = list.into_iter().map(|number| replaced.get(&number).copied().unwrap_or(number)).collect();
        }
        all.extend(list);
    }
    Ok(all)
}

/// Returns a step's completions, oldest first.
pub(super) fn completions(step: &StepHead) -> impl Iterator<Item = Completion> {
    step.history.iter().chain(&step.current).copied()
}

/// The events about the tools of a step in the journal row of its completion.
fn tool_events(facts: Facts<'_>, step: StepIndex, completion: Completion) -> Result<Vec<ToolEvent>, Fatal> {
    let of_step = |event: &Event| {
        let Event::Tool { step: own, event } = event else { return None };
        (*own as StepIndex == step).then(|| (**event).clone())
    };
    facts.journal.with_row(completion.at.revision, |row| row.events.iter().filter_map(of_step).collect())
}
