//! Two gateways get the same call at once. Their agent retries it, and then asks for another, which must wait for its turn.

use futures_util::future::join;
use serde_json::{Value, json};

use super::bound;
use super::call::Call;
use crate::invariants::pending_calls::{AGENT, check_retry, check_turn};
use crate::shared::Shared;
use crate::world::sleep_ms;

const PROCESS: &str = "pending-calls";

pub async fn race() -> Option<()> {
    static LAST: Shared<u64> = Shared::new(0);
    LAST.set(LAST.get() + 2);
    let inputs =
        json!({ "agent": "string", "tool": "string", "arguments": "object", "digest": "string", "position": "number" });
    let steps = json!([{ "id": "approval", "wait_for": "paid" }, { "id": "end", "finish": "done" }]);
    bound::ensure(PROCESS, json!({ "inputs": inputs, "steps": steps }), json!({})).await?;

    let digest = LAST.get();
    let (first, twin) = join(find_or_start(digest), find_or_start(digest)).await;
    let first = first?;
    check_retry(first, twin.or(Some(first))).await?;
    // A call counts as later than an answer only if time has passed.
    sleep_ms(1).await;
    check_retry(first, find(digest).await?["call"]["id"].as_str()).await?;

    let second = find_or_start(digest + 1).await?;
    sleep_ms(1).await;
    let turn = Call::read(AGENT, "quorate_turn", json!({ "runId": second })).send().await?;
    check_turn(first, second, turn).await?;
    let etag = &turn["obstacle"]["etag"];
    Call::read(AGENT, "quorate_pending_call", json!({ "runId": first, "etag": etag.as_str().unwrap_or("") }))
        .send()
        .await;
    for run in [first, second] {
        Call::write(AGENT, "send_event", json!({ "runId": run, "name": "paid" })).send().await?;
    }
    Some(())
}

async fn find(digest: u64) -> Option<&'static Value> {
    let question = json!({
        "process": PROCESS, "tool": "bank/pay", "arguments": {}, "digest": digest.to_string(),
        "repeatWindowMs": 3_600_000, "openMax": 1000,
    });
    Call::read(AGENT, "quorate_find_call", question).send().await
}

/// Returns the id of the call's run.
async fn find_or_start(digest: u64) -> Option<&'static str> {
    let found = find(digest).await?;
    if let Some(run) = found["call"]["id"].as_str() {
        return Some(run);
    }
    let inputs = json!({
        "agent": AGENT, "tool": "bank/pay", "arguments": {}, "digest": digest.to_string(), "position": found["position"],
    });
    let start = json!({ "process": PROCESS, "inputs": inputs, "requestId": found["requestId"] });
    Call::write(AGENT, "start_run", start).send().await?["run"]["id"].as_str()
}
