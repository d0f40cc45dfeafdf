//! Making actions: exactly as approved, in order, and once each (ACTIONS).

use agentprocess::json::{self, Value};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_proto::shard::ShardCommand;
use quorate_proto::tools::CallAnswer;
use quorate_proto::{Code, Command, Grant, GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::Key;

use super::actions::{ABOVE_100, amount, rule, start, start_in_mode};
use super::outcomes::settle;
use super::retention::{clean, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{PROCESS, Refund, assert_refused, refusal};

pub(super) const SEND: &str = r#"{"amount":1,"id":{"$result":{"action":1,"pointer":"/id"}}}"#;

impl<G: TestGroups> Refund<'_, G> {
    pub(super) fn begin_action(&self, claim: &Value, action: u64) -> Value {
        self.with(claim, "quorate_begin_action", &format!(r#""action":{action},"schema":"s1""#))
    }

    /// Returns the permission.
    #[track_caller]
    pub(super) fn execute(&self, claim: &Value, action: u64, outcome: &str, result: &str) -> Value {
        let answer = self.begin_action(claim, action);
        let call = at(&answer, "data.call").unwrap_or_else(|| panic!("{answer}"));
        let ending = format!(r#""call":{call},"outcome":"{outcome}","result":{}"#, Value::from(result));
        assert_eq!(refusal(&self.with(claim, "quorate_end_call", &ending)), "");
        at(&answer, "data").unwrap().clone()
    }

    /// Returns the note that people get.
    #[track_caller]
    pub(super) fn stopped_at(&self, claim: &Value, action: u64) -> String {
        let answer = self.begin_action(claim, action);
        assert_eq!(at(&answer, "data.escalated"), Some(&true.into()), "{answer}");
        text(&self.item(), "escalation.note")
    }

    fn complete_by_hand(&self) {
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, self.run);
        let done = format!(r#"{about},"decision":"completed","output":{{}}"#);
        assert_eq!(refusal(&self.write(&caller("olga"), "decide", &done)), "");
    }
}

/// Returns the claim of the executing step.
pub(super) fn approved<T: AsRef<str>>(refund: &Refund<'_, MemoryGroups>, calls: &[T]) -> Value {
    refund.assess(calls, "ok");
    refund.decide("fin", "approved");
    refund.claim("pay")
}

fn to_execute(claim: &Value) -> Vec<u64> {
    let entries = at(claim, "extensions.tools.actions.make").unwrap().as_array().unwrap();
    entries.iter().map(|entry| at(entry, "action").unwrap().as_u64().unwrap()).collect()
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let more = "require: { /amount: { at_most: 500 } }, reads_if: { /dry: { equals: true } }, receipt: true";
    let bindings = rule(&format!(
        "{ABOVE_100}, {more}, show: {{ /amount: {{ title: Refund, currency: EUR }} }}, success: {{ text: {{ not_equals: declined }} }}"
    ));
    let mut refund = Refund::start(server, PROCESS, &bindings, r#""inputs":{"order":"B"},"requestId":"actions""#);
    refund.agent.grant(Grant::Actions);
    let claim = refund.claim("assess");
    for call in [&amount(200), SEND, &amount(3), &amount(4)] {
        refund.propose(&claim, call);
    }
    refund.with(&claim, "quorate_withdraw_action", r#""action":4"#);
    refund.propose_with(&claim, &amount(501), r#""try":1"#);
    refund.submit(&claim, r#"{"amount":48}"#);
    refund.decide("fin", "approved");
    let claim = refund.claim("pay");
    refund.execute(&claim, 1, "done", r#"{"id":"R-1"}"#);
    refund.execute(&claim, 2, "failed", "No.");
    settle(&refund, "olga", 2, CallAnswer::Skip).unwrap();
    refund.with(&refund.claim("pay"), "quorate_begin_action", r#""action":3,"schema":"s2""#);
    assert_eq!(refund.skip_as(&caller("olga")), "");
}

#[test]
fn exactly_the_approved_calls_are_made_in_order_and_once() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let exact = r#"{"amount":4800.123456789012345678,"lines":[{"note":null}]}"#;
    let claim = approved(&refund, &[exact, &amount(2)]);
    assert_refused(&refund.begin_action(&claim, 2), "Action 1 comes before action 2");
    assert_refused(&refund.begin_action(&claim, 3), "has no action 3");
    assert_refused(&refund.pay(&claim, exact), "makes only the actions that were proposed");
    let first = refund.begin_action(&claim, 1);
    assert_eq!(at(&first, "data.arguments").unwrap().to_string(), exact);
    assert_refused(&refund.begin_action(&claim, 1), "has no outcome");
    refund.end(&claim, 1, "not_made");
    assert_eq!(text(&refund.execute(&claim, 1, "done", "R-1"), "key"), text(&first, "data.key"));
    assert!(refund.submit(&claim, "{}").to_string().contains("Action 2 is not done"));

    server.advance(60);
    let claim = refund.claim("pay");
    assert_eq!(to_execute(&claim), [2]);
    assert_refused(&refund.begin_action(&claim, 1), "Action 1 is done");
    assert_ne!(text(&refund.execute(&claim, 2, "done", "R-2"), "key"), text(&first, "data.key"));
    assert_eq!(settle(&refund, "olga", 2, CallAnswer::Again), Err(Code::Conflict));
    assert_eq!(refund.free("olga", 2), Err(Code::Conflict));
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
    assert_eq!(refund.states(), ["done", "done"]);
    let calls = wait(server.api.run_calls(&caller("olga"), refund.run.parse().unwrap(), None)).unwrap();
    assert_eq!(calls.calls.iter().map(|call| call.call).collect::<Vec<_>>(), [3, 2, 1]);
}

#[test]
fn a_person_decides_how_a_step_ends_whose_actions_are_all_skipped() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = approved(&refund, &[100, 200].map(amount));
    refund.execute(&claim, 1, "failed", "No.");
    settle(&refund, "olga", 1, CallAnswer::Skip).unwrap();
    refund.execute(&refund.claim("pay"), 2, "unknown", "No answer.");
    let escalation = text(&refund.item(), "id");
    settle(&refund, "olga", 2, CallAnswer::Skip).unwrap();
    assert_eq!(refund.states(), ["skipped", "skipped"]);
    assert_eq!(text(&refund.item(), "id"), escalation);

    refund.decide("olga", "returned");
    let claim = refund.claim("pay");
    assert!(to_execute(&claim).is_empty());
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
}

#[test]
fn after_a_failure_or_an_unknown_outcome_the_rest_wait_for_an_owner() {
    for outcome in ["failed", "unknown"] {
        for (answer, rest, state) in [
            (CallAnswer::Happened, vec![3], "done"),
            (CallAnswer::NotHappened, vec![2, 3], "open"),
            (CallAnswer::Skip, vec![3], "skipped"),
        ] {
            let server = TestServer::new();
            let refund = start(&server, ABOVE_100);
            let claim = approved(&refund, &[100, 200, 300].map(amount));
            refund.execute(&claim, 1, "done", "R-1");
            let key = text(&refund.execute(&claim, 2, outcome, "No."), "key");
            assert_eq!(refund.states(), ["done", outcome, "open"]);
            assert_eq!(text(&refund.begin_action(&claim, 3), "error.code"), "stale");

            // A return says nothing about the call.
            refund.decide("olga", "returned");
            refund.stopped_at(&refund.claim("pay"), 2);
            assert_eq!(settle(&refund, "fin", 2, answer), Err(Code::Forbidden));
            settle(&refund, "olga", 2, answer).unwrap();
            assert_eq!(refund.states(), ["done", state, "open"]);
            let claim = refund.claim("pay");
            assert_eq!(to_execute(&claim), rest);
            let keys: Vec<_> = rest.iter().map(|it| text(&refund.execute(&claim, *it, "done", "R"), "key")).collect();
            assert_eq!(keys.contains(&key), answer == CallAnswer::NotHappened);
            assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
        }
    }
}

#[test]
fn a_late_outcome_of_an_earlier_action_marks_a_second_effect() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let frozen = approved(&refund, &[100, 200].map(amount));
    refund.begin_action(&frozen, 1);
    server.advance(60);
    settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
    let claim = refund.claim("pay");
    refund.execute(&claim, 1, "done", "R-1");
    refund.execute(&claim, 2, "done", "R-2");
    assert_eq!(refusal(&refund.end(&frozen, 1, "done")), "");
    assert!(refund.stores("possibly_twice"), "the owners are told");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
}

#[test]
fn a_reference_gives_one_plain_value_of_an_earlier_result() {
    for (result, id) in [
        (r#"{"id":"INV-7","more":{"id":"X"}}"#, Some(r#""INV-7""#)),
        (r#"{"id":12345678901234567890.5}"#, Some("12345678901234567890.5")),
        ("Created.\n{\"id\":\"INV-7\"}", Some(r#""INV-7""#)),
        ("Created:\nid: INV-7\nnote: none", Some(r#""INV-7""#)),
        ("note: x\nid: OTHER\nid: INV-7", None),
        (r#"{"id":{"amount":9000}}"#, None),
        (r#"{"id":null}"#, None),
        ("Created.", None),
    ] {
        let server = TestServer::new();
        let refund = start(&server, ABOVE_100);
        let claim = approved(&refund, &[&amount(1), SEND]);
        refund.execute(&claim, 1, "done", result);
        match id {
            Some(id) => assert_eq!(at(&refund.execute(&claim, 2, "done", ""), "arguments.id").unwrap().to_string(), id),
            None => assert!(refund.stopped_at(&claim, 2).contains("has no single text or number at “/id”"), "{result}"),
        }
    }
}

#[test]
fn a_reference_to_a_withdrawn_action_is_not_accepted() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = refund.claim("assess");
    refund.propose(&claim, &amount(1));
    refund.propose(&claim, SEND);
    refund.with(&claim, "quorate_withdraw_action", r#""action":1"#);
    assert!(refund.route(&claim, "ok").contains("Withdraw action 2"));
}

#[test]
fn a_changed_schema_asks_a_person_once_for_each_change() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let mut claim = approved(&refund, &[1, 2].map(amount));
    let begin = |claim: &Value, action: u32, schema: &str| {
        let answer = refund.with(claim, "quorate_begin_action", &format!(r#""action":{action}{schema}"#));
        at(&answer, "data.call").is_some()
    };
    for (action, schema) in [(1, r#","schema":"s2""#), (2, "")] {
        assert!(!begin(&claim, action, schema));
        assert!(text(&refund.item(), "escalation.note").starts_with("The tool shop/refund has changed"));
        refund.decide("olga", "returned");
        claim = refund.claim("pay");
        assert!(begin(&claim, action, schema));
        refund.end(&claim, action, "done");
    }
}

#[test]
fn changed_bindings_narrow_the_actions_and_never_widen_them() {
    let lower = rule("approval_if: { /amount: { above: 10 } }");
    let required = rule(&format!("{ABOVE_100}, require: {{ /amount: {{ at_most: 10 }} }}"));
    let other_tool = rule(ABOVE_100).replace("shop/refund", "shop/payout");
    let keyed = rule(&format!("{ABOVE_100}, key_argument: /amount"));
    for (bindings, note) in [
        (lower.as_str(), "needs the approval ok now"),
        (&required, "requires that it is at most 10"),
        (&other_tool, "no longer allow action 1"),
        (&keyed, "would replace the argument /amount"),
        ("tools: { pay: { shop/refund: {} } }", "no longer allow action 1"),
        ("{}", "no longer allow action 1"),
    ] {
        let server = TestServer::new();
        let refund = start(&server, ABOVE_100);
        refund.assess(&[20, 30].map(amount), "pay");
        let claim = refund.claim("pay");
        refund.execute(&claim, 1, "done", "R-1");
        refund.bind(bindings);
        assert_refused(&refund.pay(&claim, &amount(4800)), "makes only the actions");
        assert!(refund.submit(&claim, "{}").to_string().contains("Action 2 is not done"));
        assert_eq!(at(&refund.begin_action(&claim, 2), "data.escalated"), Some(&true.into()));
        assert!(refund.journal().contains(note), "{bindings}");
    }
}

#[test]
fn a_lower_threshold_blocks_a_ready_step() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[amount(48)], "pay");
    refund.bind(&rule("approval_if: { /amount: { above: 10 } }"));
    let claim = refund.write(&refund.agent, "claim", &format!(r#""runId":"{}","stepId":"pay""#, refund.run));
    assert_eq!(text(&claim, "error.code"), "conflict");
    refund.bind(&rule(ABOVE_100));
    let shard = GroupId::Shard(refund.run.parse::<RunId>().unwrap().0.shard);
    wait(server.groups.propose(shard, Command::Shard(ShardCommand::Tick { run: None }))).unwrap().unwrap();
    refund.execute(&refund.claim("pay"), 1, "done", "R-1");
}

#[test]
fn a_rework_makes_nothing_twice_and_counts_what_was_made() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[60, 30].map(amount), "pay");
    let claim = refund.claim("pay");
    refund.execute(&claim, 1, "done", "R-1");
    refund.execute(&claim, 2, "done", "R-2");
    refund.submit(&claim, "{}");
    refund.decide("fin", "rejected");

    let claim = refund.claim("assess");
    let again = refund.propose_with(&claim, &amount("30.0"), r#""try":1"#);
    assert_eq!(at(&again, "data.proposed").unwrap().to_string(), r#"{"action":2,"done":true}"#);
    refund.propose(&claim, &amount(11));
    assert!(refund.route(&claim, "pay").contains("The sum of /amount in shop/refund is 101"));
    assert_eq!(refund.route(&claim, "ok"), "");
    assert_eq!(refund.shown().executed.iter().map(|action| action.action).collect::<Vec<_>>(), [1]);
    refund.decide("fin", "approved");
    assert_eq!(to_execute(&refund.claim("pay")), [3]);
}

#[test]
fn an_unknown_call_stops_the_actions_of_a_later_round() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = approved(&refund, &[amount(200)]);
    refund.execute(&claim, 1, "unknown", "");
    refund.complete_by_hand();
    assert!(refund.journal().contains("call_omitted"));
    refund.decide("fin", "rejected");
    let claim = approved(&refund, &[amount(201)]);
    assert!(refund.stopped_at(&claim, 2).starts_with("The outcome of a call of shop/refund is unknown"));
    settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
    // The call has not happened, but she may have paid herself.
    assert!(refund.stopped_at(&refund.claim("pay"), 2).contains("has completed this step without action 1"));
    assert_eq!(refund.allow_as(&caller("olga")), "");
    refund.execute(&refund.claim("pay"), 2, "done", "R-2");
}

#[test]
fn the_answer_about_a_failed_call_of_an_earlier_round_moves_the_step_on() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.execute(&approved(&refund, &[amount(200)]), 1, "failed", "");
    refund.complete_by_hand();
    refund.decide("fin", "rejected");
    let claim = approved(&refund, &[amount(201), amount(200)]);
    refund.execute(&claim, 2, "done", "R-2");
    assert!(refund.stopped_at(&claim, 1).starts_with("A call has failed"));
    settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
    assert!(refund.stopped_at(&refund.claim("pay"), 1).contains("has completed this step without action 1"));
}

#[test]
fn a_test_run_shows_actions_and_makes_none() {
    let server = TestServer::new();
    let refund = start_in_mode(&server, ABOVE_100, "test");
    let claim = approved(&refund, &[amount(200)]);
    assert!(to_execute(&claim).is_empty());
    assert_refused(&refund.begin_action(&claim, 1), "A test run makes no action");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
    assert_eq!(refund.states(), ["not_made"]);
}

#[test]
fn a_receipt_has_the_arguments_and_names_only_a_person_who_saw_them() {
    for (next, approvers) in [("ok", 1), ("pay", 0)] {
        let server = TestServer::new();
        let refund = start(&server, &format!("{ABOVE_100}, receipt: true"));
        refund.assess(&[48, 2].map(amount), next);
        if next == "ok" {
            refund.decide("fin", "approved");
        }
        let claim = refund.claim("pay");
        let [first, second] = [1, 2].map(|action| {
            let receipt = text(&refund.execute(&claim, action, "done", "R"), "receipt");
            json::parse(&URL_SAFE_NO_PAD.decode(receipt.split('.').nth(1).unwrap()).unwrap(), 9).unwrap()
        });
        assert_eq!(at(&first, "values").unwrap().to_string(), amount(48));
        assert_eq!(text(&first, "tool"), "shop/refund");
        assert_eq!(at(&first, "approvers").unwrap().as_array().unwrap().len(), approvers);
        assert_ne!(text(&first, "jti"), text(&second, "jti"));
    }
}

#[test]
fn a_cancelled_run_makes_no_more_and_its_actions_are_erased_with_it() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    let claim = approved(&refund, &[100, 200, 300].map(amount));
    refund.execute(&claim, 1, "done", "R-1");
    refund.execute(&claim, 2, "done", "R-2");
    refund.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"Fraud.""#, refund.run));
    assert_refused(&refund.begin_action(&claim, 3), "ended");
    assert_eq!(refund.states(), ["done", "done", "not_made"]);

    let count = || {
        let is_of_actions = |key: &Key| {
            matches!(key, Key::Plan { .. } | Key::Action { .. } | Key::ActionNumber { .. } | Key::PastCalls { .. })
        };
        rows(&server).iter().filter(|(key, _)| is_of_actions(key)).count()
    };
    assert_eq!(count(), 8);
    server.advance(3 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    assert_eq!(count(), 0);
}

#[test]
fn a_stored_payment_without_a_rule_of_success_goes_to_a_person() {
    let server = TestServer::new();
    let refund = start(&server, "amount: { at: /amount, currency: EUR }, success: { /status: { equals: paid } }");
    let mut bindings = wait(server.api.bindings("demo", "refund")).unwrap();
    for rule in bindings.rules.controls.tools.steps.values_mut().flat_map(|step| step.values_mut()) {
        rule.effect.success.0.clear();
    }
    refund.store(bindings);
    let claim = approved(&refund, &[amount(48)]);
    refund.execute(&claim, 1, "done", r#"{"status":"declined"}"#);
    assert_eq!(refund.states(), ["unknown"]);
}
