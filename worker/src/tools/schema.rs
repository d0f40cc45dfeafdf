//! Checks the arguments of a call against the input schema of its tool.
//!
//! Many tools drop an argument that they do not know. A refund with `amount.value` in place of `amount: {value}` then has no amount, and
//! refunds everything. So an object may have only the properties that its schema declares, unless the schema allows more in so many words.

use std::collections::BTreeSet;

use agentprocess::json;
use jsonschema::error::{TypeKind, ValidationErrorKind};
use jsonschema::{JsonType, ValidationError};
use quorate_views::texts::OR_ESCALATE;
use serde::Serialize;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::key_argument;
use super::schema_cost::is_affordable;
use super::servers::Tool;
use super::usable_schema::UsableSchema;
use crate::exact;
use crate::log::shorten;

/// The name of the only field of a reference to an earlier action's result.
pub const REFERENCE: &str = "$result";
/// Starts the text that stands for a value which is not known yet.
const UNKNOWN: &str = "\u{0}unknown ";
const ISSUES_MAX: usize = 10;
const ISSUE_CHARS: usize = 300;

#[derive(Clone, Copy, PartialEq)]
pub enum ValidationPurpose {
    /// The arguments can have references.
    Proposal,
    /// The tool gets the arguments now. It converts or refuses a value such as `"48"` for a number, so that is left to it.
    Call,
    /// A person has typed a value. It must also have the format that the schema names, such as that of a time.
    Correction,
}

/// The order of keys does not matter, and neither do the digits beyond a double. Open actions have these hashes.
pub fn hash(schema: &impl Serialize) -> String {
    agentprocess::hex(&Sha256::digest(exact::sorted(exact::rounded(&json!(schema)))))
}

/// Why the tool must not get these arguments. `key_argument` is where the worker adds the idempotency key.
pub fn mismatch(
    schema: &Map<String, Value>,
    arguments: &Value,
    key_argument: Option<&str>,
    purpose: ValidationPurpose,
) -> Option<String> {
    let schema = exact::rounded(&json!(schema));
    let mut arguments = with_plain_values(arguments, purpose, &mut 0);
    let mut issues = Vec::new();
    find_undeclared(&schema, vec![String::new()], &arguments, "", &mut issues);
    // The rule can name a key that the schema lacks, or that it requires.
    let is_valid_without_key = key_argument.is_some() && violations(&schema, &arguments, purpose).is_empty();
    if let Some(place) = key_argument.and_then(|pointer| key_argument::place(&mut arguments, pointer)) {
        *place = UNKNOWN.into();
    }
    if issues.is_empty() && !is_valid_without_key {
        issues = violations(&schema, &arguments, purpose);
    }
    let issues: Vec<_> = issues.iter().take(ISSUES_MAX).map(|issue| shorten(issue, ISSUE_CHARS)).collect();
    (!issues.is_empty()).then(|| {
        format!("The arguments do not fit the schema of the tool: {}. Correct them{OR_ESCALATE}", issues.join("; "))
    })
}

/// Why the tool must not get the arguments that a person has corrected. Secrets are masked, so the faults of the old ones do not count.
///
/// A server runs this with a schema that an agent has recorded. One that would take too long is left to the tool.
pub fn correction_mismatch(schema: &json::Object, old: &json::Value, new: &json::Value) -> Option<String> {
    let schema = exact::rounded(&exact::parse(&schema.to_string()).ok()?);
    let issues_of = |arguments: &json::Value| {
        let arguments =
            with_plain_values(&exact::parse(&arguments.to_string()).ok()?, ValidationPurpose::Correction, &mut 0);
        is_affordable(&schema, &arguments).then(|| violations(&schema, &arguments, ValidationPurpose::Correction))
    };
    let known = issues_of(old)?;
    let issue = issues_of(new)?.into_iter().find(|issue| !known.contains(issue))?;
    Some(format!("The tool does not take this value: {}.", shorten(&issue, ISSUE_CHARS)))
}

/// Turns exact numbers into doubles, and each reference into a text of its own.
fn with_plain_values(value: &Value, purpose: ValidationPurpose, references: &mut u32) -> Value {
    match value {
        Value::Object(fields) if purpose != ValidationPurpose::Call && fields.contains_key(REFERENCE) => {
            *references += 1;
            format!("{UNKNOWN}{references}").into()
        }
        Value::Object(fields) => {
            fields.iter().map(|(name, value)| (name.clone(), with_plain_values(value, purpose, references))).collect()
        }
        Value::Array(items) => items.iter().map(|item| with_plain_values(item, purpose, references)).collect(),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => exact::rounded(value),
    }
}

/// Names the parts of a tool's schema that [`mismatch`] cannot check.
pub fn warning(tool: &Tool) -> Option<String> {
    let schema = exact::rounded(&json!(*tool.definition.input_schema));
    let UsableSchema { validator, lost } = UsableSchema::of(&schema, ValidationPurpose::Proposal);
    let path = tool.path();
    if validator.is_none() {
        return Some(format!(
            "Warning: the schema of {path} is invalid, so only the names of its arguments are checked."
        ));
    }
    (!lost.is_empty())
        .then(|| format!("Warning: these parts of the schema of {path} cannot be checked: {}", lost.join(", ")))
}

fn violations(schema: &Value, arguments: &Value, purpose: ValidationPurpose) -> Vec<String> {
    let Some(validator) = UsableSchema::of(schema, purpose).validator else { return Vec::new() };
    validator.iter_errors(arguments).filter(|error| !is_excused(error, purpose)).map(|error| describe(&error)).collect()
}

fn describe(error: &ValidationError) -> String {
    if let ValidationErrorKind::AnyOf { context } | ValidationErrorKind::OneOfNotValid { context } = error.kind() {
        let alternatives: Vec<_> = context.iter().filter_map(|errors| errors.first()).map(describe).collect();
        return alternatives.join(", and ");
    }
    match error.instance_path().as_str() {
        "" => error.masked_with("the object").to_string(),
        pointer => error.masked_with(pointer).to_string(),
    }
}

fn is_excused(error: &ValidationError, purpose: ValidationPurpose) -> bool {
    let (kind, value) = (error.kind(), error.instance().as_ref());
    if let ValidationErrorKind::AnyOf { context } | ValidationErrorKind::OneOfNotValid { context } = kind {
        return context.iter().any(|errors| errors.iter().all(|error| is_excused(error, purpose)));
    }
    if let ValidationErrorKind::Type { kind } = kind {
        let allows = |own: JsonType| match kind {
            TypeKind::Single(expected) => *expected == own,
            TypeKind::Multiple(expected) => expected.contains(own),
        };
        let wants_scalar = [JsonType::String, JsonType::Number, JsonType::Integer, JsonType::Boolean].map(allows);
        let is_converted = purpose == ValidationPurpose::Call && !value.is_object() && !value.is_array();
        return (wants_scalar.contains(&true) && (is_unknown(value) || is_converted))
            || (is_converted && value.is_null());
    }
    let judges_parts = matches!(
        kind,
        ValidationErrorKind::Contains
            | ValidationErrorKind::Not { .. }
            | ValidationErrorKind::OneOfMultipleValid { .. }
    );
    (is_unknown(value) && !matches!(kind, ValidationErrorKind::FalseSchema)) || (judges_parts && has_unknown(value))
}

fn is_unknown(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.starts_with(UNKNOWN))
}

fn has_unknown(value: &Value) -> bool {
    match value {
        Value::Object(fields) => fields.values().any(has_unknown),
        Value::Array(items) => items.iter().any(has_unknown),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => is_unknown(value),
    }
}

/// `locations` are the parts of the schema that describe `value`, which is at `pointer` in the arguments.
fn find_undeclared(schema: &Value, locations: Vec<String>, value: &Value, pointer: &str, issues: &mut Vec<String>) {
    let locations = with_alternatives(schema, locations);
    let parts: Vec<_> = locations.iter().filter_map(|at| schema.pointer(at)).collect();
    let below = |keyword: &str| locations.iter().map(|at| format!("{at}/{keyword}")).collect::<Vec<_>>();
    let items = value.as_array().filter(|_| parts.iter().all(|part| part.get("prefixItems").is_none()));
    for (index, item) in items.into_iter().flatten().enumerate() {
        find_undeclared(schema, below("items"), item, &format!("{pointer}/{index}"), issues);
    }
    let declared: BTreeSet<_> =
        parts.iter().filter_map(|part| part["properties"].as_object()).flat_map(Map::keys).collect();
    let is_open = declared.is_empty() || parts.iter().any(|part| allows_more(part));
    for (name, inner) in value.as_object().into_iter().flatten() {
        let escaped = name.replace('~', "~0").replace('/', "~1");
        let own = format!("{pointer}/{escaped}");
        if declared.contains(name) {
            find_undeclared(schema, below(&format!("properties/{escaped}")), inner, &own, issues);
        } else if is_open {
            find_undeclared(schema, below("additionalProperties"), inner, &own, issues);
        } else {
            let names: Vec<_> = declared.iter().map(|name| name.as_str()).collect();
            issues.push(format!("{own} is unknown (known are {})", names.join(", ")));
        }
    }
}

/// Whether this part of a schema allows properties that no part declares, or may do so in another document.
fn allows_more(part: &Value) -> bool {
    let is_allowed = |keyword: &str| part.get(keyword).is_some_and(|rest| *rest != false);
    let is_any_object = part["type"] == "object"
        && ["properties", "additionalProperties", "$ref", "allOf", "anyOf", "oneOf"]
            .iter()
            .all(|it| part.get(it).is_none());
    is_any_object
        || ["additionalProperties", "unevaluatedProperties", "patternProperties", "dependentSchemas"]
            .into_iter()
            .any(is_allowed)
        || part["$ref"].as_str().is_some_and(|target| target != "#" && !target.starts_with("#/"))
}

/// Returns these locations in a schema, and all that describe the same value through a reference or a combination.
pub fn with_alternatives(schema: &Value, mut open: Vec<String>) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    while let Some(at) = open.pop() {
        let Some(part) = schema.pointer(&at).filter(|_| !found.contains(&at)) else { continue };
        open.extend(part["$ref"].as_str().and_then(|target| target.strip_prefix('#')).map(str::to_owned));
        for keyword in ["allOf", "anyOf", "oneOf"] {
            let count = part[keyword].as_array().map_or(0, Vec::len);
            open.extend((0..count).map(|index| format!("{at}/{keyword}/{index}")));
        }
        open.extend(["then", "else"].map(|keyword| format!("{at}/{keyword}")));
        found.insert(at);
    }
    found
}
