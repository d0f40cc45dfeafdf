//! The schemas that a gateway lists. `make check NAME=frameworks` gives them to real frameworks.

#[path = "../../src/gateway/portable.rs"]
mod portable;

use serde_json::{Value, json};

use self::portable::make_portable;

fn any_value() -> Value {
    json!({ "description": "Any value." })
}

fn portable(schema: Value) -> Value {
    let mut schema = rmcp::model::object(schema);
    make_portable(&mut schema);
    schema.into()
}

#[test]
fn no_schema_is_a_boolean_or_a_list() {
    let properties = json!({
        "any": true,
        "free": { "type": "object" },
        "pair": { "items": [{ "type": "number" }, true] },
        "items": { "anyOf": [{ "properties": {}, "additionalProperties": false }], "default": false },
    });
    let expected = json!({
        "any": any_value(),
        "free": { "type": "object", "additionalProperties": any_value() },
        "pair": { "items": { "anyOf": [{ "type": "number" }, any_value()] } },
        "items": { "anyOf": [{ "properties": {} }], "default": false },
    });
    let schema = json!({ "properties": properties, "additionalProperties": false });
    assert_eq!(portable(schema), json!({ "properties": expected }));
}

#[test]
fn references_follow_their_renamed_definitions() {
    let schema = |keyword: &str| json!({ keyword: { "Id": { "type": "string" } }, "properties": { "id": { "$ref": format!("#/{keyword}/Id") } } });
    assert_eq!(portable(schema("definitions")), schema("$defs"));
}
