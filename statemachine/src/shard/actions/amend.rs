//! Lets an approver leave out actions, or correct one.
//!
//! For example, Kim corrects the 48 of action 1 to 40. An action is its arguments, so that call is action 2, and takes the place of action 1
//! in the list. No work item has shown action 2, so no approval allows it yet: each one is [asked again](super::voiding).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::condition::at;
use quorate_proto::tools::{ToolCall, ToolRules};
use quorate_proto::{Code, Refusal, codec};

use super::propose::Proposal;
use super::voiding::VoidedApprovals;
use super::{completion, correction, shown};
use crate::gates::following;
use crate::replay;
use crate::shard::effects::context::Context;
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::plan::{self, Action, Plan};
use crate::shard::effects::{event, judge, references};
use crate::shard::refuse::{self, CommandError};
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::data::value_bytes;
use crate::shard::run::event::{Amendment, Correction, Shown, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::gates;
use crate::shard::run::head::position;
use crate::shard::tools::conceal::ACTION_BYTES_MAX;
use crate::store::Fatal;

/// Maximum number of amendments in one run.
const AMENDMENTS_MAX: usize = 100;

/// The open work item of an approval that shows actions.
pub(crate) struct AmendableApproval {
    approval: StepIndex,
    shown: Shown,
    /// The shown actions that are still in a list, in their order.
    listed: Vec<u32>,
    plan: Plan,
    rules: Arc<ToolRules>,
    definitions: Object,
}

fn invalid(message: impl Into<String>) -> CommandError {
    Refusal::new(Code::Invalid, message.into()).into()
}

impl AmendableApproval {
    pub(crate) fn of(facts: Facts<'_>, approval: StepIndex) -> Result<Option<Self>, Fatal> {
        let plan = Plan::of(facts)?;
        let Some(item) = &facts.head.steps[approval].item else { return Ok(None) };
        let Some(shown) = plan.shown(facts.journal, item.number)? else { return Ok(None) };
        let fixed: BTreeSet<_> = plan.fixed_for(facts, |_| true).into_iter().collect();
        let listed = shown.actions.iter().copied().filter(|number| fixed.contains(number)).collect();
        let rules = rules::tools(facts.store(), &facts.head.org, &facts.head.process)?;
        let definitions = Context::of(facts)?.definitions(facts)?;
        Ok(Some(Self { approval, shown, listed, plan, rules, definitions }))
    }

    pub(crate) fn can_leave_out(&self) -> bool {
        self.listed.len() > 1
    }

    pub(crate) fn can_correct(&self, facts: Facts<'_>) -> Result<bool, Fatal> {
        let has_rule = self.rules.actions().any(|bound| !bound.action.correctable.is_empty());
        for number in self.listed.iter().filter(|_| has_rule) {
            if !self.correctable(facts, &Action::of(facts, *number)?).is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the pointers that may be corrected. As for a call, both the current rule and the one that the item showed must allow it.
    pub(super) fn correctable(&self, facts: Facts<'_>, action: &Action) -> Vec<String> {
        let by = |rules| {
            let rule = self.rule_of_tier(facts, rules, action).filter(|rule| !rule.correctable.is_empty())?;
            Some(correction::pointers(rule, self.definition(action), &action.call.arguments.clone().into()))
        };
        let is_untouched = action.row.call.is_none() && !action.row.is_skipped;
        let shown: BTreeSet<_> = by(&self.shown.rules).filter(|_| is_untouched).into_iter().flatten().collect();
        by(&self.rules).into_iter().flatten().filter(|pointer| shown.contains(pointer)).collect()
    }

    fn rule_of_tier<'a>(&self, facts: Facts<'_>, rules: &'a ToolRules, action: &Action) -> Option<&'a ActionRule> {
        let steps = &facts.process.steps;
        let rule = rules.rule(&steps[action.row.executed_in as StepIndex].id, &action.call.tool)?.action()?;
        rule.tier(&steps[self.approval].id).map(|_| rule)
    }

    fn definition(&self, action: &Action) -> Option<&Object> {
        self.definitions.get(&action.call.tool)?.as_object()
    }

    /// The chosen actions and all that depend on them, in their order.
    fn with_dependants(&self, facts: Facts<'_>, chosen: &[u32]) -> Result<Vec<Action>, CommandError> {
        if let Some(number) = chosen.iter().find(|number| !self.listed.contains(number)) {
            return Err(invalid(format!("This work item has no action {number}.")));
        }
        let mut numbers: BTreeSet<_> = chosen.iter().copied().collect();
        let mut actions = Vec::new();
        for number in self.plan.fixed_for(facts, |_| true) {
            let action = Action::of(facts, number)?;
            let needed = references::needed(&action.call.arguments.clone().into());
            if !numbers.contains(&number) && needed.is_disjoint(&numbers) {
                continue;
            }
            if EffectState::of(facts, &action.row)?.call().is_some() {
                return Err(invalid(format!("The call of action {number} has begun, so nobody can change it.")));
            }
            numbers.insert(number);
            actions.push(action);
        }
        Ok(actions)
    }

    /// Returns whether her work item is still open, so that it can approve the other actions.
    pub(crate) fn leave_out(mut self, change: &mut Change, chosen: &[u32], note: &str) -> Result<bool, CommandError> {
        let facts = Facts::of(change);
        let actions = self.with_dependants(facts, chosen)?;
        let left_out: Vec<_> = actions.iter().map(|action| action.number).collect();
        if left_out.is_empty() {
            return Err(invalid("Name an action to leave out, or approve all."));
        }
        self.shown.actions.retain(|number| !left_out.contains(number));
        if self.shown.actions.is_empty() {
            return Err(invalid("No action would be left. Reject instead."));
        }
        for list in self.plan.lists.values_mut() {
            list.actions.retain(|(number, _)| !left_out.contains(number));
        }
        // The run could end as `paid` without a payment.
        for executed_in in actions.iter().map(|action| action.row.executed_in as StepIndex).collect::<BTreeSet<_>>() {
            let id = &facts.process.steps[executed_in].id;
            if self.plan.queue(facts, executed_in).is_empty() && !completion::required_tools(&self.rules, id).is_empty()
            {
                return Err(invalid(format!("The step {id} needs at least one of its actions. Keep one, or reject.")));
            }
        }
        let item = self.shown.item;
        let amendment = Amendment { item, left_out, replaced: Vec::new(), correction: None, note: note.to_owned() };
        let mut voiding = self.record(change, amendment)?;
        voiding.open.retain(|step| *step != self.approval);
        voiding.apply(change)?;
        let is_open = change.head.open_item(item).is_some();
        if is_open {
            // A later step can propose the same call again, and this approval must not allow it then.
            shown::store(change, &mut self.plan, self.approval, self.shown)?;
            self.plan.store(change);
        }
        Ok(is_open)
    }

    pub(crate) fn correct(
        mut self,
        change: &mut Change,
        number: u32,
        pointer: &str,
        typed: &str,
        note: &str,
    ) -> Result<(), CommandError> {
        let facts = Facts::of(change);
        let mut actions = self.with_dependants(facts, &[number])?;
        let executed_in = actions[0].row.executed_in as StepIndex;
        let correction = self.change_argument(facts, &mut actions[0], pointer, typed)?;
        let mut taken: BTreeSet<_> = self.plan.fixed_for(facts, |_| true).into_iter().collect();
        let mut numbers = BTreeMap::new();
        let mut proposals = Vec::new();
        for Action { number: old, row, call, schema, .. } in actions {
            let mut arguments = Value::from(call.arguments);
            references::renumber(&mut arguments, &numbers);
            let call = ToolCall { arguments: arguments.as_object().cloned().unwrap_or_default(), ..call };
            self.plan.bytes += codec::encoded_len(&call.arguments) as u64;
            let mut proposal =
                Proposal { proposed_in: row.proposed_in, executed_in: row.executed_in, call, schema, copy: 1 };
            let new = proposal.number(change, &mut self.plan, |number| taken.contains(&number))?;
            taken.insert(new);
            numbers.insert(old, new);
            proposals.push((new, proposal));
        }
        if self.plan.bytes > plan::BYTES_MAX {
            let mib = plan::BYTES_MAX >> 20;
            return Err(invalid(format!("All actions of a run have at most {mib} MiB. Approve or reject them.")));
        }
        for (number, _) in self.plan.lists.values_mut().flat_map(|list| &mut list.actions) {
            *number = numbers.get(number).copied().unwrap_or(*number);
        }
        let amendment = Amendment {
            item: self.shown.item,
            left_out: Vec::new(),
            replaced: numbers.into_iter().collect(),
            correction: Some(correction),
            note: note.to_owned(),
        };
        let voiding = self.record(change, amendment)?;
        for (number, proposal) in proposals {
            proposal.record(change, number)?;
        }
        voiding.apply(change)?;
        self.judge(change, executed_in)
    }

    fn change_argument(
        &self,
        facts: Facts<'_>,
        action: &mut Action,
        pointer: &str,
        typed: &str,
    ) -> Result<Correction, CommandError> {
        let is_allowed = self.correctable(facts, action).iter().any(|allowed| allowed == pointer);
        let Some(rule) = self.rule_of_tier(facts, &self.rules, action).filter(|_| is_allowed) else {
            let message =
                "The rule does not let you correct this argument. Reject, and say what the agent should change.";
            return Err(refuse::forbidden(message).into());
        };
        let old = Value::from(action.call.arguments.clone());
        let new = correction::corrected(rule, &old, pointer, typed).map_err(invalid)?;
        if !replay::CORRECTIONS_CHECKED_BY_NODE.applies(facts.store())? {
            replay::level_6::check_correction(self.definition(action), &new, pointer).map_err(invalid)?;
        }
        if value_bytes(&new) > ACTION_BYTES_MAX {
            return Err(invalid(format!("The arguments of an action have at most {} KiB.", ACTION_BYTES_MAX >> 10)));
        }
        action.call.arguments = new.as_object().cloned().unwrap_or_default();
        let value = |arguments| at(arguments, pointer).cloned().unwrap_or(Value::Null);
        Ok(Correction {
            action: action.number,
            tool: action.call.tool.clone(),
            pointer: pointer.to_owned(),
            from: value(&old),
            to: value(&new),
        })
    }

    /// Judges the corrected queue like the submission of a proposal. The limits across runs judge each call when it begins.
    fn judge(&self, change: &Change, executed_in: StepIndex) -> Result<(), CommandError> {
        let facts = Facts::of(change);
        if let Some(violation) = judge::judgement(facts, &self.rules, &self.plan, executed_in)?.violations.first() {
            return Err(invalid(&violation.for_people));
        }
        let is_current =
            |step: &StepIndex| facts.head.steps[*step].is_open() && !facts.process.steps[*step].is_parallel();
        let ahead = following(facts.process, (0..facts.head.steps.len()).filter(is_current), None);
        let is_passed = |id: &&String| facts.process.step_index(id).is_none_or(|step| !ahead.contains(&step));
        match gates::lacking_at(change, executed_in)?.iter().find(is_passed) {
            Some(approval) => Err(invalid(format!(
                "This value also needs the approval {approval}, which is not on this run's route. Reject, and ask for that value."
            ))),
            None => Ok(()),
        }
    }

    /// Stores the amended lists. The caller applies the result.
    fn record(&mut self, change: &mut Change, amendment: Amendment) -> Result<VoidedApprovals, CommandError> {
        let facts = Facts::of(change);
        let mut context = Context::of(facts)?;
        if context.amendments.len() >= AMENDMENTS_MAX {
            return Err(invalid(format!(
                "People have changed these actions {AMENDMENTS_MAX} times. Approve or reject."
            )));
        }
        let voiding = VoidedApprovals::of(facts, &self.plan, &amendment.old_actions().collect())?;
        if let Some(step) = voiding.busy_step(facts) {
            let id = &facts.process.steps[step].id;
            let message =
                format!("This would void an approval on which the open step {id} relies. Try again when it is done.");
            return Err(refuse::conflict("step_open", &message).into());
        }
        if let Some(step) = voiding.unrepeatable_step(facts, &self.plan)? {
            let id = &facts.process.steps[step].id;
            let message = format!("This would void an approval, and so repeat the step {id}. Approve all, or reject.");
            return Err(refuse::conflict("step_done", &message).into());
        }
        let approval = position(self.approval)?;
        context.amendments.push((approval, change.next_place()?));
        context.store(change);
        change.emit(event(approval, ToolEvent::Amended(amendment)))?;
        self.plan.progress.clear();
        self.plan.store(change);
        Ok(voiding)
    }
}
