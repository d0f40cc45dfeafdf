//! What the record and the model learn from each answer of a tool server, and how the worker outlasts its outages.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use quorate_load::server_process::Signal;
use serde_json::{Value, json};

use crate::bank::{
    Bank, Route, configure, on_stdio, outcomes, paying_script, payments, pays, publish_with_rule, recorded_calls,
};
use crate::chat::{Chat, RESULT, answers, assert_not_escalated, calls, converse, says};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, serve};
use crate::refunds::{ACCOUNT, CONFIG, paid, shop, start};
use crate::relay::{Hold, Relay};

fn result(text: &str, is_error: bool) -> Value {
    json!({ "reply": { "result": { "content": [{ "type": "text", "text": text }], "isError": is_error } } })
}

fn rpc_error(code: i32, message: &str) -> Value {
    json!({ "reply": { "error": { "code": code, "message": message } } })
}

#[tokio::test]
async fn the_outcome_follows_the_evidence_and_nothing_is_sent_twice() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    configure(
        &fixture,
        &json!({ "url": fixture.read("bank-url"), "headers": { "X-Key": "${CANARY}", "X-Site": "Zürich" } }),
    );
    let strays = Arc::new(AtomicUsize::new(0));
    let counter = strays.clone();
    let count = move || async move { counter.fetch_add(1, Ordering::Relaxed).to_string() };
    let other_origin = serve(axum::Router::new().fallback(count)).await;
    let mut wrong = Vec::new();
    for (fault, expected) in [
        (json!({ "status": 401 }), "not_made"),
        (json!({ "status": 429 }), "not_made"),
        (json!({ "status": 403, "body": "X-Key: canary-variable" }), "failed"),
        (result("The card is declined.", true), "failed"),
        (rpc_error(-32602, "The order is invalid."), "failed"),
        (rpc_error(-32001, "Request timed out"), "unknown"),
        (rpc_error(-32000, "Connection closed"), "unknown"),
        (rpc_error(-32603, "canceling statement due to statement timeout"), "failed"),
        (result("Error calling tool: Connection closed", true), "failed"),
        (json!({ "status": 503, "headers": { "Retry-After": "1" } }), "unknown"),
        (json!({ "status": 303, "headers": { "Location": "/mcp" } }), "unknown"),
        (json!({ "status": 307, "headers": { "Location": other_origin } }), "unknown"),
        (result("402 Your card was declined.", false), "done"),
    ] {
        fixture.write("fault", &fault.to_string());
        fixture.write("requests", "");
        let run = fixture.start("job", "A").await;
        let requests = converse(&fixture, CONFIG, &[pays("A"), pays("A"), says(RESULT)]).await;
        let found = (outcomes(&fixture, &run), fixture.count("requests", "\n"));
        if found != (expected.to_owned(), 1) {
            wrong.push(format!("{fault}: {found:?}"));
            fixture.cancel(&run).await;
        } else if expected == "not_made" {
            assert_not_escalated(&fixture, &run).await;
        } else if expected == "unknown" {
            assert_contains(&fixture.escalated(&run).await, "shop/refund is unknown");
        } else {
            assert_contains(requests[2].last_text(), "This call was not executed again");
            assert_contains(requests[2].last_text(), requests[1].last_text());
            assert!(!requests[2].text.contains("canary"));
        }
    }
    assert_eq!(wrong, [""; 0]);
    assert_eq!(strays.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_call_goes_on_in_a_second_round_or_a_new_session() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    let next_round = json!({ "result": { "resultType": "input_required", "requestState": "1" } });
    let unknown_session = "Bad Request: No valid session ID provided";
    for (order, mut fault, expected, paid) in [
        ("A", json!({ "once": true, "reply": next_round }), "done", 1),
        ("B", json!({ "then": { "status": 401 }, "reply": next_round }), "unknown", 1),
        ("C", json!({ "once": true, "status": 404 }), "not_made done", 1),
        ("D", json!({ "status": 400, "body": unknown_session }), "not_made not_made", 0),
    ] {
        fault["pays"] = false.into();
        fixture.write("fault", &fault.to_string());
        let run = fixture.start("job", order).await;
        converse(&fixture, CONFIG, &[pays(order), says(RESULT)]).await;
        assert_eq!(outcomes(&fixture, &run), expected, "{fault}");
        assert_eq!(payments(&fixture, order).len(), paid, "{fault}");
    }
}

#[tokio::test]
async fn a_required_call_must_meet_its_rule_of_success() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    publish_with_rule(&fixture, "bound", "{ required: true, success: { /status: { equals: succeeded } } }");
    let mut structured = result("It is paid.", false);
    structured["reply"]["result"]["structuredContent"] = json!({ "status": "succeeded" });
    let mut too_deep = structured.clone();
    too_deep["reply"]["result"]["structuredContent"]["more"] = (0..101).fold(json!(1), |inner, _| json!([inner]));
    let large = result(&json!({ "note": "é".repeat(60_000), "status": "succeeded" }).to_string(), false);
    for (fault, outcome, told) in [
        (structured, "done", "It is paid."),
        (large, "done", "The result is cut off after 32"),
        (result(r#"{"status": "declined"}"#, false), "failed", "Error: "),
        (result("402 Your card was declined.", false), "unknown", ""),
        (too_deep, "unknown", ""),
    ] {
        fixture.write("fault", &fault.to_string());
        let run = fixture.start("bound", "A").await;
        let turns = [says(RESULT), pays("A"), pays("A"), says(RESULT)];
        let requests = converse(&fixture, &format!("{CONFIG} --tries=2"), &turns).await;
        assert_contains(requests[1].last_text(), "requires a successful call of shop/refund");
        assert_eq!(outcomes(&fixture, &run), outcome, "{told}");
        assert_contains(requests.last().unwrap().last_text(), told);
        assert_eq!(fixture.view(&run).await["steps"][0]["state"] == "done", outcome == "done");
    }
}

#[tokio::test]
async fn the_worker_and_not_the_model_sets_the_key_argument() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    publish_with_rule(&fixture, "bound", "{ repeatable: true, key_argument: /request/once }");
    fixture.write("fault", r#"{"cut": 0}"#);
    let run = fixture.start("bound", "A").await;
    let with = |request: Value| calls("shop__refund", &json!({ "order": "A", "request": request }).to_string());
    let escalation = answers(&json!({ "escalate": "It fails." }));
    let turns = [with(json!("text")), with(json!({ "once": "mine" })), with(json!({})), pays("A"), escalation];
    let requests = converse(&fixture, CONFIG, &turns).await;
    assert!(!requests[0].body["tools"].to_string().contains("once"), "{}", requests[0].body["tools"]);
    assert_contains(requests[1].last_text(), "no object for the idempotency key");
    let sent: Vec<_> =
        payments(&fixture, "A").iter().map(|paid| paid["arguments"]["request"]["once"].clone()).collect();
    assert_eq!(sent, vec![recorded_calls(&fixture, &run)[0].key.clone(); 3]);
}

#[tokio::test]
async fn an_approved_amount_is_paid_with_each_digit_by_each_kind_of_server() {
    let fixture = shop(1, LONG_LEASE_S, "0").await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    let redirecting = json!({ "url": fixture.read("bank-url").replace("/mcp", "/moved") });
    let values = format!(r#""account":"{ACCOUNT}","amount":1.234567890123456789"#);
    for (order, entry) in [("A", on_stdio("stdio")), ("B", on_stdio("modern")), ("C", redirecting)] {
        configure(&fixture, &entry);
        let run = start(&fixture, order, "").await;
        converse(&fixture, CONFIG, &[says(&format!(r#"{{"output": {{{values}}}, "summary": "Broken."}}"#))]).await;
        fixture.decide(&run, "approved", "Fine.").await;
        converse(&fixture, CONFIG, &[calls("shop__refund", &format!(r#"{{{values},"order":"{order}"}}"#)), paid()])
            .await;
        assert_eq!(outcomes(&fixture, &run), "done", "{entry}");
        assert_contains(payments(&fixture, order)[0]["text"].as_str().unwrap(), &values);
    }
}

#[tokio::test]
async fn a_step_waits_for_a_proxy_that_lists_no_tools() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Http).await;
    publish_with_rule(&fixture, "bound", "{}");
    fixture.write("down", "");
    let run = fixture.start("bound", "A").await;
    let options = format!("{} --mcp-config=mcp.json", Chat::scripted(&[]).await.options());
    assert_contains(&fixture.once(&options).await.unwrap_err(), "it lists no tools");
    assert_not_escalated(&fixture, &run).await;
}

/// Lets `fail` happen between the record of a call and its request. `repair` follows when the worker has logged `symptom`.
async fn outlast(
    fixture: &Fixture,
    relay: &Relay,
    fail: impl AsyncFnOnce(),
    symptom: &str,
    repair: impl AsyncFnOnce(),
) {
    publish_with_rule(fixture, "bound", "{ calls: 1 }");
    let run = fixture.start("bound", "A").await;
    let chat = Chat::scripted(&[pays("A"), says(RESULT)]).await;
    relay.hold(Some(Hold::Answer("quorate_begin_call")));
    let _worker = fixture.worker(&format!("{} {CONFIG} --tries=1 --max-calls=1 --max-turns=2", chat.options()));
    relay.wait_for(1).await;
    fail().await;
    relay.hold(None);
    fixture.wait_for("worker.log", symptom).await;
    repair().await;
    fixture.accepted(&run).await;
    assert_eq!(outcomes(fixture, &run), "not_made done");
    assert_eq!(payments(fixture, "A").len(), 1);
    assert_eq!(chat.take_requests().len(), 2);
}

async fn remote_bank() -> (Fixture, Arc<Relay>, Bank) {
    let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
    let relay = Relay::new(&mut fixture).await;
    let bank = Bank::new(&fixture, Route::Http).await;
    (fixture, relay, bank)
}

#[tokio::test]
async fn a_call_waits_for_a_closed_port() {
    let (fixture, relay, bank) = remote_bank().await;
    let bank = tokio::sync::Mutex::new(bank);
    let fail = async || bank.lock().await.stop(&fixture).await;
    outlast(&fixture, &relay, fail, "the worker is broken", async || bank.lock().await.start(&fixture).await).await;
}

#[tokio::test]
async fn a_call_waits_as_long_as_a_busy_server_asks() {
    let (fixture, relay, _bank) = remote_bank().await;
    let busy = json!({ "pays": false, "once": true, "status": 429, "headers": { "Retry-After": "3" } });
    outlast(&fixture, &relay, async || fixture.write("fault", &busy.to_string()), "Waiting for 3s", async || ()).await;
}

#[tokio::test]
async fn a_new_token_is_read_from_the_file() {
    let (fixture, relay, _bank) = remote_bank().await;
    let entry = json!({ "url": fixture.read("bank-url"), "headers": { "Authorization": "Bearer new" } });
    let fail = async || fixture.write("bank-token", "new");
    outlast(&fixture, &relay, fail, "the worker is broken", async || configure(&fixture, &entry)).await;
}

#[tokio::test]
async fn a_new_token_is_fetched_with_client_credentials() {
    let (fixture, relay, _bank) = remote_bank().await;
    let url = fixture.read("bank-url");
    let grant = json!({
        "tokenUrl": url.replace("/mcp", "/token"), "clientId": "worker", "clientSecret": "${CANARY}", "parameters": { "scope": "pay" },
    });
    configure(&fixture, &json!({ "url": url, "clientCredentials": grant }));
    fixture.write("bank-token", "old");
    outlast(&fixture, &relay, async || fixture.write("bank-token", "new"), "401", async || ()).await;
}

#[tokio::test]
async fn a_worker_that_wakes_with_its_permit_after_the_lease_makes_no_call() {
    let mut fixture = Fixture::new(1, 6).await;
    let relay = Relay::new(&mut fixture).await;
    paying_script(&fixture, "pay");
    relay.hold(Some(Hold::Answer("quorate_begin_call")));
    let (run, worker) = (fixture.start("job", "A").await, fixture.worker("-- ./script"));
    relay.wait_for(1).await;
    worker.signal(Signal::STOP).unwrap();
    relay.hold(None);
    assert_contains(&fixture.escalated(&run).await, "shop/refund is unknown");
    worker.signal(Signal::CONT).unwrap();
    fixture.wait_for("worker.log", "work: stopped after").await;
    assert!(payments(&fixture, "A").is_empty());
}
