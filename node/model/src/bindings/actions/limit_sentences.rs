//! Limits in sentences, and how much of them is used.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::limits::{AllowedBy, Limit, LimitUse};
use quorate_proto::tools::ToolRules;

use super::unit::Unit;
use crate::admin::ActionLimit;
use crate::sentence::{exactly, list, quantity};
use crate::view::shown::AnyFormat;

pub(super) fn amount(
    rule: &ActionRule,
    limit: &Limit,
    currency: &str,
    amount: Amount,
    format: AnyFormat<'_>,
) -> String {
    Unit::of_limit(rule, limit, currency).text(&Value::Number(amount.to_number()), format)
}

/// Describes a limit's period, such as “1 day” or “a calendar month (Europe/Berlin)”. `None` for `once_for`.
pub(super) fn period(limit: &Limit) -> Option<String> {
    let calendar = limit.calendar.as_ref().map(|it| format!("a calendar {} ({})", it.unit.name(), it.zone));
    calendar.or_else(|| limit.per.map(exactly))
}

/// Describes a limit, such as “All runs together have at most €2,000.00 in 1 day without approval. Above that, a person decides.”
pub fn sentence(rule: &ActionRule, limit: &Limit, format: AnyFormat<'_>) -> String {
    let title = |place: &String| {
        let shown = rule.show.get(place).and_then(|show| show.title.clone());
        shown.unwrap_or_else(|| place.rsplit(['/', '.']).next().unwrap_or_default().to_owned())
    };
    let values = list(&limit.for_each.iter().map(title).collect::<Vec<_>>());
    let (person, exception) = match &limit.allowed_by {
        None => ("a person".to_owned(), ""),
        Some(AllowedBy::Group(group)) => (format!("a member of {group}"), ""),
        Some(AllowedBy::Nobody) => ("a person".to_owned(), " Nobody may allow that call."),
    };
    let Some(period) = period(limit) else {
        return format!("A second call with the same {values} goes to {person}, in whichever run.{exception}");
    };
    let consequence = match (limit.waits, limit.is_hard()) {
        (true, _) => "a call waits".to_owned(),
        (false, true) => "a call is stopped".to_owned(),
        (false, false) => format!("{person} decides"),
    };
    let amounts: Vec<_> = limit.at_most.iter().map(|(code, max)| amount(rule, limit, code, *max, format)).collect();
    format!(
        "All runs together have at most {} in {period}{}{}. Above that, {consequence}.{exception}",
        list(&amounts),
        if limit.for_each.is_empty() { String::new() } else { format!(" for each {values}") },
        if limit.unless_approved { " without approval" } else { "" },
    )
}

/// `counted` has what each shard has counted.
pub fn usage(rules: &ToolRules, counted: &[LimitUse], format: AnyFormat<'_>) -> Vec<ActionLimit> {
    // Rules that share a limit can list different currencies.
    let mut by_name = BTreeMap::new();
    for (name, limit, rule) in rules.limits() {
        by_name.entry(name).or_insert_with(|| (limit.clone(), rule)).0.at_most.extend(limit.at_most.clone());
    }
    let mut items = Vec::new();
    for (&name, (limit, rule)) in &by_name {
        for (currency, at_most) in &limit.at_most {
            let own = || counted.iter().filter(|part| part.limit == *name && part.currency == *currency);
            let used = own().map(|part| part.highest).max().unwrap_or_default();
            let (counters, has_more) = (own().map(|part| part.counters).sum(), own().any(|part| part.has_more));
            let [shown, highest] = [used, *at_most].map(|value| amount(rule, limit, currency, value, format));
            let values = format!("{}{}", if has_more { "More than " } else { "" }, quantity(counters, "value"));
            let text = match (limit.per, limit.for_each.is_empty()) {
                (None, _) => format!("{values} used"),
                (Some(_), true) => format!("{shown} of {highest} used"),
                (Some(_), false) => format!("{values}; the highest has used {shown} of {highest}"),
            };
            items.push(ActionLimit {
                name: name.clone(),
                currency: Some(currency.clone()).filter(|code| !code.is_empty()),
                rule: sentence(rule, limit, format),
                at_most: at_most.to_number().as_str().to_owned(),
                used: used.to_number().as_str().to_owned(),
                counters,
                has_more,
                text,
            });
        }
    }
    items
}
