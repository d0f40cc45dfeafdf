//! The steps of a payout in the organization `paying`. The samples have it since feature level 5.

use serde_json::{Value, json};

use crate::client::Client;
use crate::sample::{list, text};
use crate::work::{attempt, decide, submit, write};

/// A restore changes its runs, so it is not among [`crate::Sample::organizations`].
pub const ORGANIZATION: &str = "paying";
/// She owns the processes, may approve, and is in the group that gets the questions. She has requested no run.
pub const OWNER: &str = "hana";
/// She has the same rights.
pub const SECOND_OWNER: &str = "ida";
pub const TOOL: &str = "bank/transfer";
pub const SCHEMA: &str = "schema-1";

pub async fn post_as_owner(client: &Client, path: &str, body: &Value) {
    assert_eq!(client.status(OWNER, "POST", path, &body.to_string()).await, 200, "{path} {body}");
}

pub async fn accept(client: &Client, person: &str, run: &Value, decision: &str) {
    let answer = decide(client, person, run, decision).await;
    assert_eq!(answer["ok"], true, "{run}: {answer}");
}

pub async fn cancel(client: &Client, run: &Value) {
    write(client, "ops", "cancel", json!({ "runId": run, "reason": "It is not needed." })).await;
}

/// Has no effect on a run that does not wait for it.
pub async fn confirm_run(client: &Client, run: &Value) {
    post_as_owner(client, "/restored-runs/confirm", &json!({ "runs": [run], "note": "Asked Mira." })).await;
}

pub async fn confirm_limits(client: &Client, process: &str) {
    let path = format!("/processes/{process}/limits");
    assert!(client.get(&path).await["restoredAt"].is_string(), "the limits of {process} are confirmed already");
    post_as_owner(client, &format!("{path}/confirm"), &json!({})).await;
}

pub async fn claim(client: &Client, run: &Value, step: &str) -> Value {
    write(client, "agent", "claim", json!({ "runId": run, "stepId": step })).await
}

pub fn transfer(payee: &str, invoice: &str) -> Value {
    json!({ "payee": payee, "invoice": invoice, "amount": 150 })
}

pub async fn propose(client: &Client, token: &Value, arguments: Value) -> Value {
    let call = json!({ "token": token, "tool": TOOL, "arguments": arguments, "try": 1, "schema": SCHEMA });
    write(client, "agent", "quorate_begin_call", call).await
}

pub async fn submit_for_approval(client: &Client, token: &Value) {
    let work =
        json!({ "token": token, "output": {}, "summary": "Done.", "next": "approval", "reason": "It is large." });
    write(client, "agent", "submit", work).await;
}

/// Returns a new run that waits for the approval of this transfer.
pub async fn start_and_propose(client: &Client, process: &str, arguments: Value) -> Value {
    let start = json!({ "process": process, "inputs": { "item": "new" } });
    let run = write(client, "mira", "start_run", start).await["run"]["id"].take();
    let token = &claim(client, &run, "prepare").await["token"];
    propose(client, token, arguments).await;
    submit_for_approval(client, token).await;
    run
}

/// Makes the open actions of the step `pay`, and submits it. None can begin twice. Returns their numbers.
pub async fn pay(client: &Client, run: &Value, schema: &str) -> Vec<Value> {
    let (claim, mut executed) = (claim(client, run, "pay").await, Vec::new());
    for open in list(&claim["extensions"]["tools"]["actions"]["make"]) {
        execute_once(client, "agent", &json!({ "token": claim["token"], "action": open["action"], "schema": schema }))
            .await;
        executed.push(open["action"].clone());
    }
    submit(client, &json!("pay"), &claim["token"]).await;
    executed
}

/// An agent tries the first action, and a person gets the step instead.
pub async fn assert_call_is_stopped(client: &Client, run: &Value) {
    let token = &claim(client, run, "pay").await["token"];
    let request = json!({ "token": token, "action": 1, "schema": SCHEMA });
    let begun = write(client, "agent", "quorate_begin_action", request).await;
    assert_eq!(begun["escalated"], true, "{begun}");
}

/// `request` has the arguments of `quorate_begin_action`. Returns those of the call.
pub async fn execute_once(client: &Client, agent: &str, request: &Value) -> Value {
    let mut begun = write(client, agent, "quorate_begin_action", request.clone()).await;
    assert!(begun["call"].is_number(), "{begun}");
    let end = json!({ "token": request["token"], "call": begun["call"], "outcome": "done" });
    write(client, agent, "quorate_end_call", end).await;
    let again = attempt(client, agent, "quorate_begin_action", request.clone()).await;
    assert_eq!(again["error"]["issues"], json!(["action_finished"]), "{again}");
    begun["arguments"].take()
}

pub async fn action_states(client: &Client, run: &Value) -> Vec<Value> {
    let answer = client.get(&format!("/runs/{}/actions", text(run))).await;
    list(&answer["actions"]).iter().map(|action| action["state"].clone()).collect()
}

pub async fn all_runs_have_ended(client: &Client) {
    for run in list(&client.recorded["runs"]) {
        let view = client.ok("ops", "get_run", json!({ "runId": run })).await;
        assert!(!view["run"]["ended"].is_null(), "{view}");
    }
}
