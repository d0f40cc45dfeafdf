//! Checks that leadership returns to a restarted node by a transfer.
//!
//! Calls alone do not show a broken transfer: the group soon elects a leader anyway. But that election has another winner, or needs
//! another term. So the restarted node must lead in the very next term.

use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::cluster_status::list;
use quorate_load::quorate_cluster::QuorateCluster;
use serde_json::Value;

const WAIT_LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The leader of one group.
pub(super) struct Leader {
    group: String,
    node: u64,
    term: u64,
}

impl Leader {
    fn of(group: &Value) -> Option<Self> {
        let name = group["group"].as_str()?.to_owned();
        Some(Self { group: name, node: group["leader"].as_u64()?, term: group["term"].as_u64()? })
    }
}

/// Waits until all groups have a leader, and `node` leads at least `led_min` of them. Also returns its number in the cluster.
async fn wait_for_leaders(cluster: &QuorateCluster, node: usize, led_min: usize) -> Result<(Vec<Leader>, u64), Error> {
    let start = Instant::now();
    loop {
        let status = cluster.status(node).await?;
        let number = status["answeredBy"].as_u64().ok_or("the cluster status lacks `answeredBy`")?;
        if let Some(leaders) = list(&status["groups"]).iter().map(Leader::of).collect::<Option<Vec<_>>>()
            && leaders.iter().filter(|leader| leader.node == number).count() >= led_min
        {
            return Ok((leaders, number));
        }
        if start.elapsed() > WAIT_LIMIT {
            return Err(
                format!("after {WAIT_LIMIT:?}, a group has no leader, or node {node} leads none: {status}").into()
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The leaders of all groups while a node is stopped.
pub(super) async fn leaders_without(cluster: &QuorateCluster, stopped: usize) -> Result<Vec<Leader>, Error> {
    Ok(wait_for_leaders(cluster, (stopped + 1) % cluster.nodes.len(), 0).await?.0)
}

/// Waits until a restarted node leads again, and returns the violations. `before` has the leaders while it was stopped.
pub(super) async fn check_return(
    cluster: &QuorateCluster,
    node: usize,
    before: &[Leader],
) -> Result<Vec<String>, Error> {
    let (after, number) = wait_for_leaders(cluster, node, 1).await?;
    let mut violations = Vec::new();
    for (old, new) in before.iter().zip(&after).filter(|(_, new)| new.node == number) {
        let change = format!("group {} went to node {node} between the terms {} and {}", new.group, old.term, new.term);
        println!("{change}");
        if new.term != old.term + 1 {
            violations.push(format!("a transfer failed: {change}"));
        }
    }
    Ok(violations)
}
