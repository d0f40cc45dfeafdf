//! Replicas of one agent that ask a node for work at the same time, so that it batches their calls (WORK-SPREAD).

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::agent::result_of;
use super::call::Call;
use crate::dice::dice;
use crate::report;
use crate::world::{sleep_ms, world};

const AGENT: &str = "agent-fleet";
const REPLICAS: usize = 9;

pub async fn compete() -> Option<()> {
    let node = dice().any(&world().nodes())?;
    let patience = Duration::from_millis(world().setup.patience_ms);
    let ask = async |call: &'static Call| call.attempt_at(&node, patience).await?.result.as_ref().ok();
    let list = || ask(Call::read(AGENT, "get_work", json!({ "limit": 2 })));
    let work = async |item: &Value| {
        let claim =
            ask(Call::write(AGENT, "claim", json!({ "runId": item["runId"], "stepId": item["stepId"] }))).await?;
        let mut result = result_of(AGENT, &claim["step"]).await?;
        result["token"] = claim["token"].clone();
        Call::write(AGENT, "submit", result).send().await
    };
    // A lost claim makes the identity compete.
    let first = list().await?["items"].get(0)?;
    join_all([work(first), work(first)]).await;
    let replicas = (0..REPLICAS).map(async |_| {
        sleep_ms(dice().between(0, 20)).await;
        let page = list().await?;
        let item = page["items"].get(0)?;
        if page["items"].get(1).is_none() && page["nextCursor"].is_string() {
            report::count("event", "ShortPage");
        }
        if dice().percent(30) { work(item).await } else { None }
    });
    join_all(replicas).await;
    Some(())
}
