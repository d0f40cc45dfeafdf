//! The definition of a tool as a run records it, from which approvers get its title, its warning and its secret arguments.
//!
//! The maker of an action compares the recorded definition with its own. So the same tool must always give the same definition, also in
//! later releases: each change here asks a person about the open actions of the tools that it affects.

use std::collections::BTreeSet;

use agentprocess::json;
use quorate_views::actions::Definition;
use serde_json::{Map, Value, json};

use super::schema;
use super::servers::Tool;
use crate::exact;
use crate::log::shorten;

// The server's limits.
const BYTES_MAX: usize = 16 << 10;
const DEPTH_MAX: usize = 20;
const TITLE_CHARS: usize = 200;
const DESCRIPTION_CHARS: usize = 1000;
/// The prefix of a hash with which the maker confirms the recorded definition.
const SAME: &str = "same:";
/// The prefix of a hash that makes the server ask a person, whatever hash the proposal has.
const DIFFERS: &str = "differs:";

/// Shrinks the schema until the definition fits. Fails with a sentence if even the marks of its secrets do not.
pub fn of(tool: &Tool) -> Result<Value, String> {
    let mut definition = without_schema(tool);
    let schema = Value::Object((*tool.definition.input_schema).clone());
    for shrink in [Value::clone, without_prose, only_secrets] {
        definition[Definition::INPUT_SCHEMA] = shrink(&schema);
        let text = exact::to_string(&definition);
        if text.len() <= BYTES_MAX && json::parse(text.as_bytes(), DEPTH_MAX).is_ok() {
            return Ok(definition);
        }
    }
    Err(format!(
        "The secret arguments of {} need more than {} KiB or {DEPTH_MAX} levels of its schema, so they cannot be masked. Its owner \
         must simplify the schema.",
        tool.path(),
        BYTES_MAX >> 10
    ))
}

/// The `definition` of `quorate_begin_call`.
pub fn to_record(tool: &Tool, has_destination: bool) -> Result<Value, String> {
    let mut definition = of(tool)?;
    if let Some(destination) = tool.destination.as_deref().filter(|_| has_destination) {
        definition[Definition::DESTINATION] = destination.into();
    }
    Ok(definition)
}

/// The `schema` of `quorate_begin_action`. `recorded` is the definition that the approvers have seen.
pub fn hash_for_execution(tool: &Tool, recorded: Option<&Value>) -> String {
    let canonical = |definition: &Value| {
        let mut compared = exact::rounded(definition);
        // The server compares that, so that it can tell people of both.
        compared.as_object_mut()?.shift_remove(Definition::DESTINATION);
        json::parse(compared.to_string().as_bytes(), DEPTH_MAX).ok().map(|it| json::canonical(&it))
    };
    let hash = schema::hash(&*tool.definition.input_schema);
    let Some(recorded) = recorded else { return hash };
    if of(tool).is_ok_and(|own| canonical(&own) == canonical(recorded)) {
        return format!("{SAME}{hash}");
    }
    format!("{DIFFERS}{}", schema::hash(&json!([without_schema(tool), *tool.definition.input_schema])))
}

pub fn marks_secrets(tool: &Tool) -> bool {
    paths_to_marks(&Value::Object((*tool.definition.input_schema).clone()), &BTreeSet::new()).is_some()
}

fn without_schema(tool: &Tool) -> Value {
    let hints = tool.definition.annotations.as_ref();
    let mut definition = json!({});
    if let Some(title) = tool.definition.title.as_ref().or_else(|| hints?.title.as_ref()) {
        definition[Definition::TITLE] = shorten(title, TITLE_CHARS).into();
    }
    if let Some(description) = &tool.definition.description {
        definition[Definition::DESCRIPTION] = shorten(description, DESCRIPTION_CHARS).into();
    }
    // MCP's default is true. A warning on each call would teach people to ignore it.
    if hints.and_then(|hints| hints.destructive_hint) == Some(true) {
        definition[Definition::DESTRUCTIVE] = true.into();
    }
    definition
}

fn without_prose(schema: &Value) -> Value {
    // A property with such a name has an object.
    let is_prose = |name: &str, value: &Value| {
        ["description", "$comment", "examples", "default", "enum", "pattern"].contains(&name) && !value.is_object()
    };
    match schema {
        Value::Object(fields) => {
            let kept = fields.iter().filter(|(name, value)| !is_prose(name, value));
            kept.map(|(name, value)| (name.clone(), without_prose(value))).collect()
        }
        Value::Array(items) => items.iter().map(without_prose).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => schema.clone(),
    }
}

fn only_secrets(schema: &Value) -> Value {
    let all = references(schema);
    let mut to_secrets = BTreeSet::new();
    loop {
        let kept = paths_to_marks(schema, &to_secrets).unwrap_or_else(|| json!({}));
        let is_kept = |reference: &&str| {
            let target = reference.strip_prefix('#').and_then(|pointer| kept.pointer(pointer));
            target.is_some_and(|target| *target != json!({}))
        };
        let found: BTreeSet<_> = all.iter().copied().filter(is_kept).collect();
        if found == to_secrets {
            return kept;
        }
        to_secrets = found;
    }
}

fn references(schema: &Value) -> Vec<&str> {
    match schema {
        Value::Object(fields) => fields.values().flat_map(references).chain(schema["$ref"].as_str()).collect(),
        Value::Array(items) => items.iter().flat_map(references).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

/// The parts of a schema that lead to the mark of a secret, or to one of these references. `None` if there are none.
fn paths_to_marks(schema: &Value, references: &BTreeSet<&str>) -> Option<Value> {
    let or_empty = |part: &Value| paths_to_marks(part, references).unwrap_or_else(|| json!({}));
    if let Value::Array(items) = schema {
        let kept: Vec<_> = items.iter().map(or_empty).collect();
        return kept.iter().any(|item| *item != json!({})).then(|| kept.into());
    }
    let mut kept = Map::new();
    for (name, value) in schema.as_object()? {
        let is_mark = match name.as_str() {
            "format" => value == "password",
            "writeOnly" => *value == true,
            "$ref" => value.as_str().is_some_and(|target| references.contains(target)),
            _ => false,
        };
        let part = if is_mark { Some(value.clone()) } else { paths_to_marks(value, references) };
        kept.extend(part.map(|part| (name.clone(), part)));
    }
    // A mark for all other fields or items must not hide the declared ones from the approver.
    if let Some(declared) = schema["properties"].as_object().filter(|_| kept.contains_key("additionalProperties")) {
        let fields = kept.entry("properties").or_insert_with(|| json!({})).as_object_mut()?;
        for name in declared.keys() {
            fields.entry(name).or_insert_with(|| json!({}));
        }
    }
    if let Some(declared) = schema["prefixItems"].as_array().filter(|_| kept.contains_key("items")) {
        kept.entry("prefixItems").or_insert_with(|| vec![json!({}); declared.len()].into());
    }
    (!kept.is_empty()).then(|| kept.into())
}
