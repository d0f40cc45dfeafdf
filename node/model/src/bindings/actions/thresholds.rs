//! The numbers of tiers, `require` and limits, which owners change with a form.

use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::money::{by_currency, by_currency_json};
use quorate_proto::tools::{BoundAction, ToolRules};

use super::limit_sentences;
use super::sentences::{reason, requirement};
use super::unit::Unit;
use crate::view::instruction::in_utc;
use crate::view::shown::AnyFormat;

/// One number of a rule. Money has one for each currency.
pub struct Threshold {
    /// Names it in a form.
    pub key: String,
    /// The threshold as a sentence, such as “shop/refund needs Finance if the total Refund is above €100.00”.
    pub text: String,
    place: Place,
    /// The currency code, or empty for a plain number.
    currency: String,
    unit: Unit,
}

enum Place {
    /// `approval` is `None` for `require`.
    Check { executed_in: String, tool: String, approval: Option<String>, index: usize },
    /// All rules with a limit of this name share it.
    Limit(String),
}

pub fn thresholds(rules: &ToolRules, format: AnyFormat<'_>) -> Vec<Threshold> {
    let mut all = Vec::new();
    for bound in rules.actions() {
        for tier in bound.action.tiers() {
            all.extend(of_checks(bound, Some(&tier.approval), &tier.needed_if.0, format));
        }
        all.extend(of_checks(bound, None, &bound.action.require.0, format));
    }
    for (name, limit, rule) in rules.limits() {
        let Some(period) = limit_sentences::period(limit) else { continue };
        for (currency, at_most) in &limit.at_most {
            let key = format!("limits {name} {currency}").trim_end().to_owned();
            if all.iter().all(|known| known.key != key) {
                let amount = limit_sentences::amount(rule, limit, currency, *at_most, format);
                all.push(Threshold {
                    key,
                    text: format!("The limit “{name}” allows {amount} in {period}"),
                    place: Place::Limit(name.clone()),
                    currency: currency.clone(),
                    unit: Unit::of_limit(rule, limit, currency),
                });
            }
        }
    }
    all
}

fn of_checks(
    bound: BoundAction<'_>,
    approval: Option<&str>,
    checks: &[Check],
    format: AnyFormat<'_>,
) -> Vec<Threshold> {
    let BoundAction { executed_in, tool, action, .. } = bound;
    let titles = format.titles();
    let section = approval.map_or_else(|| "require".to_owned(), |approval| format!("approvals.{approval}"));
    let mut all = Vec::new();
    for (index, check) in checks.iter().enumerate().filter(|(_, it)| it.relation.needs_numbers() && it.path().is_none())
    {
        for (currency, part) in for_each_currency(check) {
            let consequence = match approval {
                Some(approval) => format!("needs {} if {}", titles.step(approval), reason(action, &part, format)),
                None => format!("is refused unless {}", requirement(action, &part, format)),
            };
            let key = format!("{executed_in} {section} {} {tool} {}", check.relation.name(), check.pointer);
            let is_money = check.compares_money();
            all.push(Threshold {
                key: if is_money { format!("{key} {currency}") } else { key },
                text: format!("{tool} in {} {consequence}", titles.step(executed_in)),
                place: Place::Check {
                    executed_in: executed_in.to_owned(),
                    tool: tool.to_owned(),
                    approval: approval.map(str::to_owned),
                    index,
                },
                unit: if is_money { Unit::Major(currency.clone()) } else { Unit::of_argument(action, &check.pointer) },
                currency,
            });
        }
    }
    all
}

fn for_each_currency(check: &Check) -> Vec<(String, Check)> {
    let Some(bounds) = by_currency(&check.operand) else { return vec![(String::new(), check.clone())] };
    let part = |(code, bound): (String, _)| {
        let operand = by_currency_json(&[(code.clone(), bound)].into()).into();
        (code, Check { operand, ..check.clone() })
    };
    bounds.into_iter().map(part).collect()
}

/// `chosen` is the key of a [`Threshold`]. An error says what to correct.
pub fn set_threshold(rules: &mut ToolRules, chosen: &str, typed: &str) -> Result<(), String> {
    const GONE: &str = "This threshold does not exist any more.";
    let found = thresholds(rules, &in_utc).into_iter().find(|threshold| threshold.key == chosen);
    let Threshold { place, currency, unit, .. } = found.ok_or(GONE)?;
    let amount = unit.read(typed)?;
    if amount.is_negative() && (!currency.is_empty() || matches!(place, Place::Limit(_))) {
        return Err(format!("“{typed}” is negative. Write 0 or more."));
    }
    match place {
        Place::Limit(name) => {
            let all = rules.steps.values_mut().flat_map(|tools| tools.values_mut());
            for limit in all.filter_map(|rule| rule.effect.action.as_mut()?.limits.get_mut(&name)) {
                limit.at_most.entry(currency.clone()).and_modify(|bound| *bound = amount);
            }
        }
        Place::Check { executed_in, tool, approval, index } => {
            let action =
                rules.steps.get_mut(&executed_in).and_then(|tools| tools.get_mut(&tool)?.effect.action.as_mut());
            let check = action.and_then(|action| check_at(action, approval.as_deref(), index)).ok_or(GONE)?;
            let number = Value::Number(amount.to_number());
            if let Value::Object(bounds) = &mut check.operand {
                bounds.set(currency.as_str(), number);
            } else {
                check.operand = number;
            }
        }
    }
    Ok(())
}

fn check_at<'a>(action: &'a mut ActionRule, approval: Option<&str>, index: usize) -> Option<&'a mut Check> {
    match approval {
        Some(approval) => action.tiers_mut().find(|tier| tier.approval == approval)?.needed_if.0.get_mut(index),
        None => action.require.0.get_mut(index),
    }
}
