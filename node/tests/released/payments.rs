//! The tool calls of a release still count, and keep their idempotency keys. The samples have them since feature level 4.

use serde_json::{Value, json};

use crate::Start;
use crate::client::Client;
use crate::sample::text;
use crate::work::{attempt, decide, submit, write};

const APPROVED_AMOUNT: u32 = 48;

pub async fn none_is_made_twice(client: &Client, payments: &Value, start: Start) {
    if start == Start::Restored {
        // These steps were ready at the end of the backup, so a person must check them first.
        for name in ["unpaid", "done", "failed", "freed"] {
            return_to_agents(client, &payments[name]["run"]).await;
        }
    }
    pay_once(client, &claim(client, &payments["unpaid"]["run"]).await).await;

    let done = claim_after_call(client, &payments["done"], "done").await;
    let refusal = assert_refused(client, &done, APPROVED_AMOUNT).await;
    assert!(refusal.contains("P-1001"), "{refusal}");
    submit(client, &json!("pay"), &done["token"]).await;

    assert_eq!(free_and_pay(client, &payments["failed"], "failed").await, payments["failed"]["key"]);
    let freed = claim_after_call(client, &payments["freed"], "failed").await;
    assert_eq!(pay_once(client, &freed).await, payments["freed"]["key"]);

    if start == Start::Restored {
        // This only answers the escalation of the call. The step then waits like all others of restored runs.
        return_to_agents(client, &payments["unknown"]["run"]).await;
    }
    repeat_unknown_call(client, &payments["unknown"]).await;
    let open = &payments["open"];
    if start == Start::WhereItStopped {
        let work = json!({ "token": open["token"], "output": {}, "summary": "Done." });
        let early = attempt(client, "agent", "submit", work).await;
        assert_eq!(early["error"]["issues"], json!(["call_running"]), "{early}");
        end_call_and_submit(client, open, &json!(1)).await;
    } else {
        repeat_unknown_call(client, open).await;
    }
}

/// The first call may have paid, so the payment provider must get the same key again.
async fn repeat_unknown_call(client: &Client, payment: &Value) {
    return_to_agents(client, &payment["run"]).await;
    assert_eq!(free_and_pay(client, payment, "unknown").await, payment["key"]);
}

async fn return_to_agents(client: &Client, run: &Value) {
    let answer = decide(client, "ops", run, "returned").await;
    assert_eq!(answer["ok"], true, "{answer}");
}

pub async fn claim(client: &Client, run: &Value) -> Value {
    write(client, "agent", "claim", json!({ "runId": run, "stepId": "pay" })).await
}

async fn claim_after_call(client: &Client, payment: &Value, outcome: &str) -> Value {
    let claim = claim(client, &payment["run"]).await;
    let call = &claim["extensions"]["toolCalls"][0];
    assert!(call["key"] == text(&payment["key"]) && call["outcome"] == outcome, "{claim}");
    claim
}

/// The recorded call counts until an operator says that it did not happen. Returns the idempotency key of the next call.
async fn free_and_pay(client: &Client, payment: &Value, outcome: &str) -> Value {
    let claim = claim_after_call(client, payment, outcome).await;
    assert_refused(client, &claim, APPROVED_AMOUNT).await;
    let path = format!("/runs/{}/settle-call", text(&payment["run"]));
    let body = json!({ "step": "pay", "call": 1, "answer": "not_happened", "note": "It had no effect." }).to_string();
    client.send(&json!({ "method": "POST", "path": path, "body": body, "key": path })).await;
    pay_once(client, &claim).await
}

/// Another amount and a second payment are refused. Returns the idempotency key.
pub async fn pay_once(client: &Client, claim: &Value) -> Value {
    assert_refused(client, claim, APPROVED_AMOUNT + 1).await;
    let mut begun = write(client, "agent", "quorate_begin_call", refund(claim, APPROVED_AMOUNT)).await;
    assert!(begun["receipt"].is_string(), "{begun}");
    end_call_and_submit(client, claim, &begun["call"]).await;
    begun["key"].take()
}

async fn end_call_and_submit(client: &Client, claim: &Value, call: &Value) {
    let end = json!({ "token": claim["token"], "call": call, "outcome": "done" });
    write(client, "agent", "quorate_end_call", end).await;
    assert_refused(client, claim, APPROVED_AMOUNT).await;
    submit(client, &json!("pay"), &claim["token"]).await;
}

/// Returns the message.
async fn assert_refused(client: &Client, claim: &Value, amount: u32) -> String {
    let answer = attempt(client, "agent", "quorate_begin_call", refund(claim, amount)).await;
    assert_eq!(answer["error"]["issues"], json!(["call_refused"]), "{answer}");
    text(&answer["error"]["message"]).to_owned()
}

fn refund(claim: &Value, amount: u32) -> Value {
    json!({ "token": claim["token"], "tool": "shop/refund", "arguments": { "amount": amount } })
}
