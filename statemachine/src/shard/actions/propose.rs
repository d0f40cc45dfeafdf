//! Adds a call to the draft of its step, or takes it out again.

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::codec;
use quorate_proto::tools::{ToolCall, ToolRules, Try};
use quorate_views::texts::OR_ESCALATE;

use crate::replay;
use crate::shard::effects::admit::direct::misplaced_key;
use crate::shard::effects::calls::WHOLE_CLAIM;
use crate::shard::effects::identity::CallCopy;
use crate::shard::effects::lineage::StandIns;
use crate::shard::effects::objection::Objection;
use crate::shard::effects::plan::{self, Action, ActionRow, List, Plan};
use crate::shard::effects::{event, judge, references};
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::shard::tools::conceal::ACTION_BYTES_MAX;
use crate::store::Fatal;

/// Maximum number of actions in all drafts and fixed lists of a run.
const ACTIONS_MAX: usize = 1000;
/// Maximum nesting depth of arguments. Views put them into further objects, and must stay readable.
const DEPTH_MAX: usize = 20;

/// Returns the number of the action, or why the call is refused.
pub(crate) fn add(
    change: &mut Change,
    rules: &ToolRules,
    step: StepIndex,
    call: &ToolCall,
    in_try: Option<Try>,
    schema: Option<String>,
) -> Result<Result<u32, Objection>, Fatal> {
    let (facts, own) = (Facts::of(change), position(step)?);
    let bound = rules.proposal(&facts.process.steps[step].id, &call.tool);
    let bound = bound.ok_or_else(|| Fatal("a proposal without a rule".to_owned()))?;
    let Some(executed_in) = facts.process.step_index(bound.executed_in) else {
        let advice = format!("This version has no step {} to make the call. Escalate the step.", bound.executed_in);
        return Ok(Err(Objection::Malformed { advice }));
    };
    let executed_in = position(executed_in)?;
    let Try { number: try_number, is_program } = in_try.unwrap_or(WHOLE_CLAIM);
    let mut plan = Plan::of(facts)?;
    let round = plan::completions(&facts.head.steps[step]);
    let draft = plan.lists.remove(&own).filter(|list| list.round == round && list.try_number == try_number);
    let mut draft = draft.unwrap_or(List { round, try_number, actions: Vec::new() });
    let arguments = Value::from(call.arguments.clone());
    plan.bytes += codec::encoded_len(&call.arguments) as u64;

    let is_earlier = |number| draft.actions.contains(&(number, executed_in));
    if let Some(advice) = too_large(facts, &plan, &draft, call) {
        return Ok(Err(Objection::TooLarge { advice }));
    }
    let malformed = misplaced_key(bound.rule, call, in_try).or_else(|| references::check(&arguments, &is_earlier));
    if let Some(advice) = malformed {
        return Ok(Err(Objection::Malformed { advice }));
    }
    let violations = judge::violations_of(facts, bound.action, call)?;
    if !violations.is_empty() {
        return Ok(Err(Objection::Require(violations)));
    }

    let mut proposal = Proposal { proposed_in: own, executed_in, call: call.clone(), schema, copy: 1 };
    let stand_ins = StandIns::of(facts, &draft)?;
    let is_taken = |number| is_program && is_earlier(stand_ins.present(number)) && stand_ins.original(number).is_none();
    let proposed = proposal.number(change, &mut plan, is_taken)?;
    let number = stand_ins.present(proposed);
    // The same call can have its keys in another order, and people may have approved the one in the list of another step.
    let is_fixed = plan.fixed_for(Facts::of(change), |_| true).contains(&number);
    if number != proposed || (is_fixed && replay::APPROVED_KEY_ORDER.applies(change.store)?) {
        proposal = proposal.as_before(Facts::of(change), number)?;
    }
    // The agent proposes a corrected call, too. So its earlier proposal was meant as another effect.
    if let Some(original) = stand_ins.original(proposed) {
        for (listed, _) in draft.actions.iter_mut().filter(|(listed, _)| *listed == number) {
            *listed = original;
        }
        proposal.as_before(Facts::of(change), original)?.record(change, original)?;
    }
    if !draft.actions.contains(&(number, executed_in)) {
        draft.actions.push((number, executed_in));
    }
    stand_ins.note(change, proposed, number)?;
    plan.lists.insert(own, draft);
    proposal.record(change, number)?;
    plan.store(change);
    Ok(Ok(number))
}

/// A call that becomes an action, from an agent or from a correction.
pub(super) struct Proposal {
    pub(super) proposed_in: u32,
    pub(super) executed_in: u32,
    pub(super) call: ToolCall,
    pub(super) schema: Option<String>,
    pub(super) copy: u32,
}

impl Proposal {
    /// The number that the same call has had before, or a new one. If that number is taken, the call is a further copy.
    pub(super) fn number(
        &mut self,
        change: &mut Change,
        plan: &mut Plan,
        is_taken: impl Fn(u32) -> bool,
    ) -> Result<u32, Fatal> {
        let copy = CallCopy::first_free(Facts::of(change), self.executed_in, &self.call, is_taken)?;
        let number = copy.action.unwrap_or(plan.last + 1);
        plan.last = plan.last.max(number);
        copy.give_to(change, number);
        self.copy = copy.number;
        Ok(number)
    }

    /// This proposal with the call that an action has already.
    fn as_before(&self, facts: Facts<'_>, number: u32) -> Result<Self, Fatal> {
        let Action { call, copy, .. } = Action::of(facts, number)?;
        Ok(Self { call, copy, schema: self.schema.clone(), ..*self })
    }

    pub(super) fn record(self, change: &mut Change, number: u32) -> Result<(), Fatal> {
        let Self { proposed_in, executed_in, call, schema, copy } = self;
        let earlier = ActionRow::find(Facts::of(change), number)?;
        let proposed = change.next_place()?;
        let id = change.process().steps[executed_in as StepIndex].id.clone();
        change.emit(event(proposed_in, ToolEvent::Proposed { action: number, call, copy, executed_in: id, schema }))?;
        let call = earlier.as_ref().and_then(|row| row.call);
        let is_skipped = earlier.is_some_and(|row| row.is_skipped);
        ActionRow { proposed_in, executed_in, proposed, call, is_skipped }.store(change, number);
        Ok(())
    }
}

/// Explains why a proposal is too large, if it is. `plan` lacks the draft.
fn too_large(facts: Facts<'_>, plan: &Plan, draft: &List, call: &ToolCall) -> Option<String> {
    if !call.hashed.is_empty() {
        return Some(format!("The arguments of an action have at most {} KiB. Shorten them.", ACTION_BYTES_MAX >> 10));
    }
    if call.arguments.iter().any(|(_, value)| depth(value) > DEPTH_MAX) {
        return Some(format!("An argument of an action has at most {DEPTH_MAX} levels of objects and lists."));
    }
    if plan.bytes > plan::BYTES_MAX {
        return Some(format!("All proposals of a run have at most {} MiB. Escalate the step.", plan::BYTES_MAX >> 20));
    }
    let drafts = plan.lists.keys().filter_map(|position| plan.draft(facts.head, *position));
    let lists = plan.fixed(facts).into_iter().map(|(_, list)| list).chain(drafts).chain([draft]);
    (lists.map(|list| list.actions.len()).sum::<usize>() >= ACTIONS_MAX)
        .then(|| format!("A run has at most {ACTIONS_MAX} actions. Withdraw one{OR_ESCALATE}"))
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.iter().map(|(_, value)| depth(value)).max().unwrap_or(0),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

/// Takes one action out of the step's draft, or all. Returns false if the draft lacks that action.
pub(crate) fn withdraw(change: &mut Change, position: u32, action: Option<u32>) -> Result<bool, Fatal> {
    let mut plan = Plan::of(Facts::of(change))?;
    let draft = plan.draft(&change.head, position).into_iter().flat_map(List::numbers);
    let actions: Vec<_> = draft.filter(|number| action.is_none_or(|action| action == *number)).collect();
    if actions.is_empty() && action.is_some() {
        return Ok(false);
    }
    if let Some(list) = plan.lists.get_mut(&position).filter(|_| !actions.is_empty()) {
        list.actions.retain(|(number, _)| action.is_some_and(|action| action != *number));
        plan.store(change);
    }
    change.emit(event(position, ToolEvent::Withdrawn { actions }))?;
    Ok(true)
}
