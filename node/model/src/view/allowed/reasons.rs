//! Why actions need an approval, with amounts as the rows show them.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use quorate_proto::amount::Amount;
use quorate_proto::money::Money;

use super::headline::quoted;
use crate::view::actions::Reason;
use crate::view::actions::amount_at;
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;
use crate::view::{Actions, money};

pub(super) fn text(reason: &Reason, actions: &Actions, format: AnyFormat<'_>) -> String {
    visible(&with_amounts(reason, actions, format).unwrap_or_else(|| with_titles(reason, actions)))
}

/// The reason of a threshold stays as it is, since it can quote an argument.
fn with_titles(reason: &Reason, actions: &Actions) -> String {
    let title = |word: &str| actions.definitions.get(word)?.title.as_deref().filter(|_| reason.pointer.is_none());
    reason.text.split(' ').map(|word| title(word).map_or_else(|| word.to_owned(), quoted)).collect::<Vec<_>>().join(" ")
}

/// Describes a reason that compares amounts with a limit. Returns `None` for other reasons.
fn with_amounts(reason: &Reason, actions: &Actions, format: AnyFormat<'_>) -> Option<String> {
    let (tool, pointer) = (reason.tool.as_deref()?, reason.pointer.as_deref()?);
    let relation = reason.relation.as_deref()?;
    if !matches!(relation, "above" | "at_least" | "below" | "at_most") {
        return None;
    }
    let of_tool: Vec<_> =
        actions.actions.iter().chain(&actions.executed).filter(|action| action.tool == tool).collect();
    let title = of_tool.first()?.title(pointer);
    let name = title.unwrap_or(pointer.trim_start_matches('/'));
    let relation = relation.replace('_', " ");
    let subject = match (reason.count.unwrap_or(0), title) {
        (1, Some(title)) => title.to_owned(),
        (1, None) => format!("The argument {name}"),
        _ => format!("The sum of {name}"),
    };
    let is_known = reason.is_known == Some(true);
    let sentence = |value: &Money, bound: &Money| {
        let [value, bound] = [value, bound].map(|it| money::text(it, format.locale()));
        is_known.then(|| format!("{subject} is {value}, which is {relation} {bound}."))
    };
    if let Some(value) = &reason.money.as_ref().and_then(Money::of_view) {
        let Some(bound) = &reason.bound.as_ref().and_then(Money::of_view) else {
            let shown = money::text(value, format.locale());
            return Some(format!("{subject} is {shown}, and the rule has no threshold in {}.", value.currency));
        };
        return sentence(value, bound);
    }
    // Below feature level 6, and for a plain sum of several currencies, a reason has only the tool's numbers.
    let rule = amount_at(of_tool.first()?, pointer).filter(|_| is_known)?;
    let mut codes = BTreeSet::new();
    for action in &of_tool {
        for money in rule.each(&[&action.arguments.clone().into()]) {
            codes.insert(money.ok()?.currency);
        }
    }
    if codes.len() > 1 {
        return Some(format!("The values of {name}, in several currencies, are {relation} the limit of the rule."));
    }
    let read = |value: Option<&Value>| rule.money(Amount::of(value?.as_number()?)?, codes.first()?).ok();
    sentence(&read(reason.value.json())?, &read(reason.limit.json())?)
}
