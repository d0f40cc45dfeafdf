//! A model proposes actions, and the worker makes them.

use serde_json::{Value, json};

use crate::bank::{Bank, Route, settle};
use crate::chat::{Chat, Response, answers, calls, converse};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, eventually};
use crate::refunds::{CONFIG, ledger};

pub const STEPS: &str =
    "[{ id: work, agent: Propose. }, { id: check, person: initiator, approve: Right?, on_reject: work },
  { id: pay, agent: Pay. }, { id: done, finish: done }]";
const WITH_OUTPUT: &str = "agent: Pay., output: { payment: string }";

/// Publishes the process `payout` with these steps and bindings.
pub fn publish(fixture: &Fixture, steps: &str, bindings: &str) {
    std::fs::create_dir_all(fixture.path("payout")).unwrap();
    let head = "name: payout\ndescription: A test.\ninputs: { text: string }";
    fixture.write("payout/PROCESS.md", &format!("---\n{head}\nsteps: {steps}\n---\nA test.\n"));
    fixture.apply("payout", bindings);
}

/// A server with the process `payout`, whose tool `shop/refund` has this rule.
pub async fn payout(steps: &str, rule: &str) -> Fixture {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    Bank::new(&fixture, Route::Stdio).await;
    publish(&fixture, steps, &format!("actions: {{ shop/refund: {rule} }}"));
    fixture
}

pub fn set_schema(fixture: &Fixture, schema: &Value) {
    fixture.write("tools.json", &json!([{ "name": "refund", "inputSchema": schema }]).to_string());
}

pub fn proposes(arguments: &str) -> Response {
    calls("shop__refund", arguments)
}

pub fn finishes() -> Response {
    answers(&json!({ "summary": "Proposed." }))
}

/// One turn with all these calls.
pub fn all_at_once(turns: impl IntoIterator<Item = Response>) -> Response {
    let list = turns.into_iter().map(|(_, mut body)| body["choices"][0]["message"]["tool_calls"][0].take());
    let (status, mut body) = proposes("");
    body["choices"][0]["message"]["tool_calls"] = list.collect();
    (status, body)
}

/// A run in which these orders are approved.
async fn approved(fixture: &Fixture, orders: &[&str]) -> String {
    let run = fixture.start("payout", "").await;
    let proposals = orders.iter().map(|order| proposes(&json!({ "order": order }).to_string()));
    converse(fixture, CONFIG, &[all_at_once(proposals), finishes()]).await;
    fixture.decide(&run, "approved", "Fine.").await;
    run
}

pub fn paid_orders(fixture: &Fixture) -> String {
    ledger(fixture).iter().map(|payment| payment["arguments"]["order"].as_str().unwrap()).collect()
}

pub async fn summary(fixture: &Fixture, run: &str) -> String {
    let view = fixture.view(run).await;
    assert_eq!(view["run"]["state"], "ended", "{view}");
    view["data"]["steps"]["pay"]["summary"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn a_model_proposes_and_withdraws_and_the_rest_is_made_without_it() {
    let fixture = payout(STEPS, "{ receipt: true, key_argument: /request/once }").await;
    let run = fixture.start("payout", "").await;
    let exact = r#"{"amount":1.234567890123456789,"order":"A""#;
    let turns = [
        (proposes(&format!("{exact}}}")), "Nothing was sent. This call is now proposed as action 1."),
        (proposes(r#"{"order": "wrong"}"#), r#"{"$result": {"action": 2, "pointer": "/id"}}"#),
        (calls("withdraw_action", r#"{"action": 2}"#), "Action 2 is withdrawn."),
        (calls("withdraw_action", r#"{"action": 2}"#), "Error: You have not proposed action 2"),
        (calls("withdraw_action", "{}"), "Error: action must be"),
        (proposes(r#"{"order": {"$result": {"action": 1, "pointer": "/payment"}}}"#), "as action 3"),
        (finishes(), ""),
    ];
    let requests = converse(&fixture, CONFIG, &turns.clone().map(|(turn, _)| turn)).await;
    assert_eq!(requests[0].tool_names(), ["shop__refund", "withdraw_action"]);
    assert!(!requests[0].body["tools"].to_string().contains("once"));
    for (request, (_, reply)) in requests[1..].iter().zip(turns) {
        assert_contains(request.last_text(), reply);
    }
    assert_eq!(fixture.read("requests"), "");

    fixture.decide(&run, "approved", "Fine.").await;
    assert!(converse(&fixture, CONFIG, &[]).await.is_empty());
    let [first, second] = &ledger(&fixture)[..] else { panic!("{:?}", ledger(&fixture)) };
    assert_contains(first["text"].as_str().unwrap(), exact);
    assert_eq!(second["arguments"]["order"], first["payment"]);
    assert_eq!(first["arguments"]["request"]["once"], first["meta"]["quorate/idempotencyKey"]);
    assert_ne!(first["meta"]["quorate/idempotencyKey"], second["meta"]["quorate/idempotencyKey"]);
    assert!(first["meta"]["quorate/receipt"].as_str().unwrap().starts_with("eyJ"));
    assert_eq!(summary(&fixture, &run).await, "Made shop/refund (2×).");
}

#[tokio::test]
async fn the_log_says_how_to_allow_a_tool_without_a_hint() {
    let fixture = payout(STEPS, "{}").await;
    let tools = ["refund", "get_plan"].map(|name| json!({ "name": name, "inputSchema": { "type": "object" } }));
    fixture.write("tools.json", &json!(tools).to_string());
    fixture.start("payout", "").await;
    converse(&fixture, CONFIG, &[calls("shop__get_plan", "{}"), proposes("{}"), finishes()]).await;
    let log = fixture.read("worker.log");
    assert_contains(&log, "set readOnlyHint: true");
    assert_contains(&log, "tools: { work: { shop/get_plan: { writes: false } } }");
}

#[tokio::test]
async fn a_proposal_must_fit_the_schema_of_its_tool() {
    let fixture = payout(STEPS, "{}").await;
    let money =
        json!({ "properties": { "value": { "type": "string", "pattern": "^[0-9.]+$" } }, "required": ["value"] });
    let properties = json!({
        "order": { "type": "string" }, "count": { "type": "integer", "maximum": 9 }, "price": { "type": "number" },
        "amount": { "anyOf": [{ "$ref": "#/$defs/Money" }, { "type": "null" }] }, "lines": { "items": { "$ref": "#/$defs/Money" } },
        "labels": { "type": "object", "properties": { "a": {} }, "additionalProperties": true },
    });
    set_schema(&fixture, &json!({ "properties": properties, "required": ["order"], "$defs": { "Money": money } }));
    let id = r#"{"$result": {"action": 1, "pointer": "/payment"}}"#;
    let cases = [
        (r#""price": 1.10, "labels": {"b": 1}"#, "as action 1"),
        (r#""amount.value": "48""#, "/amount.value is unknown (known are amount, count,"),
        (r#""amount": {"value": "48", "currency": "EUR"}"#, "/amount/currency is unknown"),
        (r#""lines": [{"value": "1"}, {"value": "2", "tax": 3}]"#, "/lines/1/tax is unknown"),
        (r#""amount": {"value": "all"}"#, "/amount/value does not match"),
        (r#""count": "4""#, r#"/count is not of type "integer""#),
        (r#""count": 10.00"#, "/count is greater than the maximum of 9"),
        (r#""count": 1e999"#, "/count is greater than the maximum of 9"),
        (r#""labels": ID"#, r#"/labels is not of type "object""#),
        (r#""count": ID, "amount": {"value": ID}"#, "as action 2"),
    ];
    let turns = cases.map(|(more, _)| proposes(&format!(r#"{{"order": "A", {}}}"#, more.replace("ID", id))));
    fixture.start("payout", "").await;
    let requests = converse(&fixture, CONFIG, &[&turns[..], &[proposes("{}"), finishes()]].concat()).await;
    for (request, (_, reply)) in requests[1..].iter().zip(cases) {
        assert_contains(request.last_text(), reply);
    }
    assert_contains(requests.last().unwrap().last_text(), r#""order" is a required property"#);

    // The worker fetches no schema.
    let elsewhere = Chat::start((200, json!(false)), |_| finishes()).await;
    set_schema(&fixture, &json!({ "properties": { "order": { "$ref": format!("{}/order.json", elsewhere.origin) } } }));
    fixture.start("payout", "").await;
    let requests = converse(&fixture, CONFIG, &[proposes(r#"{"order": "A"}"#), finishes()]).await;
    assert_contains(requests[1].last_text(), "as action 1");
}

#[tokio::test]
async fn a_call_with_a_rule_that_does_not_fit_the_schema_is_not_made() {
    let fixture = payout(STEPS, "{}").await;
    let amount = json!({ "type": "object", "properties": { "value": { "type": "string" } } });
    set_schema(&fixture, &json!({ "properties": { "amount": amount, "order": { "type": "integer" } } }));
    publish(&fixture, STEPS, "tools: { work: { shop/refund: { calls: 1 } } }");
    for (name, reply, payments) in [("amount.value", "/amount.value is unknown", 0), ("order", "succeeded", 1)] {
        fixture.start("payout", "48").await;
        let requests = converse(&fixture, CONFIG, &[proposes(&json!({ name: "48" }).to_string()), finishes()]).await;
        assert_contains(requests[1].last_text(), reply);
        assert_eq!(ledger(&fixture).len(), payments);
    }
}

#[tokio::test]
async fn a_model_gets_the_results_but_no_writing_tool_if_the_step_needs_output() {
    let fixture = payout(&STEPS.replace("agent: Pay.", WITH_OUTPUT), "{}").await;
    let run = approved(&fixture, &["A"]).await;
    let turns = [proposes(r#"{"order": "B"}"#), answers(&json!({ "output": { "payment": "P" }, "summary": "Paid." }))];
    let requests = converse(&fixture, CONFIG, &turns).await;
    assert!(requests[0].tool_names().is_empty());
    assert_contains(requests[0].last_text(), ledger(&fixture)[0]["payment"].as_str().unwrap());
    assert_contains(requests[1].last_text(), "makes only the actions that were proposed");
    assert_eq!([summary(&fixture, &run).await, paid_orders(&fixture)], ["Paid.", "A"]);

    let run = approved(&fixture, &["C"]).await;
    fixture.once(CONFIG).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "no model and no script");
    assert_eq!(paid_orders(&fixture), "AC");
}

#[tokio::test]
async fn a_worker_without_a_model_makes_actions_and_leaves_other_steps() {
    let fixture = payout(STEPS, "{}").await;
    let (run, other) = (approved(&fixture, &["A", "B"]).await, fixture.start("payout", "").await);
    fixture.write("none.json", r#"{"mcpServers": {}}"#);
    fixture.once("--mcp-config=none.json --step=pay").await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "The worker has no tool shop/refund");
    fixture.decide(&run, "returned", "Again.").await;
    fixture.once(CONFIG).await.unwrap();
    assert_eq!([summary(&fixture, &run).await, paid_orders(&fixture)], ["Made shop/refund (2×).", "AB"]);
    assert_eq!(fixture.view(&other).await["steps"][0]["state"], "ready");
}

#[tokio::test]
async fn after_a_failure_the_rest_waits_for_a_person() {
    let fixture = payout(STEPS, "{}").await;
    let declined = json!({ "result": { "isError": true, "content": [{ "type": "text", "text": "Declined." }] } });
    for (fault, note, answer, paid, end) in [
        (json!({ "pays": false, "reply": declined }), "A call has failed", "skip", "B", "Skipped shop/refund (1×)."),
        (json!({ "pays": false, "cut": 0 }), "is unknown", "not_happened", "AB", "Made shop/refund (2×)."),
        (json!({ "cut": 0 }), "is unknown", "happened", "AB", "Made shop/refund (2×)."),
    ] {
        fixture.write("ledger.jsonl", "");
        let run = approved(&fixture, &["A", "B"]).await;
        fixture.write("fault", &fault.to_string());
        fixture.once(CONFIG).await.unwrap();
        assert_contains(&fixture.escalated(&run).await, note);
        assert!(!paid_orders(&fixture).contains('B'));
        fixture.write("fault", "");
        settle(&fixture, &run, "pay", 1, answer).await;
        fixture.once(CONFIG).await.unwrap();
        assert_contains(&summary(&fixture, &run).await, end);
        assert_eq!(paid_orders(&fixture), paid);
    }
}

#[tokio::test]
async fn an_action_that_was_not_made_waits_and_a_changed_schema_asks_a_person() {
    let fixture = payout(STEPS, "{}").await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    let run = approved(&fixture, &["A"]).await;
    fixture.write("fault", r#"{"once": true, "pays": false, "status": 429}"#);
    assert_contains(&fixture.once(CONFIG).await.unwrap(), "was not made");
    set_schema(&fixture, &json!({ "properties": { "order": { "description": "Now the customer's number" } } }));
    eventually("the end of the pause", async || fixture.ready_steps().await == 1).await;
    fixture.once(CONFIG).await.unwrap();
    assert_contains(&fixture.escalated(&run).await, "has changed since action 1");
    assert_eq!(paid_orders(&fixture), "");
    fixture.decide(&run, "returned", "It is still right.").await;
    fixture.once(CONFIG).await.unwrap();
    assert_eq!(paid_orders(&fixture), "A");
}

#[tokio::test]
async fn a_worker_that_is_told_to_stop_ends_its_call_and_begins_no_other() {
    let fixture = payout(STEPS, "{}").await;
    let run = approved(&fixture, &["A", "B"]).await;
    fixture.write("fault", r#"{"once": true, "delay_s": 3}"#);
    let mut worker = fixture.worker(CONFIG);
    fixture.wait_for("ledger.jsonl", "payment").await;
    worker.terminate().await.unwrap();
    assert_eq!(paid_orders(&fixture), "A");
    let _worker = fixture.worker(CONFIG);
    eventually("the end of the run", async || fixture.view(&run).await["run"]["state"] == "ended").await;
    assert_eq!(paid_orders(&fixture), "AB");
}

#[tokio::test]
async fn a_test_run_proposes_and_makes_nothing_and_a_live_one_also_reads() {
    let fixture = payout(STEPS, "{ reads_if: { /account: { equals: lookup } } }").await;
    let turns = [proposes(r#"{"order": "R", "account": "lookup"}"#), proposes(r#"{"order": "A"}"#), finishes()];
    for (mode, read, sent) in [("test", "This is a test run", ""), ("live", "succeeded", "RA")] {
        let run = fixture.start_in(mode, "payout", "").await;
        let requests = converse(&fixture, &format!("--mode={mode} {CONFIG}"), &turns).await;
        assert_contains(requests[1].last_text(), read);
        assert_contains(requests[2].last_text(), "as action 1");
        fixture.decide(&run, "approved", "Fine.").await;
        converse(&fixture, &format!("--mode={mode} {CONFIG} --test-tool=shop/*"), &[]).await;
        assert_eq!(summary(&fixture, &run).await.contains("test run"), mode == "test");
        assert_eq!(paid_orders(&fixture), sent);
    }
}
