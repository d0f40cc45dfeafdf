//! Validates arguments against the JSON Schemas in `schemas/tools`.
//!
//! This validator supports only the keywords that those schemas use. Unlike libraries, it compares numbers exactly
//! (NUM-EXACT), reports issues in a fixed order, and uses no hash maps, whose random order would break the simulation.
//! Tests check that the schemas use no other keywords, and compare the results with those of a complete validator.

use agentprocess::issue_words::OVER;
use agentprocess::json::{Object, Value};
use agentprocess::{IssueList, truncate_for_issue};

#[derive(Debug)]
pub(crate) enum Schema {
    Object {
        /// Name, whether the property is required, and its schema.
        properties: Vec<(String, bool, Schema)>,
        additional_properties: bool,
    },
    Array(Box<Schema>),
    /// The length counts code points (SUMMARY-LEN). If `one_of` is empty, all values are allowed.
    String {
        min: u64,
        max: Option<u64>,
        one_of: Vec<String>,
    },
    Integer {
        min: u64,
        max: u64,
    },
    Boolean,
}

impl Schema {
    /// Compiles a JSON Schema, or returns `None` if this validator does not support it.
    pub(crate) fn compile(schema: &Value) -> Option<Self> {
        let schema = schema.as_object()?;
        let number = |key: &str| schema.get(key).and_then(Value::as_u64);
        let list = |key: &str| schema.get(key).and_then(Value::as_array).unwrap_or_default();
        Some(match schema.get("type")?.as_str()? {
            "object" => {
                let mut properties = Vec::new();
                let declared = schema.get("properties").and_then(Value::as_object);
                for (name, property) in declared.into_iter().flat_map(Object::iter) {
                    let required = list("required").iter().any(|required| required.as_str() == Some(name));
                    properties.push((name.to_owned(), required, Self::compile(property)?));
                }
                let additional_properties = schema.get("additionalProperties").and_then(Value::as_bool) != Some(false);
                Self::Object { properties, additional_properties }
            }
            "array" => Self::Array(Box::new(Self::compile(schema.get("items")?)?)),
            "string" => {
                let one_of = list("enum").iter().filter_map(Value::as_str).map(str::to_owned).collect();
                Self::String { min: number("minLength").unwrap_or(0), max: number("maxLength"), one_of }
            }
            "integer" => Self::Integer { min: number("minimum")?, max: number("maximum")? },
            "boolean" => Self::Boolean,
            _ => return None,
        })
    }

    pub(crate) fn optional_properties(&self) -> impl Iterator<Item = &str> {
        let properties = if let Self::Object { properties, .. } = self { properties.as_slice() } else { &[] };
        properties.iter().filter(|(_, required, _)| !required).map(|(name, _, _)| name.as_str())
    }

    pub(crate) fn validate_arguments(&self, arguments: &Object, issues: &mut IssueList) {
        if let Self::Object { properties, additional_properties } = self {
            validate_object(properties, *additional_properties, ROOT, arguments, issues);
        } else {
            issues.add(format!("{ROOT}: the tool takes no object"));
        }
    }

    /// Adds all issues of the value at `path`: first those of declared properties in the order of the schema, then
    /// undeclared properties in the order of the value.
    pub(crate) fn validate(&self, path: &str, value: &Value, issues: &mut IssueList) {
        match self {
            Self::Object { properties, additional_properties } => match value.as_object() {
                Some(o) => validate_object(properties, *additional_properties, path, o, issues),
                None => issues.add(format!("{path}: expected object")),
            },
            Self::Array(items) => match value.as_array() {
                Some(a) => {
                    for (n, item) in a.iter().enumerate() {
                        if issues.is_full() {
                            return;
                        }
                        items.validate(&format!("{path}[{n}]"), item, issues);
                    }
                }
                None => issues.add(format!("{path}: expected list")),
            },
            Self::String { min, max, one_of } => match value.as_str() {
                Some(s) => validate_string(*min, *max, one_of, path, s, issues),
                None => issues.add(format!("{path}: expected string")),
            },
            Self::Boolean => {
                if value.as_bool().is_none() {
                    issues.add(format!("{path}: expected true or false"));
                }
            }
            Self::Integer { min, max } => {
                if !value.as_u64().is_some_and(|n| (*min..=*max).contains(&n)) {
                    issues.add(format!("{path}: must be an integer from {min} to {max}"));
                }
            }
        }
    }
}

fn validate_object(
    properties: &[(String, bool, Schema)],
    additional_properties: bool,
    path: &str,
    o: &Object,
    issues: &mut IssueList,
) {
    let at = |name: &str| if path == ROOT { name.to_owned() } else { format!("{path}.{name}") };
    for (name, required, schema) in properties {
        match o.get(name) {
            Some(value) => schema.validate(&at(name), value, issues),
            None if *required => issues.add(format!("{}: missing", at(name))),
            None => {}
        }
    }
    if !additional_properties {
        for (key, _) in o.iter().filter(|(key, _)| !properties.iter().any(|(name, _, _)| name == key)) {
            if issues.is_full() {
                return;
            }
            issues.add(format!("{}: not an argument", at(&truncate_for_issue(key))));
        }
    }
}

fn validate_string(min: u64, max: Option<u64>, one_of: &[String], path: &str, s: &str, issues: &mut IssueList) {
    let length = s.chars().count() as u64;
    if !one_of.is_empty() && !one_of.iter().any(|allowed| allowed == s) {
        issues.add(format!("{path}: one of {}", one_of.join(", ")));
    } else if length < min || max.is_some_and(|max| length > max) {
        issues.add(match (min, max) {
            (0, Some(max)) => format!("{path}: {OVER}{max} characters"),
            (_, Some(max)) => format!("{path}: must be {min} to {max} characters"),
            (_, None) => format!("{path}: must not be empty"),
        });
    }
}

/// The path of the arguments object itself in issues.
pub(crate) const ROOT: &str = "arguments";
