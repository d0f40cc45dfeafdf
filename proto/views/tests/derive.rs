//! The bytes that derived views write, and what they read.
#![expect(clippy::unwrap_used, reason = "tests")]

use agentprocess::json::Object;
use quorate_views::{Fields, Lenient, OrderedMap, Raw, View};

#[derive(Debug, PartialEq, View)]
struct Entry {
    run_id: String,
    step: Option<u32>,
    #[view(flatten)]
    event: Event,
    #[view(optional)]
    notes: OrderedMap<String>,
    #[view(rest)]
    unknown: Object,
}

#[derive(Debug, PartialEq, View)]
#[view(tag = "event")]
enum Event {
    RunStarted,
    CallBegun {
        arguments: Object,
        #[view(default, rename = "as")]
        mode: Option<Mode>,
        #[view(flatten)]
        due: Option<Due>,
    },
    #[view(other)]
    Unknown(Object),
}

#[derive(Debug, PartialEq, View)]
enum Mode {
    DryRun,
    #[view(other)]
    Unknown(String),
}

#[derive(Debug, PartialEq, View)]
struct Due {
    due: String,
    overdue: bool,
}

#[test]
fn a_view_writes_the_bytes_that_it_has_read() {
    for text in [
        r#"{"runId":"r","step":null,"event":"run_started"}"#,
        r#"{"runId":"r","step":1,"event":"run_started","notes":{"b":"1","a":"2"},"newer":[1.10]}"#,
        r#"{"runId":"r","step":1,"event":"call_begun","arguments":{"z":1.000000000000000000010,"a":1e400},"as":"dry_run"}"#,
        r#"{"runId":"r","step":1,"event":"call_begun","arguments":{},"as":"newer","due":"soon","overdue":false}"#,
        r#"{"runId":"r","step":1,"event":"newer","arguments":7}"#,
    ] {
        assert_eq!(Entry::from_json_text(text.as_bytes()).unwrap().into_json().to_string(), text);
    }
}

#[test]
fn a_field_with_a_default_may_be_missing() {
    let event = Event::from_json_text(br#"{"event":"call_begun","arguments":{}}"#).unwrap();
    assert_eq!(event, Event::CallBegun { arguments: Object::new(), mode: None, due: None });
}

#[test]
fn a_mismatch_names_the_field_and_quotes_no_value() {
    for (text, expected) in [
        (r#"{"runId":"r","event":"run_started"}"#, "missing field `step`"),
        (r#"{"runId":"r","step":"secret","event":"run_started"}"#, "field `step` is not a whole number"),
        (r#"{"runId":"r","step":1,"event":"call_begun","arguments":{},"due":"soon"}"#, "missing field `overdue`"),
        (r#"{"runId":"r","step":1,"event":"run_started","notes":{"secret":1}}"#, "field `notes` is not a string"),
        ("[]", "expected an object"),
    ] {
        assert_eq!(Entry::from_json_text(text.as_bytes()).unwrap_err().to_string(), expected);
    }
}

#[derive(Debug, Default, View)]
#[view(optional, lenient, keys, snake_case)]
struct Rule {
    #[view(required)]
    step_id: String,
    calls: Option<u64>,
    free: Vec<String>,
    approval: Raw<String>,
    inner: Option<Box<Rule>>,
}

fn lenient_rule(text: &str) -> Rule {
    Rule::read_lenient(&Object::from_json_text(text.as_bytes()).unwrap())
}

#[test]
fn a_lenient_reader_replaces_only_the_parts_that_do_not_fit() {
    let rule = lenient_rule(r#"{"step_id":7,"calls":"1","free":["a",2,"b"],"inner":{"calls":3}}"#);
    assert_eq!(rule.into_json().to_string(), r#"{"step_id":"","free":["a","b"],"inner":{"step_id":"","calls":3}}"#);
    let error = Rule::from_json_text(br#"{"step_id":"a","inner":{}}"#).unwrap_err();
    assert_eq!(error.to_string(), "inner: missing field `step_id`");
}

#[test]
fn a_raw_field_tells_a_missing_value_from_a_mistyped_one() {
    assert!(!lenient_rule("{}").approval.is_present());
    for (json, texts) in [("null", &[][..]), (r#"["a",1,"b"]"#, &["a", "b"])] {
        let rule = lenient_rule(&format!(r#"{{"approval":{json}}}"#));
        assert!(rule.approval.is_present() && rule.approval.get().is_none());
        assert_eq!(rule.approval.texts().collect::<Vec<_>>(), texts);
        assert_eq!(rule.into_object().get(Rule::APPROVAL).unwrap().to_string(), json);
    }
}
