//! A person can answer each question that a release has asked, and the answer takes effect once. The samples have open questions since
//! feature level 5.

use serde_json::{Value, json};

use crate::answers::differences;
use crate::client::Client;
use crate::payouts::{self, OWNER, SCHEMA, SECOND_OWNER, accept, pay, post_as_owner};
use crate::policy::DIRECTOR;
use crate::sample::{list, text};
use crate::work::{decide, open_item, submit, write};

const CHANGED_SCHEMA: &str = "schema-2";
/// An agent sends this if its definition of the tool is not the proposer's.
const OTHER_DEFINITION: &str = "differs:schema-1";
const OTHER_DESTINATION: &str = "https://other-bank.example.com/mcp";

pub async fn are_open(client: &Client, questions: &Value) {
    for question in list(questions) {
        let item = open_item(client, &question["run"]).await;
        assert_eq!(item["id"], question["workItem"], "{question}");
        assert_eq!(item["escalation"]["note"], question["note"], "{question}");
        // Since feature level 6: the kind of the question, and the answers that are open to the owner.
        if let Some(offer) = question.get("offer") {
            let view = client.get_as(OWNER, &format!("/runs/{}", text(&question["run"]))).await;
            let found = differences("offer", offer, &view["offers"][text(&item["id"])]);
            assert!(found.is_empty(), "{question}: {found:?}");
        }
    }
}

pub async fn answer_each(client: &Client, questions: &Value) {
    for question in list(questions) {
        let expected = answer(client, question).await;
        assert_eq!(payouts::action_states(client, &question["run"]).await, expected, "{question}");
    }
}

/// Works the run to its end. Returns the states that its actions must have then.
async fn answer(client: &Client, question: &Value) -> &'static [&'static str] {
    let (kind, run) = (text(&question["kind"]), &question["run"]);
    match kind {
        "unknown_call" | "announced_before_restore" => {
            settle(client, run, 1, "happened").await;
            assert!(pay(client, run, SCHEMA).await.is_empty());
            &["done"]
        }
        "failed_action" | "announced_call" => {
            // The first call of `announced_call` was not executed.
            settle(client, run, if kind == "failed_action" { 1 } else { 2 }, "not_happened").await;
            assert_eq!(pay(client, run, SCHEMA).await, [1]);
            &["done"]
        }
        "escalated_actions"
        | "limit_at_most"
        | "limit_cannot_judge"
        | "limit_calendar"
        | "announced"
        | "announced_value"
        | "unconfirmed_definition"
        | "stricter_rule"
        | "expired_approval" => allow(client, run, SCHEMA).await,
        "changed_tool" => allow(client, run, CHANGED_SCHEMA).await,
        "changed_definition" => allow(client, run, OTHER_DEFINITION).await,
        "limit_second_person" => {
            assert_may_not_allow(client, SECOND_OWNER, run).await;
            allow(client, run, SCHEMA).await
        }
        "limit_allowed_by" => {
            assert_may_not_allow(client, OWNER, run).await;
            accept(client, DIRECTOR, run, "returned").await;
            assert_eq!(pay(client, run, SCHEMA).await, [1]);
            &["done"]
        }
        "limit_hard" => {
            answer_item(client, run, "made-by-hand", json!({ "reference": "T-4712" })).await;
            assert!(pay(client, run, SCHEMA).await.is_empty());
            &["made_by_hand"]
        }
        "made_by_hand" => {
            // Since feature level 6, the step that a person has completed counts in the limits. So they ask, too.
            if question.get("offer").is_some() {
                accept(client, OWNER, run, "returned").await;
                payouts::assert_call_is_stopped(client, run).await;
            }
            let states = allow(client, run, SCHEMA).await;
            accept(client, "fin", run, "approved").await;
            states
        }
        "reworded" => {
            allow_reworded(client, run, 3).await;
            // The list leaves out the skipped action, which is no longer proposed.
            &["done", "done"]
        }
        "reworded_after_restore" => {
            payouts::confirm_run(client, run).await;
            allow_reworded(client, run, 1).await;
            &["done"]
        }
        "moved_destination" => allow_other_destination(client, run).await,
        "limit_once_for" => {
            skip(client, run).await;
            assert_eq!(pay(client, run, SCHEMA).await, [2]);
            &["skipped", "done"]
        }
        "missing_result" => {
            skip(client, run).await;
            assert!(pay(client, run, SCHEMA).await.is_empty());
            &["done", "skipped"]
        }
        "limit_protected" => {
            payouts::cancel(client, run).await;
            &["not_made"]
        }
        "reopened_gate" => repeat_after_block(client, run).await,
        // A second restore came after the question.
        "limit_restored" | "announced_and_limit_restored" => {
            payouts::confirm_run(client, run).await;
            allow(client, run, SCHEMA).await
        }
        "restored_waits" => {
            payouts::confirm_run(client, run).await;
            payouts::confirm_limits(client, "payout").await;
            assert_eq!(pay(client, run, SCHEMA).await, [1]);
            &["done"]
        }
        // The backup knows that it was paid, so a confirmation is not enough.
        "restored_check" => {
            payouts::confirm_run(client, run).await;
            let mut decide = open_item(client, run).await["decide"]["arguments"].take();
            (decide["decision"], decide["output"], decide["summary"]) = (json!("completed"), json!({}), json!("T-1"));
            write(client, OWNER, "decide", decide).await;
            &["not_made"]
        }
        _ => panic!("no test answers a question of the kind {kind}"),
    }
}

async fn allow(client: &Client, run: &Value, schema: &str) -> &'static [&'static str] {
    accept(client, OWNER, run, "returned").await;
    assert_eq!(pay(client, run, schema).await, [1]);
    &["done"]
}

/// A review follows the payment.
async fn allow_reworded(client: &Client, run: &Value, action: u32) {
    accept(client, OWNER, run, "returned").await;
    assert_eq!(pay(client, run, SCHEMA).await, [action]);
    accept(client, "fin", run, "approved").await;
}

async fn allow_other_destination(client: &Client, run: &Value) -> &'static [&'static str] {
    accept(client, OWNER, run, "returned").await;
    let token = &payouts::claim(client, run, "pay").await["token"];
    let schema = format!("same:{SCHEMA}");
    let request = json!({ "token": token, "action": 1, "schema": schema, "destination": OTHER_DESTINATION });
    payouts::execute_once(client, "agent", &request).await;
    submit(client, &json!("pay"), token).await;
    &["done"]
}

/// The run has a recorded call, and no action.
async fn repeat_after_block(client: &Client, run: &Value) -> &'static [&'static str] {
    accept(client, OWNER, run, "returned").await;
    let token = &payouts::claim(client, run, "pay").await["token"];
    let repeat = payouts::propose(client, token, payouts::transfer("reopened gate", "reopened gate")).await;
    assert_eq!(repeat["recorded"]["result"], "T-3", "{repeat}");
    submit(client, &json!("pay"), token).await;
    &[]
}

async fn assert_may_not_allow(client: &Client, person: &str, run: &Value) {
    let refused = decide(client, person, run, "returned").await;
    assert_eq!(refused["error"]["code"], "forbidden", "{refused}");
}

async fn settle(client: &Client, run: &Value, call: u32, answer: &str) {
    let body = json!({ "step": "pay", "call": call, "answer": answer, "note": "T-2" });
    post_as_owner(client, &format!("/runs/{}/settle-call", text(run)), &body).await;
}

async fn skip(client: &Client, run: &Value) {
    answer_item(client, run, "skip-action", json!({ "note": "It is not needed." })).await;
}

/// Gives an answer that the tool `decide` does not have.
async fn answer_item(client: &Client, run: &Value, route: &str, mut body: Value) {
    let item = open_item(client, run).await;
    body["snapshot"] = item["snapshot"].clone();
    post_as_owner(client, &format!("/work/{}/{route}", text(&item["id"])), &body).await;
}
