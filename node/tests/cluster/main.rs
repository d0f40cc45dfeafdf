//! Running nodes and clusters. This file tests the start, restart and loss of nodes.
#![allow(clippy::unwrap_used, reason = "tests")]

#[path = "../support/mod.rs"]
mod support;

mod agent_keys;
mod backup;
mod bootstrap;
mod checks;
mod conformance;
mod day_one;
mod dead_nodes;
mod differs;
mod disk;
mod drain;
mod drill;
mod growing;
mod hangs;
mod isolation;
mod keys;
mod leaving;
mod listeners;
mod local_drill;
mod lost_shard;
mod metrics;
mod problems;
mod recover;
mod remove;
mod replacing;
mod retention;
mod returning;
mod scrub;
mod secret;
mod settings;
mod shards;
mod timers;
mod traces;

use std::time::{Duration, Instant};

use quorate_load::server_process::Signal;
use serde_json::json;

use support::binary::{Folder, Server, call_tool, dev_json};
use support::cluster::{Cluster, TIMEOUT, wait_for};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_create_a_cluster_and_replace_a_lost_node() {
    let mut cluster = Cluster::new(3);
    // Two nodes wait for the third.
    cluster.start(2);
    cluster.start(0);
    let reason =
        format!("waiting for 3 nodes, 2 are running: {} does not answer (Connection refused", cluster.peer_address(1));
    cluster.wait_for_readiness(0, &[&reason]).await;
    let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
    assert_eq!(client.get(format!("{}/livez", cluster.admin_url(0))).send().await.unwrap().status(), 200);
    cluster.start(1);
    for index in 0..3 {
        cluster.wait_until_ready(index).await;
    }
    cluster.publish_process(1).await;
    let first = cluster.start_run(0, "one").await;
    for index in 0..3 {
        assert_eq!(cluster.start_run(index, "one").await, first, "all nodes know the request id");
        cluster.assert_has_run(index, &first).await;
    }

    // A killed node returns with its data.
    cluster.kill(2);
    let second = cluster.start_run(0, "two").await;
    assert_eq!(unreachable_nodes(&cluster, 1).await.len(), 1);
    cluster.start(2);
    cluster.wait_until_ready(2).await;
    assert_eq!(cluster.start_run(2, "two").await, second);

    // Without its data, it neither creates a second cluster nor joins by itself.
    cluster.kill(2);
    cluster.delete_data(2);
    cluster.start(2);
    let mut node = cluster.take(2);
    assert_eq!(node.wait_for_exit(), Some(1));
    assert!(node.log().contains("the data folder of this node is empty"), "{}", node.log());

    // With a join token, it joins as a new node, and replaces the lost one.
    let lost = unreachable_nodes(&cluster, 0).await;
    let [lost] = lost.as_slice() else { panic!("{lost:?}") };
    cluster.allow_to_join(2, 0).await;
    cluster.start(2);
    let present: Vec<_> = (1..=4).filter(|node| node != lost).collect();
    cluster.wait_until_settled(0, &present).await;
    cluster.wait_until_ready(2).await;
    assert_eq!(cluster.start_run(2, "two").await, second);

    // Now the cluster can lose one of the old nodes.
    cluster.kill(0);
    let third = cluster.start_run(2, "three").await;
    for index in 1..3 {
        for run in [&first, &second, &third] {
            cluster.assert_has_run(index, run).await;
        }
    }
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    cluster.stop(0);
    cluster.stop(1);
}

/// Asks again if there are several: a busy node can miss the time limit of the status.
async fn unreachable_nodes(cluster: &Cluster, index: usize) -> Vec<u64> {
    let unreachable = |status: &serde_json::Value| -> Vec<u64> {
        let nodes = status["nodes"].as_array().unwrap().iter().filter(|node| node["state"] == "unreachable");
        nodes.map(|node| node["node"].as_u64().unwrap()).collect()
    };
    let status = cluster.wait_for_status(index, |status| unreachable(status).len() <= 1).await;
    unreachable(&status)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_during_a_rolling_restart() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let mut calls = 0;
    for index in 0..3 {
        let others = [(index + 1) % 3, (index + 2) % 3];
        let mut node = cluster.take(index);
        node.signal(Signal::TERM);
        let stopped = tokio::task::spawn_blocking(move || assert_eq!(node.wait_for_exit(), Some(0), "{}", node.log()));
        while !stopped.is_finished() {
            for other in others {
                cluster.start_run(other, &format!("call-{calls}")).await;
                calls += 1;
            }
        }
        stopped.await.unwrap();
        cluster.start(index);
        cluster.wait_until_ready(index).await;
    }
    let start = Instant::now();
    loop {
        let status = cluster.status(0).await;
        if status["groups"].as_array().unwrap().iter().all(|group| group["leader"].is_u64()) {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn five_nodes_survive_the_loss_of_two() {
    let mut cluster = Cluster::new(5);
    for index in [4, 1, 3, 0, 2] {
        cluster.set(index, "cluster.replication_factor", &json!(5));
        cluster.start(index);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    for index in 0..5 {
        cluster.wait_until_ready(index).await;
    }
    cluster.publish_process(3).await;
    let first = cluster.start_run(0, "one").await;
    for index in 0..5 {
        assert_eq!(cluster.start_run(index, "one").await, first, "all nodes know the request id");
    }
    cluster.kill(1);
    cluster.kill(4);
    let second = cluster.start_run(0, "two").await;
    for index in [0, 2, 3] {
        for run in [&first, &second] {
            cluster.assert_has_run(index, run).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dev_runs_five_nodes() {
    let folder = Folder::new();
    let _server = Server::dev(&folder.0, &["--nodes", "5", "--shards", "2"]);
    let dev = dev_json(&folder.0);
    let urls = dev["mcp"].as_array().unwrap();
    assert_eq!(urls.len(), 5);
    for url in urls {
        let token = dev["tokens"]["agent-1"].as_str().unwrap();
        let listed = call_tool(url.as_str().unwrap(), token, "list_processes", json!({})).await;
        assert!(!listed["data"]["items"].as_array().unwrap().is_empty(), "{listed}");
    }
}
