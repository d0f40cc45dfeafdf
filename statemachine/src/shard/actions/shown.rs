//! Fixes what an approval allows when its work item opens: the actions that wait behind it, and the rules of `tools` and `receipts`
//! that depend on it. Pages show that record, and each call is checked against it. A question about calls gets such a record, too.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use agentprocess::json::{Object, Value};
use agentprocess::{Process, StepIndex};
use quorate_proto::controls::{Gates, Need};
use quorate_proto::money::{AmountRule, Money};
use quorate_proto::question::Question;
use quorate_proto::released_texts::{ACTION, GETS_RECEIPT, HEADING, MAY_CALL, MORE_CALLS, NO_ACTION, QUESTION_HEADING};
use quorate_proto::tools::{Approved, ToolRule, ToolRules};

use super::secrets;
use crate::gates::following;
use crate::replay;
use crate::shard::effects::calls::Calls;
use crate::shard::effects::context::Context;
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::event;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::{Action, Plan};
use crate::shard::rules;
use crate::shard::run::change::Change;
use crate::shard::run::event::{Shown, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::store::Fatal;

/// Maximum length of what is appended to the text of a work item.
const TEXT_BYTES_MAX: usize = 8 * 1024;

/// Records what a work item shows when it opens. Returns whether the plan has changed.
pub(super) fn record(change: &mut Change, plan: &mut Plan, approval: StepIndex, item: u32) -> Result<bool, Fatal> {
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    let is_needless = rules.is_empty() && plan.last == 0 && plan.shown.is_empty();
    if is_needless || !replay::SHOWN_CALLS.applies(change.store)? {
        return Ok(false);
    }
    let facts = Facts::of(change);
    let mut shown = at_present(facts, &rules, change.gates()?, plan, approval, item);
    shown.text = text(facts, HEADING, &shown, &[], &unseen_tools(facts.process, &rules, approval))?;
    store(change, plan, approval, shown).map(|()| true)
}

/// Records what the work item of a server's question shows. Returns whether the plan has changed.
pub(super) fn record_question(
    change: &mut Change,
    plan: &mut Plan,
    step: StepIndex,
    item: u32,
    question: &Question,
) -> Result<bool, Fatal> {
    if !replay::QUESTIONS.applies(change.store)? {
        return Ok(false);
    }
    let (facts, rules) = (Facts::of(change), rules::tools(change.store, &change.head.org, &change.head.process)?);
    let mut shown = of_question(facts, &rules, step, item, question)?;
    if shown.actions.is_empty() && shown.rules.is_empty() {
        return Ok(false);
    }
    let mut earlier = question.earlier_actions();
    earlier.retain(|number| !shown.actions.contains(number));
    shown.text = text(facts, QUESTION_HEADING, &shown, &earlier, &BTreeSet::new())?;
    // The text is stored, so it must not have what may be a secret. Only the page shows those values.
    if replay::NO_TEXT_WITH_POSSIBLE_SECRETS.applies(change.store)?
        && masks_by_unconfirmed_definition(facts, &shown, question)?
    {
        shown.text = None;
    }
    store(change, plan, step, shown).map(|()| true)
}

fn masks_by_unconfirmed_definition(facts: Facts<'_>, shown: &Shown, question: &Question) -> Result<bool, Fatal> {
    let Some(tool) = question.unconfirmed_tool() else { return Ok(false) };
    let definition = Context::of(facts)?.definition(facts.journal, tool)?;
    for number in &shown.actions {
        let Action { row, call, .. } = Action::of(facts, *number)?;
        let rule =
            shown.rules.rule(&facts.process.steps[row.executed_in as StepIndex].id, tool).and_then(ToolRule::action);
        let arguments = Value::from(call.arguments);
        let secrets = |definition| secrets::pointers(rule, definition, &arguments);
        if call.tool == tool && secrets(definition.as_ref()) != secrets(None) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The calls that an answer can release, without the text.
pub(super) fn of_question(
    facts: Facts<'_>,
    rules: &ToolRules,
    step: StepIndex,
    item: u32,
    question: &Question,
) -> Result<Shown, Fatal> {
    let actions = match question {
        Question::UnknownCall { call, .. } | Question::FailedAction { call, .. } => {
            let calls = Calls::with_written(facts, position(step)?)?.or_past(facts.store(), *call)?;
            Vec::from_iter(calls.get(*call).and_then(|row| row.details.action))
        }
        Question::StoppedCall(_) | Question::MissingResult { .. } | Question::ImpossibleAction { .. } => {
            Vec::from_iter(question.stopped_action())
        }
        Question::CallsBeforeBlock {}
        | Question::ChangedTool { .. }
        | Question::PassedOverAction { .. }
        | Question::PassedOverCall { .. }
        | Question::ExpiredApproval { .. }
        | Question::Restored { .. } => Ledger::of(facts)?.unfinished(step)?,
    };
    let id = &facts.process.steps[step].id;
    let mut shown = ToolRules::default();
    for (tool, rule) in rules.steps.get(id).into_iter().flatten().filter(|(tool, _)| rules.writes(tool) != Some(false))
    {
        shown.steps.entry(id.clone()).or_default().insert(tool.clone(), rule.clone());
    }
    shown.receipts.extend(rules.receipts.get(id).map(|receipt| (id.clone(), receipt.clone())));
    Ok(Shown { item, actions, rules: shown, limits_tools: !rules.steps.is_empty(), text: None })
}

/// Records what a just given approval showed, if its work item had opened without a record. Its page showed the current rules.
pub(super) fn record_late(change: &mut Change, plan: &mut Plan, approval: StepIndex, item: u32) -> Result<bool, Fatal> {
    let rules = rules::tools(change.store, &change.head.org, &change.head.process)?;
    if rules.is_empty() || !replay::SHOWN_CALLS.applies(change.store)? {
        return Ok(false);
    }
    let shown = at_present(Facts::of(change), &rules, change.gates()?, &Plan::default(), approval, item);
    // Earlier views of the work item must keep their text.
    store(change, plan, approval, Shown { text: Some(String::new()), ..shown }).map(|()| true)
}

pub(super) fn store(change: &mut Change, plan: &mut Plan, step: StepIndex, mut shown: Shown) -> Result<(), Fatal> {
    // The offsets of a zone are larger than the rest of a run, and only the present rules need them.
    let rules = shown.rules.steps.values_mut().flatten().filter_map(|(_, rule)| rule.effect.action.as_mut());
    for calendar in rules.flat_map(|rule| rule.limits.values_mut()).filter_map(|limit| limit.calendar.as_mut()) {
        calendar.days.0.clear();
    }
    plan.shown.insert(shown.item, (position(step)?, change.next_place()?));
    change.emit(event(position(step)?, ToolEvent::Shown(shown)))
}

/// What the present rules would show, without the text.
pub(super) fn at_present(
    facts: Facts<'_>,
    rules: &ToolRules,
    gates: &Gates,
    plan: &Plan,
    approval: StepIndex,
    item: u32,
) -> Shown {
    let (process, later) = (facts.process, following(facts.process, [approval], None));
    let id = &process.steps[approval].id;
    let depends = |step: &String, approved: &Approved| {
        let mut needed = gates.get(step).into_iter().flatten().flat_map(Need::ids);
        approved.approvals.contains(id) || needed.any(|needed| needed == id)
    };
    let mut shown = ToolRules::default();
    for step in later.iter().map(|step| &process.steps[*step].id) {
        for (tool, rule) in rules.steps.get(step).into_iter().flatten() {
            if rule.action().is_some() || (depends(step, &rule.approved) && rules.writes(tool) != Some(false)) {
                shown.steps.entry(step.clone()).or_default().insert(tool.clone(), rule.clone());
            }
        }
        if let Some(receipt) = rules.receipts.get(step).filter(|receipt| depends(step, receipt)) {
            shown.receipts.insert(step.clone(), receipt.clone());
        }
    }
    let actions = plan.fixed_for(facts, |executed_in| later.contains(&executed_in));
    Shown { item, actions, rules: shown, limits_tools: !rules.steps.is_empty(), text: None }
}

/// A rule of `tools` or `receipts` that an approval shows. A receipt has no tool.
pub(super) struct BoundCall<'a> {
    pub(super) step: &'a str,
    pub(super) tool: Option<(&'a str, &'a ToolRule)>,
    pub(super) approved: &'a Approved,
}

impl BoundCall<'_> {
    /// Returns the bound values, omitting those that the run lacks.
    pub(super) fn values(&self, facts: Facts<'_>) -> Result<Object, Fatal> {
        let mut values = Object::new();
        for (name, path) in &self.approved.values {
            if let Some(value) = facts.value(path)? {
                values.set(name.as_str(), value);
            }
        }
        Ok(values)
    }
}

pub(super) fn bound_calls(rules: &ToolRules) -> impl Iterator<Item = BoundCall<'_>> {
    let tools = rules.steps.iter().flat_map(|(step, tools)| {
        let plain = tools.iter().filter(|(_, rule)| rule.action().is_none());
        plain.map(move |(tool, rule)| BoundCall { step, tool: Some((tool, rule)), approved: &rule.approved })
    });
    tools.chain(rules.receipts.iter().map(|(step, approved)| BoundCall { step, tool: None, approved }))
}

/// The tools whose calls can be proposed after this approval, and then pass their threshold.
pub(super) fn unseen_tools<'a>(process: &Process, rules: &'a ToolRules, approval: StepIndex) -> BTreeSet<&'a str> {
    let later = following(process, [approval], None);
    let is_later = |step: &String| process.step_index(step).is_some_and(|step| later.contains(&step));
    let with_threshold = rules.actions().filter(|bound| bound.action.has_threshold());
    with_threshold.filter(|bound| bound.action.proposed_in.iter().any(is_later)).map(|bound| bound.tool).collect()
}

/// Lists the actions for an item's text, or `None` if they do not fit. They could repeat `earlier`. Clients show bound values as run data.
fn text(
    facts: Facts<'_>,
    heading: &str,
    shown: &Shown,
    earlier: &[u32],
    unseen_tools: &BTreeSet<&str>,
) -> Result<Option<String>, Fatal> {
    let context = Context::of(facts)?;
    let mut text = String::new();
    for number in earlier.iter().chain(&shown.actions) {
        let Action { row, call, .. } = Action::of(facts, *number)?;
        let note = if earlier.contains(number) {
            " (earlier, and no longer proposed)"
        } else if EffectState::of(facts, &row)?.is_finished() {
            " (finished before, and not made again)"
        } else {
            ""
        };
        let rule = shown.rules.rule(&facts.process.steps[row.executed_in as StepIndex].id, &call.tool);
        let mut arguments = Value::from(call.arguments);
        let definition = context.definition(facts.journal, &call.tool)?;
        let secret = secrets::pointers(rule.and_then(ToolRule::action), definition.as_ref(), &arguments);
        secrets::mask(&mut arguments, &secret);
        let money = rule.and_then(|rule| rule.action()?.amount.as_ref()).map(|amount| money_note(amount, &arguments));
        _ = write!(text, "\n{ACTION} {number}: {} {arguments}{}{note}", call.tool, money.unwrap_or_default());
        if text.len() > TEXT_BYTES_MAX {
            return Ok(None);
        }
    }
    if shown.actions.is_empty() && shown.rules.actions().next().is_some() {
        _ = write!(text, "\n{NO_ACTION}");
    }
    for tool in unseen_tools {
        _ = write!(text, "\nLater calls of {tool} that pass its threshold are made without another approval.");
    }
    for bound in bound_calls(&shown.rules) {
        let values = Value::from(bound.values(facts)?);
        let line = match bound.tool {
            None => format!("\n{} {GETS_RECEIPT} {values}.", bound.step),
            Some((tool, rule)) => format!("\n{} {MAY_CALL} {tool}{}", bound.step, limits(rule, &values)),
        };
        if text.len() + line.len() > TEXT_BYTES_MAX {
            _ = write!(text, "\n{MORE_CALLS} The page of this work item shows them.");
            break;
        }
        text.push_str(&line);
    }
    Ok(Some(if text.is_empty() { text } else { format!("{heading}{}", escaped(&text)) }))
}

/// Formats a call's amounts as a note, such as ` (€4,800.00)`.
fn money_note(rule: &AmountRule, arguments: &Value) -> String {
    let text = |(currency, amount)| Money { currency, amount }.to_string();
    match rule.totals(&[arguments]) {
        Ok(totals) => format!(" ({})", totals.into_iter().map(text).collect::<Vec<_>>().join(" and ")),
        Err(doubt) => format!(" (the amount {doubt})"),
    }
}

/// Describes a rule's limits, such as ` once with {"amount":48}. The agent chooses note.`
fn limits(rule: &ToolRule, values: &Value) -> String {
    let count = match rule.calls {
        Some(1) => " once".to_owned(),
        Some(calls) => format!(" {calls} times"),
        None => " any number of times".to_owned(),
    };
    if !rule.names_arguments() {
        return format!("{count}. The agent chooses all arguments.");
    }
    let free = rule.free.iter().map(String::as_str).collect::<Vec<_>>().join(", ");
    let free = if free.is_empty() { free } else { format!(" The agent chooses {free}.") };
    format!("{count} with {values}.{free}")
}

/// Escapes all but Latin letters as JSON does, so that no character hides or reorders another. A table of Unicode could differ between replicas.
fn escaped(text: &str) -> String {
    let mut plain = String::new();
    for c in text.chars() {
        if matches!(c, '\n' | ' '..='~' | '\u{c0}'..='\u{17f}' | '€') {
            plain.push(c);
        } else {
            for unit in c.encode_utf16(&mut [0; 2]) {
                _ = write!(plain, "\\u{unit:04x}");
            }
        }
    }
    plain
}
