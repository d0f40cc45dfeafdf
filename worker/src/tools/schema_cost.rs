//! Bounds the work of validating with a schema that nobody has reviewed.
//!
//! Forty definitions, each of which refers twice to the next, fit into a kilobyte. A validator would visit the last one 2⁴⁰ times.

use serde_json::{Map, Value};

/// Maximum number of visited pairs of a part of the schema and a value.
const VISITS_MAX: usize = 20_000;

/// Makes at least the visits that a validator would make.
pub fn is_affordable(schema: &Value, arguments: &Value) -> bool {
    let mut visits = vec![(schema, arguments)];
    let mut done = 0;
    while let Some(&(part, value)) = visits.get(done) {
        done += 1;
        for (keyword, inner) in part.as_object().into_iter().flatten() {
            let parts = || inner.as_array().map_or(std::slice::from_ref(inner), Vec::as_slice).iter();
            let named = || inner.as_object().into_iter().flatten();
            let children =
                || value.as_object().into_iter().flat_map(Map::values).chain(value.as_array().into_iter().flatten());
            let with_children = |part| children().map(move |child| (part, child));
            match keyword.as_str() {
                "$ref" => match inner.as_str().and_then(|target| schema.pointer(target.strip_prefix('#')?)) {
                    Some(target) => visits.push((target, value)),
                    None => return false,
                },
                // These change what a reference means, or make the validator repeat its work.
                "$dynamicRef" | "$recursiveRef" | "unevaluatedProperties" | "unevaluatedItems" => return false,
                "$id" | "id" if done > 1 => return false,
                "allOf" | "anyOf" | "oneOf" | "not" | "if" | "then" | "else" => {
                    visits.extend(parts().map(|part| (part, value)));
                }
                "dependentSchemas" | "dependencies" => visits.extend(named().map(|(_, part)| (part, value))),
                "properties" => visits.extend(named().filter_map(|(name, part)| Some((part, value.get(name)?)))),
                "patternProperties" => {
                    visits.extend(named().flat_map(|(_, part)| with_children(part)).take(VISITS_MAX));
                }
                "items" | "prefixItems" | "additionalItems" | "contains" | "additionalProperties" | "propertyNames" => {
                    visits.extend(parts().flat_map(with_children).take(VISITS_MAX));
                }
                _ => {}
            }
            if visits.len() > VISITS_MAX {
                return false;
            }
        }
    }
    true
}
