//! Which arguments of a call are secret.
//!
//! The rule says so with `show`, or the tool's input schema with `format: password` or `writeOnly: true`. If one alternative of a schema
//! marks a value, it is secret. Money never is: an approver must see what she pays.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::places;
use quorate_proto::condition::at;
use quorate_proto::showing::ValueKind;
use quorate_views::actions::Definition;

/// The text that replaces a secret.
pub const MASK: &str = "[secret]";

/// Maximum number of schemas read for one value, with their alternatives and references.
const SCHEMAS_MAX: usize = 128;

/// The pointers to the secrets in these arguments. They have no `*`, and none leads into another one.
pub fn pointers(rule: Option<&ActionRule>, definition: Option<&Object>, arguments: &Value) -> Vec<String> {
    let schema =
        definition.and_then(|definition| definition.get(Definition::INPUT_SCHEMA)).filter(|schema| has_mark(schema));
    let shown = rule.iter().flat_map(|rule| &rule.show).filter(|(_, show)| show.kind == Some(ValueKind::Secret));
    let declared: BTreeSet<_> = shown.flat_map(|(pattern, _)| places(arguments, pattern)).collect();
    if schema.is_none() && declared.is_empty() {
        return Vec::new();
    }
    let amounts = rule.into_iter().flat_map(ActionRule::amounts).flat_map(|amount| [amount.at, amount.currency]);
    let money = amounts.filter(|it| it.starts_with('/')).flat_map(|pattern| places(arguments, &pattern)).collect();
    let mut search = SecretSearch { root: schema.unwrap_or(&Value::Null), declared, money, found: Vec::new() };
    search.visit(arguments, "", schema.into_iter().collect(), false);
    search.found
}

pub fn mask(arguments: &mut Value, pointers: &[String]) {
    replace(arguments, &pointers.iter().cloned().collect(), &MASK.into());
}

pub(crate) fn replace(arguments: &mut Value, pointers: &BTreeSet<String>, with: &Value) {
    if !pointers.is_empty() {
        replace_below(arguments, "", &mut |pointer| pointers.contains(pointer), with);
    }
}

pub(crate) fn replace_below(value: &mut Value, pointer: &str, is_secret: &mut dyn FnMut(&str) -> bool, with: &Value) {
    if is_secret(pointer) {
        value.clone_from(with);
    } else if let Value::Object(fields) = value {
        for (name, field) in fields.iter_mut() {
            replace_below(field, &child(pointer, name), is_secret, with);
        }
    } else if let Value::Array(items) = value {
        for (index, item) in items.iter_mut().enumerate() {
            replace_below(item, &format!("{pointer}/{index}"), is_secret, with);
        }
    }
}

/// The pointer to a field of the object at `parent`.
pub fn child(parent: &str, name: &str) -> String {
    format!("{parent}/{}", name.replace('~', "~0").replace('/', "~1"))
}

/// Whether two pointers lead to the same value, or one leads into the other. `pattern` can have `*`.
pub fn overlaps(pattern: &str, pointer: &str) -> bool {
    pattern.split('/').zip(pointer.split('/')).all(|(wanted, part)| wanted == part || wanted == "*")
}

fn is_marked(schema: &Object) -> bool {
    schema.get("format").and_then(Value::as_str) == Some("password")
        || schema.get("writeOnly") == Some(&Value::Bool(true))
}

fn has_mark(schema: &Value) -> bool {
    match schema {
        Value::Object(fields) => is_marked(fields) || fields.iter().any(|(_, field)| has_mark(field)),
        Value::Array(items) => items.iter().any(has_mark),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

struct SecretSearch<'a> {
    root: &'a Value,
    /// The pointers that `show` declares.
    declared: BTreeSet<String>,
    /// The pointers of amounts and their currencies.
    money: BTreeSet<String>,
    found: Vec<String>,
}

impl<'a> SecretSearch<'a> {
    fn visit(&mut self, value: &Value, pointer: &str, schemas: Vec<&'a Value>, is_in_secret: bool) {
        if self.money.contains(pointer) || value.is_null() {
            return;
        }
        let schemas = self.with_alternatives(schemas);
        let is_secret = is_in_secret || self.declared.contains(pointer) || schemas.iter().copied().any(is_marked);
        if is_secret && !pointer.is_empty() && !self.contains_money(pointer) {
            self.found.push(pointer.to_owned());
        } else if let Value::Object(fields) = value {
            for (name, field) in fields.iter() {
                let own = schemas.iter().filter_map(|schema| of_field(schema, name)).collect();
                self.visit(field, &child(pointer, name), own, is_secret);
            }
        } else if let Value::Array(items) = value {
            for (index, item) in items.iter().enumerate() {
                let own = schemas.iter().filter_map(|schema| of_item(schema, index)).collect();
                self.visit(item, &format!("{pointer}/{index}"), own, is_secret);
            }
        }
    }

    fn contains_money(&self, pointer: &str) -> bool {
        let below = format!("{pointer}/");
        self.money.range(below.clone()..).next().is_some_and(|next| next.starts_with(&below))
    }

    fn with_alternatives(&self, mut schemas: Vec<&'a Value>) -> Vec<&'a Object> {
        let mut followed = BTreeSet::new();
        let mut found = Vec::new();
        for index in 0..SCHEMAS_MAX {
            let Some(schema) = schemas.get(index).copied() else { break };
            let Some(schema) = schema.as_object() else { continue };
            found.push(schema);
            let target = schema.get("$ref").and_then(Value::as_str).and_then(|target| target.strip_prefix('#'));
            schemas.extend(target.filter(|target| followed.insert(*target)).and_then(|target| at(self.root, target)));
            for keyword in ["anyOf", "oneOf", "allOf"] {
                schemas.extend(schema.get(keyword).and_then(Value::as_array).unwrap_or_default());
            }
            schemas.extend(["then", "else"].into_iter().filter_map(|keyword| schema.get(keyword)));
        }
        found
    }
}

fn of_field<'a>(schema: &'a Object, name: &str) -> Option<&'a Value> {
    let declared = schema.get("properties").and_then(Value::as_object).and_then(|fields| fields.get(name));
    declared.or_else(|| schema.get("additionalProperties"))
}

fn of_item(schema: &Object, index: usize) -> Option<&Value> {
    let by_position = ["prefixItems", "items"].into_iter().find_map(|name| schema.get(name)?.as_array()?.get(index));
    by_position.or_else(|| schema.get("items"))
}
