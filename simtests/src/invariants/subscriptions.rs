//! A subscriber at any node learns of a change through any other node.

use std::time::Duration;

use futures_util::future::join;
use quorate_service::api::resources::RUN;
use serde_json::json;
use tokio::time::timeout;

use super::liveness;
use crate::clients::call::Call;
use crate::clients::{OPERATOR, caller};
use crate::dice::dice;
use crate::world::{sleep_ms, world};

const LIMIT: Duration = Duration::from_secs(12);

pub async fn check() {
    let (node, run, subscription) = eventually!(async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let run = liveness::start_run(&node).await?;
        let uris = [format!("{RUN}{run}")].into();
        let subscribed = node.ask(|node| async move { node.api.subscribe(&caller(OPERATOR), uris).await }).await?;
        Ok((node, run, subscribed.map_err(|refusal| refusal.message)?))
    });
    // A new subscription may be woken once without a change.
    join(timeout(Duration::from_millis(500), subscription.changed()), sleep_ms(500)).await.0.ok();
    if Call::write(OPERATOR, "cancel", json!({ "runId": run, "reason": "probe" })).send().await.is_some() {
        require!(
            timeout(LIMIT, subscription.changed()).await.is_ok(),
            "the subscriber of {run} at m{} heard nothing",
            node.machine.number
        );
    }
}
