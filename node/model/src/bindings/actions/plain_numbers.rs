//! Finds amounts that a rule compares with plain numbers, and writes those comparisons as money.
//!
//! For example, `approval_if: { /amount: { above: 100 } }` lets 99 of any currency pass. It is only a warning, since stored bindings must
//! stay valid.

use std::collections::BTreeMap;

use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::checks::Check;
use quorate_proto::condition::Relation;
use quorate_proto::money::{AmountRule, by_currency_json};
use quorate_views::Fields;

use super::amount::missing_decimals;
use super::unit::only_currency;
use crate::bindings::reader::{Node, Reader};
use crate::bindings::write::flow;

impl Reader<'_> {
    pub(super) fn warn_of_plain_numbers(&mut self, node: &Node<'_>, rule: &ActionRule) {
        for amount in undeclared_amounts(rule).into_values() {
            let only = only_currency(rule, &amount);
            let code = only.as_deref().unwrap_or("EUR");
            let pointer = &amount.at;
            if amount.decimals_of(code).is_none() {
                self.warn(
                    node,
                    format!(
                        "the web UI cannot show {pointer} as money until amount declares it: {}",
                        missing_decimals(code)
                    ),
                );
                continue;
            }
            let is_summed = rule.limits.values().any(|limit| limit.sum.as_ref() == Some(pointer));
            let problem = if only.is_none() && mixes_currencies(rule, &amount) {
                "meets the same number in each currency"
            } else if amount.minor_units && (is_summed || rule.checks().any(|check| is_plain_bound(check, pointer))) {
                "meets numbers in minor units, such as cents"
            } else {
                continue;
            };
            let repair = if rule.amount.is_some() {
                "only the amount of the rule can be compared with money".to_owned()
            } else {
                format!(
                    "keep only titles in show, and write it as money: {}",
                    spelling(rule, &as_money(rule, &amount, code))
                )
            };
            self.warn(node, format!("{pointer} {problem}; {repair}"));
        }
    }
}

/// Returns the arguments to which `show` or a limit gives a currency, by pointer.
fn undeclared_amounts(rule: &ActionRule) -> BTreeMap<String, AmountRule> {
    let summed = rule.limits.values().filter_map(|limit| {
        Some(AmountRule { at: limit.sum.clone()?, currency: limit.currency.clone()?, ..AmountRule::default() })
    });
    let shown = rule.show.iter().filter_map(|(pointer, show)| show.amount(pointer));
    summed.chain(shown).map(|amount| (amount.at.clone(), amount)).collect()
}

/// Whether the check compares the argument with a plain number other than zero. Zero is the same in each currency and unit.
fn is_plain_bound(check: &Check, pointer: &str) -> bool {
    bound(check, pointer).is_some_and(|bound| bound != Amount::default())
}

fn bound(check: &Check, pointer: &str) -> Option<Amount> {
    Amount::of(check.operand.as_number().filter(|_| check.pointer == pointer && check.relation.needs_numbers())?)
}

fn mixes_currencies(rule: &ActionRule, amount: &AmountRule) -> bool {
    let has_bound = |checks: &[Check]| checks.iter().any(|check| is_plain_bound(check, &amount.at));
    let catches_others =
        |it: &Check| it.pointer == amount.currency && it.relation == Relation::NotEquals && it.path().is_none();
    has_bound(&rule.require.0)
        || rule.tiers().any(|tier| has_bound(&tier.needed_if.0) && !tier.needed_if.0.iter().any(catches_others))
}

/// Returns the rule with a declared amount. Numbers without a currency get `code`.
fn as_money(rule: &ActionRule, amount: &AmountRule, code: &str) -> ActionRule {
    let major = |code: &str, number| amount.money(number, code).ok().map(|money| (money.currency, money.amount));
    let mut new = rule.clone();
    let mut from_text = false;
    let tiers = [&mut new.first_tier].into_iter().chain(&mut new.further_tiers);
    for check in tiers.flat_map(|tier| &mut tier.needed_if.0).chain(&mut new.require.0) {
        if let Some(money) = bound(check, &amount.at).and_then(|number| major(code, number)) {
            check.operand = by_currency_json(&[money].into()).into();
            from_text |= std::mem::take(&mut check.from_text);
        }
    }
    for limit in new.limits.values_mut().filter(|limit| limit.sum.as_ref() == Some(&amount.at)) {
        let bounds =
            limit.at_most.iter().filter_map(|(own, number)| major(if own.is_empty() { code } else { own }, *number));
        limit.at_most = bounds.collect();
        limit.sum = None;
        limit.currency = None;
        from_text |= std::mem::take(&mut limit.from_text);
    }
    ActionRule { amount: Some(AmountRule { from_text, ..amount.clone() }), ..new }
}

/// The fields of `new` that differ, as YAML in one line.
fn spelling(old: &ActionRule, new: &ActionRule) -> String {
    let [old, new] = [old, new].map(|rule| rule.view().into_object());
    let changed = new.iter().filter(|(name, value)| old.get(name) != Some(value));
    changed.map(|(name, value)| format!("{name}: {}", flow(value))).collect::<Vec<_>>().join(", ")
}
