//! Rewrites the input schema of a tool, so that agent frameworks can pass it on to their models.
//!
//! One schema that a framework cannot read costs its agent all tools. `make check NAME=frameworks` tries the real ones. Calls are
//! checked with the original schema, so a rewritten one may allow more.

use serde_json::{Map, Value, json};

/// Returns a schema that allows any value. It is not `{}`, which Python code can take for `false`.
fn any_value() -> Value {
    json!({ "description": "Any value." })
}

pub fn make_portable(root: &mut Map<String, Value>) {
    // Gemini refuses it.
    root.shift_remove("$schema");
    // google-genai drops the older keyword, and then fails on the references to it.
    let definitions = if root.contains_key("$defs") { None } else { root.shift_remove("definitions") };
    let is_renamed = definitions.is_some();
    root.extend(definitions.map(|definitions| ("$defs".to_owned(), definitions)));
    rewrite(root, is_renamed);
}

/// google-genai fails on a boolean or a list in place of a schema. Pydantic AI closes an object without `additionalProperties`.
fn rewrite(schema: &mut Map<String, Value>, is_renamed: bool) {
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
            ("$ref", Value::String(target)) if is_renamed => {
                *target = target.replacen("#/definitions/", "#/$defs/", 1);
                continue;
            }
            ("additionalProperties" | "items", part) => vec![part],
            ("allOf" | "anyOf" | "oneOf" | "prefixItems", Value::Array(parts)) => parts.iter_mut().collect(),
            ("properties" | "patternProperties" | "$defs" | "definitions", Value::Object(parts)) => {
                parts.values_mut().collect()
            }
            _ => continue,
        };
        for part in parts {
            match part {
                Value::Object(part) => rewrite(part, is_renamed),
                Value::Bool(true) => *part = any_value(),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                    *part = json!({ "description": "Leave it out." });
                }
            }
        }
    }
}
