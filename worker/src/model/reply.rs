//! Reads what a model has said.

use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use crate::answer::{Failure, StepResult, parse_object};

const AMBIGUOUS: &str = "the answer is ambiguous: it has a result and `escalate`. Send only one of them";
/// Maximum number of code fences that are searched in a reply.
const FENCES_MAX: usize = 100;

/// The text of a message, without its reasoning. Mistral sends a list of parts.
pub fn text(message: &Value) -> String {
    let Some(parts) = message["content"].as_array() else {
        return message["content"].as_str().unwrap_or_default().to_owned();
    };
    parts.iter().filter(|part| part["type"] == "text").filter_map(|part| part["text"].as_str()).collect()
}

/// The message as the next request repeats it. Unknown fields stay, since providers sign their reasoning.
pub fn for_history(message: &Value) -> Value {
    let mut fields = message.as_object().cloned().unwrap_or_default();
    // Servers refuse some of the empty fields that they send themselves.
    fields.retain(|name, value| name == "content" || !(value.is_null() || value.as_array().is_some_and(Vec::is_empty)));
    fields.insert("role".into(), "assistant".into());
    if let Some(calls) = fields.get_mut("tool_calls").and_then(Value::as_array_mut) {
        // They also parse the arguments of earlier calls, and would refuse all later requests.
        for arguments in calls.iter_mut().filter_map(|call| call.pointer_mut("/function/arguments")) {
            if arguments.as_str().is_some_and(|text| serde_json::from_str::<Map<_, _>>(text).is_err()) {
                *arguments = "{}".into();
            }
        }
    } else if text(message).trim().is_empty() {
        fields.insert("content".into(), "(no answer)".into());
    }
    fields.into()
}

/// Finds the object among the reasoning, the sentences and the code fence that models put around it.
pub fn object(text: &str) -> Result<Map<String, Value>, Failure> {
    let text = text.trim();
    // Some chat templates open the reasoning in the prompt, so that the answer has only the closing tag.
    let reasoning = text.split_once("</think>").filter(|_| !text.starts_with(['{', '`']));
    let text = reasoning.map_or(text, |(_, answer)| answer.trim());
    if text.starts_with('{') {
        return parse_object(text);
    }
    // Of two objects, either could be a draft or a quotation.
    parse_object(if let [only] = fenced_objects(text)[..] { only } else { text })
}

/// Parses instead of splitting, since a string of the object can contain a fence.
fn fenced_objects(mut text: &str) -> Vec<&str> {
    let mut objects = Vec::new();
    for _ in 0..FENCES_MAX {
        let Some((_, rest)) = text.split_once("```") else { break };
        text = rest.trim_start_matches(char::is_alphanumeric).trim_start();
        let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
        if text.starts_with('{')
            && matches!(values.next(), Some(Ok(_)))
            && let (object, rest) = text.split_at(values.byte_offset())
            && let Some(rest) = rest.trim_start().strip_prefix("```")
        {
            objects.push(object);
            text = rest;
        }
    }
    objects
}

pub fn answer(mut fields: Map<String, Value>) -> Result<StepResult, Failure> {
    if let Some(mut result) = fields.get("result").and_then(Value::as_object).cloned() {
        if let Some(beside) = fields.shift_remove("escalate").filter(|note| !is_blank(note)) {
            result.insert("escalate".into(), beside);
        }
        fields = result;
    }
    // Only a script can ask for a pause.
    fields.shift_remove("retry");
    let has = |name: &str| fields.get(name).is_some_and(|value| !is_blank(value));
    let has_result = has("output") || (has("summary") && fields.get("output").is_some_and(Value::is_object));
    if !has("escalate") {
        fields.shift_remove("escalate");
    } else if has_result {
        return Err(Failure::retry(AMBIGUOUS));
    }
    StepResult::from_json(fields)
}

fn is_blank(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.trim().is_empty(),
        Value::Object(fields) => fields.values().all(Value::is_null),
        Value::Bool(true) | Value::Number(_) | Value::Array(_) => false,
    }
}
