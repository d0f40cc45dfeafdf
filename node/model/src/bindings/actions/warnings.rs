//! Finds rules of actions that are valid, but judge something else than their author may think.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::condition::{Relation, split_path};
use quorate_proto::controls::Controls;
use quorate_proto::currency;
use quorate_proto::money::by_currency;
use quorate_proto::tools::{BoundAction, ToolRules};

use super::tiers::place_of_tier;
use super::unit::{Unit, only_currency};
use crate::bindings::reader::{Node, Reader};
use crate::sentence::list;

/// The smallest count that looks like money. A smaller number is hardly meant as an amount.
const DOUBTFUL_COUNT_MIN: u64 = 100;

impl Reader<'_> {
    /// Warns of doubtful values in a rule. `earlier` has the rules before this one.
    pub(super) fn warn_of_values(&mut self, node: &Node<'_>, rule: &ActionRule, earlier: &ToolRules) {
        self.warn_of_plain_numbers(node, rule);
        self.warn_of_unlisted_currencies(node, rule);
        self.warn_of_limits(&node.get("limits"), rule, earlier);
        self.warn_of_case(node, rule);
    }

    fn warn_of_unlisted_currencies(&mut self, node: &Node<'_>, rule: &ActionRule) {
        let mut lists = Vec::new();
        for tier in rule.tiers() {
            for bounds in tier.needed_if.0.iter().filter_map(|check| by_currency(&check.operand)) {
                lists.push((place_of_tier(node, &tier.approval), bounds, "needs this approval"));
            }
        }
        for (name, limit) in rule.limits.iter().filter(|(_, limit)| limit.sums_money()) {
            lists.push((node.get("limits").get(name), limit.at_most.clone(), "is stopped by this limit"));
        }
        for check in &rule.require.0 {
            lists.extend(by_currency(&check.operand).map(|bounds| (node.get("require"), bounds, "is refused")));
        }
        let named: BTreeSet<_> = lists.iter().flat_map(|(_, bounds, _)| bounds.keys().cloned()).collect();
        for (place, bounds, consequence) in lists {
            let missing: Vec<_> = named.iter().filter(|code| !bounds.contains_key(*code)).cloned().collect();
            if !missing.is_empty() {
                let codes = list(&missing);
                self.warn(&place, format!("has no amount for {codes}, so each such call {consequence}; add {codes}"));
            }
        }
    }

    fn warn_of_limits(&mut self, limits: &Node<'_>, rule: &ActionRule, earlier: &ToolRules) {
        for (name, limit) in &rule.limits {
            let node = limits.get(name);
            let is_named_count = name.contains("calls") || name.contains("count");
            let count = node.get("at_most").value.and_then(Value::as_u64).filter(|count| *count >= DOUBTFUL_COUNT_MIN);
            if let Some((count, amount)) =
                count.zip(rule.amount.as_ref()).filter(|_| limit.sum.is_none() && !is_named_count)
            {
                let code = amount.fixed_currency().unwrap_or("EUR");
                let message = format!(
                    "this allows {count} calls of any amount; for money, write {{ {code}: {count} }}. \
                     If you mean calls, name the limit {name}_calls"
                );
                self.warn(&node.get("at_most"), message);
            }
            let has_other_unit = earlier.limits().filter(|(other, ..)| *other == name).any(|(_, shared, other)| {
                limit
                    .at_most
                    .keys()
                    .any(|code| Unit::of_limit(rule, limit, code) != Unit::of_limit(other, shared, code))
            });
            if has_other_unit {
                let message = "another rule adds to this limit in another currency or unit; give both rules an amount, \
                    remove sum, and write at_most like { EUR: 2000 }";
                self.warn(&node, message.to_owned());
            }
        }
    }

    fn warn_of_case(&mut self, node: &Node<'_>, rule: &ActionRule) {
        let reasons = rule.tiers().flat_map(|tier| &tier.needed_if.0).filter(|it| it.relation != Relation::NotEquals);
        let refusals = rule.require.0.iter().filter(|check| check.relation == Relation::NotEquals);
        for check in reasons.chain(refusals).filter(|check| !rule.ignores_case(&check.pointer)) {
            if let Some(other) = in_another_case(check) {
                let pointer = &check.pointer;
                self.warn(
                    node,
                    format!("a call with {other} in {pointer} gets past its condition; add ignore_case: [{pointer}]"),
                );
            }
        }
        for pointer in rule.ignore_case.iter().filter(|pointer| rule.checks().all(|it| it.pointer != **pointer)) {
            self.warn(&node.get("ignore_case"), format!("no condition compares {pointer}; correct or remove it"));
        }
    }

    /// Warns of rules that trust a number in the run's data.
    pub(in crate::bindings) fn warn_of_run_data(&mut self, root: &Node<'_>, controls: &Controls) {
        for BoundAction { executed_in, tool, action, .. } in controls.tools.actions() {
            let code = action.amounts().find_map(|amount| only_currency(action, &amount));
            let needs = controls.gates.get(executed_in).into_iter().flatten();
            // A tier of the same approval judges the call, whatever the gate says.
            for need in needs.filter(|need| action.tier(&need.approval).is_none()) {
                let mut numbers = need.condition.0.iter().filter(|part| part.relation.needs_numbers());
                let Some(part) = numbers.find(|part| !is_bounded_by(action, &part.path)) else { continue };
                let bound =
                    format!("{}: {{ {}: {} }}", part.relation.name(), code.as_deref().unwrap_or("EUR"), part.value);
                let message = format!(
                    "this judges {}, and a call of {tool} can have a larger amount; to judge the call, give its rule \
                     an amount, and approvals: {{ {}: {{ {bound} }} }} beside its other approvals",
                    part.path, need.approval
                );
                self.warn(&root.get("gates").get(executed_in), message);
            }
            for message in action.checks().filter_map(|check| other_unit(action, check, controls)) {
                self.warn(&root.get("actions").get(tool), message);
            }
        }
    }
}

fn in_another_case(check: &Check) -> Option<Value> {
    let values = check.operand.as_array().unwrap_or(std::slice::from_ref(&check.operand));
    let spellings = values.iter().filter_map(Value::as_str).flat_map(|text| [text.to_lowercase(), text.to_uppercase()]);
    spellings.map(Value::from).find(|other| !values.contains(other))
}

/// Whether `require` keeps the sum of the calls within this value of the run.
fn is_bounded_by(rule: &ActionRule, path: &str) -> bool {
    rule.require.0.iter().any(|it| matches!(it.relation, Relation::AtMost | Relation::Below) && it.path() == Some(path))
}

/// A value of the run meets the tool's own number, so both must have one unit.
fn other_unit(rule: &ActionRule, check: &Check, controls: &Controls) -> Option<String> {
    let path = check.path()?;
    let amount = rule.amount_at(&check.pointer)?;
    let unit = controls.titles.units.get(split_path(path)?.1).filter(|unit| currency::is_iso(unit))?;
    let problem = match only_currency(rule, &amount) {
        Some(code) if code != *unit => format!("is in {code}; compare it with a field in that currency"),
        _ if amount.decimals_of(unit) != Some(0) => {
            "is in minor units; compare it with a field in minor units".to_owned()
        }
        Some(_) => return None,
        None => format!("can have any currency; add {}: {{ equals: {unit} }} to require", amount.currency),
    };
    Some(format!("{path} is in {unit}, but {} {problem}", check.pointer))
}
