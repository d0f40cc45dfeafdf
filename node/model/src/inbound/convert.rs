//! Gives a value of a delivery its declared type, if that leaves no doubt.

use agentprocess::json::{Number, Value};
use agentprocess::time::Timestamp;
use agentprocess::{FieldType, ValueSchema};
use quorate_statemachine::shard::run_keys::key_text;

use crate::input::with_own_zone;

/// A value that is in doubt stays as it is, so that the start refuses it.
pub(super) fn convert(value: &Value, schema: &ValueSchema) -> Value {
    match (value.as_array(), &schema.items) {
        (Some(elements), Some(items)) => {
            elements.iter().map(|element| convert(element, items)).collect::<Vec<_>>().into()
        }
        _ => convert_to(value, schema.kind),
    }
}

/// Converts a part of a business key, in a start and in an event alike. The number `4711.0` is `"4711"` for a `string`.
pub(super) fn convert_key(value: &Value, schema: &ValueSchema) -> Value {
    let shortest = key_text(value).ok().filter(|_| schema.kind == FieldType::String);
    shortest.map_or_else(|| convert(value, schema), Value::from)
}

pub(super) fn convert_to(value: &Value, kind: FieldType) -> Value {
    let converted = match (kind, value) {
        (FieldType::Number, Value::String(text)) => number(text).map(Value::from),
        (FieldType::Boolean, Value::String(text)) => text.parse::<bool>().ok().map(Value::from),
        (FieldType::String, Value::Number(_) | Value::Bool(_)) => Some(value.to_string().into()),
        (FieldType::Datetime, Value::Number(number)) => unix_time(number.as_str()).map(|time| time.to_string().into()),
        (FieldType::Datetime, Value::String(text)) => {
            unix_time(text).map(|time| time.to_string()).or_else(|| with_own_zone(text)).map(Value::from)
        }
        _ => None,
    };
    converted.unwrap_or_else(|| value.clone())
}

/// `1.250` is over a thousand in many countries, and `12E3` can be an article's code.
fn number(text: &str) -> Option<Number> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    let is_grouped = |(whole, rest): (&str, &str)| whole.len() <= 3 && whole != "0" && rest.len() == 3;
    let is_plain = digits.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    Number::parse(text).filter(|_| is_plain && !digits.split_once('.').is_some_and(is_grouped))
}

/// Seconds or milliseconds since 1970. From 2001 to 2286, their lengths tell them apart.
pub fn unix_time(text: &str) -> Option<Timestamp> {
    let number = text.parse::<i64>().ok().filter(|_| text.starts_with(|c| ('1'..='9').contains(&c)))?;
    match text.len() {
        10 => Some(Timestamp(number * 1000)),
        13 => Some(Timestamp(number)),
        _ => None,
    }
}
