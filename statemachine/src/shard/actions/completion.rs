//! What actions demand of an agent's submission, and what a completion records about them.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use agentprocess::{Process, StepIndex, StepKind, Target};
use quorate_proto::released_texts::ACTIONS_ISSUE;
use quorate_proto::tools::ToolRules;
use quorate_views::texts::OR_ESCALATE;

use crate::gates::following;
use crate::replay;
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::{Action, List, Plan};
use crate::shard::effects::{event, judge, references};
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// Why an agent cannot complete the step with this output and route.
pub(crate) fn issues(
    change: &Change,
    step: StepIndex,
    output: &Object,
    target: Option<Target>,
) -> Result<Vec<String>, Fatal> {
    let facts = Facts::of(change).with_work(step, output);
    let (rules, ledger) = (rules::tools(change.store, &change.head.org, &change.head.process)?, Ledger::of(facts)?);
    let plan = &ledger.plan;
    let mut issues = Vec::new();
    if let Some(draft) = plan.draft(&change.head, position(step)?) {
        issues.extend(of_draft(facts, &rules, plan, draft)?);
    }
    if let Some(target) = target {
        issues.extend(nothing_proposed(facts, &rules, plan, step, target));
    }
    // A test run makes no action.
    if !change.head.test {
        let queue = plan.queue(facts, step);
        if let Some(number) = ledger.unfinished(step)?.first() {
            issues.push(format!("Action {number} is not done. Make it{OR_ESCALATE}"));
        }
        if queue.is_empty() && !required_tools(&rules, &facts.process.steps[step].id).is_empty() {
            issues.push("No action was proposed for this step. Escalate it.".to_owned());
        }
    }
    Ok(issues.into_iter().map(|issue| format!("{ACTIONS_ISSUE}{issue}")).collect())
}

fn of_draft(facts: Facts<'_>, rules: &ToolRules, plan: &Plan, draft: &List) -> Result<Vec<String>, Fatal> {
    let mut issues = Vec::new();
    for executed_in in draft.actions.iter().map(|(_, executed_in)| *executed_in).collect::<BTreeSet<_>>() {
        let violations = judge::judgement(facts, rules, plan, executed_in as StepIndex)?.violations;
        issues.extend(
            violations.into_iter().map(|violation| format!("{} Withdraw an action{OR_ESCALATE}", violation.text)),
        );
    }
    // The agent may have withdrawn an action that a later one refers to.
    let mut earlier = BTreeSet::new();
    for number in draft.numbers() {
        let Action { call, row, .. } = Action::of(facts, number)?;
        if let Some(why) = references::check(&call.arguments.into(), &|action| earlier.contains(&action)) {
            // A finished action needs no result any more. It can refer to a corrected action of an earlier round.
            let is_exempt = replay::FINISHED_NEEDS_NO_RESULT.applies(facts.store())?;
            if !(is_exempt && EffectState::of(facts, &row)?.is_finished()) {
                issues.push(format!("Withdraw action {number}. {why}"));
            }
        }
        earlier.insert(number);
    }
    Ok(issues)
}

/// A model that says "Refund proposed." has proposed nothing. Its route must not lead to a step that would then have no action.
fn nothing_proposed(facts: Facts<'_>, rules: &ToolRules, plan: &Plan, step: StepIndex, to: Target) -> Option<String> {
    let process = facts.process;
    // The other branches can still propose.
    let next = to.step()?;
    let mut own = rules.actions().filter(|bound| bound.action.proposed_in.contains(&process.steps[step].id));
    let lacking = own.find(|bound| {
        let Some(executed_in) = process.step_index(bound.executed_in).filter(|_| bound.rule.effect.required) else {
            return false;
        };
        let others = rules.actions().filter(|other| other.executed_in == bound.executed_in);
        let mut proposers = others.flat_map(|other| &other.action.proposed_in).filter_map(|id| process.step_index(id));
        let later = following(process, [next], None);
        let may_propose =
            |other: StepIndex| other != step && (later.contains(&other) || facts.head.steps[other].is_open());
        plan.queue(facts, executed_in).is_empty()
            && !proposers.any(may_propose)
            && is_unavoidable(process, next, executed_in)
    })?;
    Some(format!(
        "This route leads to {}, but you have proposed nothing for it. Call {}, choose another route{OR_ESCALATE}",
        lacking.executed_in,
        required_tools(rules, lacking.executed_in).join(" or ")
    ))
}

/// Whether each way from `start` to a finish passes `step`.
fn is_unavoidable(process: &Process, start: StepIndex, step: StepIndex) -> bool {
    let is_finish = |other: &StepIndex| matches!(process.steps[*other].kind, StepKind::Finish { .. });
    !following(process, [start], Some(step)).iter().any(is_finish)
}

pub(super) fn required_tools<'a>(rules: &'a ToolRules, executed_in: &str) -> Vec<&'a str> {
    let required = rules.actions().filter(|bound| bound.executed_in == executed_in && bound.rule.effect.required);
    required.map(|bound| bound.tool).collect()
}

/// Records the actions that a just completed step has fixed, and the tools of those that it has not made.
pub(crate) fn record(change: &mut Change, step: StepIndex) -> Result<(), Fatal> {
    let facts = Facts::of(change);
    let (rules, ledger) = (rules::tools(change.store, &change.head.org, &change.head.process)?, Ledger::of(facts)?);
    let plan = &ledger.plan;
    let own = plan.fixed(facts).into_iter().find(|(proposer, _)| *proposer == step);
    let actions: Vec<_> = own.into_iter().flat_map(|(_, list)| list.numbers()).collect();
    let queue = plan.queue(facts, step);
    let mut omitted = BTreeSet::new();
    for number in ledger.unfinished(step)? {
        omitted.insert(Action::of(facts, number)?.call.tool);
    }
    if queue.is_empty() {
        omitted.extend(required_tools(&rules, &facts.process.steps[step].id).into_iter().map(str::to_owned));
    }
    if !actions.is_empty() {
        change.emit(event(position(step)?, ToolEvent::Fixed { actions }))?;
    }
    for tool in omitted {
        change.emit(event(position(step)?, ToolEvent::Omitted { tool }))?;
    }
    Ok(())
}
