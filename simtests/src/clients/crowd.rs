//! Many clients call about one run in the same moment, most of them with one request id.

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::call::Call;
use super::processes::{EVENT, NAMES, start_arguments};
use super::{OPERATOR, recent_run};
use crate::dice::dice;
use crate::world::sleep_ms;

/// Some of the calls are refused, and free the id for the others. Some go to another shard.
pub async fn call_together() -> Option<()> {
    let run = recent_run()?;
    let first = any_call(&run, None)?;
    let mut calls = vec![first];
    for _ in 0..dice().between(3, 6) {
        calls.push(match dice().between(1, 4) {
            1 => dice().of(&calls),
            2 => any_call(&run, None)?,
            _ => any_call(&run, first.request())?,
        });
    }
    let spread_ms = dice().of(&[1, 10, 50]);
    join_all(calls.into_iter().map(async |call| {
        sleep_ms(dice().between(0, spread_ms)).await;
        call.send().await
    }))
    .await;
    Some(())
}

/// Without a request id, the call gets a new one.
fn any_call(run: &Value, request: Option<&str>) -> Option<&'static Call> {
    let (caller, tool, mut arguments) = match dice().between(1, 8) {
        1..=3 => {
            let step = dice().of(&["s0", "s1"]);
            (dice().of(&["agent-1", "agent-2"]), "claim", json!({ "runId": run, "stepId": step }))
        }
        4..=5 => (OPERATOR, "send_event", json!({ "runId": run, "name": dice().of(&[EVENT, "other"]) })),
        6..=7 => (OPERATOR, "send_event", json!({ "runId": recent_run()?, "name": "other" })),
        _ => ("agent-1", "start_run", start_arguments(dice().of(&NAMES))),
    };
    arguments["requestId"] = json!(request);
    Some(Call::write(caller, tool, arguments))
}
