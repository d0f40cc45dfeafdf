//! The order of the rules for actions. [`crate::bindings::tools::restrict`] compares what they share with other rules for tools.

use quorate_proto::actions::ActionRule;
use quorate_proto::checks::{Check, Checks};
use quorate_proto::condition::{Condition, Relation};
use quorate_proto::controls::{Controls, Gates, Need};
use quorate_proto::limits::{AllowedBy, Limit};
use quorate_proto::tools::{BoundAction, ToolRule, ToolRules};

use super::checks::with_constant;
use super::limits::Limits;
use crate::bindings::condition::PATHS_MAX;
use crate::bindings::order::Weaker;

/// What both rules allow. `None` if no rule says that. `show` stays as it is.
pub fn common(own: &ActionRule, limit: &ActionRule) -> Option<ActionRule> {
    let ActionRule { proposed_in, approval, approval_if, require, reads_if, show: _, receipt, limits, valid_for } =
        limit;
    // Without `approval_if` or `reads_if`, no call saves the approval.
    let unless_empty = |own: &Checks, limit: &Checks, covers| {
        let has_both = !own.0.is_empty() && !limit.0.is_empty();
        joined(own, limit, covers).filter(|_| has_both).unwrap_or_default()
    };
    let both = ActionRule {
        proposed_in: &own.proposed_in & proposed_in,
        approval: approval.clone(),
        approval_if: unless_empty(&own.approval_if, approval_if, |own, limit| implies(limit, own)),
        require: joined(&own.require, require, implies)?,
        reads_if: unless_empty(&own.reads_if, reads_if, implies),
        show: own.show.clone(),
        receipt: own.receipt && *receipt,
        limits: super::limits::common(&own.limits, limits)?,
        valid_for: own.valid_for.into_iter().chain(*valid_for).min(),
    };
    (own.approval == *approval && !both.proposed_in.is_empty()).then_some(both)
}

/// Adds each check of `limit` that no own one covers. `None` if a file could not have the result.
fn joined(own: &Checks, limit: &Checks, covers: Covers) -> Option<Checks> {
    let mut all = own.0.clone();
    for check in limit.0.iter().filter(|check| !own.0.iter().any(|own| covers(own, check))) {
        all.retain(|own| !covers(check, own));
        let collides = |own: &Check| own.relation == check.relation || own.from_text != check.from_text;
        if all.iter().any(|own| own.pointer == check.pointer && collides(own)) {
            return None;
        }
        all.push(check.clone());
    }
    // This sorts them as a file does.
    let written = Checks(all).to_json();
    Checks::from_json(&written).filter(|_| written.len() <= PATHS_MAX)
}

/// Whether the first check makes the second one needless.
type Covers = fn(&Check, &Check) -> bool;

/// Whether `other` holds whenever `one` does, and both can judge the same values.
fn implies(one: &Check, other: &Check) -> bool {
    let Some((bound, wider)) = with_constant(one).zip(with_constant(other)) else { return one == other };
    let is_lower = |relation| matches!(relation, Relation::Above | Relation::AtLeast);
    let are_alike = one.pointer == other.pointer
        && one.from_text == other.from_text
        && one.relation.needs_numbers()
        && other.relation.needs_numbers()
        && is_lower(one.relation) == is_lower(other.relation);
    let is_within = wider.holds(Some(&bound.value)) == Some(true)
        || (bound.value == wider.value && bound.holds(Some(&bound.value)) == Some(false));
    one == other || (are_alike && is_within)
}

/// Names what is weaker about the actions of `own`. `kept` has what both allow.
pub fn report(own: &ToolRules, limit: &ToolRules, kept: &ToolRules, weaker: &mut Weaker) {
    for BoundAction { made_in, tool, .. } in limit.actions() {
        let is_lost = own.rule(made_in, tool).and_then(ToolRule::action).is_none();
        weaker.report(is_lost, &format!("actions.{tool}: the rule for {made_in} is removed"));
    }
    for BoundAction { made_in, tool, rule, action } in own.actions() {
        let line = |text: &str| format!("actions.{tool}: {text}");
        let old = limit.rule(made_in, tool);
        let plain = ToolRule::default();
        let Some(old) = old.filter(|old| old.action().is_some()).or(limit.steps.is_empty().then_some(&plain)) else {
            weaker.report(true, &line(&format!("the rule for {made_in} is new")));
            continue;
        };
        let has_new_receipt = action.receipt && old.action().is_none_or(|old| !old.receipt);
        weaker.report_if_strict(has_new_receipt, &line("a new receipt vouches for its calls"));
        let is_counted = old.calls.is_none_or(|max| rule.calls.is_some_and(|calls| calls <= max));
        weaker.report(!is_counted, &line("a run can have more calls"));
        weaker.report(old.effect.required && !rule.effect.required, &line("a run can go on without this call"));
        weaker.report(rule.repeatable && !old.repeatable, &line("a repeat needs no person"));
        let is_same = rule.effect.success == old.effect.success && rule.effect.key_argument == old.effect.key_argument;
        weaker.report(!is_same, &line("success or key_argument changes which calls can be repeated"));
        weaker.report(old.effect.announce && !rule.effect.announce, &line("a restore can repeat its calls"));
        let Some(old) = old.action() else { continue };
        let limits = super::limits::common(&action.limits, &old.limits);
        let is_higher = limits.as_ref().map(without_people) != Some(without_people(&action.limits));
        weaker.report(is_higher, &line("a limit is removed, higher, or counts other values"));
        let has_other_people = action.limits.iter().any(|(name, new)| {
            new.allowed_by != Some(AllowedBy::Nobody)
                && old.limits.get(name).is_some_and(|old| old.allowed_by != new.allowed_by)
        });
        weaker.report(has_other_people, &line("other people may let a call go past a limit"));
        let is_longer = old.valid_for.is_some_and(|old| action.valid_for.is_none_or(|new| new > old));
        weaker.report(is_longer, &line("an approval is valid for longer"));
        let has_other_steps = action.proposed_in != old.proposed_in || action.approval != old.approval;
        weaker.report(has_other_steps, &line("other steps propose or approve its calls"));
        weaker.report(action.show != old.show, &line("approvers read other titles or amounts"));
        if !has_other_steps && limits.is_some() {
            let both = kept.rule(made_in, tool).and_then(ToolRule::action);
            let has_same_demands = both.is_some_and(|both| both.require == action.require);
            weaker.report(!has_same_demands, &line("calls that require has refused can pass"));
            let Some(both) = both else { continue };
            weaker.report(both.approval_if != action.approval_if, &line("more calls need no approval"));
            weaker.report(both.reads_if != action.reads_if, &line("more calls count as reading, and need no approval"));
        }
    }
}

fn without_people(limits: &Limits) -> Limits {
    limits.iter().map(|(name, limit)| (name.clone(), Limit { allowed_by: None, ..limit.clone() })).collect()
}

/// A rule that both sides do not share is dropped. Its step then gets a gate, so that no run reaches it without the approval.
pub fn keep_gates(gates: &mut Gates, kept: &ToolRules, sources: [&ToolRules; 2]) {
    let implied = |tools: &ToolRules| Controls { tools: tools.clone(), ..Controls::default() }.all_gates();
    let remaining = implied(kept);
    for (step, needs) in sources.into_iter().flat_map(implied) {
        for need in needs {
            let always = Need { condition: Condition::default(), ..need.clone() };
            let suffices = |other: &Need| {
                other.approval == need.approval && (other.condition.0.is_empty() || !need.condition.0.is_empty())
            };
            if !remaining.get(&step).is_some_and(|needs| needs.iter().any(suffices)) {
                let gate = gates.entry(step.clone()).or_default();
                gate.extend((!gate.contains(&always)).then_some(always));
            }
        }
    }
}
