//! Decides whether an agent may make a call that writes.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::{Object, Value};
use quorate_proto::condition::{at, split_path};
use quorate_proto::controls::Gates;
use quorate_proto::tools::{Approved, CallOutcome, CallResult, ToolCall, ToolRule, ToolRules, Try};

use super::calls::CallKind;
use super::conceal::{self, digest, digests};
use super::objection::Objection;
use super::repeats::{self, RepeatDecision};
use super::{CallRow, Calls, view};
use crate::replay;
use crate::shard::actions::{judge, plan, shown};
use crate::shard::run::change::Change;
use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::gates::Facts;
use crate::store::Fatal;

/// Maximum number of calls in all attempts of a step, including those that no longer count.
pub(crate) const CALLS_MAX: usize = 1000;

pub(crate) enum Permission {
    Make(Box<CallRow>),
    /// The agent gets the result of the call with this number.
    Repeat(u32),
    /// The call is not made now, but can become an action.
    Propose,
    Refused(Objection),
}

pub(crate) fn permission(
    change: &Change,
    rules: &ToolRules,
    calls: &Calls,
    call: &ToolCall,
    in_try: Option<Try>,
) -> Result<Permission, Fatal> {
    let step = calls.position as StepIndex;
    let (id, tool) = (&change.process().steps[step].id, &call.tool);
    if let Some(permission) = of_action_tool(change, rules, calls, call, in_try)? {
        return Ok(permission);
    }
    let rule = rules.rule(id, tool);
    let is_open_to_others = rules.steps.is_empty() || rules.writes(tool) == Some(false);
    if rule.is_none() && (rules.steps.contains_key(id) || !is_open_to_others) {
        return Ok(Permission::Refused(Objection::NoTool { step: id.clone(), tool: tool.clone() }));
    }
    let unlimited = ToolRule::default();
    let rule = rule.unwrap_or(&unlimited);
    let values = match approved_values(Facts::of(change), change.gates()?, id, &rule.approved)? {
        Ok(values) => values,
        Err(why) => return Ok(Permission::Refused(Objection::NotApproved { why })),
    };
    let row = CallRow::of_holder(change, step, rules, call, in_try)?;
    let is_single = rule.calls == Some(1);
    let mut plan = if calls.has_details {
        repeats::plan(calls, &row, in_try, is_single, &BTreeSet::new())
    } else {
        replay::level_4::plan_repeat(calls, &row, &change.head.steps[step])
    };
    let has_way_out = matches!(plan, RepeatDecision::Ambiguous(_)) && replay::REFUSED_TWINS.applies(change.store)?;
    if has_way_out && in_try.is_none() {
        plan = repeats::plan(calls, &row, in_try, is_single, &refused_in_claim(change, calls)?);
    }
    let earlier = match plan {
        RepeatDecision::Make { identity, effect } => {
            let row = CallRow { identity, effect, ..row };
            let reason = too_many(calls, rule, &row)
                .or_else(|| misplaced_key(rule, call, in_try).map(|advice| Objection::Malformed { advice }))
                .or_else(|| wrong_arguments(change, rule, &values, call));
            let reason = if reason.is_none() { not_shown(change, rule, calls, call, &row)? } else { reason };
            return Ok(reason.map_or_else(|| Permission::Make(Box::new(row)), Permission::Refused));
        }
        RepeatDecision::Repeat(number) if in_try.is_some() => return Ok(Permission::Repeat(number)),
        RepeatDecision::Repeat(number) | RepeatDecision::Unsettled(number) | RepeatDecision::Ambiguous(number) => {
            number
        }
    };
    let relation = match plan {
        RepeatDecision::Make { .. } | RepeatDecision::Repeat(_) => "An earlier try has made this call".to_owned(),
        RepeatDecision::Unsettled(_) => format!("It repeats call {earlier}"),
        // Asking for it again would change nothing.
        RepeatDecision::Ambiguous(_) if has_way_out && calls.get(earlier).is_some_and(|old| !old.state().is_done()) => {
            format!("It differs from call {earlier} only in free arguments, so it may be a repeat. That call was made")
        }
        RepeatDecision::Ambiguous(_) => format!(
            "It differs from call {earlier} only in free arguments, so it may be a repeat. If you mean a further call, ask for call \
             {earlier} again first, with the same arguments. That call was made"
        ),
    };
    let advice = format!("{relation}, and {}", what_became(change, calls, earlier)?);
    Ok(Permission::Refused(Objection::Repeat { call: earlier, advice }))
}

/// The digests of the calls that the present claim was refused. An agent without tries gets the result of a repeat in such a refusal.
fn refused_in_claim(change: &Change, calls: &Calls) -> Result<BTreeSet<String>, Fatal> {
    let mut digests = BTreeSet::new();
    for revision in (1..=change.head.revision).rev() {
        for event in change.journal.row(revision)?.events {
            if matches!(event, Event::Claimed { step, .. } if step == calls.position) {
                return Ok(digests);
            }
            if let Event::Tool { step, event } = event
                && let ToolEvent::Refused { call, .. } = *event
                && step == calls.position
            {
                digests.insert(conceal::identity((calls.run, step), &call, None));
            }
        }
    }
    Ok(digests)
}

/// Judges a call by the section `actions`. `None` if that leaves the call to the section `tools`.
fn of_action_tool(
    change: &Change,
    rules: &ToolRules,
    calls: &Calls,
    call: &ToolCall,
    in_try: Option<Try>,
) -> Result<Option<Permission>, Fatal> {
    let (step, facts) = (calls.position as StepIndex, Facts::of(change));
    let id = &change.process().steps[step].id;
    // Other bindings must not turn the approved actions of a step into calls that its agent chooses.
    if rules.makes_actions(id) || calls.action().is_some() || !plan::Plan::of(facts)?.queue(facts, step).is_empty() {
        return Ok(Some(Permission::Refused(Objection::OnlyActions { step: id.clone() })));
    }
    let proposal = rules.proposal(id, &call.tool);
    if proposal.is_none() && rules.steps.contains_key(id) {
        return Ok(None);
    }
    let mut bound = rules.actions().filter(|bound| bound.tool == call.tool);
    let Some(bound) = proposal.or_else(|| bound.next()) else { return Ok(None) };
    if !judge::only_reads(facts, bound.action, call)? {
        return Ok(proposal.map(|_| Permission::Propose));
    }
    let mut row = CallRow { is_repeatable: true, ..CallRow::of_holder(change, step, rules, call, in_try)? };
    row.details.kind = CallKind::Read;
    row.effect = calls.last_number() + 1;
    let reason = too_many(calls, &ToolRule::default(), &row);
    Ok(Some(reason.map_or_else(|| Permission::Make(Box::new(row)), Permission::Refused)))
}

/// Refuses a call that the present rule allows, but that an approval has not shown.
fn not_shown(
    change: &Change,
    rule: &ToolRule,
    calls: &Calls,
    call: &ToolCall,
    row: &CallRow,
) -> Result<Option<Objection>, Fatal> {
    if row.details.kind != CallKind::WithRule {
        return Ok(None);
    }
    let (facts, gates) = (Facts::of(change), change.gates()?);
    let id = &change.process().steps[calls.position as StepIndex].id;
    for (approval, shown) in shown::of_approvals(facts, gates, id, &rule.approved.approvals)? {
        let is_allowed = match shown.rules.rule(id, &call.tool).filter(|shown| shown.action().is_none()) {
            Some(shown) => approved_values(facts, gates, id, &shown.approved)?.is_ok_and(|values| {
                too_many(calls, shown, row).or_else(|| wrong_arguments(change, shown, &values, call)).is_none()
            }),
            None => !shown.limits_tools,
        };
        if !is_allowed {
            let why =
                format!("The approval {approval} has not shown this call, since the bindings were different then.");
            return Ok(Some(Objection::NotApproved { why }));
        }
    }
    Ok(None)
}

fn what_became(change: &Change, calls: &Calls, number: u32) -> Result<String, Fatal> {
    let recorded = calls.get(number).and_then(CallRow::recorded);
    // Revisions start at 1, and a backtest has none.
    if recorded == Some(0) {
        return Ok("it has ended.".to_owned());
    }
    let result = recorded.map(|revision| view::result(&change.journal, revision)).transpose()?.map(conceal::shortened);
    Ok(match result {
        Some(CallResult { outcome: CallOutcome::Done, text, .. }) => {
            format!("it succeeded. Continue with its result: {text}")
        }
        Some(CallResult { outcome: CallOutcome::Failed, text, .. }) => {
            format!("it failed. It may have had an effect, so only a person can allow a repeat. Its result was: {text}")
        }
        Some(_) | None => {
            "its outcome is unknown. An owner must say whether it happened. Escalate the step.".to_owned()
        }
    })
}

fn too_many(calls: &Calls, rule: &ToolRule, new: &CallRow) -> Option<Objection> {
    let tool = &new.tool;
    let counted = || calls.rows.iter().filter(|old| old.tool == *tool && old.counts()).chain([new]);
    // Calls that are safe to repeat count once for each idempotency key.
    let keys: BTreeSet<_> = counted().filter(|call| call.is_repeatable).map(CallRow::key_parts).collect();
    let count = keys.len() + counted().filter(|call| !call.is_repeatable).count();
    if let Some(max) = rule.calls.filter(|max| count > *max as usize) {
        return Some(Objection::TooMany { tool: tool.clone(), max });
    }
    let advice = || format!("The step has made {CALLS_MAX} calls that may write. Escalate it.");
    (calls.rows.len() >= CALLS_MAX).then(|| Objection::TooLarge { advice: advice() })
}

/// An agent of 0.3.0 would send no key. A key that a model has made up would turn each repeat into a different call.
pub(crate) fn misplaced_key(rule: &ToolRule, call: &ToolCall, in_try: Option<Try>) -> Option<String> {
    let pointer = rule.effect.key_argument.as_ref()?;
    if in_try.is_none() {
        return Some(
            "Its rule has a key_argument, which needs a worker of 0.4.0 or later. Escalate the step.".to_owned(),
        );
    }
    let mut arguments = call.arguments.clone();
    for (name, hash) in &call.hashed {
        arguments.set(name.as_str(), hash.as_str());
    }
    let is_given = at(&arguments.into(), pointer).is_some();
    is_given.then(|| format!("Leave out the argument {pointer}: it takes the idempotency key."))
}

fn wrong_arguments(change: &Change, rule: &ToolRule, values: &Object, call: &ToolCall) -> Option<Objection> {
    let run = change.head.run;
    let given = digests(run, call);
    let mut expected = Object::new();
    for (name, value) in values.iter().filter(|(name, value)| given.get(name) != Some(&digest(run, value))) {
        expected.set(name, value.clone());
    }
    let is_unnamed = |name: &&str| rule.names_arguments() && values.get(name).is_none() && !rule.free.contains(*name);
    let unknown: Vec<_> = given.into_keys().filter(is_unnamed).map(str::to_owned).collect();
    let is_approved = !rule.approved.approvals.is_empty();
    (!expected.is_empty() || !unknown.is_empty()).then_some(Objection::WrongArguments {
        expected,
        unknown,
        is_approved,
    })
}

/// The named values, if the gate of the step is open and each approval counts and has seen them. Otherwise, why not.
pub(super) fn approved_values(
    facts: Facts<'_>,
    gates: &Gates,
    step: &str,
    approved: &Approved,
) -> Result<Result<Object, String>, Fatal> {
    let closed = facts.lacking(gates.get(step).map_or(&[], Vec::as_slice))?;
    if let Some(approval) = closed.first() {
        return Ok(Err(format!("The gate of the step needs the approval {approval}.")));
    }
    let order = |id: &str| Some(facts.head.steps[facts.process.step_index(id)?].current?.order);
    for approval in &approved.approvals {
        if !facts.process.step_index(approval).map_or(Ok(false), |index| facts.counts(index))? {
            return Ok(Err(format!("This needs the approval {approval}, which is not given or no longer counts.")));
        }
    }
    let mut values = Object::new();
    for (name, path) in &approved.values {
        // A tool can take a missing amount for the whole one.
        let Some(value): Option<Value> = facts.value(path)? else {
            return Ok(Err(format!("The run has no value at {path}.")));
        };
        let produced = split_path(path).and_then(|(source, _)| order(source?));
        if let Some(approval) = approved.approvals.iter().find(|approval| order(approval) < produced) {
            return Ok(Err(format!("The value at {path} is newer than the approval {approval}.")));
        }
        values.set(name.as_str(), value);
    }
    Ok(Ok(values))
}
