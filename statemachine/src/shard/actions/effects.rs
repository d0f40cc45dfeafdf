//! Finds the earlier effects that an action could repeat.
//!
//! Equal arguments prove that two calls are one. Different arguments prove nothing. For example, action 1 pays an invoice, and a review
//! sends the run back. If the agent proposes the same call again, that is action 1, which is done. If it words the purpose differently,
//! that is action 2, and the new list no longer explains the effect of action 1. So a person gets action 2, and sees both.
//!
//! No row stores any of this. It follows from the calls and the completions in the journal, so no correction or rework can reset it.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::question::EarlierEffect;

use super::context::Context;
use super::plan::{Action, ActionRow, Plan};
use super::state::State;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::gates::Facts;
use crate::shard::run::head::{Completion, StepHead};
use crate::store::Fatal;

/// A person's completion of a step that had actions left to make.
#[derive(Clone)]
pub(crate) struct Takeover {
    pub(crate) by: String,
    pub(crate) at: Timestamp,
}

/// The effects of the action's step and tool that speak against its call.
pub(crate) fn unexplained(facts: Facts<'_>, plan: &Plan, action: &Action) -> Result<Vec<EarlierEffect>, Fatal> {
    let step = action.row.made_in as StepIndex;
    let queue: BTreeSet<_> = plan.queue(facts, step).into_iter().collect();
    let mut takeovers = takeovers(facts, step)?;
    let mut completed =
        |action| takeovers.remove(&action).map(|Takeover { by, at }| EarlierEffect::Completed { action, by, at });
    let mut found = Vec::from_iter(completed(action.number));
    for number in (1..=plan.last).filter(|number| !queue.contains(number)) {
        let row = ActionRow::of(facts, number)?;
        let effect = match State::of(facts, &row)? {
            State::Called(..) => Some(EarlierEffect::Called { action: number }),
            State::Skipped => Some(EarlierEffect::Skipped { action: number }),
            State::Open => completed(number),
        };
        if effect.is_some()
            && row.made_in == action.row.made_in
            && Action::of(facts, number)?.call.tool == action.call.tool
        {
            found.extend(effect);
        }
    }
    Ok(found)
}

/// Changes with each new list of the step's actions, and with each completion of the step.
pub(crate) fn round(facts: Facts<'_>, plan: &Plan, step: StepIndex) -> u64 {
    let steps = plan.fixed(facts).into_iter().map(|(proposer, _)| proposer).chain([step]);
    steps.flat_map(|step| completions(&facts.head.steps[step])).map(|completion| completion.order).max().unwrap_or(0)
}

/// The actions that were fixed when a person has completed this step without making all of them. Each has the last such completion.
pub(crate) fn takeovers(facts: Facts<'_>, step: StepIndex) -> Result<BTreeMap<u32, Takeover>, Fatal> {
    let mut found = BTreeMap::new();
    // The agents of a test run complete the step without any call.
    for completion in completions(&facts.head.steps[step]).filter(|_| !facts.head.test) {
        if !tool_events(facts, step, completion)?.iter().any(|event| matches!(event, ToolEvent::Omitted { .. })) {
            continue;
        }
        let takeover =
            facts.journal.with_row(completion.at.revision, |row| Takeover { by: row.by.clone(), at: row.at })?;
        for number in fixed_before(facts, completion)? {
            if ActionRow::of(facts, number)?.made_in as StepIndex == step {
                found.insert(number, takeover.clone());
            }
        }
    }
    Ok(found)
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
fn completions(step: &StepHead) -> impl Iterator<Item = Completion> {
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
