//! The gates, protection and takes of a release are still in force. The samples have them since feature level 4.

use serde_json::{Value, json};

use crate::client::Client;
use crate::sample::{Sample, list, text};
use crate::support::binary::http;
use crate::work::{attempt, decide, finish_all_runs, submit, write};
use crate::{Start, answers, audit, payments};

/// The organization with these controls. A restore changes its runs, so it is not among [`Sample::organizations`].
pub const ORGANIZATION: &str = "gated";
const PROTECTED: &str = "/processes/refund/bindings";

/// Also works all runs of the organization to their ends.
pub async fn hold(sample: &Sample, client: &Client, start: Start) {
    let Some(recorded) = sample.recording.get("controls") else { return };
    if start == Start::WhereItStopped {
        answers::are_the_same(client, &client.recorded["reads"]).await;
        // This export ended the blind sample of its run, so the run has one change more than the file.
        let outdated = format!("audit/{ORGANIZATION}/{}.jsonl", text(&recorded["runs"]["exported"]));
        std::fs::remove_file(sample.path(&outdated)).unwrap();
        audit::exports_are_the_same(sample, client).await;
    }
    // A repeated take returns its claim, and a repeated start of a tool call its idempotency key.
    answers::are_the_same(client, &client.recorded["writes"]).await;
    if start != Start::YearsLater {
        submit(client, &recorded["taken"]["stepId"], &recorded["taken"]["token"]).await;
    }
    let (_, keys) = http("GET", &format!("{}/receipts/jwks.json", client.public_url), "", "").await;
    assert!(list(&recorded["receiptKeys"]["keys"]).iter().all(|key| list(&keys["keys"]).contains(key)), "{keys}");
    let hidden = client.tool("mira", "get_run", json!({ "runId": recorded["runs"]["withoutReader"] })).await;
    assert_eq!(hidden["error"]["code"], "not_found", "{hidden}");

    payments::none_is_made_twice(client, &recorded["payments"], start).await;
    proposal_needs_a_second_person(client, text(&recorded["proposal"]), start).await;
    gate_holds(client, &recorded["runs"]).await;
    // Without its gate, the blocked run continues.
    client.send(&json!({ "method": "PUT", "path": "/processes/shortcut/bindings", "body": "{}" })).await;
    finish_all_runs(client).await;
    audit::journals_have_all_writes(sample, client).await;
}

/// The operator has proposed to remove `one_by_one`. Fin owns the process. A proposal expires after a week.
async fn proposal_needs_a_second_person(client: &Client, proposal: &str, start: Start) {
    let confirm = format!("{PROTECTED}?confirm={proposal}");
    let has_expired = start == Start::YearsLater;
    assert_eq!(client.status("ops", "PUT", &confirm, "").await, if has_expired { 404 } else { 409 });
    assert_eq!(client.status("fin", "PUT", &confirm, "").await, if has_expired { 404 } else { 200 });
    assert_eq!(client.status("ops", "PUT", PROTECTED, "{}").await, 409);
    let bindings = client.get(PROTECTED).await;
    assert_eq!(bindings["protected"], true, "{bindings}");
    assert_eq!(bindings.get("one_by_one").is_some(), has_expired, "{bindings}");
}

/// Only an amount above 100 needs the approval. The same process limits its approvers and the senders of its event.
async fn gate_holds(client: &Client, runs: &Value) {
    let blocked = attempt(client, "agent", "claim", json!({ "runId": runs["blocked"], "stepId": "work" })).await;
    assert_eq!(blocked["error"]["code"], "conflict", "{blocked}");

    let skip_approval = async |run: &Value| {
        let claim = write(client, "agent", "claim", json!({ "runId": run, "stepId": "assess" })).await;
        json!({ "token": claim["token"], "output": {}, "summary": "Done.", "next": "work", "reason": "It is small." })
    };
    write(client, "agent", "submit", skip_approval(&runs["small"]).await).await;
    let large = skip_approval(&runs["large"]).await;
    let refused = attempt(client, "agent", "submit", large.clone()).await;
    assert_eq!(refused["error"]["code"], "not_accepted", "{refused}");
    submit(client, &json!("assess"), &large["token"]).await;

    let excluded = decide(client, "fin", &runs["large"], "approved").await;
    assert_eq!(excluded["error"]["code"], "forbidden", "{excluded}");
    let event = attempt(client, "ops", "send_event", json!({ "runId": runs["small"], "name": "delivered" })).await;
    assert_eq!(event["error"]["code"], "forbidden", "{event}");
}
