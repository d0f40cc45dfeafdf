//! Works the open runs to their ends over MCP.

use serde_json::{Value, json};

use crate::client::Client;
use crate::eventually;
use crate::sample::{list, text};

/// The only event that a process waits for without a time-out. Its step has the same name.
const EVENT: &str = "delivered";

pub async fn write(client: &Client, caller: &str, tool: &str, mut arguments: Value) -> Value {
    arguments["requestId"] = json!(uuid::Uuid::new_v4().to_string());
    client.ok(caller, tool, arguments).await
}

/// A write that may be refused. Returns the envelope.
pub async fn attempt(client: &Client, caller: &str, tool: &str, mut arguments: Value) -> Value {
    arguments["requestId"] = json!(uuid::Uuid::new_v4().to_string());
    client.tool(caller, tool, arguments).await
}

/// Waits until the run has a work item.
pub async fn open_item(client: &Client, run: &Value) -> Value {
    eventually(async || {
        let view = client.ok("ops", "get_run", json!({ "runId": run })).await;
        view["workItems"].get(0).cloned().ok_or(format!("the run has no work item: {view}"))
    })
    .await
}

/// Decides the run's work item. Returns the envelope.
pub async fn decide(client: &Client, person: &str, run: &Value, decision: &str) -> Value {
    let item = open_item(client, run).await;
    let arguments = json!({
        "runId": run,
        "workItemId": item["id"],
        "snapshot": item["snapshot"],
        "decision": decision,
        "note": "Checked.",
    });
    attempt(client, person, "decide", arguments).await
}

/// Adds the work that completes a step. It cites files that the release has stored.
fn with_work(client: &Client, step: &Value, mut arguments: Value) -> Value {
    (arguments["output"], arguments["summary"]) = (json!({}), json!("Done."));
    for (name, value) in client.recorded["work"][text(step)].as_object().into_iter().flatten() {
        arguments[name] = value.clone();
    }
    arguments
}

pub async fn submit(client: &Client, step: &Value, token: &Value) {
    write(client, "agent", "submit", with_work(client, step, json!({ "token": token }))).await;
}

/// Renews the first open claim, and submits work with all of them. The tokens of all other claims stay invalid.
pub async fn use_claim_tokens(client: &Client) {
    let claims = list(&client.recorded["claims"]);
    let tokens = list(&client.recorded["writes"]).iter().filter_map(|call| call["answer"]["data"].get("token"));
    for token in tokens.filter(|token| claims.iter().all(|claim| claim["token"] != **token)) {
        let answer = client.tool("agent", "renew", json!({ "token": token, "requestId": "with an old token" })).await;
        assert!(matches!(answer["error"]["code"].as_str(), Some("stale" | "conflict")), "{answer}");
    }
    for (position, claim) in claims.iter().enumerate() {
        let mut token = claim["token"].clone();
        if position == 0 {
            token = write(client, "agent", "renew", json!({ "token": token })).await["token"].take();
        }
        submit(client, &claim["step"], &token).await;
    }
}

/// Finds the work with `get_work`. Waits and leases end only if their timers fire.
pub async fn finish_all_runs(client: &Client) {
    while eventually(async || advance(client).await).await {}
    for old in client.reads("get_run").map(|call| &call["answer"]["data"]["run"]) {
        let view = client.ok("ops", "get_run", json!({ "runId": old["id"] })).await;
        if old["ended"].is_null() {
            assert!(matches!(view["run"]["outcome"].as_str(), Some("done" | "bought")), "{view}");
        } else {
            assert_eq!(view["run"]["outcome"], old["outcome"], "{view}");
        }
    }
}

/// Returns whether there was work. Fails if there was none, although a run is open.
async fn advance(client: &Client) -> Result<bool, String> {
    let mut has_worked = false;
    for caller in client.tokens.keys() {
        for item in list(&client.ok(caller, "get_work", json!({ "limit": 50 })).await["items"]) {
            has_worked |= complete(client, caller, item).await;
        }
    }
    if has_worked {
        return Ok(true);
    }
    let mut result = Ok(false);
    for run in list(&client.recorded["runs"]) {
        let view = client.ok("ops", "get_run", json!({ "runId": run })).await;
        if list(&view["steps"]).iter().any(|step| step["id"] == EVENT && step["state"] == "waiting") {
            crate::level_8::let_agent_send(client, text(&view["run"]["process"]), EVENT).await;
            write(client, "agent", "send_event", json!({ "runId": run, "name": EVENT })).await;
            has_worked = true;
        } else if view["run"]["ended"].is_null() {
            result = Err(format!("a run does not continue: {view}"));
        }
    }
    if has_worked { Ok(true) } else { result }
}

/// Returns whether the work was accepted.
async fn complete(client: &Client, caller: &str, item: &Value) -> bool {
    if let Some(claim) = item.pointer("/claim/arguments") {
        let claimed = write(client, caller, "claim", claim.clone()).await;
        submit(client, &claim["stepId"], &claimed["token"]).await;
        return true;
    }
    let item = &item["workItem"];
    let mut decide = item["decide"]["arguments"].clone();
    if item["kind"] == "approve" {
        decide["decision"] = json!("approved");
    } else {
        decide["decision"] = json!("completed");
        decide = with_work(client, &item["stepId"], decide);
    }
    decide["requestId"] = json!(uuid::Uuid::new_v4().to_string());
    let answer = client.tool(caller, "decide", decide).await;
    // A timer of another branch can change the run meanwhile. Then the item is in the next list again.
    assert!(answer["ok"] == true || answer["error"]["code"] == "stale", "{item}: {answer}");
    answer["ok"] == true
}
