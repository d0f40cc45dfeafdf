//! A call as it would be recorded.

use agentprocess::StepIndex;
use quorate_proto::actions::ActionRule;
use quorate_proto::tools::{ToolCall, ToolRules, Try};
use quorate_proto::views::RecordedRule;
use quorate_views::{Fields, Raw};

use super::calls::{CallRow, Calls};
use super::effect::Effect;
use super::identity::CallCopy;
use super::ledger::Ledger;
use super::plan::{Action, ActionRow};
use super::{event, judge, tiers};
use crate::replay;
use crate::shard::run::change::Change;
use crate::shard::run::event::ToolEvent;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

pub(crate) struct NewCall {
    /// The latest calls of its step.
    pub(crate) calls: Calls,
    pub(crate) row: CallRow,
    pub(crate) call: ToolCall,
    /// The rule that allowed the call, recorded for auditors.
    pub(crate) rule: Option<RecordedRule>,
    /// Whether a person has approved its action.
    pub(crate) is_approved: bool,
    pub(super) new_copy: Option<CallCopy>,
}

impl NewCall {
    /// The next call of an action. `by` is the identity id of the agent or the person.
    pub(crate) fn of_effect(
        change: &Change,
        ledger: &Ledger<'_>,
        rules: &ToolRules,
        effect: &Effect,
        by: &str,
    ) -> Result<Self, Fatal> {
        let (Effect { action, call, .. }, step) = (effect, effect.step());
        let mut row = CallRow::new(change, step, rules, call, Some(Try { number: 1, is_program: false }), by)?;
        row.effect = effect.copy;
        row.details.action = Some(action.number);
        let (calls, new_copy) = (Calls::in_change(change, step)?, effect.new_copy.clone());
        let mut new = Self { calls, row, call: call.clone(), rule: None, is_approved: false, new_copy };
        let rule = rules.rule(&change.process().steps[step].id, &call.tool).and_then(|it| Some((it, it.action()?)));
        let Some((rule, of_action)) = rule else { return Ok(new) };
        let recorded = new.rule.insert(RecordedRule { bound: rule.view(), ..RecordedRule::default() });
        // `audit reconcile` finds the amount and its unit by it.
        if of_action.show.values().all(|show| show.currency.is_none()) {
            recorded.bound.show = Raw::default();
        }
        recorded.action = Raw::new(action.number.into());
        // `audit verify` must read the arguments as the shard did.
        if of_action.checks().next().is_some() && replay::MONEY.applies(change.store)? {
            recorded.level = Raw::new(replay::MONEY.level().into());
        }
        new.is_approved = add_approvals(ledger, rules, of_action, action, recorded)?;
        Ok(new)
    }

    /// Records the call, and returns its number. With a `reference`, a person has made it already.
    pub(crate) fn record(self, change: &mut Change, reference: Option<String>) -> Result<u32, Fatal> {
        let Self { mut calls, mut row, call, rule, is_approved: _, new_copy } = self;
        let is_next_action = row.details.action.is_some() && calls.of_action(row.details.action).next().is_none();
        if is_next_action && !calls.rows.is_empty() && !row.is_foreign_intent() {
            calls = calls.close(change);
        }
        let (key, number) = (row.key(), calls.last_number() + 1);
        let rule = rule.map(Fields::into_object);
        let begun = match reference {
            Some(reference) => {
                row.mark_executed_by_hand();
                ToolEvent::ExecutedByHand { number, call, key, rule, reference }
            }
            None => ToolEvent::Begun { number, call, key, rule },
        };
        if let Some(action) = row.details.action {
            ActionRow { call: Some(number), ..ActionRow::of(Facts::of(change), action)? }.store(change, action);
        }
        if let Some(copy) = new_copy {
            copy.reserve(change);
        }
        calls.rows.push(row);
        change.emit(event(calls.position, begun))?;
        calls.store(change);
        Ok(number)
    }
}

/// Adds which tiers have approved the action to its recorded rule, and which it needs. Returns whether any has.
fn add_approvals(
    Ledger { facts, plan }: &Ledger<'_>,
    rules: &ToolRules,
    rule: &ActionRule,
    action: &Action,
    recorded: &mut RecordedRule,
) -> Result<bool, Fatal> {
    let given = tiers::given(*facts, plan, rule, action.number)?;
    if let Some((first, further)) = given.split_first() {
        recorded.approved_in = Raw::new((*first).to_owned());
        if !further.is_empty() {
            recorded.also_approved_in = Raw::new(further.iter().copied().map(str::to_owned).collect());
        }
    }
    if rule.is_tiered() {
        let needed = judge::needed_approvals(*facts, rules, plan, action.row.executed_in as StepIndex)?;
        let own = needed.into_iter().filter(|approval| rule.tier(approval).is_some());
        recorded.needed_approvals = Raw::new(own.collect());
    }
    Ok(!given.is_empty())
}
