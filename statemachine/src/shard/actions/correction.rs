//! Which arguments an approver may correct, and which values she may give them.

use agentprocess::json::{Number, Object, Value, canonical};
use quorate_proto::actions::ActionRule;
use quorate_proto::amount::Amount;
use quorate_proto::checks::places;
use quorate_proto::condition::{at, at_mut, for_people};

use super::secrets;

/// Pointers without `*`. Nobody corrects a value that she cannot see.
pub(super) fn pointers(rule: &ActionRule, definition: Option<&Object>, arguments: &Value) -> Vec<String> {
    let secrets = secrets::pointers(Some(rule), definition, arguments);
    let is_secret =
        |place: &String| secrets.iter().any(|secret| format!("{place}/").starts_with(&format!("{secret}/")));
    let is_plain =
        |place: &String| matches!(at(arguments, place), Some(Value::String(_) | Value::Number(_) | Value::Bool(_)));
    let all = rule.correctable.iter().flat_map(|pattern| places(arguments, pattern));
    all.filter(|place| is_plain(place) && !is_secret(place)).collect()
}

/// The arguments with the typed text at one of their [`pointers`]. Fails with a sentence for the person.
pub(super) fn corrected(
    rule: &ActionRule,
    definition: Option<&Object>,
    arguments: &Value,
    pointer: &str,
    typed: &str,
) -> Result<Value, String> {
    let mut corrected = arguments.clone();
    let value = at_mut(&mut corrected, pointer).ok_or("The action has no such argument.")?;
    *value = match value {
        Value::Number(_) => Value::Number(Number::parse(typed.trim()).ok_or("Enter a number, such as 40 or 39.5.")?),
        Value::Bool(_) => Value::Bool(typed.trim().parse().map_err(|_| "Enter true or false.")?),
        Value::String(_) | Value::Null | Value::Array(_) | Value::Object(_) => typed.into(),
    };
    if let Some(schema) = definition.and_then(|definition| schema_at(definition, pointer)) {
        check_schema(schema, value)?;
    }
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

fn is_whole(number: &str) -> bool {
    number.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_digit())
}

fn schema_at<'a>(definition: &'a Object, pointer: &str) -> Option<&'a Object> {
    let inner = |schema: &'a Value, part| at(schema, &format!("/properties/{part}")).or_else(|| at(schema, "/items"));
    pointer.split('/').skip(1).try_fold(definition.get("inputSchema")?, inner)?.as_object()
}

/// Finds the usual slips early. The tool stays the judge of its schema.
fn check_schema(schema: &Object, value: &Value) -> Result<(), String> {
    if let Some(choices) = schema.get("enum").and_then(Value::as_array)
        && choices.iter().all(|choice| canonical(choice) != canonical(value))
    {
        return Err(format!(
            "The tool takes one of {}.",
            choices.iter().map(for_people).collect::<Vec<_>>().join(", ")
        ));
    }
    if let Some(max) = schema.get("maxLength").and_then(Value::as_u64)
        && value.as_str().is_some_and(|text| text.chars().count() as u64 > max)
    {
        return Err(format!("The tool takes at most {max} characters."));
    }
    let Some(number) = value.as_number() else { return Ok(()) };
    if schema.get("type").and_then(Value::as_str) == Some("integer") && !is_whole(number.as_str()) {
        return Err("The tool takes a whole number.".to_owned());
    }
    let amount = |number: &Number| Amount::of_text(number.as_str());
    let bound = |name| schema.get(name).and_then(Value::as_number).filter(|bound| amount(bound).is_some());
    // A negative number is no amount, and so is less than each bound.
    if let Some(min) = bound("minimum").filter(|min| amount(number) < amount(min)) {
        return Err(format!("The tool takes at least {}.", min.as_str()));
    }
    if let Some(max) = bound("maximum").filter(|max| amount(number) > amount(max)) {
        return Err(format!("The tool takes at most {}.", max.as_str()));
    }
    Ok(())
}
