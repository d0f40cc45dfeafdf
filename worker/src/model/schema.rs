//! The JSON Schema of a model's answer, from the step's output, evidence and routes.

use serde_json::{Map, Value, json};

/// The choice between a result and an escalation is below `result`, since providers want an object at the root.
pub fn answer(step: &Value) -> Value {
    let text = |description: &str| json!({ "type": "string", "minLength": 1, "description": description });
    let declared = step["output"].as_object().into_iter().flatten();
    let output =
        object(declared.map(|(name, declared)| (name.as_str(), field(declared), declared["optional"] != true)));
    let summary = text("What you did, found and left undone. At most 2000 characters.");
    let mut result = vec![("output", output, true), ("summary", summary, true)];

    let needs = |kind: &str| step["evidence"].as_array().is_some_and(|kinds| kinds.iter().any(|needed| needed == kind));
    let list = |items: Value| json!({ "type": "array", "minItems": 1, "items": items });
    if needs("file") {
        let file = object([("name", text("Such as report.md"), true), ("text", text("The whole content"), true)]);
        result.push(("files", list(file), true));
    }
    if needs("link") {
        result.push(("links", list(text("A URL or document number")), true));
    }
    if let Some(routes) = step["next"].as_array() {
        let targets: Vec<_> = routes.iter().map(|route| route.get("to").unwrap_or(route)).collect();
        result.push(("next", json!({ "type": "string", "enum": targets }), true));
        result.push(("reason", text("Why you chose this next step"), true));
    }
    let escalation = object([("escalate", text("Why you cannot finish, and what a person needs to know"), true)]);
    object([("result", json!({ "anyOf": [object(result), escalation] }), true)])
}

/// Takes the name and schema of each property, and whether it is required.
fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Value, bool)>) -> Value {
    let (mut properties, mut required) = (Map::new(), Vec::new());
    for (name, schema, is_required) in fields {
        properties.insert(name.to_owned(), schema);
        required.extend(is_required.then_some(name));
    }
    json!({ "type": "object", "properties": properties, "required": required, "additionalProperties": false })
}

/// A field is a type name, or an object with `type`.
fn field(declared: &Value) -> Value {
    let mut schema = match declared.get("type").unwrap_or(declared).as_str().unwrap_or_default() {
        name @ ("string" | "number" | "boolean") => json!({ "type": name }),
        "object" => json!({ "type": "object", "additionalProperties": true }),
        "date" => json!({ "type": "string", "format": "date" }),
        "datetime" => json!({ "type": "string", "format": "date-time" }),
        "person" => json!({ "type": "string", "description": "A person, usually by e-mail address" }),
        "list" => json!({ "type": "array", "items": field(&declared["items"]) }),
        _ => json!({}),
    };
    for (from, to) in [("description", "description"), ("one_of", "enum")] {
        if let Some(value) = declared.get(from) {
            schema[to] = value.clone();
        }
    }
    schema
}
