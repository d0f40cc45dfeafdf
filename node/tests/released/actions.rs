//! The actions, limits, pauses and pending calls of a release are still in force. The samples have them since feature level 5.

use serde_json::{Value, json};

use crate::client::Client;
use crate::payouts::{self, OWNER, SCHEMA, SECOND_OWNER, accept, pay, transfer};
use crate::sample::{Sample, list, text};
use crate::work::{attempt, decide, open_item, submit, write};
use crate::{Start, answers, audit, effects, policy, questions};

/// The unprotected processes that have limits with a period.
const LIMITED: [&str; 4] = ["payout", "paused-payout", "reviewed-payout", "strict-payout"];

/// Also answers the open questions, and works all runs of the organization to their ends.
pub async fn continue_to_work(sample: &Sample, client: &Client, start: Start) {
    let Some(runs) = sample.recording.get("actions") else { return };
    if start == Start::WhereItStopped {
        answers::are_the_same(client, &client.recorded["reads"]).await;
        audit::exports_are_the_same(sample, client).await;
    }
    answers::are_the_same(client, &without_tools(&client.recorded["writes"])).await;
    questions::are_open(client, &sample.recording["questions"]).await;
    let recorded_policy = sample.recording.get("policy");
    if start == Start::Restored {
        for run in list(&client.recorded["runs"]) {
            payouts::confirm_run(client, run).await;
        }
        for process in LIMITED.iter().chain(recorded_policy.iter().flat_map(|_| &policy::LIMITED)) {
            payouts::confirm_limits(client, process).await;
        }
    }
    uses_still_count(client, start).await;
    // Before the answers, since those add to the limits.
    if let Some(recorded) = recorded_policy {
        policy::holds(client, recorded, start).await;
        second_effect_needs_a_second_owner(client, &runs["wantedAgain"]).await;
    }
    if let Some(recorded) = sample.recording.get("effects") {
        effects::hold(client, recorded, start).await;
    }
    questions::answer_each(client, &sample.recording["questions"]).await;
    proposals_are_made(client, runs, start).await;
    pause_holds(client, &runs["paused"]).await;
    pending_call_is_made(client, &runs["held"]).await;

    // She has reassigned this approval, and its process has `second_person`.
    let excluded = decide(client, OWNER, &runs["reassigned"], "approved").await;
    assert_eq!(excluded["error"]["code"], "forbidden", "{excluded}");
    accept(client, SECOND_OWNER, &runs["reassigned"], "rejected").await;
    payouts::all_runs_have_ended(client).await;
    audit::journals_have_all_writes(sample, client).await;
}

/// A repeated claim has the present rules, and the actions that are still open.
fn without_tools(writes: &Value) -> Value {
    let mut writes = writes.clone();
    for write in writes.as_array_mut().unwrap() {
        if let Some(Value::Object(extensions)) = write.pointer_mut("/answer/data/extensions") {
            extensions.remove("tools");
        }
    }
    writes
}

/// The release has made a transfer with the payee and the invoice `paid`.
async fn uses_still_count(client: &Client, start: Start) {
    assert!(is_stopped(client, transfer("another payee", "paid")).await);
    assert_eq!(is_stopped(client, transfer("paid", "another invoice")).await, start != Start::YearsLater);
    assert!(!is_stopped(client, transfer("not happened", "not happened")).await);
}

/// Whether a person is asked before a new run makes this transfer.
async fn is_stopped(client: &Client, arguments: Value) -> bool {
    let run = &payouts::start_and_propose(client, "payout", arguments).await;
    accept(client, "fin", run, "approved").await;
    let token = &payouts::claim(client, run, "pay").await["token"];
    let request = json!({ "token": token, "action": 1, "schema": SCHEMA });
    let begun = write(client, "agent", "quorate_begin_action", request).await;
    if begun["escalated"] == true {
        assert!(text(&open_item(client, run).await["escalation"]["note"]).contains("limit"));
    } else {
        write(client, "agent", "quorate_end_call", json!({ "token": token, "call": begun["call"], "outcome": "done" }))
            .await;
    }
    payouts::cancel(client, run).await;
    begun["escalated"] == true
}

async fn proposals_are_made(client: &Client, runs: &Value, start: Start) {
    let (proposed, mut token) = (&runs["proposed"]["run"], runs["proposed"]["token"].clone());
    if start == Start::YearsLater {
        // The proposals have ended with their lease.
        token = payouts::claim(client, proposed, "prepare").await["token"].take();
        payouts::propose(client, &token, transfer("proposed", "proposed")).await;
    }
    payouts::submit_for_approval(client, &token).await;
    for run in [proposed, &runs["unapproved"]] {
        accept(client, "fin", run, "approved").await;
    }
    for run in [proposed, &runs["unapproved"], &runs["approved"]] {
        assert_eq!(pay(client, run, SCHEMA).await.len(), 1);
    }
    assert_eq!(payouts::action_states(client, &runs["skipped"]).await, ["skipped", "done"]);
}

async fn pause_holds(client: &Client, run: &Value) {
    let refused = attempt(client, "agent", "claim", json!({ "runId": run, "stepId": "pay" })).await;
    assert_eq!(refused["error"]["issues"], json!(["writes_paused"]), "{refused}");
    let resume = json!({ "scope": "process", "name": "paused-payout", "reason": "The duplicates are cancelled." });
    payouts::post_as_owner(client, "/writes/resume", &resume).await;
    assert_eq!(pay(client, run, SCHEMA).await, [1]);
    assert_eq!(list(&client.get("/writes/pauses").await["items"]).len(), 2, "a tool and an agent stay paused");
}

/// The call is done, and one owner of the protected process has asked for it again.
async fn second_effect_needs_a_second_owner(client: &Client, run: &Value) {
    let path = format!("/runs/{}/settle-call", text(run));
    let again = json!({ "step": "pay", "call": 1, "answer": "again", "note": "T-2" }).to_string();
    let token = &payouts::claim(client, run, "pay").await["token"];
    let repeat = payouts::propose(client, token, transfer("again", "again")).await;
    assert_eq!(repeat["recorded"]["result"], "T-3", "{repeat}");
    write(client, "agent", "quorate_give_back", json!({ "token": token })).await;

    assert_eq!(client.status(SECOND_OWNER, "POST", &path, &again).await, 200);
    let token = &payouts::claim(client, run, "pay").await["token"];
    let second = payouts::propose(client, token, transfer("again", "again")).await;
    assert_eq!(second["call"], 2, "{second}");
    write(client, "agent", "quorate_end_call", json!({ "token": token, "call": 2, "outcome": "done" })).await;
    submit(client, &json!("pay"), token).await;
}

/// The release's gateway has held the call. The test makes it with the identity of that gateway.
async fn pending_call_is_made(client: &Client, held: &Value) {
    accept(client, "fin", &held["run"], "approved").await;
    let claim = write(client, "gateway", "claim", json!({ "runId": held["run"], "stepId": "make" })).await;
    let token = &claim["token"];
    // Since feature level 6, a gateway records the definition of the tool, and must confirm it.
    let has_definition = claim.pointer("/extensions/tools/actions/definitions/post~1send").is_some();
    let prefix = if has_definition { "same:" } else { "" };
    let request = json!({ "token": token, "action": 1, "schema": format!("{prefix}{}", text(&held["schema"])) });
    assert_eq!(payouts::execute_once(client, "gateway", &request).await, held["arguments"]);
    let work =
        json!({ "token": token, "output": {}, "summary": "Sent.", "next": "done", "reason": "It has happened." });
    write(client, "gateway", "submit", work).await;
}
