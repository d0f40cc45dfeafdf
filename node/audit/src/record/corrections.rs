//! What a correction may change. Records and audit logs are judged by the same rules.

use std::collections::BTreeMap;

use agentprocess::json::{Value, canonical};
use quorate_proto::actions::{REFERENCE, Reference};
use quorate_proto::checks::places;
use quorate_proto::condition::{at, at_mut};
use quorate_proto::views::{Amendment, Correction};
use quorate_statemachine::shard::actions::secrets::MASK;

/// The number of each action that an amendment replaces, with that of its replacement.
pub(super) fn replacements(amendment: &Amendment) -> BTreeMap<u64, u64> {
    amendment.replaced.iter().map(|pair| (pair.action, pair.by)).collect()
}

/// Returns the arguments after the correction.
pub(super) fn apply(correction: &Correction, correctable: &[String], arguments: &Value) -> Result<Value, String> {
    let pointer = correction.pointer.as_str();
    let broken = |how: &str| format!("{pointer} of action {} is corrected, {how}", correction.action);
    if !correctable.iter().flat_map(|pattern| places(arguments, pattern)).any(|place| place == pointer) {
        return Err(broken("but its rule does not allow that"));
    }
    if correction.from.json().map(canonical) != at(arguments, pointer).map(canonical) {
        return Err(broken("but another value was proposed"));
    }
    let mut corrected = arguments.clone();
    let (place, value) =
        at_mut(&mut corrected, pointer).zip(correction.to.json()).ok_or_else(|| broken("to nothing"))?;
    place.clone_from(value);
    Ok(corrected)
}

/// Lets references point to the replacements of their actions.
pub(super) fn renumber(value: &mut Value, replacements: &BTreeMap<u64, u64>) {
    let replacement = Reference::of(value).and_then(|reference| replacements.get(&u64::from(reference.action)));
    if let Some(replacement) = replacement {
        if let Some(action) = at_mut(value, &format!("/{REFERENCE}/action")) {
            *action = (*replacement).into();
        }
    } else if let Value::Object(fields) = value {
        fields.iter_mut().for_each(|(_, field)| renumber(field, replacements));
    } else if let Value::Array(items) = value {
        for item in items {
            renumber(item, replacements);
        }
    }
}

/// Compares arguments. `special` judges the values that are not compared as they are, such as references.
pub(super) fn is_same(proposed: &Value, given: &Value, special: &dyn Fn(&Value, &Value) -> Option<bool>) -> bool {
    special(proposed, given).unwrap_or_else(|| match (proposed, given) {
        (Value::Object(proposed), Value::Object(given)) => {
            let is_given = |(name, value)| given.get(name).is_some_and(|given| is_same(value, given, special));
            proposed.len() == given.len() && proposed.iter().all(is_given)
        }
        (Value::Array(proposed), Value::Array(given)) => {
            proposed.len() == given.len() && proposed.iter().zip(given).all(|(a, b)| is_same(a, b, special))
        }
        _ => canonical(proposed) == canonical(given),
    })
}

/// Masks the secrets of a later event in earlier arguments. The bindings can have marked them in between.
pub(super) fn masked_like(secrets: &[String], arguments: &Value) -> Value {
    let mut masked = arguments.clone();
    for pointer in secrets {
        if let Some(place) = at_mut(&mut masked, pointer) {
            *place = MASK.into();
        }
    }
    masked
}
