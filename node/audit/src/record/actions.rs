//! Checks each call of an action against the record before it (ACTIONS).
//!
//! The call must equal its fixed proposal, follow the earlier actions of its step, and happen once. Each approval of its recorded rule must
//! count and have shown it, unless its threshold lets it pass.

mod amendments;
mod queue;

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{self, Value, canonical};
use quorate_proto::actions::Reference;
use quorate_proto::condition::at;
use quorate_proto::tools::{CallAnswer, CallOutcome};
use quorate_proto::views::{CallEvent, EventKind, RecordedRule};
use quorate_statemachine::shard::actions::secrets::MASK;
use quorate_views::record::StepDecision;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::{OrderedMap, Raw};

use self::queue::Queue;
use super::corrections::{is_same, masked_like};
use super::coverage::{Coverage, Gap, Rule};
use super::rules::RunData;

/// Maximum nesting depth of a tool's result.
const DEPTH_MAX: usize = 64;

#[derive(Default)]
pub(super) struct Actions {
    /// The actions, by number.
    all: BTreeMap<u64, RecordedAction>,
    /// Each proposing step with the actions of its last completion, in the order of those completions.
    fixed: Vec<(String, Vec<u64>)>,
    /// The actions that the latest work item of each approval shows, by the approval's id.
    shown: BTreeMap<String, BTreeSet<u64>>,
    /// The rules that the latest work item of each approval shows, by step and tool.
    shown_rules: BTreeMap<String, OrderedMap<OrderedMap<ToolRuleView>>>,
    /// The pointers of the arguments that the record masks, by tool.
    secrets: BTreeMap<String, BTreeSet<String>>,
    /// The approvals that have ever rejected.
    rejected: BTreeSet<String>,
    /// The action of each call, by its step and number.
    calls: BTreeMap<(String, u64), u64>,
    /// The queue of each step that has made a call since the last [`Self::forget_queues`].
    queues: BTreeMap<String, Queue>,
    /// How many actions were read to build queues and to judge their arguments.
    #[cfg(test)]
    pub(super) read_count: std::cell::Cell<usize>,
}

#[derive(Clone)]
struct RecordedAction {
    tool: String,
    arguments: Value,
    executed_in: String,
    /// The numbers of its calls, without those that did not happen.
    possible_calls: BTreeSet<u64>,
    is_skipped: bool,
    /// What the tool or a person has reported of a call that is done.
    results: Vec<String>,
}

impl RecordedAction {
    fn may_have_happened(&self) -> bool {
        !self.possible_calls.is_empty() || !self.results.is_empty()
    }

    fn is_finished(&self) -> bool {
        self.is_skipped || !self.results.is_empty()
    }
}

impl Actions {
    /// Applies one event of the run to its actions. `call` has the event's fields that a call can have.
    #[expect(clippy::wildcard_enum_match_arm, reason = "other events say nothing about actions")]
    pub(super) fn add(&mut self, step: &str, kind: &EventKind, call: &CallEvent) -> Result<(), String> {
        for pointer in &call.secrets {
            if self.secrets.entry(call.tool.clone()).or_default().insert(pointer.clone()) {
                self.forget_queues();
            }
        }
        match kind {
            EventKind::ActionsAmended(amendment) => return self.amend(step, amendment),
            EventKind::ActionProposed { action, executed_in, .. } => {
                return self.add_proposal(*action, call, executed_in);
            }
            EventKind::Completed(completed) => {
                self.fixed.retain(|(proposer, _)| proposer != step);
                if completed.record.has_decision(StepDecision::Rejected) {
                    self.rejected.insert(step.to_owned());
                }
            }
            EventKind::ActionsFixed { actions } => {
                if let Some(unknown) = actions.iter().find(|action| !self.all.contains_key(action)) {
                    return Err(format!("the record lacks the proposal of action {unknown}"));
                }
                self.fixed.push((step.to_owned(), actions.clone()));
                self.forget_queues();
            }
            EventKind::Reached { .. } => drop(self.shown.remove(step)),
            EventKind::CallsShown { actions, tools, .. } => {
                self.shown.insert(step.to_owned(), actions.iter().copied().collect());
                self.shown_rules.insert(step.to_owned(), tools.get().unwrap_or_default());
            }
            EventKind::CallEnded(_) | EventKind::CallReconciled(_) => self.add_outcome(step, call),
            EventKind::CallFreed(_) => {
                self.add_outcome(step, &CallEvent { answer: Raw::new(CallAnswer::NotHappened), ..call.clone() });
            }
            EventKind::ActionSkipped { action, .. } => {
                self.all.get_mut(action).ok_or("the record lacks the proposal of a skipped action")?.is_skipped = true;
            }
            _ => {}
        }
        Ok(())
    }

    fn add_proposal(&mut self, number: u64, call: &CallEvent, executed_in: &str) -> Result<(), String> {
        if !call.hashed.is_empty() {
            return Err(format!("action {number} has a hashed argument, which no approver can see"));
        }
        let proposed = RecordedAction {
            tool: call.tool.clone(),
            arguments: call.arguments().into(),
            executed_in: executed_in.to_owned(),
            possible_calls: BTreeSet::new(),
            is_skipped: false,
            results: Vec::new(),
        };
        self.add_action(number, proposed, &call.secrets)
    }

    fn add_action(&mut self, number: u64, proposed: RecordedAction, secrets: &[String]) -> Result<(), String> {
        let content = |action: &RecordedAction| {
            (action.tool.clone(), action.executed_in.clone(), canonical(&masked_like(secrets, &action.arguments)))
        };
        let given = content(&proposed);
        if content(self.all.entry(number).or_insert(proposed)) == given {
            Ok(())
        } else {
            Err(format!("the record has two different proposals of action {number}"))
        }
    }

    pub(super) fn add_executed_by_hand(&mut self, call: &CallEvent) -> Result<(), String> {
        let own = call.action.unwrap_or(0);
        let action =
            self.action_mut(own).ok_or("the record lacks the proposal of an action that was executed by hand")?;
        if action.is_finished() {
            return Err(format!("action {own} is executed by hand, although it was executed or skipped before"));
        }
        action.results.push(call.result.clone().unwrap_or_default());
        Ok(())
    }

    /// Adds a call for which another cluster has written an intent record. An error text continues "STEP calls TOOL".
    pub(super) fn add_foreign_intent(&mut self, step: &str, call: &CallEvent, run: &RunData) -> Result<(), String> {
        let Some(own) = call.action else { return Ok(()) };
        let given = Value::from(call.arguments());
        // A reference to a lost result stays as it was proposed.
        let is_proposed = |action: &RecordedAction| {
            let proposed = masked_like(&call.secrets, &action.arguments);
            action.tool == call.tool && (proposed == given || self.is_equal(&proposed, &given))
        };
        if !self.all.get(&own).is_some_and(is_proposed) {
            return Err(format!("as action {own}, but another call was proposed"));
        }
        for approval in &call.rule().approvals_given() {
            if run.approver(approval).is_none() || !self.shown.get(approval).is_some_and(|shown| shown.contains(&own)) {
                return Err(format!("as action {own}, which the approval {approval} has not shown and approved"));
            }
        }
        self.add_call(step, call.number(), own);
        Ok(())
    }

    fn add_call(&mut self, step: &str, call: u64, action: u64) {
        self.calls.insert((step.to_owned(), call), action);
        if let Some(action) = self.action_mut(action) {
            action.possible_calls.insert(call);
        }
    }

    fn add_outcome(&mut self, step: &str, call: &CallEvent) {
        let action = self.calls.get(&(step.to_owned(), call.number())).copied();
        let Some(action) = action.and_then(|action| self.action_mut(action)) else { return };
        match (call.outcome.get(), call.answer.get()) {
            (Some(CallOutcome::Done), _) => action.results.push(call.result.clone().unwrap_or_default()),
            (_, Some(CallAnswer::Happened)) => action.results.push(call.note.clone().unwrap_or_default()),
            (Some(CallOutcome::NotExecuted), _) => _ = action.possible_calls.remove(&call.number()),
            // The answer covers the earlier calls with the same idempotency key.
            (_, Some(answer @ (CallAnswer::NotHappened | CallAnswer::Skip))) => {
                action.is_skipped |= answer == CallAnswer::Skip;
                action.possible_calls.retain(|number| *number > call.number());
            }
            _ => {}
        }
    }

    /// Checks and adds a call. `is_repeat`: an earlier call of its action may have had an effect. An error continues "STEP calls TOOL".
    pub(super) fn begin(
        &mut self,
        step: &str,
        call: &CallEvent,
        is_repeat: bool,
        run: &RunData,
        coverage: &mut Coverage,
    ) -> Result<(), String> {
        let mut queue = self.queues.remove(step).unwrap_or_else(|| self.queue(step, run));
        let checked = self.check_call(&mut queue, call, is_repeat, run, coverage);
        self.queues.insert(step.to_owned(), queue);
        checked?;
        if let Some(own) = call.action {
            if call.rule().bound.limits.is_present() {
                coverage.add_gap(Gap::Limits, format!("{step} calls {}", call.tool));
            }
            self.add_call(step, call.number(), own);
        }
        Ok(())
    }

    fn check_call(
        &self,
        queue: &mut Queue,
        call: &CallEvent,
        is_repeat: bool,
        run: &RunData,
        coverage: &mut Coverage,
    ) -> Result<(), String> {
        let rule = call.rule();
        let Some(own) = call.action else {
            let is_free = queue.members.is_empty() && !rule.bound.proposed_in.is_present();
            return if is_free { Ok(()) } else { Err("without a proposal".to_owned()) };
        };
        let broken = |how: &str| Err(format!("as action {own}, {how}"));
        if !queue.members.contains(&own) {
            return broken("which is no fixed proposal for that step");
        }
        let action = &self.all[&own];
        let is_equal = self.is_equal(&masked_like(&call.secrets, &action.arguments), &call.arguments().into());
        if action.tool != call.tool || !is_equal || !call.hashed.is_empty() {
            return broken("but another call was proposed");
        }
        if action.is_finished() || is_repeat {
            return broken("which was executed or skipped before");
        }
        if let Some(earlier) = self.first_unfinished(queue).filter(|first| *first != own) {
            return broken(&format!("before action {earlier} is done"));
        }
        coverage.count(Rule::Proposal);
        self.check_rule(own, queue, &rule, run, coverage).or_else(|how| broken(&how))
    }

    fn is_equal(&self, proposed: &Value, given: &Value) -> bool {
        is_same(proposed, given, &|proposed, given| {
            let Reference { action, pointer } = Reference::of(proposed)?;
            let mut results = self.all.get(&u64::from(action)).into_iter().flat_map(|action| &action.results);
            let is_masked = |result: &str| !self.secrets.is_empty() && result.contains(MASK);
            Some(results.any(|result| is_field(result, pointer, given) || is_masked(result)))
        })
    }

    fn check_rule(
        &self,
        own: u64,
        queue: &mut Queue,
        rule: &RecordedRule,
        run: &RunData,
        coverage: &mut Coverage,
    ) -> Result<(), String> {
        let judged = self.judgement(queue, &self.all[&own], rule, run);
        let judged = judged.ok_or("whose rule this release cannot read; use a newer one")?;
        if rule.bound.calls.is_present() {
            if judged.count as u64 > rule.bound.calls.get().unwrap_or(0) {
                return Err(format!("although the run has {} such actions", judged.count));
            }
            coverage.count(Rule::CallCount);
        }
        for (pointer, holds) in &judged.required {
            if !holds {
                return Err(format!("although {pointer} breaks its rule"));
            }
            coverage.count(Rule::Require);
        }
        let mut claimed = rule.also_approved_in.get().unwrap_or_default();
        claimed.push(rule.approved_in.get().unwrap_or_default());
        let mut approvers = BTreeSet::new();
        for (tier, is_reached) in judged.rule.tiers().zip(&judged.reached_tiers) {
            let approval = tier.approval.as_str();
            let has_shown = self.shown.get(approval).is_some_and(|shown| shown.contains(&own));
            let is_needed = self.rejected.contains(approval) || *is_reached;
            if let Some(approver) = run.approver(approval).filter(|_| has_shown) {
                let needs_another = !judged.rule.same_approver && !judged.rule.further_tiers.is_empty() && is_needed;
                if needs_another && !approvers.insert(approver) {
                    return Err(format!(
                        "although {approver} has given both {approval} and another approval that it needs"
                    ));
                }
                coverage.count(Rule::Shown);
            } else if is_needed || claimed.contains(&tier.approval) {
                return Err(format!("which the approval {approval} has not shown and approved"));
            } else {
                coverage.count(Rule::Threshold);
            }
        }
        Ok(())
    }
}

/// Whether a result has this value at the pointer, and no other. It is JSON, or has lines with JSON or such as `ID: 17`.
fn is_field(result: &str, pointer: &str, given: &Value) -> bool {
    let parse = |text: &str| json::parse(text.as_bytes(), DEPTH_MAX).ok();
    let of_line = |line: &str| match parse(line) {
        Some(document) => at(&document, pointer).cloned(),
        None => Some(line.trim().strip_prefix(pointer.strip_prefix('/')?)?.strip_prefix(':')?.trim().into()),
    };
    let found: Vec<Value> = match parse(result) {
        Some(document) => at(&document, pointer).cloned().into_iter().collect(),
        None if pointer.is_empty() => vec![result.trim().into()],
        None => result.lines().filter_map(of_line).collect(),
    };
    let is_plain = matches!(given, Value::String(_) | Value::Number(_) | Value::Bool(_));
    is_plain && !found.is_empty() && found.iter().all(|value| canonical(value) == canonical(given))
}
