//! Rewrites the input schema of a tool, so that agent frameworks can pass it on to their models.
//!
//! One schema that a framework cannot read costs its agent all tools. `make check NAME=frameworks` tries the real ones. Calls are
//! checked with the original schema, so a rewritten one may allow more.

use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};

/// Returns a schema that allows any value. It is not `{}`, which Python code can take for `false`.
fn any_value() -> Value {
    json!({ "description": "Any value." })
}

pub fn make_portable(root: &mut Map<String, Value>) {
    let original = Value::Object(root.clone());
    // Gemini refuses it.
    root.shift_remove("$schema");
    // google-genai drops the older keyword, and then fails on the references to it.
    let definitions = if root.contains_key("$defs") { None } else { root.shift_remove("definitions") };
    root.extend(definitions.map(|definitions| ("$defs".to_owned(), definitions)));
    rewrite(root);
    let rewritten = Value::Object(root.clone());
    relink(root, &original, &rewritten);
}

/// The part of a schema that a reference such as `#/$defs/Id` names.
fn target<'a>(root: &'a Value, reference: &str) -> Option<&'a Value> {
    root.pointer(&percent_decode_str(reference.strip_prefix('#')?).decode_utf8().ok()?)
}

/// Lets each reference follow its target, and removes it if that is gone.
fn relink(schema: &mut Map<String, Value>, original: &Value, rewritten: &Value) {
    if let Some(Value::String(reference)) = schema.get_mut("$ref")
        && target(original, reference).is_some()
    {
        match moved(reference, rewritten) {
            Some(new) => *reference = new,
            None => drop(schema.shift_remove("$ref")),
        }
    }
    for value in schema.values_mut() {
        let parts = if let Value::Array(parts) = value { parts.as_mut_slice() } else { std::slice::from_mut(value) };
        for part in parts.iter_mut().filter_map(Value::as_object_mut) {
            relink(part, original, rewritten);
        }
    }
}

/// For example, `#/definitions/Pair/items/0` becomes `#/$defs/Pair/items/anyOf/0`.
fn moved(reference: &str, rewritten: &Value) -> Option<String> {
    reference.split('/').skip(1).try_fold("#".to_owned(), |parent, name| {
        let renamed = if name == "definitions" { "$defs".to_owned() } else { format!("anyOf/{name}") };
        [name, &renamed].map(|name| format!("{parent}/{name}")).into_iter().find(|new| target(rewritten, new).is_some())
    })
}

/// google-genai fails on a boolean or a list in place of a schema. Pydantic AI closes an object without `additionalProperties`.
fn rewrite(schema: &mut Map<String, Value>) {
    let has_shape =
        ["properties", "$ref", "allOf", "anyOf", "oneOf"].iter().any(|keyword| schema.contains_key(*keyword));
    if schema.get("type").is_some_and(|kind| kind == "object") && !has_shape {
        schema.entry("additionalProperties").or_insert(true.into());
    }
    schema.retain(|keyword, value| !(matches!(keyword.as_str(), "additionalProperties" | "items") && *value == false));
    if let Some(tuple) = schema.get_mut("items").filter(|items| items.is_array()) {
        *tuple = json!({ "anyOf": tuple.take() });
    }
    for (keyword, value) in schema {
        let parts: Vec<&mut Value> = match (keyword.as_str(), value) {
            ("additionalProperties" | "items", part) => vec![part],
            ("allOf" | "anyOf" | "oneOf" | "prefixItems", Value::Array(parts)) => parts.iter_mut().collect(),
            ("properties" | "patternProperties" | "$defs" | "definitions", Value::Object(parts)) => {
                parts.values_mut().collect()
            }
            _ => continue,
        };
        for part in parts {
            match part {
                Value::Object(part) => rewrite(part),
                Value::Bool(true) => *part = any_value(),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                    *part = json!({ "description": "Leave it out." });
                }
            }
        }
    }
}
