//! Removes the keywords of an input schema that the validator cannot use, so that it still checks all others.
//!
//! Real tools mix the drafts of JSON Schema, as with `exclusiveMinimum: true`, and have patterns that only JavaScript reads. The result
//! may allow more than the original, but should refuse nothing that the tool takes.

use jsonschema::{PatternOptions, Validator};
use serde_json::{Map, Value, json};

use super::schema::ValidationPurpose;

pub struct UsableSchema {
    /// The validator, or `None` if even the rest of the schema is invalid.
    pub validator: Option<Validator>,
    /// The JSON pointers of the keywords that are not checked.
    pub lost: Vec<String>,
}

/// Maximum number of backtracking steps of one pattern on one text, where the schema is not trusted.
const BACKTRACKS_MAX: usize = 10_000;

fn compile(schema: &Value, purpose: ValidationPurpose) -> Option<Validator> {
    let mut options = jsonschema::options().offline().should_validate_formats(purpose == ValidationPurpose::Correction);
    if purpose == ValidationPurpose::Correction {
        options = options.with_pattern_options(PatternOptions::fancy_regex().backtrack_limit(BACKTRACKS_MAX));
    }
    options.build(schema).ok()
}

fn is_valid(schema: &Value) -> bool {
    compile(schema, ValidationPurpose::Proposal).is_some()
}

impl UsableSchema {
    pub fn of(schema: &Value, purpose: ValidationPurpose) -> Self {
        if let Some(validator) = compile(schema, purpose) {
            return Self { validator: Some(validator), lost: Vec::new() };
        }
        let draft = schema.get("$schema").filter(|draft| is_valid(&json!({ "$schema": draft })));
        let mut pruner = Pruner { root: schema, draft, lost: Vec::new() };
        let mut rest = schema.clone();
        pruner.prune(&mut rest, "");
        Self { validator: compile(&rest, purpose), lost: pruner.lost }
    }
}

struct Pruner<'a> {
    root: &'a Value,
    draft: Option<&'a Value>,
    lost: Vec<String>,
}

impl Pruner<'_> {
    fn prune(&mut self, schema: &mut Value, pointer: &str) {
        let Value::Object(keywords) = schema else {
            if !schema.is_boolean() {
                self.lost.push(pointer.to_owned());
                *schema = json!({});
            }
            return;
        };
        let had_patterns = keywords.contains_key("patternProperties");
        // A weaker `oneOf` must find the `anyOf` in its place.
        keywords.sort_keys();
        for (keyword, mut value) in std::mem::take(keywords) {
            let own = format!("{pointer}/{keyword}");
            let lost_before = self.lost.len();
            if !self.keeps(&keyword, &mut value, &own) {
                self.lost.push(own);
                continue;
            }
            // Below these keywords, a part that allows more would make the whole refuse more.
            let is_weaker = self.lost.len() > lost_before;
            match keyword.as_str() {
                "not" | "if" | "contains" if is_weaker => (),
                "oneOf" if is_weaker => _ = keywords.entry("anyOf").or_insert(value),
                _ => _ = keywords.insert(keyword, value),
            }
        }
        if had_patterns && !keywords.contains_key("patternProperties") {
            keywords.remove("additionalProperties");
            keywords.remove("unevaluatedProperties");
        }
    }

    /// Prunes the schemas below a keyword, and returns whether the keyword itself is usable.
    fn keeps(&mut self, keyword: &str, value: &mut Value, pointer: &str) -> bool {
        match (keyword, value) {
            ("$ref", Value::String(target)) => {
                target.strip_prefix('#').is_some_and(|local| self.root.pointer(local).is_some())
            }
            (
                "properties" | "patternProperties" | "dependentSchemas" | "$defs" | "definitions",
                Value::Object(parts),
            ) => {
                for (name, part) in &mut *parts {
                    self.prune(part, &format!("{pointer}/{name}"));
                }
                self.is_valid(keyword, parts.keys().map(|name| (name.clone(), json!({}))).collect())
            }
            ("allOf" | "anyOf" | "oneOf" | "prefixItems" | "items", Value::Array(parts)) => {
                for (index, part) in parts.iter_mut().enumerate() {
                    self.prune(part, &format!("{pointer}/{index}"));
                }
                self.is_valid(keyword, vec![json!({}); parts.len()].into())
            }
            (
                "items"
                | "additionalItems"
                | "unevaluatedItems"
                | "contains"
                | "additionalProperties"
                | "unevaluatedProperties"
                | "propertyNames"
                | "not"
                | "if"
                | "then"
                | "else",
                part,
            ) => {
                self.prune(part, pointer);
                true
            }
            (_, value) => self.is_valid(keyword, value.clone()),
        }
    }

    fn is_valid(&self, keyword: &str, value: Value) -> bool {
        let mut alone = Map::new();
        alone.extend(self.draft.map(|draft| ("$schema".to_owned(), draft.clone())));
        alone.insert(keyword.to_owned(), value);
        is_valid(&alone.into())
    }
}
