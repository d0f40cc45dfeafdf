//! An operator acts at once on what the cluster says. `make check NAME=replace-machines` does the same with snapshots and under load.

use serde_json::Value;

use super::remove::command;
use super::support::binary::run;
use super::*;

/// `quorate cluster wait` at one node.
fn wait(cluster: &Cluster, index: usize, arguments: &[&str]) {
    let (status, text) = command(cluster, index, &[&["wait", "--timeout", "90"], arguments].concat());
    assert_eq!(status, 0, "{text}");
}

/// The gate is closed, for this reason.
fn assert_closed(cluster: &Cluster, index: usize, arguments: &[&str], reason: &str) {
    let (status, text) = command(cluster, index, &[&["wait", "--timeout", "0"], arguments].concat());
    assert!(status == 1 && text.contains(reason), "{text}");
}

fn has(list: &Value, node: u64) -> bool {
    list.as_array().unwrap().iter().any(|item| *item == node || item["node"] == node)
}

async fn start_runs(cluster: &Cluster) -> Vec<String> {
    let mut runs = Vec::new();
    for request in 0..12 {
        runs.push(cluster.start_run(0, &format!("run-{request}")).await);
    }
    runs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_old_nodes_are_removed_at_once_and_destroyed_when_the_status_drops_them() {
    let mut cluster = Cluster::with_initial_nodes(6, 3);
    cluster.share_secret();
    cluster.start_first(3).await;
    let runs = start_runs(&cluster).await;
    (3..6).for_each(|index| cluster.start(index));
    wait(&cluster, 3, &["--nodes", "6"]);
    let mut old = Vec::new();
    for index in 0..3 {
        old.push((index, cluster.node_number(index).await));
    }
    for (_, node) in &old {
        cluster.remove(3, *node).await;
    }
    let start = Instant::now();
    while !old.is_empty() {
        let status = cluster.status(3).await;
        for (index, node) in old.extract_if(.., |(_, node)| !has(&status["nodes"], *node)) {
            assert!(status["groups"].as_array().unwrap().iter().all(|group| !has(&group["voters"], node)), "{status}");
            cluster.kill(index);
            cluster.delete_data(index);
        }
        assert!(start.elapsed() < 2 * TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    wait(&cluster, 4, &["--nodes", "3", "--can-stop", "1,2,3"]);
    for run in &runs {
        cluster.assert_has_run(5, run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_node_is_emptied_as_soon_as_the_previous_one_is_ready() {
    let mut cluster = Cluster::new(3);
    cluster.share_secret();
    cluster.start_first(3).await;
    let runs = start_runs(&cluster).await;
    wait(&cluster, 0, &[]);
    for index in 0..3 {
        cluster.kill(index);
        cluster.delete_data(index);
        cluster.start(index);
        let url = cluster.admin_url(index);
        let (status, _, error) = tokio::task::block_in_place(|| run(&["ready", &url, "--wait", "50"]));
        assert_eq!(status, 0, "{error}");
    }
    for run in &runs {
        cluster.assert_has_run(0, run).await;
    }
    // Hooks have no token.
    let url = cluster.admin_url(1);
    let arguments = ["cluster", "wait", "--nodes", "3", "--timeout", "50", "--no-token", "--server", &url];
    let (status, output, error) = tokio::task::block_in_place(|| run(&arguments));
    assert!(status == 0 && output == "The cluster is stable.\n", "{output}{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_stays_while_it_is_needed_and_missing_replicas_are_reported() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let (dead, leaving) = (cluster.node_number(1).await.to_string(), cluster.node_number(2).await.to_string());
    wait(&cluster, 0, &["--can-stop", &leaving]);
    assert_closed(&cluster, 0, &["--can-stop", "9"], "There is no node 9");
    cluster.kill(1);
    assert_closed(&cluster, 0, &["--can-stop", &leaving], "");

    // Without the removed node, no group would have a majority.
    assert_eq!(command(&cluster, 0, &["remove", &leaving]).0, 0);
    cluster.wait_for_readiness(2, &["keep it running"]).await;
    let (status, text) = command(&cluster, 0, &["wait", "--timeout", "5", "--can-stop", &leaving]);
    assert!(status == 1 && text.contains(&format!("node {leaving} is still a member of shard 0")), "{text}");
    let (_, text) = command(&cluster, 0, &["status"]);
    assert!(text.contains(&format!("\n{leaving}      leaving")), "{text}");
    let (status, text) = command(&cluster, 0, &["remove", &leaving]);
    assert!(status == 1 && text.contains("Keep its data folder") && !text.contains("empty"), "{text}");

    cluster.start(1);
    wait(&cluster, 0, &["--can-stop", &leaving, "--nodes", "2"]);
    cluster.kill(2);
    assert_closed(&cluster, 0, &[], "each shard needs 3 replicas");
    assert_closed(&cluster, 0, &["--can-stop", &dead], "no majority");
    let (_, text) = command(&cluster, 0, &["status"]);
    assert!(text.contains("fewer replicas than replication_factor, by up to 1: 0, 1. Add nodes"), "{text}");
    wait_for(async || command(&cluster, 0, &["plan"]).1, |plan: &String| plan.contains("only 2 of 3 replicas")).await;
    // Only the leader has this metric, and leaders still move.
    let client = quorate::http::client::client(TIMEOUT).unwrap();
    let start = Instant::now();
    for index in [0, 1].into_iter().cycle() {
        let response = client.get(format!("{}/metrics", cluster.admin_url(index))).send().await.unwrap();
        let metrics = response.text().await.unwrap();
        if metrics.contains("quorate_group_replicas_missing{group=\"0\"} 1") {
            break;
        }
        assert!(start.elapsed() < TIMEOUT, "{metrics}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_rejoin_comes_back_unless_its_removal_is_final() {
    let mut cluster = Cluster::with_initial_nodes(4, 3);
    cluster.share_secret();
    cluster.set(3, "cluster.rejoin", &json!(true));
    cluster.start_first(4).await;
    wait(&cluster, 0, &["--nodes", "4"]);
    let (status, text) = command(&cluster, 0, &["remove", "4"]);
    assert!(status == 0 && text.contains("node 4 has the setting cluster.rejoin"), "{text}");
    cluster.wait_until_settled(0, &[1, 2, 3, 5]).await;

    let (status, text) = command(&cluster, 0, &["remove", "5", "--final"]);
    assert!(status == 0 && !text.contains("warning"), "{text}");
    cluster.wait_for_readiness(3, &["stop it, or start it with an empty data folder"]).await;
    cluster.wait_for_log(3, "the removal of this node is final").await;
    wait(&cluster, 0, &["--nodes", "3"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_removed_node_recovers_the_cluster_from_all_folders() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let runs = start_runs(&cluster).await;
    let removed = cluster.node_number(2).await;
    cluster.kill(1);
    cluster.remove(0, removed).await;
    for index in [0, 2] {
        cluster.kill(index);
    }
    let folder = |index: usize| cluster.folder.0.join(format!("node-{index}")).to_str().unwrap().to_owned();
    let (settings, first, second) = (folder(2) + ".yaml", folder(0), folder(1));
    let arguments =
        ["cluster", "recover", "--config", &settings, "--from", &first, "--from", &second, "--accept-data-loss"];
    let (status, output, error) = run(&arguments);
    assert!(status == 0 && output.contains("no acknowledged write is lost"), "{output}{error}");
    assert!(output.contains("Node 4 is now a cluster of its own"), "{output}");
    let (status, _, error) = run(&arguments);
    assert!(status == 1 && error.contains("refused"), "a repeated command changes nothing: {error}");
    cluster.start(2);
    wait(&cluster, 2, &["--nodes", "1"]);
    for run in &runs {
        cluster.assert_has_run(2, run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn added_nodes_take_old_shards_from_every_old_node() {
    let mut cluster = Cluster::with_initial_nodes(6, 3);
    cluster.share_secret();
    (0..6).for_each(|index| cluster.set(index, "shards", &json!(null)));
    (0..6).for_each(|index| cluster.set(index, "cluster.add_shards_after_s", &json!(0)));
    cluster.start_first(3).await;
    (3..6).for_each(|index| cluster.start(index));
    cluster.wait_for_shards(0, 6).await;
    wait(&cluster, 0, &["--nodes", "6"]);
    let plan = cluster.plan(0).await;
    for node in 1..=3 {
        assert!(plan["shards"].as_array().unwrap()[..3].iter().any(|shard| !has(&shard["voters"], node)), "{plan}");
    }
}
