//! Sentences about what has happened to calls: refusals and amendments. The agent gets other words from the same typed reason.

use agentprocess::json::{Object, Value};
use quorate_proto::amount::Amount;
use quorate_proto::condition::{Comparison, Relation, at_mut};
use quorate_proto::money::Money;
use quorate_proto::showing::{self, Part};
use quorate_statemachine::shard::actions::secrets::overlaps;

use super::builder::Builder;
use super::headline::{brief, in_sentence, quoted};
use super::{AllowedCall, Headline};
use crate::sentence::{list, quantity, title};
use crate::view::actions::{Action, AttributedAmendment, Objection, ObjectionKind, Reason, amount_at};
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;
use crate::view::{Actions, money};

/// Maximum number of wrong arguments that one sentence names.
const NAMED_MAX: usize = 5;
const REFUSED: &str = "A rule refused the call.";

/// Builds the headline of a journal's call, whose secrets are masked. `actions` has the rule and the definition of its tool.
pub fn headline_of(tool: &str, arguments: &Object, actions: &Actions, format: AnyFormat<'_>) -> Headline {
    Headline::of(&Builder::new(actions, format).action(&as_action(tool, arguments, actions)))
}

/// How the call would show this value at the pointer, such as “€40.00”.
pub fn value_text(
    tool: &str,
    arguments: &Object,
    pointer: &str,
    value: &Value,
    actions: &Actions,
    format: AnyFormat<'_>,
) -> String {
    let action = as_action(tool, &with_values(arguments, [(pointer, value)]), actions);
    let rows = Builder::new(actions, format).action(&action).arguments;
    let row = rows.into_iter().find(|row| row.pointer == pointer && row.raw.as_ref() == Some(value));
    visible(&row.map_or_else(|| value.to_string(), |row| row.value.replace('\n', "⏎")))
}

/// Describes a refused call: “The agent tried to refund €4,800.00. The limit is €500.00.” Older records have no objection.
pub fn refusal_text(
    tool: &str,
    arguments: &Object,
    objection: Option<&Objection>,
    actions: &Actions,
    format: AnyFormat<'_>,
) -> String {
    let action = Action { objection: objection.cloned(), ..as_action(tool, arguments, actions) };
    format!("The agent {}", attempt(&action, actions, format))
}

fn as_action(tool: &str, arguments: &Object, actions: &Actions) -> Action {
    let mut action = Action { tool: tool.to_owned(), arguments: arguments.clone(), ..Action::default() };
    let mut known = actions.actions.iter().chain(&actions.left_out).chain(&actions.refused);
    if let Some(known) = known.find(|known| known.tool == tool) {
        action.amount.clone_from(&known.amount);
        action.show.clone_from(&known.show);
        action.headline.clone_from(&known.headline);
        action.secrets.clone_from(&known.secrets);
    }
    action
}

pub(super) fn with_values<'a>(arguments: &Object, values: impl IntoIterator<Item = (&'a str, &'a Value)>) -> Object {
    let mut changed = Value::from(arguments.clone());
    for (pointer, value) in values {
        if let Some(place) = at_mut(&mut changed, pointer) {
            place.clone_from(value);
        }
    }
    changed.as_object().cloned().unwrap_or_default()
}

pub(super) fn attempts(actions: &Actions, format: AnyFormat<'_>) -> Vec<String> {
    let mut texts: Vec<_> = actions.refused.iter().map(|action| attempt(action, actions, format)).collect();
    texts.dedup();
    let sentence = |(index, text)| format!("The agent {} {text}", if index == 0 { "first" } else { "also" });
    texts.into_iter().enumerate().map(sentence).collect()
}

/// Describes a refused attempt, as the rest of a sentence that starts with “The agent”.
fn attempt(action: &Action, actions: &Actions, format: AnyFormat<'_>) -> String {
    let call = Builder::new(actions, format).action(action);
    let objection = action.objection.clone().unwrap_or_default();
    let why = match objection.kind {
        ObjectionKind::Require if !objection.checks.is_empty() => {
            let sentence = |(index, check)| requirement(check, index == 0, action, &call, format);
            let sentences = objection.checks.iter().enumerate().map(sentence);
            sentences.map(|text| text.unwrap_or_else(|| REFUSED.to_owned())).collect::<Vec<_>>().join(" ")
        }
        ObjectionKind::NoTool => "Its step does not have this tool.".to_owned(),
        ObjectionKind::OnlyActions => "Its step may execute only the actions that were proposed.".to_owned(),
        ObjectionKind::WrongArguments => wrong_arguments(&objection, action),
        ObjectionKind::TooMany => format!("The limit is {}.", quantity(objection.max.unwrap_or(0).into(), "call")),
        ObjectionKind::NotApproved => "It had no valid approval for that.".to_owned(),
        ObjectionKind::Repeat => "That could have been a duplicate of an earlier call.".to_owned(),
        ObjectionKind::Malformed => "The call was not valid.".to_owned(),
        ObjectionKind::TooLarge => "The call was too large, or one too many.".to_owned(),
        ObjectionKind::Require | ObjectionKind::Unknown => REFUSED.to_owned(),
    };
    let pointer = objection.checks.first().and_then(|check| check.pointer.as_deref());
    format!("tried {}. {why}", deed(action, &call, pointer))
}

/// Describes what a call attempts, such as “to refund €4,800.00”. It ends with the value that broke the rule.
fn deed(action: &Action, call: &AllowedCall, pointer: Option<&str>) -> String {
    let template = action.headline.as_deref().and_then(showing::parts).unwrap_or_default();
    let end =
        pointer.map_or(template.len().checked_sub(1), |it| template.iter().position(|own| *own == Part::Pointer(it)));
    if let (Some(end), Some(Part::Text(_))) = (end, template.first()) {
        return format!("to {}", in_sentence(&Headline::filled(call, &template[..=end]).to_string()));
    }
    match pointer {
        Some(pointer) if amount_at(action, pointer).is_some() && !call.title.contains(' ') => {
            format!("to {} {}", in_sentence(&call.title), call.brief(pointer))
        }
        Some(pointer) => {
            format!("{} with {} {}", quoted(&call.title), in_sentence(&label(action, pointer)), call.brief(pointer))
        }
        // The agent can ask for a tool of any name.
        None => format!("to call {}", quoted(&action.tool)),
    }
}

fn label(action: &Action, pointer: &str) -> String {
    let name = pointer.rsplit('/').find(|part| *part != "*").unwrap_or_default();
    visible(&action.title(pointer).map_or_else(|| title(name), str::to_owned))
}

/// `is_first`: whether the sentence before has named the argument and its value.
fn requirement(
    check: &Reason,
    is_first: bool,
    action: &Action,
    call: &AllowedCall,
    format: AnyFormat<'_>,
) -> Option<String> {
    let pointer = check.pointer.as_deref()?;
    let relation = Relation::ALL.into_iter().find(|relation| Some(relation.name()) == check.relation.as_deref())?;
    if action.secrets.iter().any(|secret| overlaps(pointer, secret)) {
        return None;
    }
    let limit = match (bound(check, action), check.limit.json(), &check.money) {
        (Some(bound), ..) => money::text(&bound, format.locale()),
        (None, Some(limit), _) if !limit.is_null() => brief(limit),
        (None, _, money) => return Some(format!("The rule allows no amount in {}.", money.as_ref()?.currency)),
    };
    if is_first && relation == Relation::AtMost {
        return Some(format!("The limit is {limit}."));
    }
    let comparison = Comparison { path: String::new(), relation, value: check.limit.get().into() };
    let found = if is_first { String::new() } else { format!(", and it was {}", call.brief(pointer)) };
    let name = in_sentence(&label(action, pointer));
    Some(format!("The rule requires that “{name}” {}{found}.", comparison.predicate_with(&limit)))
}

/// The limit as money, also if the rule has it as a number in the tool's unit.
fn bound(check: &Reason, action: &Action) -> Option<Money> {
    check.bound.as_ref().and_then(Money::of_view).or_else(|| {
        let rule = amount_at(action, check.pointer.as_deref()?)?;
        let totals = rule.totals(&[&action.arguments.clone().into()]).ok().filter(|totals| totals.len() == 1)?;
        rule.money(Amount::of(check.limit.json()?.as_number()?)?, totals.keys().next()?).ok()
    })
}

fn wrong_arguments(objection: &Objection, action: &Action) -> String {
    let wrong = objection.expected.iter().flat_map(Object::iter).map(|(name, expected)| {
        let is_secret = action.secrets.iter().any(|secret| overlaps(&format!("/{name}"), secret));
        match action.arguments.get(name).filter(|_| !is_secret) {
            Some(found) => format!("{} was {}, and must be {}.", quoted(name), brief(found), brief(expected)),
            None => format!("{} did not have the value in the run.", quoted(name)),
        }
    });
    let unknown =
        objection.unknown.iter().flatten().map(|name| format!("The argument {} is not allowed.", quoted(name)));
    wrong.chain(unknown).take(NAMED_MAX).collect::<Vec<_>>().join(" ")
}

/// The row of a corrected argument has both values.
pub(super) fn amendment(attributed: &AttributedAmendment, actions: &Actions, format: AnyFormat<'_>) -> String {
    let AttributedAmendment { by, amendment, .. } = attributed;
    let deed = if let Some(correction) = &amendment.correction {
        format!("corrected “{}”", label(&as_action(&correction.tool, &Object::new(), actions), &correction.pointer))
    } else {
        let numbers: Vec<_> = amendment.left_out.iter().map(u64::to_string).collect();
        format!("left out {} {}", if numbers.len() == 1 { "action" } else { "actions" }, list(&numbers))
    };
    let note = amendment.note.split_whitespace().collect::<Vec<_>>().join(" ");
    let note = if note.is_empty() { note } else { format!(" Note: “{note}”") };
    visible(&format!("{} {deed}.{note}", format.person(by)))
}
