//! What two rules for one action both allow. `None` means that no rule says that, so a restore drops the rule.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::amount::Amount;
use quorate_proto::checks::{Check, Checks};
use quorate_proto::condition::Relation;
use quorate_proto::limits::AllowedBy;
use quorate_proto::money::{ByCurrency, by_currency, by_currency_json};
use quorate_proto::tiers::Tier;

use super::checks::with_constant;
use super::limits::{LIMITS_MAX, Limits, have_same_calendar};
use crate::bindings::condition::PATHS_MAX;

pub fn common(own: &ActionRule, limit: &ActionRule) -> Option<ActionRule> {
    let ActionRule {
        proposed_in,
        first_tier: _,
        further_tiers: _,
        same_approver: _,
        amount,
        ignore_case,
        require,
        reads_if,
        show: _,
        headline: _,
        correctable,
        receipt,
        limits,
        valid_for,
        final_errors,
        has_own_route,
    } = limit;
    if !have_same_amounts(own, limit) || !have_same_case(own, limit) {
        return None;
    }
    let mut tiers = common_tiers(own, limit)?;
    let needs_different_people = |rule: &ActionRule| !rule.further_tiers.is_empty() && !rule.same_approver;
    let mut both = ActionRule {
        proposed_in: &own.proposed_in & proposed_in,
        same_approver: tiers.len() > 1 && !needs_different_people(own) && !needs_different_people(limit),
        first_tier: tiers.remove(0),
        further_tiers: tiers,
        amount: amount.clone(),
        ignore_case: own
            .ignore_case
            .iter()
            .chain(ignore_case.iter().filter(|it| is_judged(limit, it)))
            .cloned()
            .collect(),
        require: joined(&own.require, require, implies)?,
        reads_if: joined_unless_empty(&own.reads_if, reads_if, implies),
        show: common_show(own, limit),
        headline: own.headline.clone(),
        correctable: &own.correctable & correctable,
        receipt: own.receipt && *receipt,
        limits: common_limits(&own.limits, limits)?,
        valid_for: own.valid_for.into_iter().chain(*valid_for).min(),
        final_errors: own.final_errors && *final_errors,
        has_own_route: own.has_own_route && *has_own_route,
    };
    // Otherwise the approver of a further tier could exempt calls that one of the rules counts.
    for rule in [own, limit].into_iter().filter(|rule| rule.further_tiers.len() < both.further_tiers.len()) {
        for (name, limit) in &mut both.limits {
            limit.unless_approved &= !rule.limits.contains_key(name);
        }
    }
    (!both.proposed_in.is_empty() && have_same_case(&both, limit)).then_some(both)
}

pub(super) fn has_tiers_of(rule: &ActionRule, other: &ActionRule) -> bool {
    other.tiers().all(|tier| rule.tier(&tier.approval).is_some())
}

/// One rule must have all approvals, since no process may have a route through those of both.
fn common_tiers(own: &ActionRule, limit: &ActionRule) -> Option<Vec<Tier>> {
    let larger = [own, limit].into_iter().find(|rule| has_tiers_of(rule, own) && has_tiers_of(rule, limit))?;
    let stricter = |tier: &Tier| {
        let Some((own, limit)) = own.tier(&tier.approval).zip(limit.tier(&tier.approval)) else { return tier.clone() };
        let needed_if = joined_unless_empty(&own.needed_if, &limit.needed_if, |own, limit| implies(limit, own));
        Tier { approval: tier.approval.clone(), needed_if }
    };
    Some(larger.tiers().map(stricter).collect())
}

fn is_judged(rule: &ActionRule, pointer: &str) -> bool {
    rule.checks().any(|check| check.pointer == pointer)
        || rule.limits.values().any(|limit| limit.sum.as_deref() == Some(pointer))
}

/// A call that contradicts one of these currencies in `show` cannot be judged.
fn judged_currencies(rule: &ActionRule) -> impl Iterator<Item = (&String, &Show)> {
    let is_fixed = |show: &Show| show.currency.as_ref().is_some_and(|currency| !currency.starts_with('/'));
    rule.show.iter().filter(move |(pointer, show)| is_fixed(show) && is_judged(rule, pointer))
}

pub(super) fn have_same_amounts(own: &ActionRule, limit: &ActionRule) -> bool {
    let agrees = |(pointer, show): (&String, &Show)| {
        own.amount_at(pointer).is_none_or(|own| Some(own.currency) == show.currency)
    };
    own.amount == limit.amount && judged_currencies(limit).all(agrees)
}

/// Combines the `show` sections of two rules. Titles and views stay as they are.
fn common_show(own: &ActionRule, limit: &ActionRule) -> BTreeMap<String, Show> {
    let mut all = own.show.clone();
    for (pointer, show) in judged_currencies(limit).filter(|(pointer, _)| own.amount_at(pointer).is_none()) {
        let title = all.remove(pointer).and_then(|own| own.title);
        all.insert(pointer.clone(), Show { title, ..show.clone() });
    }
    all
}

/// Whether both rules treat case alike in the conditions of `limit`. Ignoring case makes some conditions stricter, and others weaker.
pub(super) fn have_same_case(own: &ActionRule, limit: &ActionRule) -> bool {
    limit.checks().map(|check| &check.pointer).all(|pointer| {
        let can_adopt = !is_judged(own, pointer) && limit.ignore_case.contains(pointer);
        can_adopt || own.ignores_case(pointer) == limit.ignores_case(pointer)
    })
}

/// Joins two lists of checks, unless one is empty: without any check in a tier or in `reads_if`, no call saves the approval.
fn joined_unless_empty(own: &Checks, limit: &Checks, covers: ImpliesFn) -> Checks {
    joined(own, limit, covers).filter(|_| !own.0.is_empty() && !limit.0.is_empty()).unwrap_or_default()
}

/// Adds each check of `limit` that no own one covers. `None` if a file could not have the result.
fn joined(own: &Checks, limit: &Checks, covers: ImpliesFn) -> Option<Checks> {
    let mut all = own.0.clone();
    for check in limit.0.iter().filter(|check| !own.0.iter().any(|own| covers_each_currency(own, check, covers))) {
        all.retain(|own| !covers_each_currency(check, own, covers));
        if let Some(own) = all.iter_mut().find(|own| own.pointer == check.pointer && own.relation == check.relation) {
            own.operand = common_money(own, check, covers)?;
        } else if all.iter().any(|own| own.pointer == check.pointer && own.from_text != check.from_text) {
            return None;
        } else {
            all.push(check.clone());
        }
    }
    Some(Checks::sorted(all)).filter(|all| all == own || all.to_json().len() <= PATHS_MAX)
}

fn with_bound(check: &Check, bound: Amount) -> Check {
    Check { operand: Value::Number(bound.to_number()), ..check.clone() }
}

/// A currency that a check does not list never passes it, so a shorter list is stricter.
fn covers_each_currency(one: &Check, other: &Check, covers: ImpliesFn) -> bool {
    let Some((bounds, others)) = by_currency(&one.operand).zip(by_currency(&other.operand)) else {
        return covers(one, other);
    };
    bounds.iter().all(|(code, own)| {
        others.get(code).is_some_and(|bound| covers(&with_bound(one, *own), &with_bound(other, *bound)))
    })
}

/// The stricter bound of each currency that both checks list.
fn common_money(one: &Check, other: &Check, covers: ImpliesFn) -> Option<Value> {
    let others = by_currency(&other.operand)?;
    let stricter = |(code, own): (String, Amount)| {
        let bound = *others.get(&code)?;
        Some((code, if covers(&with_bound(one, own), &with_bound(other, bound)) { own } else { bound }))
    };
    let bounds: ByCurrency = by_currency(&one.operand)?.into_iter().filter_map(stricter).collect();
    (!bounds.is_empty()).then(|| by_currency_json(&bounds).into())
}

/// Whether the first check makes the second one needless.
type ImpliesFn = fn(&Check, &Check) -> bool;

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

pub(super) fn common_limits(own: &Limits, other: &Limits) -> Option<Limits> {
    let mut all = own.clone();
    for (name, limit) in other {
        let both = all.entry(name.clone()).or_insert_with(|| limit.clone());
        both.at_most.retain(|code, _| limit.at_most.contains_key(code));
        for (code, amount) in &mut both.at_most {
            *amount = (*amount).min(limit.at_most[code]);
        }
        // Other values or amounts would go to other counters.
        let counts_the_same = both.sum == limit.sum
            && both.from_text == limit.from_text
            && both.currency == limit.currency
            && have_same_calendar(both, limit)
            && both.for_each == limit.for_each
            && both.per.is_some() == limit.per.is_some();
        if !counts_the_same || both.at_most.is_empty() {
            return None;
        }
        both.per = both.per.max(limit.per);
        both.unless_approved &= limit.unless_approved;
        if both.allowed_by != limit.allowed_by {
            both.allowed_by = Some(AllowedBy::Nobody);
        }
    }
    Some(all).filter(|all| all.len() <= LIMITS_MAX)
}
