//! What the cluster tells a gateway: while a pending call is open, its retries get it, and later calls of its agent wait.
//!
//! A call never opens again. So if a later read shows it open, it was open during the answer.

use serde_json::{Value, json};

use crate::clients::call::Call;

pub const AGENT: &str = "agent-1";

/// `found` is the run that a gateway has got for a request that equals `first`.
pub async fn check_retry(first: &str, found: Option<&str>) -> Option<()> {
    require!(found == Some(first) || !is_open(first).await?, "the retry of the open call {first} gets {found:?}");
    Some(())
}

pub async fn check_turn(earlier: &str, later: &str, turn: &Value) -> Option<()> {
    let waits = turn["obstacle"]["kind"] == "wait";
    require!(waits || !is_open(earlier).await?, "{later} does not wait for the open call {earlier}: {turn}");
    Some(())
}

async fn is_open(run: &str) -> Option<bool> {
    let answer = Call::read(AGENT, "quorate_pending_call", json!({ "runId": run })).send().await?;
    Some(answer["call"]["state"] == "running")
}
