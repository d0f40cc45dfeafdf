//! Waits until a new cluster has placed its shards and leaders, so that no move disturbs a measurement.

use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::quorate_cluster::QuorateCluster;
use serde_json::Value;

/// How long a cluster may take to add its shards, and to spread replicas and leaders.
const SETTLE_TIMEOUT: Duration = Duration::from_mins(5);
/// A cluster has settled when its plan and its leaders have not changed for this long.
const SETTLED: Duration = Duration::from_secs(3);

/// Waits until nothing moves any more. Returns the number of shards.
pub(super) async fn settle(cluster: &QuorateCluster) -> Result<usize, Error> {
    let (start, mut changed, mut last) = (Instant::now(), Instant::now(), Vec::new());
    loop {
        let (plan, status) = (cluster.plan(0).await?, cluster.status(0).await?);
        let groups = status["groups"].as_array().ok_or("the cluster status lacks `groups`")?;
        let leaders: Vec<Value> = groups.iter().map(|group| group["leader"].clone()).collect();
        let moves = plan["next"]["kind"] != "nothing" || !status["requestIdMove"].is_null();
        if moves || leaders.contains(&Value::Null) || leaders != last {
            (changed, last) = (Instant::now(), leaders);
        }
        if changed.elapsed() >= SETTLED {
            return Ok(groups.len() - 1);
        }
        if start.elapsed() >= SETTLE_TIMEOUT {
            return Err(format!("the cluster has not settled within {SETTLE_TIMEOUT:?}: {}", plan["next"]).into());
        }
        tokio::time::sleep(SETTLED / 10).await;
    }
}
