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

#[test]
fn each_reference_leads_to_its_schema() {
    let point = json!({ "type": "number" });
    let pair = |path: &str| json!({ "items": [point, { "$ref": format!("{path}/items/0") }] });
    let schema = portable(json!({
        "properties": {
            "pair": pair("#/properties/pair"),
            "other": { "not": { "$ref": "#/definitions/Pair%3CT%3E/items/0" } },
            "closed": { "properties": {}, "additionalProperties": false },
            "never": { "$ref": "#/properties/closed/additionalProperties" },
        },
        "definitions": { "Pair<T>": pair("#/definitions/Pair%3CT%3E") },
    }));
    for place in ["/properties/pair/items/anyOf/1", "/properties/other/not", "/$defs/Pair<T>/items/anyOf/1"] {
        let reference = schema.pointer(place).unwrap()["$ref"].as_str().unwrap();
        assert_eq!(schema.pointer(&reference[1..].replace("%3CT%3E", "<T>")), Some(&point), "{reference}");
    }
    assert_eq!(schema["properties"]["never"], json!({}));
}
