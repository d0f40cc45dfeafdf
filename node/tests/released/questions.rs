//! A person can answer each question that a release has asked, and the answer takes effect once. The samples have open questions since
//! feature level 5.

use serde_json::{Value, json};

use crate::client::Client;
use crate::payouts::{self, OWNER, SCHEMA, accept, pay, post_as_owner};
use crate::sample::{list, text};
use crate::work::{open_item, submit, write};

const CHANGED_SCHEMA: &str = "schema-2";

pub async fn are_open(client: &Client, questions: &Value) {
    for question in list(questions) {
        let item = open_item(client, &question["run"]).await;
        assert_eq!(item["id"], question["workItem"], "{question}");
        assert_eq!(item["escalation"]["note"], question["note"], "{question}");
    }
}

pub async fn answer_each(client: &Client, questions: &Value) {
    for question in list(questions) {
        let (kind, run) = (text(&question["kind"]), &question["run"]);
        let expected = answer(client, kind, run).await;
        assert_eq!(payouts::action_states(client, run).await, expected, "{kind}");
    }
}

/// Works the run to its end. Returns the states that its actions must have then.
async fn answer(client: &Client, kind: &str, run: &Value) -> &'static [&'static str] {
    match kind {
        "unknown_call" => {
            settle(client, run, "happened").await;
            assert!(pay(client, run, SCHEMA).await.is_empty());
            &["done"]
        }
        "failed_action" => {
            settle(client, run, "not_happened").await;
            assert_eq!(pay(client, run, SCHEMA).await, [1]);
            &["done"]
        }
        "limit_at_most" | "limit_cannot_judge" | "announced" | "stricter_rule" => allow(client, run, SCHEMA).await,
        "changed_tool" => allow(client, run, CHANGED_SCHEMA).await,
        "made_by_hand" => {
            let states = allow(client, run, SCHEMA).await;
            accept(client, "fin", run, "approved").await;
            states
        }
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
        "reopened_gate" => {
            accept(client, OWNER, run, "returned").await;
            let token = &payouts::claim(client, run, "pay").await["token"];
            let repeat = payouts::propose(client, token, payouts::transfer("reopened gate", "reopened gate")).await;
            assert_eq!(repeat["recorded"]["result"], "T-3", "{repeat}");
            submit(client, &json!("pay"), token).await;
            &[]
        }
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

async fn settle(client: &Client, run: &Value, answer: &str) {
    let body = json!({ "step": "pay", "call": 1, "answer": answer, "note": "T-2" });
    post_as_owner(client, &format!("/runs/{}/settle-call", text(run)), &body).await;
}

async fn skip(client: &Client, run: &Value) {
    let item = open_item(client, run).await;
    let body = json!({ "snapshot": item["snapshot"], "note": "It is not needed." });
    post_as_owner(client, &format!("/work/{}/skip-action", text(&item["id"])), &body).await;
}
