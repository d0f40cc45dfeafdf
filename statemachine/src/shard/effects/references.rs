//! Arguments that stand for a field of an earlier action's result.
//!
//! For example, action 1 creates an invoice, and action 2 sends `{"id": {"$result": {"action": 1, "pointer": "/id"}}}`. A reference
//! gives only a text, a number or a boolean. An object could bring fields that no person and no rule has seen.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{self, Value};
use quorate_proto::actions::{REFERENCE, Reference};
use quorate_proto::condition::{at, at_mut};
use quorate_proto::tools::CallResult;

use crate::store::Fatal;

const DEPTH_MAX: usize = 64;
const REFERENCES_MAX: usize = 20;
/// Maximum length of the text that a reference resolves to.
const TEXT_BYTES_MAX: usize = 2048;

/// The objects that are meant as references, valid or not.
fn candidates(value: &Value) -> Vec<&Value> {
    match value {
        Value::Object(fields) if fields.get(REFERENCE).is_some() => vec![value],
        Value::Object(fields) => fields.iter().flat_map(|(_, value)| candidates(value)).collect(),
        Value::Array(items) => items.iter().flat_map(candidates).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

/// Why the references in these arguments could not be resolved.
pub(crate) fn check(arguments: &Value, is_earlier: &dyn Fn(u32) -> bool) -> Option<String> {
    let candidates = candidates(arguments);
    if candidates.len() > REFERENCES_MAX {
        return Some(format!("An action has at most {REFERENCES_MAX} references."));
    }
    candidates.into_iter().find_map(|candidate| match Reference::of(candidate).filter(|_| candidate != arguments) {
        None => {
            Some(format!(r#"Write a reference as the value {{"{REFERENCE}": {{"action": 1, "pointer": "/id"}}}}."#))
        }
        Some(Reference { action, .. }) if !is_earlier(action) => {
            Some(format!("It refers to action {action}, which is no earlier proposal for the same step."))
        }
        Some(_) => None,
    })
}

/// Replaces each reference by its value. `result_of` gives the result of an action that is done. Returns why that is not possible.
pub(crate) fn resolve(
    value: &mut Value,
    result_of: &dyn Fn(u32) -> Result<Option<CallResult>, Fatal>,
) -> Result<Option<String>, Fatal> {
    if let Some(Reference { action, pointer }) = Reference::of(value) {
        let Some(result) = result_of(action)? else {
            return Ok(Some(format!("It needs the result of action {action}, which was not made.")));
        };
        let Some(found) = field(&result, pointer) else {
            return Ok(Some(format!("The result of action {action} has no single text or number at “{pointer}”.")));
        };
        *value = found;
        return Ok(None);
    }
    for part in parts_mut(value) {
        if let Some(why) = resolve(part, result_of)? {
            return Ok(Some(why));
        }
    }
    Ok(None)
}

/// A result is JSON, or has a line with JSON, or has lines such as `ID: 17`. A tool can repeat an argument that looks like such a
/// line, so a field must occur once.
fn field(CallResult { text, is_cut, .. }: &CallResult, pointer: &str) -> Option<Value> {
    let parse = |text: &str| json::parse(text.as_bytes(), DEPTH_MAX).ok();
    let of_line = |line: &str| match parse(line) {
        Some(document) => at(&document, pointer).cloned(),
        None => Some(line.trim().strip_prefix(pointer.strip_prefix('/')?)?.strip_prefix(':')?.trim().into()),
    };
    let mut found: Vec<Value> = match parse(text) {
        _ if *is_cut => Vec::new(),
        Some(document) => at(&document, pointer).cloned().into_iter().collect(),
        None if pointer.is_empty() => vec![text.trim().into()],
        None => text.lines().filter_map(of_line).collect(),
    };
    found.dedup();
    let is_plain = |value: &Value| match value {
        Value::String(text) => (1..=TEXT_BYTES_MAX).contains(&text.len()),
        Value::Bool(_) | Value::Number(_) => true,
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    };
    found.pop().filter(|value| found.is_empty() && is_plain(value))
}

pub(crate) fn has_any(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_any),
        Value::Object(fields) => Reference::of(value).is_some() || fields.iter().any(|(_, value)| has_any(value)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

/// The actions to which these arguments refer.
pub(crate) fn needed(arguments: &Value) -> BTreeSet<u32> {
    candidates(arguments).into_iter().filter_map(Reference::of).map(|reference| reference.action).collect()
}

/// Lets the references follow actions that have got new numbers.
pub(crate) fn renumber(value: &mut Value, numbers: &BTreeMap<u32, u32>) {
    if let Some(new) = Reference::of(value).and_then(|reference| numbers.get(&reference.action))
        && let Some(action) = at_mut(value, &format!("/{REFERENCE}/action"))
    {
        *action = u64::from(*new).into();
    }
    for part in parts_mut(value) {
        renumber(part, numbers);
    }
}

fn parts_mut(value: &mut Value) -> Vec<&mut Value> {
    match value {
        Value::Object(fields) => fields.iter_mut().map(|(_, value)| value).collect(),
        Value::Array(items) => items.iter_mut().collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}
