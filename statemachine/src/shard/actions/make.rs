//! Lets the holder of a making step begin its next action.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::tools::{CallOutcome, ToolCall, ToolRule, ToolRules, Try};

use super::plan::{Action, ActionRow, Plan, Progress};
use super::state::{self, State};
use super::{judge, references, skip};
use crate::shard::run::advance::position;
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::gates::{self, Facts};
use crate::shard::tools::check::CALLS_MAX;
use crate::shard::tools::{self, CallRow, Calls, event, receipts};
use crate::store::Fatal;

pub(crate) enum Begun {
    /// The number of the call.
    Call(u32),
    /// People have the step now.
    Escalated,
    Finished,
    /// The holder has asked for the wrong action.
    Refused(String),
}

/// Why only a person can move the step on.
enum Obstacle {
    /// The call with this number must be settled.
    Call(u32, Box<CallRow>),
    /// A return of the step answers the question with this subject.
    Question {
        subject: String,
        note: String,
    },
    /// The action needs a value that no result of an earlier action has.
    Reference(String),
    Other(String),
}

/// `schema` is the hash of the tool's present input schema.
pub(crate) fn begin(
    change: &mut Change,
    rules: &ToolRules,
    step: StepIndex,
    number: u32,
    schema: Option<&str>,
) -> Result<Begun, Fatal> {
    let facts = Facts::of(change);
    let mut plan = Plan::of(facts)?;
    let queue = plan.queue(facts, step);
    if facts.head.test {
        return Ok(Begun::Refused("A test run makes no action. Submit the step.".to_owned()));
    }
    if !queue.contains(&number) {
        return Ok(Begun::Refused(format!("The step has no action {number}.")));
    }
    let action = Action::of(facts, number)?;
    let state = State::of(facts, &action.row)?;
    if state.is_finished() {
        return Ok(Begun::Finished);
    }
    let mut progress = match progress(change, rules, &plan, step, &queue)? {
        Ok(progress) => progress,
        Err(why) => return stop(change, &mut plan, step, number, Obstacle::Other(why)),
    };
    while State::of_number(facts, queue[progress.finished])?.is_finished() {
        progress.finished += 1;
    }
    let next = queue[progress.finished];
    if next != number {
        return Ok(Begun::Refused(format!("Action {next} comes before action {number}, and is not done.")));
    }
    plan.progress.insert(position(step)?, progress);
    let calls = Calls::in_change(change, step)?;
    if calls.rows.iter().any(|row| row.is_running(&facts.head.steps[step])) {
        return Ok(Begun::Refused("A call of the step has no outcome. Record it with quorate_end_call.".to_owned()));
    }
    let rule = rules.rule(&facts.process.steps[step].id, &action.call.tool);
    let rule = rule.ok_or_else(|| Fatal(format!("action {number} has passed without a rule")))?;
    if let Some(obstacle) = open_call(rule, &calls, number, state).or_else(|| question(facts, &plan, &action, schema)) {
        return stop(change, &mut plan, step, number, obstacle);
    }
    let mut arguments = Value::from(action.call.arguments.clone());
    let result_of = |earlier| {
        let state = State::of_number(facts, earlier)?;
        if state.is_done() { state.result(facts) } else { Ok(None) }
    };
    if let Some(why) = references::resolve(&mut arguments, &result_of)? {
        return stop(change, &mut plan, step, number, Obstacle::Reference(why));
    }
    let call = ToolCall { arguments: arguments.as_object().cloned().unwrap_or_default(), ..action.call.clone() };
    plan.store(change);
    record(change, rules, &plan, calls, &action, call)
}

/// Judges the whole queue, unless the plan has that verdict. Fails with the reason why none of it may be made.
fn progress(
    change: &Change,
    rules: &ToolRules,
    plan: &Plan,
    step: StepIndex,
    queue: &[u32],
) -> Result<Result<Progress, String>, Fatal> {
    let facts = Facts::of(change);
    // A claim runs on when its gate closes.
    if let Some(approval) = gates::lacking_at(change, step)?.first() {
        return Ok(Err(format!("The step needs the approval {approval} now.")));
    }
    let basis = judge::basis(facts, rules);
    if let Some(known) = plan.progress.get(&position(step)?).filter(|known| known.basis == basis) {
        return Ok(Ok(known.clone()));
    }
    let verdict = judge::verdict(facts, rules, plan, step)?;
    if let Some(violation) = verdict.violations.into_iter().next() {
        return Ok(Err(violation));
    }
    let needs: BTreeSet<_> = verdict.reasons.into_iter().map(|reason| reason.approval).collect();
    for approval in &needs {
        let approved: BTreeSet<_> = approved_actions(facts, plan, approval)?.into_iter().collect();
        for number in queue.iter().filter(|number| !approved.contains(number)) {
            let rule = rules.rule(&facts.process.steps[step].id, &Action::of(facts, *number)?.call.tool);
            if rule.and_then(ToolRule::action).is_some_and(|rule| rule.approval == *approval) {
                return Ok(Err(format!("The approval {approval} has not shown action {number}.")));
            }
        }
    }
    Ok(Ok(Progress { basis, needs, finished: 0 }))
}

/// Empty unless the approval counts.
fn approved_actions(facts: Facts<'_>, plan: &Plan, approval: &str) -> Result<Vec<u32>, Fatal> {
    let Some(step) = facts.process.step_index(approval) else { return Ok(Vec::new()) };
    match plan.items_of(step).next() {
        Some(item) if facts.counts(step)? => {
            Ok(plan.shown(facts.journal, item)?.map(|it| it.actions).unwrap_or_default())
        }
        Some(_) | None => Ok(Vec::new()),
    }
}

/// An earlier call that may have had an effect: one of this action, or one of unknown outcome that a rework has left behind.
fn open_call(rule: &ToolRule, calls: &Calls, action: u32, state: State) -> Option<Obstacle> {
    if let State::Called(number, call) = state
        && !(call.is_repeatable && rule.repeatable)
    {
        return Some(Obstacle::Call(number, call));
    }
    if calls.action() == Some(action) {
        let reason = format!("It was tried {CALLS_MAX} times.");
        return (calls.rows.len() >= CALLS_MAX).then_some(Obstacle::Other(reason));
    }
    let is_done = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Done;
    let is_repeated = |row: &CallRow| calls.rows.iter().any(|it| is_done(it) && it.key_parts() == row.key_parts());
    let is_unknown = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Unknown && !is_repeated(row);
    let (number, row) = calls.numbered().find(|(_, row)| row.details.is_unsettled || is_unknown(row))?;
    Some(Obstacle::Call(number, Box::new(row.clone())))
}

/// The first doubt about an action that no person has settled.
fn question(facts: Facts<'_>, plan: &Plan, action: &Action, schema: Option<&str>) -> Option<Obstacle> {
    let (tool, making) = (&action.call.tool, &facts.head.steps[action.row.made_in as StepIndex]);
    let mut questions = Vec::new();
    if action.schema.is_some() && action.schema.as_deref() != schema {
        questions.push((
            format!("schema {tool} {}", schema.unwrap_or_default()),
            format!(
                "The tool {tool} has changed since action {} was proposed.\nIts arguments may mean something else now. If the action \
                 is still right, give this step back to the agents.",
                action.number
            ),
        ));
    }
    if state::was_passed_over(facts, &action.row) {
        questions.push((
            format!("completed {} {}", action.row.made_in, making.history.len()),
            format!(
                "This step was completed before without action {}, of {tool}.\nCheck that nobody has made it by hand. Then give this \
                 step back to the agents.",
                action.number
            ),
        ));
    }
    let returned = making.handoff.returned.map(|place| place.revision);
    let is_answered = |subject: &String| plan.questions.get(subject).is_some_and(|asked| Some(*asked) < returned);
    let (subject, note) = questions.into_iter().find(|(subject, _)| !is_answered(subject))?;
    Some(Obstacle::Question { subject, note })
}

fn stop(change: &mut Change, plan: &mut Plan, step: StepIndex, action: u32, why: Obstacle) -> Result<Begun, Fatal> {
    let not_possible = |why: &str| {
        format!(
            "Action {action} cannot be made.\n{why} The actions after it wait. Repair the cause and give this step back to the \
             agents, or do the rest by hand and complete it."
        )
    };
    match why {
        Obstacle::Call(number, row) if row.outcome() == CallOutcome::Failed => {
            tools::escalate_failure(change, step, number, &row.tool)?;
        }
        Obstacle::Call(number, row) => tools::escalate(change, step, number, &row.tool)?,
        Obstacle::Question { subject, note } => {
            plan.store(change);
            skip::escalate(change, step, Some(action), &note, None)?;
            *plan = Plan::of(Facts::of(change))?;
            plan.questions.insert(subject, change.head.revision);
            plan.store(change);
        }
        Obstacle::Reference(why) => skip::escalate(change, step, Some(action), &not_possible(&why), None)?,
        Obstacle::Other(why) => tools::give_to_people(change, step, not_possible(&why))?,
    }
    Ok(Begun::Escalated)
}

/// `call` is that of the action, with its references resolved.
fn record(
    change: &mut Change,
    rules: &ToolRules,
    plan: &Plan,
    mut calls: Calls,
    action: &Action,
    call: ToolCall,
) -> Result<Begun, Fatal> {
    let step = calls.position as StepIndex;
    let rule = rules.rule(&change.process().steps[step].id, &call.tool).and_then(|it| Some((it, it.action()?)));
    let (rule, of_action) = rule.ok_or_else(|| Fatal("an action has passed without a rule".to_owned()))?;
    let mut recorded_rule = rule.to_json();
    // `audit reconcile` finds the amount and its unit by it.
    if of_action.show.values().all(|show| show.currency.is_none()) {
        recorded_rule.remove("show");
    }
    recorded_rule.set("action", u64::from(action.number));
    let is_approved = approved_actions(Facts::of(change), plan, &of_action.approval)?.contains(&action.number);
    if is_approved {
        recorded_rule.set("approvedIn", of_action.approval.as_str());
    }
    debug_assert!(is_approved || !of_action.approval_if.0.is_empty(), "an action begins without its approval");
    debug_assert!(!State::of(Facts::of(change), &action.row)?.is_finished(), "an action begins twice");

    let mut row = CallRow::new(change, step, rules, &call, Some(Try { number: 1, is_program: false }))?;
    row.effect = action.copy;
    row.details.action = Some(action.number);
    if !calls.rows.is_empty() && calls.action() != Some(action.number) {
        calls = calls.close(change);
    }
    let key = row.key();
    calls.rows.push(row);
    let number = calls.last_number();
    change.emit(event(calls.position, ToolEvent::Begun { number, call, key, rule: Some(recorded_rule) }))?;
    if of_action.receipt {
        receipts::record(change, step)?;
    }
    calls.store(change);
    ActionRow { call: Some(number), ..action.row.clone() }.store(change, action.number);
    Ok(Begun::Call(number))
}

pub(crate) fn is_done(change: &Change, number: u32) -> Result<bool, Fatal> {
    Ok(State::of_number(Facts::of(change), number)?.is_done())
}
