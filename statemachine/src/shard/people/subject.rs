//! The input that tells people which run this is.

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Process};

/// In characters. Longer texts are cut.
const LENGTH_MAX: usize = 120;

/// The name and value of the first input with a text: a `string` or a `person`. `None` if there is none.
pub fn subject(process: &Process, inputs: &Object) -> Option<(String, String)> {
    let texts =
        process.inputs.declared.iter().filter(|f| matches!(f.schema.kind, FieldType::String | FieldType::Person));
    texts.into_iter().find_map(|field| {
        let text = inputs.get(&field.name).and_then(Value::as_str)?.split_whitespace();
        let text = shorten(&text.collect::<Vec<_>>().join(" "), LENGTH_MAX);
        (!text.is_empty()).then(|| (field.name.clone(), text))
    })
}

/// At most this many characters of a text.
pub fn shorten(text: &str, length_max: usize) -> String {
    if text.chars().count() <= length_max {
        return text.to_owned();
    }
    text.chars().take(length_max.saturating_sub(1)).chain(['…']).collect()
}
