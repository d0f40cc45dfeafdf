//! Finds the secrets in the arguments of a call, and masks them.

use agentprocess::json::Value;
use quorate_proto::actions::{ActionRule, Show};
use quorate_proto::showing::ValueKind;
use quorate_statemachine::shard::actions::secrets::{mask, pointers};
use quorate_statemachine::shard::tools::masking::{mask_echoes, spellings};

fn parse(text: &str) -> Value {
    agentprocess::json::parse(text.as_bytes(), 20).unwrap()
}

fn masked(rule: Option<&ActionRule>, schema: &str, arguments: &str) -> String {
    let schema = schema.replace("SECRET", r#"{"format":"password"}"#);
    let definition = parse(&format!(r#"{{"inputSchema":{schema}}}"#));
    let mut arguments = parse(arguments);
    let found = pointers(rule, definition.as_object(), &arguments);
    mask(&mut arguments, &found);
    arguments.to_string().replace(r#""[secret]""#, "X")
}

#[test]
fn a_schema_marks_secrets_at_any_depth() {
    for (schema, arguments, expected) in [
        (r#"{"properties":{"a/b":SECRET}}"#, r#"{"a/b":1,"c":2}"#, r#"{"a/b":X,"c":2}"#),
        (r#"{"properties":{"a":{"writeOnly":true}}}"#, r#"{"a":{"b":1}}"#, r#"{"a":X}"#),
        (r#"{"properties":{"a":{"items":SECRET}}}"#, r#"{"a":[1,null,2]}"#, r#"{"a":[X,null,X]}"#),
        (r#"{"properties":{"a":{"prefixItems":[{},SECRET]}}}"#, r#"{"a":[1,2,3]}"#, r#"{"a":[1,X,3]}"#),
        (r#"{"properties":{"a":{"anyOf":[true,SECRET]}}}"#, r#"{"a":1}"#, r#"{"a":X}"#),
        (r#"{"properties":{"a":{}},"additionalProperties":SECRET}"#, r#"{"a":1,"b":2}"#, r#"{"a":1,"b":X}"#),
        (r##"{"properties":{"a":{"$ref":"#/$defs/s"}},"$defs":{"s":SECRET}}"##, r#"{"a":1}"#, r#"{"a":X}"#),
        (r##"{"$ref":"#","properties":{"a":{"$ref":"#"},"b":SECRET}}"##, r#"{"a":{"b":1}}"#, r#"{"a":{"b":X}}"#),
    ] {
        assert_eq!(masked(None, schema, arguments), expected, "{schema}");
    }
}

#[test]
fn a_rule_marks_secrets_and_money_is_none() {
    let mut rule = ActionRule::default();
    rule.show.insert("/a/*".to_owned(), Show { kind: Some(ValueKind::Secret), ..Show::default() });
    rule.show.insert("/b/sum".to_owned(), Show { currency: Some("/b/unit".to_owned()), ..Show::default() });
    let arguments = r#"{"a":[1],"b":{"sum":5,"unit":"EUR","pin":7}}"#;
    let found = masked(Some(&rule), r#"{"properties":{"b":SECRET}}"#, arguments);
    assert_eq!(found, r#"{"a":[X],"b":{"sum":5,"unit":"EUR","pin":X}}"#);
}

#[test]
fn echoes_are_masked_also_if_they_are_escaped_or_cut_or_overlap() {
    let secrets = ["a\"bü", "-----BEGIN PRIVATE KEY-----one", "-----BEGIN PRIVATE KEY-----two", "1234", "3456"];
    let secrets: Vec<_> = secrets.into_iter().flat_map(|text| spellings(text.to_owned())).collect();
    for (text, expected) in [
        (r#"a"bü, a\"bü, a\"b\u00fc, a\\\"bü"#, "[secret], [secret], [secret], [secret]"),
        ("is -----BEGIN PRIVATE KEY-----tw…", "is [secret]…"),
        ("0123456 123", "0[secret] 123"),
    ] {
        assert_eq!(mask_echoes(text, secrets.iter()), expected);
    }
}
