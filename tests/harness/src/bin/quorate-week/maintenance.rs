//! Planned restarts.

use quorate_load::Error;
use quorate_load::cluster::Cluster as _;
use serde_json::{Value, json};

use super::week::{NODES, Week, list};

const ZONES: [&str; 3] = ["a", "b", "c"];
/// From now on, operators shrink the cluster by stopping nodes.
const DEAD_NODE_REMOVE_AFTER_S: u32 = 5;

/// A rolling restart, with the binary of the next release if there is one.
pub(crate) async fn upgrade(week: &mut Week) -> Result<(), Error> {
    for node in week.cluster.started_nodes() {
        let node = &mut week.cluster.nodes[node];
        node.process.terminate().await?;
        if let Some(next) = &week.next {
            node.replace_binary(next)?;
        }
        node.process.start()?;
        week.cluster.wait_until_ready().await?;
    }
    Ok(())
}

/// Moves the nodes to three zones. Each is drained before, so that it is not removed if the restart takes long.
pub(crate) async fn move_zones(week: &mut Week) -> Result<(), Error> {
    for node in week.cluster.started_nodes() {
        let number = week.number(node).await?;
        week.operate(&["drain", &number.to_string()])?;
        week.cluster.process(node).terminate().await?;
        let settings = &week.cluster.nodes[node];
        settings.set("cluster", "zone", json!(ZONES[node % ZONES.len()]))?;
        settings.set("cluster", "dead_node_remove_after_s", json!(DEAD_NODE_REMOVE_AFTER_S))?;
        week.cluster.process(node).start()?;
        let is_back = |status: &Value, _: &Value| {
            list(&status["nodes"]).iter().any(|node| node["node"] == number && node["state"] == "drained")
        };
        week.wait_until(&format!("node {number} answers again"), is_back).await?;
        week.operate(&["resume", &number.to_string()])?;
        week.cluster.wait_until_ready().await?;
    }
    let in_different_zones = |_: &Value, plan: &Value| {
        let zone = |number: &Value| list(&plan["nodes"]).iter().find(|node| node["node"] == *number)?["zone"].as_str();
        list(&plan["shards"]).iter().all(|shard| {
            let mut zones: Vec<_> = list(&shard["voters"]).iter().filter_map(zone).collect();
            zones.sort_unstable();
            zones == ZONES
        })
    };
    week.wait_until("each shard has a replica in each zone", in_different_zones).await?;
    week.wait_until_settled(NODES).await
}
