//! The JSON Schema of a model's answer, from the step's output, evidence and routes.
//!
//! A model writes the properties in the order of the schema, and cannot go back. So the output keeps the order of its author,
//! and the reason comes before the route.

use agentprocess::json::{self, Object, Value};
use quorate_views::claim::ClaimedStep;
use quorate_views::work_item::Route;

/// Maximum nesting depth of a schema. It is deeper than the declaration of a step can be.
const DEPTH_MAX: usize = 200;

pub struct Schemas {
    pub loose: Object,
    /// The schema for servers that enforce only closed objects whose properties are all required. `None` if the output is free-form.
    pub strict: Option<Object>,
}

impl Schemas {
    /// `step` is the JSON of a claim's step.
    pub fn new(step: &str) -> Self {
        let step = json::parse(step.as_bytes(), DEPTH_MAX).unwrap_or(Value::Null);
        let loose = answer(&step);
        Self { strict: strict(&loose), loose }
    }
}

/// The choice between a result and an escalation is below `result`, since providers want an object at the root.
fn answer(step: &Value) -> Object {
    let text = |description: &str| {
        let mut text = of_type("string");
        text.set("minLength", 1u64).set("description", description);
        text
    };
    let list = |items: Object| {
        let mut list = of_type("array");
        list.set("minItems", 1u64).set("items", items);
        list
    };
    let declared = get(step, ClaimedStep::OUTPUT).and_then(Value::as_object).into_iter().flat_map(Object::iter);
    let is_required = |declared| get(declared, "optional").and_then(Value::as_bool) != Some(true);
    let output = object(declared.map(|(name, declared)| (name, field(declared), is_required(declared))));
    let summary = text("What you did, found and left undone. At most 2000 characters.");
    let mut result = vec![("output", output, true), ("summary", summary, true)];

    let evidence = get(step, ClaimedStep::EVIDENCE).and_then(Value::as_array).unwrap_or_default();
    let needs = |kind: &str| evidence.iter().any(|needed| needed.as_str() == Some(kind));
    if needs("file") {
        let file = object([("name", text("Such as report.md"), true), ("text", text("The whole content"), true)]);
        result.push(("files", list(file), true));
    }
    if needs("link") {
        result.push(("links", list(text("A URL or document number")), true));
    }
    if let Some(routes) = get(step, ClaimedStep::NEXT).and_then(Value::as_array) {
        let mut targets = Vec::new();
        for target in routes.iter().map(|route| get(route, Route::TO).unwrap_or(route)) {
            if !targets.contains(target) {
                targets.push(target.clone());
            }
        }
        let mut next = of_type("string");
        next.set("enum", targets);
        result.push(("reason", text("Which route fits, and why"), true));
        result.push(("next", next, true));
    }
    let escalation = object([("escalate", text("Why you cannot finish, and what a person needs to know"), true)]);
    object([("result", any_of(vec![object(result).into(), escalation.into()]), true)])
}

/// Takes the name and schema of each property, and whether it is required.
fn object<'a>(fields: impl IntoIterator<Item = (&'a str, Object, bool)>) -> Object {
    let (mut properties, mut required) = (Object::new(), Vec::new());
    for (name, schema, is_required) in fields {
        properties.set(name, schema);
        required.extend(is_required.then(|| Value::from(name)));
    }
    let mut object = of_type("object");
    object.set("properties", properties).set("required", required).set("additionalProperties", false);
    object
}

/// A field is a type name, or an object with `type`.
fn field(declared: &Value) -> Object {
    let mut schema = Object::new();
    match get(declared, "type").unwrap_or(declared).as_str().unwrap_or_default() {
        name @ ("string" | "number" | "boolean") => schema.set("type", name),
        "object" => schema.set("type", "object").set("additionalProperties", true),
        "date" => schema.set("type", "string").set("format", "date"),
        "datetime" => schema.set("type", "string").set("format", "date-time"),
        "person" => schema.set("type", "string").set("description", "A person, usually by e-mail address"),
        "list" => schema.set("type", "array").set("items", get(declared, "items").map_or_default(field)),
        _ => &mut schema,
    };
    for (from, to) in [("description", "description"), ("one_of", "enum")] {
        if let Some(value) = get(declared, from) {
            schema.set(to, value.clone());
        }
    }
    schema
}

/// An optional property becomes one that can be `null`, which an answer may have for an absent value.
fn strict(loose: &Object) -> Option<Object> {
    if let Some(choices) = loose.get("anyOf").and_then(Value::as_array) {
        let choices = choices.iter().map(|choice| strict(choice.as_object()?).map(Value::from));
        return choices.collect::<Option<_>>().map(any_of);
    }
    let mut schema = loose.clone();
    schema.remove("minLength");
    match loose.get("type")?.as_str()? {
        "array" => {
            schema.set("items", strict(loose.get("items")?.as_object()?)?);
        }
        "object" => {
            let required = loose.get("required")?.as_array()?;
            let mut fields = Vec::new();
            for (name, property) in loose.get("properties")?.as_object()?.iter() {
                let mut property = strict(property.as_object()?)?;
                if !required.contains(&name.into()) {
                    property = any_of(vec![property.into(), of_type("null").into()]);
                }
                fields.push((name, property, true));
            }
            schema = object(fields);
        }
        _ => (),
    }
    Some(schema)
}

fn of_type(name: &str) -> Object {
    let mut schema = Object::new();
    schema.set("type", name);
    schema
}

fn any_of(choices: Vec<Value>) -> Object {
    let mut schema = Object::new();
    schema.set("anyOf", choices);
    schema
}

fn get<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    value.as_object()?.get(key)
}
