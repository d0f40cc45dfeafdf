//! What an approval knows around its actions: the tool's definition, names, and refused calls.

use quorate_model::view::actions::ObjectionKind;
use quorate_proto::money::Money;
use quorate_statemachine::replay;

use super::amendments::{correct, euros, rule};
use super::{CENTS, Company, TIERS};
use crate::api::tests::action_limits::assert_has;
use crate::api::tests::server::{TestServer, text};
use crate::api::tests::tool_calls::refusal;

/// From feature level 7 on, the worker's validator judges corrections before they reach the shard.
#[test]
fn the_first_definition_masks_secrets_and_judges_corrections() {
    let server = TestServer::new();
    server.groups.set_feature_level(replay::QUESTIONS.level());
    let run = Company::new(&server, &format!("{CENTS}, {TIERS}, correctable: [/pin, /days, /speed]")).start();
    let schema = r#"{"pin":{"format":"password"},"days":{"type":"integer","minimum":1,"maximum":9},"speed":{"enum":["slow","fast"]}}"#;
    let call = r#"{"amount":48000,"currency":"eur","pin":"hunter2","days":3,"speed":"slow"}"#;
    let claim = run.claim("assess");
    let describe = |definition: &str| {
        run.propose_with(&claim, call, &format!(r#""try":1,"schema":"s1","definition":{definition}"#)).to_string()
    };
    assert_has(&describe(r#"{"title":7}"#), "definition");
    assert_has(&describe(&format!(r#"{{"title":"{}"}}"#, "x".repeat(17_000))), "at most 16384 bytes");
    describe(&format!(r#"{{"title":"Refund","inputSchema":{{"properties":{schema}}}}}"#));
    describe(r#"{"title":"Read"}"#);
    assert_eq!(run.route(&claim, "ok"), "");
    let shown = run.shown();
    assert_eq!(shown.definitions["shop/refund"].title.as_deref(), Some("Refund"));
    assert!(!format!("{shown:?} {}", text(&run.item(), "text")).contains("hunter2"));
    for (pointer, value, why) in [
        ("/pin", "x", "does not let you"),
        ("/days", "1.5", "whole number"),
        ("/days", "-2", "at least 1"),
        ("/days", "10", "at most 9"),
        ("/speed", "warp", "one of"),
    ] {
        assert_has(&run.refusal_of("kim", correct(1, pointer, value)), why);
    }
    run.give("kim", correct(1, "/speed", "fast"));
    run.decide("fin", "approved");
    assert_eq!(run.ledger(), [call.replace("slow", "fast")]);
}

#[test]
fn a_name_comes_only_from_the_answer_of_the_named_tool() {
    let server = TestServer::new();
    let run =
        Company::new(&server, &rule("show: { /to/*: { name: { from: dir/users, id: id, text: name } } }")).start();
    let claim = run.claim("assess");
    for (tool, result) in [
        ("dir/users", r#"{"users":[{"id":"u1","name":"Ravi"},{"id":"u2","name":"Ann"},{"id":"u2","name":"Bo"}]}"#),
        ("web/fetch", r#"{"id":"u3","name":"The director"}"#),
    ] {
        let read = serde_json::json!([{ "tool": tool, "arguments": {}, "outcome": "done", "result": result }]);
        assert_eq!(refusal(&run.with(&claim, "quorate_record_reads", &format!(r#""calls":{read}"#))), "");
    }
    run.propose(&claim, r#"{"amount":48000,"currency":"eur","to":["u1","u2","u3"]}"#);
    assert_eq!(run.route(&claim, "ok"), "");
    let names = run.shown().actions.remove(0).names;
    let found: Vec<_> = names.iter().map(|(pointer, name)| format!("{pointer} {} {}", name.text, name.from)).collect();
    assert_eq!(found, ["/to/0 Ravi dir/users"]);
}

#[test]
fn a_refused_proposal_keeps_the_parts_of_the_rule_that_it_broke() {
    let server = TestServer::new();
    let run = Company::new(&server, &rule("require: { /amount: { at_most: { EUR: 500 } } }")).start();
    let claim = run.claim("assess");
    assert_has(&run.propose_with(&claim, &euros(4800), r#""try":1"#).to_string(), "Correct the call, or escalate.");
    run.bind(&super::bindings(&rule("")));
    run.propose(&claim, &euros(480));
    assert_eq!(run.route(&claim, "ok"), "");
    let objection = run.shown().refused.remove(0).objection.unwrap();
    assert_eq!(objection.kind, ObjectionKind::Require);
    let check = &objection.checks[0];
    assert_eq!(
        [&check.money, &check.bound].map(|it| Money::of_view(it.as_ref().unwrap()).unwrap().to_string()),
        ["€4,800.00", "€500.00"]
    );
}
