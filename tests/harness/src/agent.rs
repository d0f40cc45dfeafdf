//! An agent that starts runs, claims steps, sometimes renews the claim, and submits. Sometimes it makes a mistake that
//! the server must handle: it sends two claims with one request id, or submits with a token that it has renewed.

use std::time::Duration;

use rand::RngExt;
use serde_json::{Value, json};

use crate::actor::{Actor, request_id};
use crate::client::Outcome;
use crate::history::{Staleness, StepKey};
use crate::test_process::NAME;

/// The delay before an agent asks again after a failed `get_work`.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Works until the stop signal, with a pause after each step.
pub async fn work(agent: Actor, pause: Duration) {
    while !agent.stop.is_stopped() {
        let tag = request_id();
        agent.write("start_run", json!({"process": NAME, "inputs": {"tag": tag}, "requestId": tag}), None).await;
        let work = agent.client.call("get_work", &json!({"process": NAME, "limit": 20})).await;
        let Outcome::Done(page) = work else {
            tokio::time::sleep(RETRY_DELAY).await;
            continue;
        };
        let items = page["items"].as_array().map_or_default(Vec::as_slice);
        for _ in 0..items.len().min(2) {
            if agent.stop.is_stopped() {
                return;
            }
            let (one, other) = (random(items), random(items));
            if rand::rng().random_bool(0.1) && one != other {
                claim_two_with_one_request_id(&agent, [one, other]).await;
            } else {
                claim_and_submit(&agent, one).await;
            }
            tokio::time::sleep(pause).await;
        }
    }
}

fn random(items: &[Value]) -> &Value {
    &items[rand::rng().random_range(0..items.len())]
}

async fn claim_and_submit(agent: &Actor, item: &Value) {
    let (arguments, step) = claim_arguments(item, &request_id());
    if let Some(claim) = agent.write("claim", arguments, Some(step.clone())).await {
        submit(agent, &claim["token"], step).await;
    }
}

/// Sends both claims at the same time to different nodes: at most one may succeed.
async fn claim_two_with_one_request_id(agent: &Actor, items: [&Value; 2]) {
    let request = request_id();
    let [(one, one_step), (other, other_step)] = items.map(|item| claim_arguments(item, &request));
    let next_node = Actor { client: agent.client.starting_at_next_node(), ..agent.clone() };
    let (one, other) = tokio::join!(
        agent.write("claim", one, Some(one_step.clone())),
        next_node.write("claim", other, Some(other_step.clone()))
    );
    for (claim, step) in [(one, one_step), (other, other_step)] {
        if let Some(claim) = claim {
            submit(agent, &claim["token"], step).await;
        }
    }
}

fn claim_arguments(item: &Value, request: &str) -> (Value, StepKey) {
    let (run, step) = (text(item, "runId"), text(item, "stepId"));
    (json!({"runId": run, "stepId": step, "requestId": request}), (run, step))
}

/// Submits a claimed step. Sometimes renews the claim first, and then tries the old token too.
async fn submit(agent: &Actor, token: &Value, step: StepKey) {
    let mut token = token.clone();
    if rand::rng().random_bool(0.3) {
        let renew = json!({"token": token, "progress": "half done", "requestId": request_id()});
        let Some(renewed) = agent.write("renew", renew, None).await else { return };
        if rand::rng().random_bool(0.3) {
            let arguments = submit_arguments(&step.1, &token);
            agent.write_stale(Staleness::OldToken, "submit", arguments, Some(step.clone())).await;
        }
        token = renewed["token"].clone();
    }
    agent.write("submit", submit_arguments(&step.1, &token), Some(step)).await;
}

/// The request id is also the summary, so that the checker recognizes the submission in the run's data.
fn submit_arguments(step: &str, token: &Value) -> Value {
    let request = request_id();
    let output = if step == "first" { json!({"number": 42}) } else { json!({}) };
    json!({"token": token, "output": output, "summary": request, "requestId": request})
}

fn text(value: &Value, key: &str) -> String {
    value[key].as_str().unwrap_or_default().to_owned()
}
