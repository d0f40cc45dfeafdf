//! Nodes compare their data, and a damaged node stops.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate::engine::rocks::Rocks;
use quorate::engine::{Batch, Engine as _, EngineRead as _, ScrubLimits, Table, flush, keys};
use quorate_proto::GroupId;
use serde_json::json;

use super::support::binary::http;
use super::support::cluster::{Cluster, TIMEOUT};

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
    cluster.wait_for_log(1, error).await;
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

/// Flips a byte of the text in the table file with the state of a stopped node. Damage in the log would stop its start.
fn flip_byte(folder: &Path, text: &str) {
    let engine = Rocks::open(&folder.join("store")).unwrap();
    engine.scrub(ScrubLimits::default()).unwrap();
    engine.close().unwrap();
    let files = std::fs::read_dir(folder.join("store")).unwrap().map(|file| file.unwrap().path());
    for file in files.filter(|file| file.extension().is_some_and(|extension| extension == "sst")) {
        let mut bytes = std::fs::read(&file).unwrap();
        let find = |text: &str| bytes.windows(text.len()).rposition(|part| part == text.as_bytes());
        // The properties of a file end with the name of its column family.
        if let Some(at) = find("namestate").and(find(text)) {
            bytes[at] ^= 1;
            std::fs::write(&file, bytes).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_damaged_file_steps_down_and_is_rebuilt() {
    let mut cluster = Cluster::new(3);
    cluster.share_secret();
    for index in 0..3 {
        cluster.set(index, "cluster.rejoin", &json!(true));
        cluster.set(index, "shards", &json!(1));
    }
    cluster.start_first(3).await;
    let process = "---\nname: note\ndescription: d\ninputs: {text: string}\nsteps:\n  - { id: a, wait: 1d }\n  - { id: z, finish: ok }\n---\n";
    cluster.admin(0, "POST", "/drafts", process).await;
    cluster.admin(0, "POST", "/processes/note/publish", "{}").await;
    // So long that each text gets a block of its own.
    let padding = ".".repeat(20_000);
    let mut runs = Vec::new();
    for request in 0..5 {
        let text = format!("the text of run {request}");
        let start = json!({ "process": "note", "inputs": { "text": format!("{text}{padding}") }, "requestId": format!("r{request}") });
        runs.push((cluster.tool(0, "start_run", start).await["data"]["run"]["id"].as_str().unwrap().to_owned(), text));
    }
    // A start reads the first and last rows, and runs are sorted by their random ids.
    runs.sort();
    let (middle, text) = &runs[2];
    let mut numbers = Vec::new();
    for index in 0..3 {
        numbers.push(cluster.node_number(index).await);
    }
    let planned = cluster.wait_for_planned_leaders().await["groups"][1]["leader"].as_u64().unwrap();
    let damaged = numbers.iter().position(|number| *number == planned).unwrap();
    cluster.stop(damaged);
    flip_byte(&cluster.folder.0.join(format!("node-{damaged}")), text);
    cluster.set(damaged, "watch.digest_every_s", &json!(2));
    cluster.start(damaged);

    let (start, other) = (Instant::now(), (damaged + 1) % 3);
    while !cluster.log(damaged).contains("a file of its store is damaged") {
        assert!(start.elapsed() < TIMEOUT, "{}", cluster.log(damaged));
        cluster.tool(other, "get_run", json!({ "runId": middle })).await;
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let present: Vec<_> = (1..=4).filter(|node| *node != planned).collect();
    cluster.wait_until_settled(other, &present).await;
    cluster.wait_until_ready(damaged).await;
    cluster.kill(other);
    for (run, _) in &runs {
        cluster.assert_has_run(damaged, run).await;
    }
}
