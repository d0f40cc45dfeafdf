//! Lets the holder of a making step begin its next action.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::question::{Answer, EarlierEffect, EarlierEffects, Question, QuestionKind};
use quorate_proto::tools::{CallOutcome, ToolCall, ToolRule, ToolRules, Try};
use quorate_proto::views::RecordedRule;
use quorate_views::Raw;

use super::comparison::Comparison;
use super::plan::{Action, ActionRow, Plan, Progress};
use super::state::State;
use super::{effects, expiry, judge, references, skip, tiers};
use crate::replay;
use crate::shard::questions::ask::ask;
use crate::shard::questions::waivers::{self, Waiver, Waivers};
use crate::shard::run::advance::position;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::gates::{self, Facts};
use crate::shard::tools::calls::holder;
use crate::shard::tools::check::CALLS_MAX;
use crate::shard::tools::{CallRow, Calls, NewCall, receipts};
use crate::store::Fatal;

pub(crate) enum NextCall {
    /// Nothing in the run stops the call. If it begins, [`ActionProgress::store`] follows.
    Call(Box<NewCall>, ActionProgress),
    /// People have the step now.
    Asked,
    Finished,
    /// The holder has asked for the wrong action.
    Refused(String),
}

/// What changes in the rows of the actions when a call begins.
pub(crate) struct ActionProgress {
    plan: Box<Plan>,
    number: u32,
    row: ActionRow,
    has_receipt: bool,
}

impl ActionProgress {
    pub(crate) fn store(self, change: &mut Change, call: u32) -> Result<(), Fatal> {
        let step = self.row.made_in as StepIndex;
        self.plan.store(change);
        ActionRow { call: Some(call), ..self.row }.store(change, self.number);
        if self.has_receipt { receipts::record(change, step) } else { Ok(()) }
    }
}

/// `schema` is the hash of the tool's present input schema, with the result of the maker's [`Comparison`].
pub(crate) fn next(
    change: &mut Change,
    rules: &ToolRules,
    step: StepIndex,
    number: u32,
    schema: Option<&str>,
) -> Result<NextCall, Fatal> {
    let facts = Facts::of(change);
    let mut plan = Plan::of(facts)?;
    let queue = plan.queue(facts, step);
    if facts.head.test {
        return Ok(NextCall::Refused("A test run makes no action. Submit the step.".to_owned()));
    }
    if !queue.contains(&number) {
        return Ok(NextCall::Refused(format!("The step has no action {number}.")));
    }
    let action = Action::of(facts, number)?;
    let state = State::of(facts, &action.row)?;
    if state.is_finished() {
        return Ok(NextCall::Finished);
    }
    let mut progress = match progress(change, rules, &plan, step, &queue)? {
        Ok(progress) => progress,
        Err(why) => return stop(change, step, Question::ImpossibleAction { action: number, why }),
    };
    while State::of_number(facts, queue[progress.finished])?.is_finished() {
        progress.finished += 1;
    }
    let next = queue[progress.finished];
    if next != number {
        return Ok(NextCall::Refused(format!("Action {next} comes before action {number}, and is not done.")));
    }
    plan.progress.insert(position(step)?, progress);
    let calls = Calls::in_change(change, step)?;
    if calls.rows.iter().any(|row| row.is_running(&facts.head.steps[step])) {
        return Ok(NextCall::Refused("A call of the step has no outcome. Record it with quorate_end_call.".to_owned()));
    }
    let rule = rules.rule(&facts.process.steps[step].id, &action.call.tool);
    let rule = rule.ok_or_else(|| Fatal(format!("action {number} has passed without a rule")))?;
    if let Some(question) = open_call(rule, &calls, number, state) {
        return stop(change, step, question);
    }
    if let Some(question) = doubt(change, &plan, rule, &action, schema)? {
        plan.store(change);
        return stop(change, step, question);
    }
    let mut arguments = Value::from(action.call.arguments.clone());
    if let Some(why) = resolve(facts, &mut arguments)? {
        let can_skip = skip::is_possible(change, step, number)?;
        return stop(change, step, Question::MissingResult { action: number, why, can_skip });
    }
    let call = ToolCall { arguments: arguments.as_object().cloned().unwrap_or_default(), ..action.call.clone() };
    let new = new_call(change, rules, &plan, step, &action, call, holder(change, step)?)?;
    let has_threshold = rule.action().is_some_and(ActionRule::has_threshold);
    debug_assert!(new.is_approved || has_threshold, "an action begins without its approval");
    let has_receipt = rule.action().is_some_and(|rule| rule.receipt);
    Ok(NextCall::Call(Box::new(new), ActionProgress { plan: Box::new(plan), number, row: action.row, has_receipt }))
}

fn stop(change: &mut Change, step: StepIndex, question: Question) -> Result<NextCall, Fatal> {
    ask(change, step, question).map(|()| NextCall::Asked)
}

/// Replaces the references to earlier results by their values. Returns why that is not possible.
pub(crate) fn resolve(facts: Facts<'_>, arguments: &mut Value) -> Result<Option<String>, Fatal> {
    references::resolve(arguments, &|earlier| {
        let state = State::of_number(facts, earlier)?;
        if state.is_done() { state.result(facts) } else { Ok(None) }
    })
}

/// Judges the whole queue, unless the plan has that judgement. Fails with the reason why none of it may be made.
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
    let basis = judge::basis(facts, rules)?;
    if let Some(known) = plan.progress.get(&position(step)?).filter(|known| known.basis == basis) {
        return Ok(Ok(known.clone()));
    }
    let judgement = judge::judgement(facts, rules, plan, step)?;
    if let Some(violation) = judgement.violations.into_iter().next() {
        return Ok(Err(violation.text));
    }
    let needs: BTreeSet<_> = judgement.reasons.into_iter().map(|reason| reason.approval).collect();
    for approval in &needs {
        for other in rules.other_tiers(approval).into_iter().filter(|other| needs.contains(*other)) {
            if tiers::have_one_approver(facts, approval, other)? {
                return Ok(Err(format!("One person has given both {approval} and {other}, and the rule needs two.")));
            }
        }
        let approved: BTreeSet<_> = tiers::approved_actions(facts, plan, approval)?.into_iter().collect();
        for number in queue.iter().filter(|number| !approved.contains(number)) {
            let rule = rules.rule(&facts.process.steps[step].id, &Action::of(facts, *number)?.call.tool);
            if rule.and_then(ToolRule::action).is_some_and(|rule| rule.tier(approval).is_some()) {
                return Ok(Err(format!("The approval {approval} has not shown action {number}.")));
            }
        }
    }
    Ok(Ok(Progress { basis, needs, finished: 0 }))
}

/// An earlier call that may have had an effect: one of this action, or one of unknown outcome that a rework has left behind.
fn open_call(rule: &ToolRule, calls: &Calls, action: u32, state: State) -> Option<Question> {
    let about = |call, row: &CallRow| {
        let tool = row.tool.clone();
        if row.outcome() == CallOutcome::Failed {
            Question::FailedAction { call, tool }
        } else {
            Question::UnknownCall { call, tool }
        }
    };
    if let State::Called(number, call) = state
        && !(call.is_repeatable && rule.repeatable)
    {
        return Some(about(number, &call));
    }
    if calls.action() == Some(action) {
        let why = format!("It was tried {CALLS_MAX} times.");
        return (calls.of_action(Some(action)).count() >= CALLS_MAX)
            .then_some(Question::ImpossibleAction { action, why });
    }
    let is_done = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Done;
    let is_repeated = |row: &CallRow| calls.rows.iter().any(|it| is_done(it) && it.key_parts() == row.key_parts());
    let is_unknown = |row: &CallRow| row.counts() && row.outcome() == CallOutcome::Unknown && !is_repeated(row);
    let (number, row) = calls.numbered().find(|(_, row)| row.details.is_unsettled || is_unknown(row))?;
    Some(about(number, row))
}

/// The first doubt about an action for which people have granted no waiver.
fn doubt(
    change: &Change,
    plan: &Plan,
    rule: &ToolRule,
    action: &Action,
    schema: Option<&str>,
) -> Result<Option<Question>, Fatal> {
    let (facts, step) = (Facts::of(change), action.row.made_in as StepIndex);
    let has_effects = replay::EARLIER_EFFECTS.applies(change.store)?;
    // This comes first, since each other question lets her make the action by hand.
    if has_effects && let Some(question) = earlier_effects(change, plan, action)? {
        return Ok(Some(question));
    }
    let Comparison { hash, doubt: definition, moved } = Comparison::of(facts, &action.call.tool, schema)?;
    let is_changed =
        definition.is_some() || moved.is_some() || (action.schema.is_some() && action.schema.as_deref() != hash);
    let is_passed_over = !has_effects && replay::level_6::was_passed_over(facts, &action.row);
    let expiring = rule.action().and_then(|rule| Some((rule, rule.valid_for?)));
    if !is_changed && !is_passed_over && expiring.is_none() {
        return Ok(None);
    }
    let waivers = Waivers::of(facts, plan, step)?;
    let is_waived = |question: &Question| {
        let needed = waivers::asked_for(question, action.row.made_in, &facts.head.steps[step]);
        needed.iter().all(|waiver| waivers.get(waiver).is_some())
    };
    let (number, tool) = (action.number, || action.call.tool.clone());
    let can_skip = skip::is_possible(change, step, number)?;
    let schema = hash.unwrap_or_default().to_owned();
    let changed =
        is_changed.then(|| Question::ChangedTool { action: number, tool: tool(), schema, can_skip, definition, moved });
    let passed_over =
        is_passed_over.then(|| Question::PassedOverAction { action: number, tool: tool(), can_skip, earlier: None });
    if let Some(question) = changed.into_iter().chain(passed_over).find(|question| !is_waived(question)) {
        return Ok(Some(question));
    }
    let Some((rule, valid_for)) = expiring else { return Ok(None) };
    Ok(expiry::first_expired(facts, rule, &waivers, &action.row, change.at)?.map(|(approval, given_at)| {
        let approval = approval.to_owned();
        Question::ExpiredApproval { action: number, tool: tool(), approval, given_at, valid_for, can_skip }
    }))
}

/// The calls of a lost run are in no list of its repeat. So a person who returns or completes a step answers only for its present
/// actions, and a rework asks again.
fn lost_run_after_rework(
    facts: Facts<'_>,
    plan: &Plan,
    waivers: &Waivers,
    step: u32,
) -> Result<Option<Question>, Fatal> {
    let about_restore = waivers.answers().map(|(answer, _)| answer).filter(|answer| {
        let goes_on = matches!(answer.answer, Answer::Return | Answer::Complete);
        answer.step == step && answer.question == [QuestionKind::RestoredStep] && goes_on
    });
    let Some(answered) = about_restore.map(|answer| answer.revision).max() else { return Ok(None) };
    let mut lists = plan.fixed(facts).into_iter().filter_map(|(proposer, _)| facts.head.steps[proposer].current);
    if lists.all(|completion| completion.at.revision < answered) {
        return Ok(None);
    }
    let as_facts = |event: &Event| if let Event::Restored { undone, .. } = event { Some(undone.clone()) } else { None };
    let of_lost_run = facts.journal.with_row(1, |row| row.events.iter().find_map(as_facts))?;
    Ok(of_lost_run.map(|facts| Question::Restored { needs_check: true, facts }))
}

/// The question about the [effects] that the action could repeat, also those of a lost run, unless people have answered it for the
/// present list.
fn earlier_effects(change: &Change, plan: &Plan, action: &Action) -> Result<Option<Question>, Fatal> {
    let (facts, step) = (Facts::of(change), action.row.made_in as StepIndex);
    let (waivers, round) = (Waivers::of(facts, plan, step)?, effects::round(facts, plan, step));
    if let Some(question) = lost_run_after_rework(facts, plan, &waivers, action.row.made_in)? {
        return Ok(Some(question));
    }
    let tool = action.call.tool.clone();
    let waiver =
        Waiver::EarlierEffects { step: action.row.made_in, tool: tool.clone(), round, of_other_cluster: false };
    if waivers.get(&waiver).is_some() {
        return Ok(None);
    }
    let mut found = effects::unexplained(facts, plan, action)?;
    // An earlier release has asked about the action's own completion.
    if waivers
        .get(&Waiver::PassedOver { step: action.row.made_in, attempt: facts.head.steps[step].history.len() })
        .is_some()
    {
        found.retain(|effect| !matches!(effect, EarlierEffect::Completed { action: own, .. } if *own == action.number));
    }
    let Some(earlier) = EarlierEffects::new(round, found) else { return Ok(None) };
    let can_skip = skip::is_possible(change, step, action.number)?;
    Ok(Some(Question::PassedOverAction { action: action.number, tool, can_skip, earlier: Some(earlier) }))
}

/// `call` is that of the action, with its references resolved. `by` is the identity id of the agent or the person.
pub(crate) fn new_call(
    change: &Change,
    rules: &ToolRules,
    plan: &Plan,
    step: StepIndex,
    action: &Action,
    call: ToolCall,
    by: &str,
) -> Result<NewCall, Fatal> {
    let rule = rules.rule(&change.process().steps[step].id, &call.tool).and_then(|it| Some((it, it.action()?)));
    let (rule, of_action) = rule.ok_or_else(|| Fatal("an action has passed without a rule".to_owned()))?;
    let mut recorded_rule = RecordedRule { bound: rule.view(), ..RecordedRule::default() };
    // `audit reconcile` finds the amount and its unit by it.
    if of_action.show.values().all(|show| show.currency.is_none()) {
        recorded_rule.bound.show = Raw::default();
    }
    recorded_rule.action = Raw::new(action.number.into());
    let is_approved = add_approvals(change, rules, plan, of_action, action, &mut recorded_rule)?;
    // `audit verify` must read the arguments as the shard did.
    if of_action.checks().next().is_some() && replay::MONEY.applies(change.store)? {
        recorded_rule.level = Raw::new(replay::MONEY.level().into());
    }
    debug_assert!(!State::of(Facts::of(change), &action.row)?.is_finished(), "an action begins twice");
    let mut row = CallRow::new(change, step, rules, &call, Some(Try { number: 1, is_program: false }), by)?;
    row.effect = action.copy;
    row.details.action = Some(action.number);
    Ok(NewCall { calls: Calls::in_change(change, step)?, row, call, rule: Some(recorded_rule), is_approved })
}

/// Adds which tiers have approved the action to its recorded rule, and which it needs. Returns whether any has.
fn add_approvals(
    change: &Change,
    rules: &ToolRules,
    plan: &Plan,
    rule: &ActionRule,
    action: &Action,
    recorded: &mut RecordedRule,
) -> Result<bool, Fatal> {
    let facts = Facts::of(change);
    let given = tiers::given(facts, plan, rule, action.number)?;
    if let Some((first, further)) = given.split_first() {
        recorded.approved_in = Raw::new((*first).to_owned());
        if !further.is_empty() {
            recorded.also_approved_in = Raw::new(further.iter().copied().map(str::to_owned).collect());
        }
    }
    if rule.is_tiered() {
        let needed = judge::needed_approvals(facts, rules, plan, action.row.made_in as StepIndex)?;
        let own = needed.into_iter().filter(|approval| rule.tier(approval).is_some());
        recorded.needed_approvals = Raw::new(own.collect());
    }
    Ok(!given.is_empty())
}

pub(crate) fn is_done(change: &Change, number: u32) -> Result<bool, Fatal> {
    Ok(State::of_number(Facts::of(change), number)?.is_done())
}
