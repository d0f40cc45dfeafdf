//! The argument that takes the idempotency key. A rule names it by a JSON pointer, such as `/request/idempotency_key`.

use serde_json::{Value, json};

use super::schema::with_alternatives;

fn unescape(part: &str) -> String {
    part.replace("~1", "/").replace("~0", "~")
}

fn remove(arguments: &mut Value, pointer: &str) {
    if let Some((parent, name)) = pointer.rsplit_once('/')
        && let Some(Value::Object(fields)) = arguments.pointer_mut(parent)
    {
        fields.shift_remove(&unescape(name));
    }
}

/// A key that an agent has made up would turn each repeat into a different call. So would an empty object around it, which [`place`] adds anyway.
pub fn clear(arguments: &mut Value, mut pointer: &str) {
    while let Some((parent, _)) = pointer.rsplit_once('/') {
        remove(arguments, pointer);
        if arguments.pointer(parent).is_some_and(|rest| *rest != json!({})) {
            return;
        }
        pointer = parent;
    }
}

/// Adds the objects that are missing on the way. `None` if another value is in the way.
pub fn place<'a>(arguments: &'a mut Value, pointer: &str) -> Option<&'a mut Value> {
    pointer.split('/').skip(1).try_fold(arguments, |value, part| match value {
        Value::Object(fields) => Some(fields.entry(unescape(part)).or_insert_with(|| json!({}))),
        Value::Array(items) => items.get_mut(part.parse::<usize>().ok()?),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    })
}

/// Removes the argument from a JSON Schema.
pub fn hide(schema: &mut Value, pointer: &str) {
    let Some((parent, name)) = pointer.rsplit_once('/') else { return };
    let mut locations = with_alternatives(schema, vec![String::new()]);
    for part in parent.split('/').skip(1) {
        let inner = locations.iter().flat_map(|at| [format!("{at}/properties/{part}"), format!("{at}/items")]);
        locations = with_alternatives(schema, inner.collect());
    }
    for at in locations {
        remove(schema, &format!("{at}/properties/{name}"));
        if let Some(Value::Array(required)) = schema.pointer_mut(&format!("{at}/required")) {
            required.retain(|other| *other != unescape(name));
        }
    }
}
