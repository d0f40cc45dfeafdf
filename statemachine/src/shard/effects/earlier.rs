//! Finds the effects of a run that its present proposals do not explain.
//!
//! For example, action 1 pays an invoice, and a review sends the run back. If the agent proposes the same call again, that is action 1,
//! which is done. If it words the purpose differently, or takes another tool or route, that is action 2. Nothing explains the effect
//! of action 1 any more, so a person gets action 2, and sees both.
//!
//! The proposal of a direct call is its bound values. A direct call without any has no proposal, and is left out here.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use agentprocess::{StepIndex, StepKind};
use quorate_proto::condition::split_path;
use quorate_proto::question::{Answer, EarlierEffect, QuestionKind};
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules};
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient as _;

use super::calls::{CallKind, Calls};
use super::effect::EffectState;
use super::identity::identity;
use super::ledger::Ledger;
use super::takeovers::{self, Takeover};
use super::waivers::Waivers;
use super::{lineage, results};
use crate::gates::following;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// The earlier effects that one call could repeat.
#[derive(Default)]
pub(crate) struct Earlier {
    pub(crate) effects: Vec<EarlierEffect>,
    /// Those that only later actions of the step could repeat. A question names them, since its answer frees these actions, too.
    pub(crate) of_later_actions: Vec<EarlierEffect>,
}

impl Earlier {
    /// `action` is that of the call, which the step wants to begin.
    pub(super) fn of(
        ledger: &Ledger<'_>,
        rules: &ToolRules,
        step: StepIndex,
        action: Option<u32>,
    ) -> Result<Self, Fatal> {
        let facts = ledger.facts;
        let mut found = Self::default();
        // Only a rework takes a proposal back after its effect.
        if facts.head.test || facts.head.steps.iter().all(|step| step.history.is_empty()) {
            return Ok(found);
        }
        let on_route = steps_on_route(facts);
        let mut takeovers = Vec::new();
        for (other, definition) in facts.process.steps.iter().enumerate() {
            if matches!(definition.kind, StepKind::Agent(_)) {
                let of_step = Takeover::all(facts, other)?;
                found.effects.extend(of_step.iter().filter_map(|it| it.without_action(&definition.id, rules)));
                found.effects.extend(direct_calls(facts, rules, other, on_route.contains(&other))?);
                takeovers.extend(of_step);
            }
        }
        let by_action = takeovers::by_action(&takeovers);
        let completed = |number| by_action.get(&number).map(|takeover| takeover.of_action(number));
        found.effects.splice(..0, action.and_then(completed));
        let explained = explained_actions(ledger);
        for number in (1..=ledger.plan.last).filter(|number| !explained.contains(number)) {
            found.effects.extend(of_action(number, &EffectState::of_number(facts, number)?, completed(number)));
        }
        // That a proposal means the corrected call is only a guess. The agent can mean that call with another one, in its own words.
        for number in lineage::stand_ins(facts)?.filter(|number| explained.contains(number) && Some(*number) != action)
        {
            if EffectState::of_number(facts, number)?.call().is_some() {
                found.effects.push(EarlierEffect::Corrected { action: number });
            }
        }
        for number in ledger.queue(step).into_iter().filter(|number| Some(*number) != action) {
            if let Some(effect) = completed(number)
                && !EffectState::of_number(facts, number)?.is_finished()
            {
                found.of_later_actions.push(effect);
            }
        }
        Ok(found)
    }
}

/// The effect of an action that nothing explains. `completed` is its takeover.
pub(crate) fn of_action(action: u32, state: &EffectState, completed: Option<EarlierEffect>) -> Option<EarlierEffect> {
    match state {
        EffectState::Running(_) | EffectState::Maybe(_) | EffectState::Done(_) => {
            Some(EarlierEffect::Called { action })
        }
        EffectState::Skipped => Some(EarlierEffect::Skipped { action }),
        EffectState::Open => completed,
    }
}

/// The fixed actions, except those of a step that the run has left aside since a rework.
pub(super) fn explained_actions(Ledger { facts, plan }: &Ledger<'_>) -> BTreeSet<u32> {
    let on_route = steps_on_route(*facts);
    plan.fixed_for(*facts, |step| on_route.contains(&step)).into_iter().collect()
}

/// The steps that are done, and those that the run can still reach without a rework.
fn steps_on_route(Facts { process, head, .. }: Facts<'_>) -> BTreeSet<StepIndex> {
    let all = || 0..head.steps.len();
    let open = all().filter(|step| head.steps[*step].is_open() && !process.steps[*step].is_parallel());
    let mut steps = following(process, open, None);
    steps.extend(all().filter(|step| head.steps[*step].current.is_some()));
    steps
}

/// The calls of a step that had bound values, and that the present values would not repeat.
fn direct_calls(
    facts: Facts<'_>,
    rules: &ToolRules,
    step: StepIndex,
    is_on_route: bool,
) -> Result<Vec<EarlierEffect>, Fatal> {
    let (calls, id) = (Calls::with_written(facts, position(step)?)?, &facts.process.steps[step].id);
    let mut found = Vec::new();
    for (call, row) in calls.of_action(None).filter(|(_, row)| row.counts() && row.details.kind == CallKind::WithRule) {
        if let Some(rule) = rules.rule(id, &row.tool).filter(|_| is_on_route) {
            let mut present = ToolCall { tool: row.tool.clone(), arguments: Object::new(), hashed: BTreeMap::new() };
            for (name, path) in &rule.approved.values {
                present.arguments.set(name.as_str(), facts.value(path)?);
            }
            if identity((calls.run, calls.position), &present, Some(rule)) == row.identity {
                continue;
            }
        }
        if let ToolEvent::Begun { rule: Some(rule), .. } = results::event_at(facts.journal, row.begun)?
            && RecordedRule::read_lenient(&rule).bound.arguments.get().is_some_and(|bound| !bound.is_empty())
        {
            found.push(EarlierEffect::DirectCall { step: id.clone(), call, tool: row.tool.clone() });
        }
    }
    Ok(found)
}

/// Changes with each new list of the step's actions, with each new value that its rule binds, and with each completion of the step.
pub(super) fn round(Ledger { facts, plan }: &Ledger<'_>, step: StepIndex, rule: Option<&ToolRule>) -> u64 {
    let paths = rule.into_iter().flat_map(|rule| rule.approved.values.values());
    let sources = paths.filter_map(|path| facts.process.step_index(split_path(path)?.0?));
    let steps = plan.fixed(*facts).into_iter().map(|(proposer, _)| proposer).chain(sources).chain([step]);
    steps.flat_map(|step| takeovers::completions(&facts.head.steps[step])).map(|it| it.order).max().unwrap_or(0)
}

/// The calls of a lost run are in no list of its repeat. So a person who returns or completes a step answers only for its present
/// actions, and a rework asks again. Returns what the backup knows of that run.
pub(super) fn lost_run(ledger: &Ledger<'_>, waivers: &Waivers, step: u32) -> Result<Option<Vec<String>>, Fatal> {
    let Ledger { facts, plan } = ledger;
    let about_restore = waivers.answers().map(|(answer, _)| answer).filter(|answer| {
        let goes_on = matches!(answer.answer, Answer::Return | Answer::Complete);
        answer.step == step && answer.question == [QuestionKind::RestoredStep] && goes_on
    });
    let Some(answered) = about_restore.map(|answer| answer.revision).max() else { return Ok(None) };
    let mut lists = plan.fixed(*facts).into_iter().filter_map(|(proposer, _)| facts.head.steps[proposer].current);
    if lists.all(|completion| completion.at.revision < answered) {
        return Ok(None);
    }
    let as_facts = |event: &Event| if let Event::Restored { undone, .. } = event { Some(undone.clone()) } else { None };
    facts.journal.with_row(1, |row| row.events.iter().find_map(as_facts))
}
