//! Which arguments an approver may correct, and which values she may give them.

use agentprocess::json::{Number, Object, Value, canonical};
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::places;
use quorate_proto::condition::{at, at_mut};

use super::secrets;

/// Returns the correctable pointers, without `*` and without secrets: nobody corrects a value that she cannot see.
pub(super) fn pointers(rule: &ActionRule, definition: Option<&Object>, arguments: &Value) -> Vec<String> {
    let secrets = secrets::pointers(Some(rule), definition, arguments);
    let is_secret =
        |place: &String| secrets.iter().any(|secret| format!("{place}/").starts_with(&format!("{secret}/")));
    let is_plain =
        |place: &String| matches!(at(arguments, place), Some(Value::String(_) | Value::Number(_) | Value::Bool(_)));
    let all = rule.correctable.iter().flat_map(|pattern| places(arguments, pattern));
    all.filter(|place| is_plain(place) && !is_secret(place)).collect()
}

/// The arguments with the typed text at a pointer. The value keeps its type. Fails with a sentence for the person.
pub fn with_typed(arguments: &Value, pointer: &str, typed: &str) -> Result<Value, String> {
    let mut corrected = arguments.clone();
    let value = at_mut(&mut corrected, pointer).ok_or("The action has no such argument.")?;
    *value = match value {
        Value::Number(_) => Value::Number(Number::parse(typed.trim()).ok_or("Enter a number, such as 40 or 39.5.")?),
        Value::Bool(_) => Value::Bool(typed.trim().parse().map_err(|_| "Enter true or false.")?),
        Value::String(_) | Value::Null | Value::Array(_) | Value::Object(_) => typed.into(),
    };
    Ok(corrected)
}

/// Puts a typed value at one of the [`pointers`], if the rule can read the result. The node has checked it against the tool's schema.
pub(super) fn corrected(rule: &ActionRule, arguments: &Value, pointer: &str, typed: &str) -> Result<Value, String> {
    let corrected = with_typed(arguments, pointer, typed)?;
    for amount in rule.amounts() {
        let is_amount = amount.places(arguments).iter().any(|place| place == pointer);
        // A corrected currency can make the amount unreadable, too.
        if is_amount || amount.totals(&[arguments]).is_ok() {
            amount.totals(&[&corrected]).map_err(|doubt| format!("The amount {doubt}."))?;
        }
        if is_amount && amount.minor_units && !is_whole(typed.trim()) {
            return Err("The tool takes minor units, such as cents. Enter a whole number of them.".to_owned());
        }
    }
    if canonical(&corrected) == canonical(arguments) {
        return Err("The argument has this value already.".to_owned());
    }
    Ok(corrected)
}

pub(crate) fn is_whole(number: &str) -> bool {
    number.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit())
}
