//! Writes bindings as JSON and YAML, and lists their changes.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use agentprocess::json::{Object, Value};
use quorate_proto::released_texts::changed_value;

use super::{BindingsFile, is_odd, sections};

/// Words that some version of YAML reads as other values than text.
const KEYWORDS: [&str; 9] = ["true", "false", "null", "yes", "no", "on", "off", "y", "n"];

impl BindingsFile {
    /// Leaves out what has its default.
    pub fn to_json(&self) -> Value {
        object(sections::write(self))
    }

    pub fn to_yaml(&self) -> String {
        let text = yaml(&self.to_json());
        if text.is_empty() { "{}\n".to_owned() } else { text }
    }

    /// One line for each field that differs.
    pub fn changes_since(&self, old: &Self) -> Vec<String> {
        let mut changes = Vec::new();
        compare(&[], Some(&old.to_json()), Some(&self.to_json()), &mut changes);
        changes
    }
}

pub(super) fn yaml(mapping: &Value) -> String {
    let mut text = String::new();
    block(mapping, 0, &mut text);
    text
}

pub(super) fn labels(labels: &BTreeMap<String, String>) -> Value {
    section(labels, |label| label.as_str().into())
}

pub(super) fn one_or_several<'a>(texts: impl Iterator<Item = &'a str>) -> Value {
    let mut all: Vec<_> = texts.map(Value::from).collect();
    if all.len() == 1 { all.remove(0) } else { all.into() }
}

pub(super) fn texts(texts: &BTreeSet<String>) -> Value {
    filled(texts.iter().cloned().map(Value::from).collect::<Vec<_>>().into())
}

pub(super) fn section<T>(entries: &BTreeMap<String, T>, write: impl Fn(&T) -> Value) -> Value {
    filled(object(entries.iter().map(|(name, entry)| (name.as_str(), write(entry))).collect()))
}

/// Builds a JSON object from the fields that are not null.
pub(super) fn object(fields: Vec<(&str, Value)>) -> Value {
    let mut object = Object::new();
    for (name, value) in fields.into_iter().filter(|(_, value)| !value.is_null()) {
        object.set(name, value);
    }
    object.into()
}

/// Null instead of an empty mapping or list.
pub(super) fn filled(value: Value) -> Value {
    let is_empty = value.as_object().is_some_and(Object::is_empty) || value.as_array().is_some_and(<[Value]>::is_empty);
    if is_empty { Value::Null } else { value }
}

fn members(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flat_map(Object::iter)
}

fn block(mapping: &Value, indent: usize, text: &mut String) {
    // Writing to a String cannot fail.
    for (key, value) in members(mapping) {
        let _ = write!(text, "{:indent$}{}:", "", scalar(key));
        if members(value).next().is_some() {
            text.push('\n');
            block(value, indent + 2, text);
        } else {
            let _ = writeln!(text, " {}", flow(value));
        }
    }
}

pub(super) fn flow(value: &Value) -> String {
    match value {
        Value::String(text) => scalar(text),
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(object) if !object.is_empty() => {
            let members: Vec<_> =
                object.iter().map(|(key, value)| format!("{}: {}", scalar(key), flow(value))).collect();
            format!("{{ {} }}", members.join(", "))
        }
        Value::Object(_) | Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}

fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_alphanumeric() || "_-./:@".contains(c))
        && !text.ends_with(':')
        && !KEYWORDS.contains(&text.to_ascii_lowercase().as_str());
    if is_plain {
        return text.to_owned();
    }
    let mut quoted = String::new();
    for c in Value::from(text).to_string().chars() {
        // YAML forbids some characters that JSON allows.
        if c <= '\u{ffff}' && (c.is_control() || is_odd(c) || c > '\u{fffd}') {
            let _ = write!(quoted, "\\u{:04x}", u32::from(c));
        } else {
            quoted.push(c);
        }
    }
    quoted
}

fn compare(path: &[&str], old: Option<&Value>, new: Option<&Value>, changes: &mut Vec<String>) {
    if old == new {
        return;
    }
    // A section that is absent counts as empty, so that each of its entries gets a line.
    let is_mapping = |value: Option<&Value>| value.map_or(path.len() == 1, |value| value.as_object().is_some());
    if is_mapping(old) && is_mapping(new) {
        let [old, new] = [old, new].map(|value| value.into_iter().flat_map(members).collect::<BTreeMap<_, _>>());
        for key in old.keys().chain(new.keys()).copied().collect::<BTreeSet<_>>() {
            compare(&[path, &[key]].concat(), old.get(key).copied(), new.get(key).copied(), changes);
        }
        return;
    }
    let change = match (old.map(flow), new.map(flow)) {
        (Some(old), Some(new)) => changed_value(&old, &new),
        (Some(old), None) => format!("removed, was {old}"),
        (None, new) => format!("set to {}", new.unwrap_or_default()),
    };
    changes.push(format!("{}: {change}", path.join(".")));
}
