//! A release has restored a node to an earlier time, and nobody has released the hold yet.

use std::time::Duration;

use serde_json::{Value, json};

use crate::client::Client;
use crate::sample::{Sample, list, text};
use crate::services::Services;
use crate::support::binary::{Server, dev_json};
use crate::work::{attempt, decide, finish_all_runs, open_item};
use crate::{answers, bindings, eventually, payments, payouts, questions, stop, webhooks};

/// Several rounds of each background job.
const QUIET: Duration = Duration::from_secs(3);

#[tokio::test(flavor = "multi_thread")]
async fn release_32dd042() {
    waits_for_its_release(&Sample::unpack("32dd042", "held-restore")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_5427eaf() {
    waits_for_its_release(&Sample::unpack("5427eaf", "held-restore")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_5ba5ae0() {
    waits_for_its_release(&Sample::unpack("5ba5ae0", "held-restore")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_0fa0bb6() {
    waits_for_its_release(&Sample::unpack("0fa0bb6", "held-restore")).await;
}

async fn waits_for_its_release(sample: &Sample) {
    let (services, data) = (Services::start().await, sample.path("data"));
    let held = &sample.recording["held"];
    sample.write_webhook_secret();
    let server = Server::dev(&data, &["--test-clock", "--test-keep-level", "--secret", webhooks::SECRET]);
    let dev = dev_json(&data);
    let client_of = |org| Client::new(sample, &data, org, text(&dev["mcp"][0]), text(&dev["admin"][0]));
    let client = &client_of("demo");
    answers::are_the_same(client, &client.recorded["reads"]).await;
    answers::are_the_same(client, &client.recorded["writes"]).await;
    assert_eq!(bindings::status_with_key(client, text(&held["revokedKey"])).await, 401);

    webhooks::send_to(client, "refund", &services).await;
    tokio::time::sleep(QUIET).await;
    assert_eq!(client.get("/restore").await["held"], true);
    assert!(services.runs().is_empty() && started_schedules(client).await.is_empty());
    let refused = attempt(client, "agent", "claim", json!({ "runId": held["unpaid"], "stepId": "pay" })).await;
    assert_eq!(refused["error"]["issues"], json!(["cluster_held"]), "{refused}");

    // From feature level 5 on, a restore records the URL of its store, and that folder is gone.
    let asked = sample.recording.get("questions");
    let release = if asked.is_some() { "/restore/take-over" } else { "/retention/resume" };
    // 0.6.0 has stored a refusal that does not name the lost store, so the first attempt may not override it.
    if asked.is_some_and(|asked| list(asked).iter().any(|question| question["kind"] == "reworded_after_restore")) {
        assert_eq!(client.status("ops", "POST", release, "").await, 409);
    }
    client.send(&json!({ "method": "POST", "path": release })).await;
    assert_eq!(client.get("/restore").await["held"], false);
    payments::pay_once(client, &payments::claim(client, &held["unpaid"]).await).await;
    possible_payments_go_to_a_person(client, held).await;
    finish_all_runs(client).await;
    only_skipped_items_are_left_out(client, held, &services).await;
    if let Some(asked) = asked {
        let paying = &client_of(payouts::ORGANIZATION);
        answers::are_the_same(paying, &paying.recorded["reads"]).await;
        questions::are_open(paying, asked).await;
        questions::answer_each(paying, asked).await;
        payouts::all_runs_have_ended(paying).await;
    }
    stop(server);
    sample.verify_rows();
}

/// The backup knows that two of these runs were paid after the restored time. The third was ready when the backup ended.
async fn possible_payments_go_to_a_person(client: &Client, held: &Value) {
    let lost = client.ok("mira", "start_run", held["lostStart"].clone()).await["run"]["id"].take();
    for run in [&held["paid"], &lost] {
        let answer = decide(client, "fin", run, "approved").await;
        assert_eq!(answer["ok"], true, "{answer}");
    }
    for run in [&held["paid"], &lost, &held["ready"]] {
        assert_eq!(open_item(client, run).await["stepId"], "pay");
    }
}

async fn only_skipped_items_are_left_out(client: &Client, held: &Value, services: &Services) {
    eventually(async || {
        let has_messages = ["cancelled", "unpaid", "ready"].iter().all(|name| services.runs().contains(&held[name]));
        let has_started = !started_schedules(client).await.is_empty();
        (has_messages && has_started).then_some(()).ok_or("a message or a schedule still waits".to_owned())
    })
    .await;
    tokio::time::sleep(QUIET).await;
    assert_eq!(started_schedules(client).await, ["repeated"]);
    assert!(!services.runs().contains(&held["paid"]), "the skipped message was sent");
}

/// A skipped time is in the history too, but without a run.
async fn started_schedules(client: &Client) -> Vec<Value> {
    let schedules = client.get(bindings::SCHEDULES).await;
    let has_started = |schedule: &&Value| list(&schedule["history"]).iter().any(|entry| entry["run"].is_string());
    list(&schedules["items"]).iter().filter(has_started).map(|schedule| schedule["name"].clone()).collect()
}
