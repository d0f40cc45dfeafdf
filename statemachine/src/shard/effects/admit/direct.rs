//! What a run says about a call whose arguments its agent has chosen.

use std::collections::BTreeSet;

use agentprocess::json::Object;
use quorate_proto::RunId;
use quorate_proto::condition::at;
use quorate_proto::tools::{ToolCall, ToolRule, Try};

use super::Verdict;
use crate::replay;
use crate::shard::effects::calls::{CALLS_MAX, CallKind, CallRow, Calls};
use crate::shard::effects::candidate::{Candidate, DirectCall, ShownRule};
use crate::shard::effects::identity::{digest, digests};
use crate::shard::effects::new_call::NewCall;
use crate::shard::effects::objection::Objection;
use crate::shard::effects::repeats::RepeatDecision;

/// `None` if the run has nothing against it.
pub(super) fn verdict(candidate: &Candidate<'_>, direct: &DirectCall) -> Option<Verdict> {
    let (Candidate { new, rules, step_id, .. }, unlimited) = (candidate, ToolRule::default());
    let refuse = |objection| Some(Verdict::Refuse(objection));
    // Approved: other bindings must not turn the approved actions of a step into calls that its agent chooses.
    if direct.step_has_actions {
        return refuse(Objection::OnlyActions { step: step_id.clone() });
    }
    if direct.only_reads {
        return too_many(&new.calls, &unlimited, &new.row).map(Verdict::Refuse);
    }
    let is_open_to_others = rules.steps.is_empty() || rules.writes(&new.call.tool) == Some(false);
    if candidate.rule().is_none() && (rules.steps.contains_key(step_id) || !is_open_to_others) {
        return refuse(Objection::NoTool { step: step_id.clone(), tool: new.call.tool.clone() });
    }
    if let Some(approval) = &candidate.request.lacking_approval {
        return refuse(Objection::NotApproved { why: format!("The gate of the step needs the approval {approval}.") });
    }
    let values = match &direct.values {
        Ok(values) => values,
        Err(why) => return refuse(Objection::NotApproved { why: why.clone() }),
    };
    if let Some(verdict) = repeat(candidate, direct) {
        return Some(verdict);
    }
    let rule = candidate.rule().unwrap_or(&unlimited);
    let objection = too_many(&new.calls, rule, &new.row)
        .or_else(|| misplaced_key(rule, &new.call, direct.in_try).map(|advice| Objection::Malformed { advice }))
        .or_else(|| wrong_arguments(new.calls.run, rule, values, &new.call))
        .or_else(|| not_shown(new, &direct.shown));
    objection
        .map(Verdict::Refuse)
        .or_else(|| candidate.question_about(&candidate.earlier.effects, &[]).map(Verdict::Ask))
}

/// Once: the verdict about a call that equals an earlier one, or may do so.
fn repeat(candidate: &Candidate<'_>, direct: &DirectCall) -> Option<Verdict> {
    let has_way_out = candidate.place.level.has(replay::REFUSED_TWINS);
    let is_done = |call| candidate.new.calls.get(call).is_some_and(|old| old.state().is_done());
    let (call, relation) = match direct.repeat {
        RepeatDecision::Execute { .. } => return None,
        RepeatDecision::Repeat(call) if direct.in_try.is_some() => return Some(Verdict::Repeat(call)),
        RepeatDecision::Repeat(call) => (call, "An earlier try has made this call".to_owned()),
        RepeatDecision::Unreconciled(call) => (call, format!("It repeats call {call}")),
        // Asking for it again would change nothing.
        RepeatDecision::Ambiguous(call) if has_way_out && !is_done(call) => (
            call,
            format!("It differs from call {call} only in free arguments, so it may be a repeat. That call was made"),
        ),
        RepeatDecision::Ambiguous(call) => (
            call,
            format!(
                "It differs from call {call} only in free arguments, so it may be a repeat. If you mean a further call, ask for call \
                 {call} again first, with the same arguments. That call was made"
            ),
        ),
    };
    Some(Verdict::Refuse(Objection::Repeat { call, advice: format!("{relation}, and {}", direct.earlier_outcome) }))
}

/// As shown: the present rule allows the call, but an approval has shown another rule.
fn not_shown(NewCall { calls, row, call, .. }: &NewCall, shown: &[ShownRule]) -> Option<Objection> {
    let allows = |shown: &ShownRule| match &shown.rule {
        Some((rule, values)) => values.as_ref().is_ok_and(|values| {
            too_many(calls, rule, row).or_else(|| wrong_arguments(calls.run, rule, values, call)).is_none()
        }),
        None => !shown.limits_tools,
    };
    let ShownRule { approval, .. } =
        shown.iter().find(|shown| row.details.kind == CallKind::WithRule && !allows(shown))?;
    let why = format!("The approval {approval} has not shown this call, since the bindings were different then.");
    Some(Objection::NotApproved { why })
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

fn wrong_arguments(run: RunId, rule: &ToolRule, values: &Object, call: &ToolCall) -> Option<Objection> {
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
