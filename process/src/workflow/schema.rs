//! The subset of JSON Schema that agentd accepts. It ignores other keywords.

use super::place::Place;
use super::rule::Rule::{Any, Format, Is, List, Map, OneOf};
use super::rule::{COUNT, Rule, SCHEMA, TEXT};
use crate::issues::Issues;

const TYPE: Rule = OneOf(&["object", "array", "string", "number", "integer", "boolean", "null"]);

pub(super) fn check(schema: &Place, issues: &mut Issues) {
    Is("a JSON Schema", |value| value.as_object().is_some() || value.as_bool().is_some()).check(schema, issues);
    for (keyword, place) in schema.members() {
        let rule = match keyword {
            "type" if place.value.as_array().is_some() => List(&TYPE),
            "type" => TYPE,
            "required" => List(&TEXT),
            "enum" => List(&Any),
            "properties" | "patternProperties" | "$defs" | "definitions" => Map(&SCHEMA),
            "allOf" | "anyOf" | "oneOf" | "prefixItems" => List(&SCHEMA),
            "items" | "additionalProperties" | "contains" | "not" | "if" | "then" | "else" => SCHEMA,
            "minimum" | "maximum" | "exclusiveMinimum" | "exclusiveMaximum" | "multipleOf" => {
                Is("a number", |value| value.as_number().is_some())
            }
            "minLength" | "maxLength" | "minItems" | "maxItems" | "minProperties" | "maxProperties" => COUNT,
            "$ref" => Format("a reference into this schema, which begins with #", |text| text.starts_with('#')),
            "pattern" => Format("plain text with an optional ^ and $; agentd has no regular expressions", |text| {
                !text.contains(|c| r".*+?[]{}()|\".contains(c))
            }),
            _ => Any,
        };
        rule.check(&place, issues);
    }
}
