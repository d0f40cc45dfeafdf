//! One call has one effect, and its outcome is what is known.

use agentprocess::json::Value;
use quorate_proto::Code;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::tools::{CallAnswer, Reconciliation};

use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{RIGHT, Refund, assert_refused, refusal, tools};

const SCRIPT: &str = r#""try":1,"program":true"#;
const SCRIPT_AGAIN: &str = r#""try":2,"program":true"#;
const MODEL: &str = r#""try":1"#;
const WITH_NOTE: &str = r#"{"order":"A","amount":48,"note":"other"}"#;
const NO_BINDINGS: &str = "{}";
const BARE_RULE: &str = "tools: { pay: { shop/refund: {} } }";

/// Such as "make 2" or "done 1": what the agent is told, and the counter of the idempotency key.
fn ask<G: TestGroups>(refund: &Refund<'_, G>, claim: &Value, in_try: &str, arguments: &str) -> String {
    let answer = begin(refund, claim, in_try, arguments);
    if at(&answer, "data").is_none() {
        return refusal(&answer);
    }
    let told = at(&answer, "data.recorded.outcome").and_then(Value::as_str).unwrap_or("make");
    format!("{told} {}", text(&answer, "data.key").split_once('-').unwrap().1)
}

fn begin<G: TestGroups>(refund: &Refund<'_, G>, claim: &Value, in_try: &str, arguments: &str) -> Value {
    refund.with(claim, "quorate_begin_call", &format!(r#""tool":"shop/refund","arguments":{arguments},{in_try}"#))
}

pub(super) fn settle<G: TestGroups>(
    refund: &Refund<'_, G>,
    who: &str,
    number: u32,
    answer: CallAnswer,
) -> Result<(), Code> {
    let run = refund.run.parse().unwrap();
    let id = ChangeId { request: [refund.next_request(); 16], body: [78; 16] };
    let reconciliation = Box::new(Reconciliation { answer, note: "REF-7".to_owned() });
    let action = WriteAction::ReconcileCall { run, step: "pay".to_owned(), number, reconciliation };
    wait(refund.server.api.repair_run(&caller(who), id, run, action)).map(drop).map_err(|refusal| refusal.code)
}

/// Returns the claim.
fn first_call<G: TestGroups>(refund: &Refund<'_, G>, in_try: &str, outcome: &str) -> Value {
    let claim = refund.approve();
    assert_eq!(ask(refund, &claim, in_try, RIGHT), "make 1");
    assert_eq!(refusal(&refund.end(&claim, 1, outcome)), "");
    claim
}

fn escalate<G: TestGroups>(refund: &Refund<'_, G>, claim: &Value) {
    assert_eq!(refusal(&refund.with(claim, "escalate", r#""note":"Help.""#)), "");
}

pub(super) fn write_samples<G: TestGroups>(refund: &Refund<'_, G>, claim: &Value) {
    let rule = tools(", calls: 2, required: true, key_argument: key, success: { /paid: { equals: true } }");
    refund.bind(&(rule + "second_person: true\nreceipts: { pay: { approval: ok, tool: shop/refund } }"));
    ask(refund, claim, SCRIPT, RIGHT);
    refund.end(claim, 2, "not_made");
    ask(refund, claim, SCRIPT, RIGHT);
    refund.end(claim, 3, "unknown");
    settle(refund, "olga", 3, CallAnswer::Happened).unwrap();
    let claim = refund.claim("pay");
    assert_eq!([(); 2].map(|()| ask(refund, &claim, SCRIPT, RIGHT)), ["done 1", "make 2"]);
    refund.end(&claim, 4, "unknown");
}

#[test]
fn only_a_program_that_asks_twice_in_one_try_gets_a_second_effect() {
    for bindings in [NO_BINDINGS, BARE_RULE, &tools(", calls: 3"), &tools(", calls: 3, repeatable: true")] {
        let server = TestServer::new();
        let refund = Refund::new(&server, bindings);
        let claim = first_call(&refund, SCRIPT, "done");
        assert_eq!([(); 2].map(|()| ask(&refund, &claim, SCRIPT_AGAIN, RIGHT)), ["done 1", "make 2"], "{bindings}");
        refund.end(&claim, 2, "done");
        refund.give_back(&claim);
        let claim = refund.claim("pay");
        assert_eq!([(); 3].map(|()| ask(&refund, &claim, MODEL, RIGHT)), ["done 1"; 3], "{bindings}");
        let told = [(); 3].map(|()| ask(&refund, &claim, SCRIPT_AGAIN, RIGHT));
        assert_eq!(told, ["done 1", "done 2", "make 3"], "{bindings}");
    }
}

#[test]
fn a_return_or_a_rework_repeats_only_a_call_without_a_rule() {
    for (bindings, told) in [(NO_BINDINGS, "make 1"), (BARE_RULE, "done 1"), (&tools(""), "done 1")] {
        let server = TestServer::new();
        let refund = Refund::new(&server, bindings);
        escalate(&refund, &first_call(&refund, SCRIPT, "done"));
        refund.decide("olga", "returned");
        let claim = refund.claim("pay");
        assert_eq!(ask(&refund, &claim, SCRIPT, RIGHT), told);
        refund.end(&claim, 2, "done");
        refund.submit(&claim, "{}");
        refund.decide("fin", "rejected");
        assert_eq!(ask(&refund, &refund.approve(), SCRIPT, RIGHT), told);
    }
}

#[test]
fn other_bindings_do_not_turn_a_repeat_into_a_new_call() {
    let server = TestServer::new();
    let refund = Refund::new(&server, NO_BINDINGS);
    let claim = refund.approve();
    let key = text(&begin(&refund, &claim, SCRIPT, WITH_NOTE), "data.key");
    refund.end(&claim, 1, "not_made");
    refund.bind(&tools(", calls: 2"));
    assert_eq!(text(&begin(&refund, &claim, SCRIPT, WITH_NOTE), "data.key"), key);
    refund.end(&claim, 2, "done");
    refund.bind(BARE_RULE);
    assert_eq!(ask(&refund, &claim, SCRIPT_AGAIN, WITH_NOTE), "done 1");
}

#[test]
fn a_call_with_other_free_arguments_is_neither_a_repeat_nor_a_second_effect_by_accident() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", calls: 2"));
    let claim = first_call(&refund, SCRIPT, "done");
    assert_refused(&begin(&refund, &claim, SCRIPT_AGAIN, WITH_NOTE), "differs from call 1 only in free arguments");
    assert_eq!([RIGHT, WITH_NOTE].map(|call| ask(&refund, &claim, SCRIPT_AGAIN, call)), ["done 1", "make 2"]);
}

#[test]
fn a_failed_call_is_repeated_only_by_its_program_or_after_a_person_and_keeps_its_key() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", calls: 5"));
    let claim = first_call(&refund, SCRIPT, "failed");
    assert_eq!(ask(&refund, &claim, SCRIPT, RIGHT), "make 1");
    refund.with(&claim, "quorate_end_call", r#""call":2,"outcome":"failed","status":3"#);
    assert_eq!([MODEL, SCRIPT_AGAIN, SCRIPT_AGAIN].map(|in_try| ask(&refund, &claim, in_try, RIGHT)), ["failed 1"; 3]);
    assert_eq!(at(&begin(&refund, &claim, SCRIPT_AGAIN, RIGHT), "data.recorded.status"), Some(&3u64.into()));
    assert_refused(&begin(&refund, &claim, MODEL, WITH_NOTE), "only a person can allow a repeat");
    escalate(&refund, &claim);
    settle(&refund, "olga", 2, CallAnswer::NotHappened).unwrap();
    assert_eq!(ask(&refund, &refund.claim("pay"), MODEL, WITH_NOTE), "make 1");
}

#[test]
fn a_call_that_was_not_made_does_not_count() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    refund.give_back(&first_call(&refund, MODEL, "not_made"));
    assert_eq!(ask(&refund, &refund.claim("pay"), MODEL, RIGHT), "make 1");
}

#[test]
fn one_answer_moves_the_step_on_and_repeats_none_of_its_other_calls() {
    for (answer, told) in [(CallAnswer::Happened, "done 1"), (CallAnswer::NotHappened, "make 1")] {
        let server = TestServer::new();
        let refund = Refund::new(&server, NO_BINDINGS);
        let claim = first_call(&refund, SCRIPT, "done");
        ask(&refund, &claim, SCRIPT, WITH_NOTE);
        assert_eq!(settle(&refund, "olga", 2, answer), Err(Code::Conflict), "it is still running");
        server.advance(60);
        assert_eq!(["fin", "a1"].map(|who| settle(&refund, who, 2, answer)), [Err(Code::Forbidden); 2]);
        assert_eq!([(); 2].map(|()| settle(&refund, "olga", 2, answer)), [Ok(()), Err(Code::Conflict)]);
        let claim = refund.claim("pay");
        assert_eq!([RIGHT, WITH_NOTE].map(|call| ask(&refund, &claim, SCRIPT, call)), ["done 1", told]);
    }
}

#[test]
fn a_return_does_not_settle_a_call_that_has_a_rule() {
    let server = TestServer::new();
    let refund = Refund::new(&server, BARE_RULE);
    first_call(&refund, MODEL, "unknown");
    refund.decide("olga", "returned");
    let claim = refund.claim("pay");
    assert_refused(&begin(&refund, &claim, MODEL, RIGHT), "An owner must say whether it happened");
    settle(&refund, "olga", 1, CallAnswer::Happened).unwrap();
    assert_eq!(text(&begin(&refund, &claim, MODEL, RIGHT), "data.recorded.result"), "REF-7");
}

#[test]
fn a_late_success_wins_over_a_person_who_has_not_found_it() {
    for is_answered_first in [true, false] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &tools(""));
        let frozen = first_call(&refund, SCRIPT, "unknown");
        if is_answered_first {
            settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
            refund.end(&frozen, 1, "done");
        } else {
            refund.end(&frozen, 1, "done");
            assert_eq!(settle(&refund, "olga", 1, CallAnswer::NotHappened), Err(Code::Conflict));
            settle(&refund, "olga", 1, CallAnswer::Happened).unwrap();
        }
        assert_eq!(text(&begin(&refund, &refund.claim("pay"), SCRIPT, RIGHT), "data.recorded.result"), "P-1 s3cret");
    }
}

#[test]
fn bindings_can_demand_two_people_for_a_second_effect() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &(tools("") + "second_person: true\naccess: { owners: [id:fin] }"));
    let claim = first_call(&refund, MODEL, "done");
    assert_eq!(settle(&refund, "olga", 1, CallAnswer::NotHappened), Err(Code::Conflict));
    settle(&refund, "olga", 1, CallAnswer::Again).unwrap();
    assert_eq!(settle(&refund, "olga", 1, CallAnswer::Again), Err(Code::Forbidden));
    assert_eq!(refund.free("olga", 1), Err(Code::Forbidden));
    assert_eq!(ask(&refund, &claim, MODEL, RIGHT), "done 1");
    refund.free("fin", 1).unwrap();
    assert_eq!(ask(&refund, &claim, MODEL, RIGHT), "make 2");
}

#[test]
fn the_rule_of_success_decides_the_outcome() {
    let status = "/status: { equals: succeeded }";
    for (rule, answer, outcome) in [
        (status, r#""result":"{\"status\":\"succeeded\"}""#, "done"),
        (status, r#""result":"Refunded.","structured":{"status":"succeeded"}"#, "done"),
        (status, r#""result":"{\"status\":\"succeeded\"}","structured":{"result":"wrapped"}"#, "done"),
        (status, r#""result":"{\"status\":\"failed\"}""#, "failed"),
        (status, r#""result":"{\"status\":402}""#, "unknown"),
        (status, r#""result":"Failed to create refund: 402""#, "unknown"),
        ("/id: { exists: true }", r#""result":"{\"error\":402}""#, "failed"),
        ("/error: { exists: false }", r#""result":"504 Gateway Timeout""#, "unknown"),
        ("text: { contains: created }", r#""result":"Payment created.""#, "done"),
        ("text: { contains: created }", r#""result":"Payment","resultCut":true"#, "unknown"),
    ] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &tools(&format!(", hash_only: true, success: {{ {rule} }}")));
        let claim = refund.approve();
        ask(&refund, &claim, MODEL, RIGHT);
        let ended = refund.with(&claim, "quorate_end_call", &format!(r#""call":1,"outcome":"done",{answer}"#));
        assert_eq!(text(&ended, "data.outcome"), outcome, "{rule} on {answer}");
    }
}

#[test]
fn a_required_call_must_be_done_with_the_present_values() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", required: true, calls: 2"));
    let is_missed = |claim: &Value| refund.submit(claim, "{}").to_string().contains("requires a successful call");
    let claim = first_call(&refund, SCRIPT, "failed");
    assert!(is_missed(&claim));
    ask(&refund, &claim, SCRIPT, RIGHT);
    refund.end(&claim, 2, "done");
    assert!(!is_missed(&claim) && !refund.journal().contains("call_omitted"));
    refund.decide("fin", "rejected");
    refund.submit(&refund.claim("assess"), r#"{"amount":50}"#);
    refund.decide("fin", "approved");
    let claim = refund.claim("pay");
    assert!(is_missed(&claim));
    refund.bind(&tools(""));
    assert!(!is_missed(&claim) && refund.journal().contains("call_omitted"));
}

#[test]
fn nobody_chooses_or_drops_a_key_that_goes_into_an_argument() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "tools: { pay: { shop/refund: { key_argument: /request/key } } }");
    let claim = refund.approve();
    assert_refused(&refund.pay(&claim, RIGHT), "needs a worker of 0.4.0");
    assert_refused(&begin(&refund, &claim, MODEL, r#"{"request":{"key":"mine"}}"#), "Leave out the argument");
    assert_eq!(ask(&refund, &claim, MODEL, r#"{"request":{}}"#), "make 1");
    refund.bind("tools: { pay: { shop/refund: { key_argument: key, hash_only: true } } }");
    assert_refused(&begin(&refund, &claim, MODEL, r#"{"key":"mine"}"#), "Leave out the argument");
}

#[test]
fn a_call_learns_of_a_key_argument_that_is_newer_than_its_claim() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    refund.bind(&tools(", repeatable: true, key_argument: key"));
    assert_eq!(text(&begin(&refund, &claim, MODEL, RIGHT), "data.keyArgument"), "/key");
}

#[test]
fn the_retry_of_a_program_is_no_second_effect_if_the_call_has_turned_out_to_be_done() {
    for (outcome, is_by_person) in [("failed", true), ("unknown", true), ("unknown", false)] {
        let server = TestServer::new();
        let refund = Refund::new(&server, &tools(", calls: 2, repeatable: true"));
        let claim = first_call(&refund, SCRIPT, outcome);
        if is_by_person {
            settle(&refund, "olga", 1, CallAnswer::Happened).unwrap();
        } else {
            refund.end(&claim, 1, "done");
        }
        assert_eq!([(); 2].map(|()| ask(&refund, &claim, SCRIPT, RIGHT)), ["done 1", "make 2"], "{outcome}");
    }
}

#[test]
fn an_effect_keeps_all_its_calls_and_its_place() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", calls: 2, repeatable: true"));
    let claim = refund.approve();
    refund.bind(&tools(", repeatable: true"));
    for (number, arguments, outcome) in [(1, WITH_NOTE, "unknown"), (2, RIGHT, "done")] {
        assert_eq!(ask(&refund, &claim, MODEL, arguments), "make 1");
        refund.end(&claim, number, outcome);
    }
    refund.bind(&tools(", calls: 2, repeatable: true"));
    assert_eq!(ask(&refund, &claim, MODEL, WITH_NOTE), "done 1");

    assert_eq!([(); 2].map(|()| ask(&refund, &claim, SCRIPT_AGAIN, RIGHT)), ["done 1", "make 2"]);
    refund.end(&claim, 3, "done");
    // An agent without tries makes the first call again.
    refund.pay(&claim, RIGHT);
    refund.end(&claim, 4, "done");
    assert_eq!([(); 2].map(|()| ask(&refund, &claim, SCRIPT, RIGHT)), ["done 1", "done 2"]);
}

#[test]
fn a_key_that_has_passed_to_another_call_does_not_come_back() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let claim = refund.approve();
    let key = |claim: &Value, arguments| text(&begin(&refund, claim, SCRIPT, arguments), "data.key");
    let first = key(&claim, WITH_NOTE);
    refund.end(&claim, 1, "not_made");
    refund.bind(NO_BINDINGS);
    assert_eq!(key(&claim, RIGHT), first);
    refund.end(&claim, 2, "done");
    escalate(&refund, &claim);
    refund.decide("olga", "returned");
    assert_ne!(key(&refund.claim("pay"), WITH_NOTE), first);
}

#[test]
fn a_run_that_is_full_of_reads_still_records_its_payment() {
    let server = TestServer::new();
    let refund = Refund::new(&server, NO_BINDINGS);
    let claim = refund.approve();
    let long = "x".repeat(4000);
    let read = format!(r#"{{"tool":"a/b","arguments":{{"q":"{long}"}},"outcome":"done","result":"{long}"}}"#);
    let batch = format!(r#""calls":[{}]"#, vec![read; 50].join(","));
    let record = || refund.with(&claim, "quorate_record_reads", &batch);
    assert_eq!((0..150).position(|_| !refusal(&record()).is_empty()), Some(21));
    assert_refused(&record(), "8 MiB of tool calls");
    assert_eq!(ask(&refund, &claim, MODEL, RIGHT), "make 1");
}
