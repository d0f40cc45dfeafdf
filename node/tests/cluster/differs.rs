//! Nodes compare their data, and a damaged node stops.

use std::path::Path;

use quorate::engine::rocks::Rocks;
use quorate::engine::{Batch, Engine as _, EngineRead as _, Table, flush, keys};
use quorate_proto::GroupId;
use serde_json::json;

use super::support::binary::http;
use super::support::cluster::Cluster;

/// Changes a byte of a shard's data in the folder of a stopped node.
async fn damage(folder: &Path, shard: u16) {
    let engine = Rocks::open(&folder.join("store")).unwrap();
    let rows = engine.scan(Table::State, keys::generations(GroupId::Shard(shard), 0, None), false, usize::MAX).unwrap();
    let (key, mut value) = rows.into_iter().rfind(|(_, value)| !value.is_empty()).unwrap();
    *value.last_mut().unwrap() ^= 1;
    let mut batch = Batch::default();
    batch.put(Table::State, key, value);
    engine.write(batch).unwrap();
    flush(&engine).await.unwrap();
    engine.close().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_node_stops_and_can_be_replaced() {
    let mut cluster = Cluster::with_initial_nodes(4, 3);
    for index in 0..4 {
        cluster.set(index, "watch.digest_every_s", &json!(1));
    }
    cluster.start_first(3).await;
    let mut runs = Vec::new();
    for request in 0..8 {
        runs.push(cluster.start_run(0, &format!("r{request}")).await);
    }
    let damaged = cluster.node_number(1).await;
    cluster.stop(1);
    damage(&cluster.folder.0.join("node-1"), 0).await;
    cluster.start(1);

    let error = "differs from that of a majority";
    let readiness = cluster.wait_for_readiness(1, &[error]).await;
    assert!(readiness.contains("shard 0") && readiness.contains("replace this node"), "{readiness}");
    assert!(cluster.log(1).contains(error), "{}", cluster.log(1));
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(1)), "", "").await;
    let metrics = metrics.as_str().unwrap();
    let is_set = |name| metrics.lines().any(|line| line.starts_with(name) && line.ends_with(" 1"));
    assert!(is_set("quorate_group_stopped{") && is_set("quorate_group_state_mismatch{"), "{metrics}");
    for run in &runs {
        cluster.assert_has_run(0, run).await;
    }
    cluster.kill(1);

    cluster.allow_to_join(3, 0).await;
    cluster.start(3);
    cluster.wait_until_ready(3).await;
    cluster.remove(0, damaged).await;
    let mut present = vec![1, 2, 3, cluster.node_number(3).await];
    present.retain(|node| *node != damaged);
    cluster.wait_until_settled(0, &present).await;
    for run in &runs {
        cluster.assert_has_run(3, run).await;
    }
}
