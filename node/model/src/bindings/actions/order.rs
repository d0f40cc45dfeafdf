//! The order of the rules for actions. [`crate::bindings::tools::restrict`] compares what they share with other rules for tools.

use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::condition::Condition;
use quorate_proto::controls::{Controls, Gates, Need};
use quorate_proto::limits::{AllowedBy, Limit};
use quorate_proto::showing::ValueKind;
use quorate_proto::tools::{BoundAction, ToolRule, ToolRules};

pub use super::common::common;
use super::common::{common_limits, has_tiers_of, have_same_amounts, have_same_case};
use super::limits::Limits;
use crate::bindings::order::Weakenings;

/// Names what is weaker about the actions of `own`. `kept` has what both allow.
pub fn report(own: &ToolRules, limit: &ToolRules, kept: &ToolRules, weaker: &mut Weakenings) {
    for BoundAction { executed_in, tool, .. } in limit.actions() {
        let is_lost = own.rule(executed_in, tool).and_then(ToolRule::action).is_none();
        weaker.report(is_lost, &format!("actions.{tool}: the rule for {executed_in} is removed"));
    }
    for BoundAction { executed_in, tool, rule, action } in own.actions() {
        let line = |text: &str| format!("actions.{tool}: {text}");
        let old = limit.rule(executed_in, tool);
        let plain = ToolRule::default();
        let Some(old) = old.filter(|old| old.action().is_some()).or(limit.steps.is_empty().then_some(&plain)) else {
            weaker.report(true, &line(&format!("the rule for {executed_in} is new")));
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
        if let Some(old) = old.action() {
            report_rule(tool, action, old, kept.rule(executed_in, tool).and_then(ToolRule::action), weaker);
        }
    }
}

fn report_rule(tool: &str, action: &ActionRule, old: &ActionRule, both: Option<&ActionRule>, weaker: &mut Weakenings) {
    let line = |text: &str| format!("actions.{tool}: {text}");
    let limits = common_limits(&action.limits, &old.limits);
    let is_higher = limits.as_ref().map(without_people) != Some(without_people(&action.limits));
    weaker.report(is_higher, &line("a limit is removed, higher, or counts other values"));
    let has_other_people = action.limits.iter().any(|(name, new)| {
        new.allowed_by != Some(AllowedBy::Nobody)
            && old.limits.get(name).is_some_and(|old| old.allowed_by != new.allowed_by)
    });
    weaker.report(has_other_people, &line("other people may let a call go past a limit"));
    let is_longer = old.valid_for.is_some_and(|old| action.valid_for.is_none_or(|new| new > old));
    weaker.report(is_longer, &line("an approval is valid for longer"));
    weaker.report(action.final_errors && !old.final_errors, &line("no person looks at a failed call"));
    weaker.report(action.has_own_route && !old.has_own_route, &line("calls of other tools go around its approval"));
    let has_other_steps = action.proposed_in != old.proposed_in || !has_tiers_of(action, old);
    weaker.report(has_other_steps, &line("other steps propose or approve its calls"));
    report_showing(tool, action, old, weaker);
    let has_other_amounts = !have_same_amounts(action, old);
    weaker.report(has_other_amounts, &line("the amount, its currency or its unit is read in another way"));
    let has_other_case = !have_same_case(action, old);
    weaker.report(has_other_case, &line("a condition treats the case of a text in another way"));
    if has_other_steps || has_other_amounts || has_other_case || limits.is_none() {
        return;
    }
    weaker.report(
        both.is_none_or(|both| both.require != action.require),
        &line("calls that require has refused can pass"),
    );
    let Some(both) = both else { return };
    for tier in action.tiers().filter(|tier| both.tier(&tier.approval) != Some(tier)) {
        let which = if action.further_tiers.is_empty() { String::new() } else { format!(" in {}", tier.approval) };
        weaker.report(true, &line(&format!("more calls need no approval{which}")));
    }
    weaker.report(both.same_approver != action.same_approver, &line("one person can give several approvals"));
    weaker.report(Some(&both.limits) != limits.as_ref(), &line("a further approval exempts calls from a limit"));
    weaker.report(both.reads_if != action.reads_if, &line("more calls count as reading, and need no approval"));
}

/// Each change of what approvers read could mislead them, in both directions.
fn report_showing(tool: &str, action: &ActionRule, old: &ActionRule, weaker: &mut Weakenings) {
    let line = |text: &str| format!("actions.{tool}: {text}");
    let mut has_other_titles = false;
    for pointer in action.show.keys().chain(old.show.keys().filter(|pointer| !action.show.contains_key(*pointer))) {
        let [new, old] = [action, old].map(|rule| rule.show.get(pointer).cloned().unwrap_or_default());
        let Show { title, currency, minor_units, kind, name } = new;
        has_other_titles |= title != old.title || currency != old.currency || minor_units != old.minor_units;
        let change = if kind == Some(ValueKind::Secret) {
            format!("approvers no longer see {pointer}")
        } else if old.kind == Some(ValueKind::Secret) {
            format!("{pointer} is no longer a secret")
        } else {
            format!("approvers see {pointer} in another way")
        };
        weaker.report(kind != old.kind, &line(&change));
        weaker.report(name != old.name, &line(&format!("approvers can read another name for {pointer}")));
    }
    weaker.report(has_other_titles, &line("approvers read other titles or amounts"));
    weaker.report(action.headline != old.headline, &line("approvers read another headline"));
    for pointer in action.correctable.difference(&old.correctable) {
        weaker.report(true, &line(&format!("an approver can change {pointer}")));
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
