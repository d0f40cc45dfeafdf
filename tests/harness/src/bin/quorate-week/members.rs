//! Nodes join, leave, and are replaced.

use std::time::Duration;

use quorate_load::Error;
use quorate_load::cluster::Cluster as _;
use serde_json::Value;

use super::week::{INITIAL_NODES, NODES, Week, list};

/// How long a joining node runs before it is killed, for each attempt.
const LIVES_MS: [u64; 3] = [300, 900, 2000];

/// From three nodes to four.
pub(crate) async fn join_and_fail_to_join(week: &mut Week) -> Result<(), Error> {
    let new = INITIAL_NODES;
    // Without a token, as an initial node that has lost its disk.
    expect_refusal(week, new, "the data folder of this node is empty").await?;
    week.set_join_token(new, "not-a-token")?;
    expect_refusal(week, new, "refused to add this node").await?;
    for life_ms in LIVES_MS {
        week.allow_to_join(new)?;
        week.cluster.process(new).start()?;
        tokio::time::sleep(Duration::from_millis(life_ms)).await;
        week.destroy(new).await?;
    }
    // It replaces those that have joined and died at its address.
    week.add_nodes(&[new]).await?;
    week.wait_until_settled(INITIAL_NODES + 1).await
}

async fn expect_refusal(week: &mut Week, node: usize, reason: &str) -> Result<(), Error> {
    week.cluster.process(node).start()?;
    let error = week.cluster.process(node).wait_for_failure().await?;
    println!("  refused: {error}");
    if error.contains(reason) { Ok(()) } else { Err(format!("expected {reason:?}, not {error:?}").into()) }
}

/// From three nodes to six, with more shards.
pub(crate) async fn grow(week: &mut Week) -> Result<(), Error> {
    let started = week.cluster.started_nodes();
    let new: Vec<_> = (0..NODES).filter(|node| !started.contains(node)).collect();
    week.add_nodes(&new).await?;
    week.operate(&["add-shards", &new.len().to_string()])?;
    week.wait_until_settled(NODES).await
}

/// Back to three nodes. The operator only stops the others.
pub(crate) async fn shrink(week: &mut Week) -> Result<(), Error> {
    for node in 0..NODES - INITIAL_NODES {
        let number = week.number(node).await?;
        week.cluster.process(node).terminate().await?;
        let is_gone = |status: &Value, _: &Value| list(&status["nodes"]).iter().all(|node| node["node"] != number);
        week.wait_until(&format!("node {number} is not in the cluster any more"), is_gone).await?;
    }
    week.wait_until_settled(INITIAL_NODES).await
}

/// A node has lost its disk. The cluster keeps its old number until the new node has joined.
pub(crate) async fn replace(week: &mut Week) -> Result<(), Error> {
    let lost = NODES - 1;
    week.destroy(lost).await?;
    week.add_nodes(&[lost]).await?;
    week.wait_until_settled(INITIAL_NODES).await
}
