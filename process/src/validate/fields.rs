//! Parses the declarations of fields (§2.3).

use super::expect::{
    expect_boolean, expect_list, expect_mapping, refuse_unknown_keys, report_expected, report_missing,
};
use super::repairs;
use crate::issues::{Issues, child_path};
use crate::json::{Object, Value};
use crate::model::{Field, FieldType, Fields, ValueSchema};

/// Parses `inputs` or `output`. Invalid fields get an issue and are left out of `declared`.
pub(super) fn parse_fields(value: &Value, path: &str, issues: &mut Issues) -> Fields {
    let Some(source) = expect_mapping(value, path, issues) else { return Fields::default() };
    let mut declared = Vec::new();
    for (name, value) in source.iter() {
        if name.is_empty() {
            issues.add(path, "a field name must not be empty");
        }
        if let Some(schema) = parse_schema(value, &child_path(path, name), issues) {
            declared.push(Field { name: name.to_owned(), schema });
        }
    }
    Fields { declared, source: Some(source.clone()) }
}

/// Parses a type name or a mapping with `type`. The YAML loader limits the depth of the recursion.
fn parse_schema(value: &Value, path: &str, issues: &mut Issues) -> Option<ValueSchema> {
    match value {
        Value::String(name) => {
            let kind = parse_type(name, path, issues)?;
            Some(ValueSchema { kind, optional: false, one_of: None, items: None })
        }
        Value::Object(source) => parse_schema_mapping(source, path, issues),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {
            report_expected("a type name or a mapping with type; this is an unknown type", value, path, issues)
        }
    }
}

fn parse_type(name: &str, path: &str, issues: &mut Issues) -> Option<FieldType> {
    if let Some(kind) = FieldType::from_name(name) {
        return Some(kind);
    }
    if let Some(repair) = repairs::field_type(name) {
        issues.add(path, format!("unknown type {name}; write {repair}"));
    } else {
        let names: Vec<&str> = FieldType::ALL.iter().map(|(name, _)| *name).collect();
        issues.add_unknown(path, format!("unknown type {name}; one of {}", names.join(", ")), name, names);
    }
    None
}

fn parse_schema_mapping(source: &Object, path: &str, issues: &mut Issues) -> Option<ValueSchema> {
    refuse_unknown_keys(source, path, &["type", "description", "optional", "one_of", "items"], issues);
    let type_path = child_path(path, "type");
    let kind = match source.get("type") {
        Some(Value::String(name)) => parse_type(name, &type_path, issues),
        Some(other) => report_expected("a type name", other, &type_path, issues),
        None => report_missing(&type_path, issues),
    };
    if let Some(description) = source.get("description").filter(|d| d.as_str().is_none()) {
        report_expected::<()>("text", description, &child_path(path, "description"), issues);
    }
    let optional = source.get("optional").map(|value| expect_boolean(value, &child_path(path, "optional"), issues));
    let items = source.get("items").map(|value| parse_items(value, kind, &child_path(path, "items"), issues));
    let one_of = source.get("one_of").map(|value| parse_one_of(value, kind, &child_path(path, "one_of"), issues));
    let items = items.map_or(Some(None), |items| items.map(|schema| Some(Box::new(schema))));
    let one_of = one_of.map_or(Some(None), |values| values.map(Some));
    Some(ValueSchema { kind: kind?, optional: optional.unwrap_or(Some(false))?, one_of: one_of?, items: items? })
}

fn parse_items(value: &Value, kind: Option<FieldType>, path: &str, issues: &mut Issues) -> Option<ValueSchema> {
    if kind.is_some_and(|kind| kind != FieldType::List) {
        issues.add(path, "allowed only on a list");
        return None;
    }
    parse_schema(value, path, issues)
}

/// Parses the allowed values, which must have the type of the field (ONE-OF).
fn parse_one_of(value: &Value, kind: Option<FieldType>, path: &str, issues: &mut Issues) -> Option<Vec<Value>> {
    if matches!(kind, Some(FieldType::List | FieldType::Object)) {
        issues.add(path, "not allowed on a list or an object; for elements of a list put it in items");
        return None;
    }
    let values = expect_list(value, path, issues)?;
    if values.is_empty() {
        issues.add(path, "at least one value is needed");
    }
    let kind = kind?;
    for (i, value) in values.iter().enumerate().filter(|(_, value)| !kind.matches(value)) {
        report_expected::<()>(kind.expected(), value, &format!("{path}[{i}]"), issues);
    }
    Some(values.to_vec())
}
