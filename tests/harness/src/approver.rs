//! A person who approves. Sometimes the decision comes long after the read, so that the run's data may have changed.

use std::time::{Duration, Instant};

use rand::RngExt;
use serde_json::{Value, json};

use crate::actor::{Actor, request_id};
use crate::client::Outcome;
use crate::history::Staleness;
use crate::test_process::NAME;

const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The longest wait for the run's data to change before a decision.
const CHANGE_TIMEOUT: Duration = Duration::from_millis(500);

/// Approves until the stop signal.
pub async fn approve(person: Actor, pause: Duration) {
    while !person.stop.is_stopped() {
        tokio::time::sleep(POLL_INTERVAL + pause).await;
        let work = person.client.call("get_work", &json!({"process": NAME, "limit": 20})).await;
        let read_at = Instant::now();
        let Outcome::Done(page) = work else { continue };
        let items = page["items"].as_array().map_or_default(Vec::as_slice);
        for _ in 0..items.len().min(5) {
            if person.stop.is_stopped() {
                return;
            }
            let item = &items[rand::rng().random_range(0..items.len())];
            if rand::rng().random_bool(0.3) {
                wait_for_change(&person, item, read_at).await;
            }
            decide(&person, item, read_at).await;
        }
    }
}

/// Waits until an agent has submitted the parallel step, which changes the run's data.
async fn wait_for_change(person: &Actor, item: &Value, read_at: Instant) {
    let run = item["runId"].as_str().unwrap_or_default();
    while !person.history.known_runs.is_done(run, "first") && read_at.elapsed() < CHANGE_TIMEOUT {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Decides with the snapshot of the first read. If the server refuses it as outdated, reads again and decides.
async fn decide(person: &Actor, item: &Value, read_at: Instant) {
    let (run, work_item) = (item["runId"].as_str().unwrap_or_default(), &item["workItem"]);
    if send_approval(person, run, work_item, read_at).await {
        return;
    }
    let Outcome::Done(view) = person.client.call("get_run", &json!({"runId": run})).await else { return };
    let read_at = Instant::now();
    let open_items = view["workItems"].as_array().map_or_default(Vec::as_slice);
    if let Some(work_item) = open_items.iter().find(|open| open["id"] == work_item["id"]) {
        send_approval(person, run, work_item, read_at).await;
    }
}

async fn send_approval(person: &Actor, run: &str, work_item: &Value, read_at: Instant) -> bool {
    let request = request_id();
    let decision = json!({"runId": run, "workItemId": work_item["id"], "snapshot": work_item["snapshot"],
                          "decision": "approved", "note": request, "requestId": request});
    let step = Some((run.to_owned(), "approve".to_owned()));
    person.write_stale(Staleness::ReadAt(read_at), "decide", decision, step).await.is_some()
}
