//! The rules for actions in sentences, with amounts as ordinary money.

use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::condition::{Comparison, Relation, split_path};
use quorate_proto::money::by_currency;
use quorate_proto::tiers::Tier;
use quorate_proto::tools::{BoundAction, ToolRules};

use super::unit::{Unit, only_currency};
use super::{limit_sentences, showing};
use crate::bindings::tools::option_sentences;
use crate::sentence::{exactly, list};
use crate::view::money;
use crate::view::shown::AnyFormat;

/// Formats a check's constant, such as “€100.00 or JPY 15 000”.
fn constant(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    let Some(bounds) = by_currency(&check.operand) else {
        return Unit::of_argument(rule, &check.pointer).text(&check.operand, format);
    };
    let texts: Vec<_> = bounds.iter().map(|(code, bound)| money::format(*bound, code, format.locale())).collect();
    texts.join(" or ")
}

/// Describes a check, such as “the total Refund is above €100.00”. `summed` has the relations that judge a sum.
fn comparison(rule: &ActionRule, check: &Check, summed: &[Relation], format: AnyFormat<'_>) -> String {
    let Check { pointer, relation, operand, from_text: _ } = check;
    let name = showing::argument_name(rule, pointer);
    let titles = format.titles();
    let value = match check.path().and_then(split_path) {
        Some((None, field)) => format!("the run's {}", titles.field(field)),
        Some((Some(step), field)) => format!("the {} from {}", titles.field(field), titles.step(step)),
        None => constant(rule, check, format),
    };
    let predicate =
        Comparison { path: pointer.clone(), relation: *relation, value: operand.clone() }.predicate_with(&value);
    format!("{}{name} {predicate}", if summed.contains(relation) { "the total " } else { "" })
}

/// Why a call needs the approval, in texts that are short enough for the map.
pub fn short_reasons(rule: &ActionRule, tier: &Tier, format: AnyFormat<'_>) -> Vec<String> {
    tier.needed_if
        .0
        .iter()
        .map(|check| comparison(rule, check, &[], format))
        .chain(other_currency(rule, tier))
        .collect()
}

/// The reason that each comparison with money implies, unless all calls have a currency that it lists.
fn other_currency(rule: &ActionRule, tier: &Tier) -> Option<String> {
    let only = only_currency(rule, rule.amount.as_ref()?);
    let mut lists = tier.needed_if.0.iter().filter_map(|check| by_currency(&check.operand));
    lists
        .any(|bounds| only.as_ref().is_none_or(|code| !bounds.contains_key(code)))
        .then(|| "it has another currency".to_owned())
}

fn need(rule: &ActionRule, tier: &Tier, format: AnyFormat<'_>) -> String {
    let approval = format.titles().step(&tier.approval);
    match threshold(rule, tier, format) {
        Some(reasons) => format!("They need {approval} if {reasons}."),
        None => format!("They always need {approval}."),
    }
}

/// When calls need the approval, to follow “if”. `None` if they always do.
pub fn threshold(rule: &ActionRule, tier: &Tier, format: AnyFormat<'_>) -> Option<String> {
    let reasons = tier.needed_if.0.iter().map(|check| reason(rule, check, format)).chain(other_currency(rule, tier));
    tier.has_threshold().then(|| reasons.collect::<Vec<_>>().join(", or if "))
}

pub(super) fn reason(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    comparison(rule, check, &[Relation::Above, Relation::AtLeast], format)
}

pub fn requirement(rule: &ActionRule, check: &Check, format: AnyFormat<'_>) -> String {
    comparison(rule, check, &[Relation::AtMost, Relation::Below], format)
}

/// Names the arguments that an approver can correct. `None` if there are none.
pub fn correction(rule: &ActionRule) -> Option<String> {
    let names: Vec<_> = rule.correctable.iter().map(|it| format!("“{}”", showing::argument_name(rule, it))).collect();
    (!names.is_empty()).then(|| format!("The approver can correct {} in a call before approving it.", list(&names)))
}

/// One paragraph for each rule.
pub fn sentences(rules: &ToolRules, format: AnyFormat<'_>) -> Vec<String> {
    lists(rules, format).iter().map(|lines| lines.join(" ")).collect()
}

/// Describes each rule: a line about its steps, and then one for each tier, limit and option.
pub fn lists(rules: &ToolRules, format: AnyFormat<'_>) -> Vec<Vec<String>> {
    rules.actions().map(|bound| lines(bound, format)).collect()
}

fn lines(BoundAction { executed_in, tool, rule, action }: BoundAction<'_>, format: AnyFormat<'_>) -> Vec<String> {
    let ActionRule {
        proposed_in,
        first_tier: _,
        further_tiers,
        same_approver,
        amount: _,
        ignore_case,
        require,
        reads_if,
        show: _,
        headline: _,
        correctable: _,
        receipt,
        limits,
        valid_for,
        final_errors,
        has_own_route: _,
    } = action;
    let titles = format.titles();
    let proposers: Vec<_> = proposed_in.iter().map(|step| titles.step(step)).collect();
    let verb = if proposers.len() == 1 { "proposes" } else { "propose" };
    let steps = format!("{} {verb} calls of {tool}, and {} executes them.", list(&proposers), titles.step(executed_in));
    let needs = action.tiers().map(|tier| need(action, tier, format));
    let approvers = if *same_approver { "One person may give several of" } else { "Different people give" };
    let without_case: Vec<_> = ignore_case.iter().map(|pointer| pointer.trim_start_matches('/').to_owned()).collect();
    let demands: Vec<_> = require.0.iter().map(|check| requirement(action, check, format)).collect();
    let reads: Vec<_> = reads_if.0.iter().map(|check| comparison(action, check, &[], format)).collect();
    let parts = [
        (!further_tiers.is_empty()).then(|| format!("{approvers} these approvals.")),
        (!demands.is_empty()).then(|| format!("A call is refused unless {}.", list(&demands))),
        (!reads.is_empty()).then(|| format!("A call only reads if {}.", list(&reads))),
        (!without_case.is_empty()).then(|| format!("Case does not count in {}.", list(&without_case))),
        (!rule.effect.required).then(|| "A run can go on without a call.".to_owned()),
        valid_for
            .map(|span| format!("If a call has not begun after {}, the approvers are asked again.", exactly(span))),
        final_errors.then(|| "A failed call ends the run, without a person.".to_owned()),
        receipt.then(|| "The tool gets a receipt.".to_owned()),
    ];
    let limits = limits.values().map(|limit| limit_sentences::sentence(action, limit, format));
    let others = parts.into_iter().flatten().chain(limits).chain(option_sentences(rule, format));
    [steps].into_iter().chain(needs).chain(others).chain(showing::sentences(action, format)).collect()
}
