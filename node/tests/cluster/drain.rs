use serde_json::Value;

use super::support::binary::run;
use super::support::load::Load;
use super::*;

/// Runs `quorate cluster` with these arguments against one node.
fn command(cluster: &Cluster, index: usize, arguments: &[&str]) -> (i32, String, String) {
    let (token, url) = (cluster.folder.file("operator", &cluster.tokens.operator), cluster.admin_url(index));
    let connection = ["--server", &url, "--token-file", token.to_str().unwrap()];
    tokio::task::block_in_place(|| run(&[&["cluster"], arguments, &connection].concat()))
}

/// The status of the node with this number. Sends the request to the node at `index`.
async fn node_status(cluster: &Cluster, index: usize, node: u64) -> Value {
    let status = cluster.status(index).await;
    status["nodes"].as_array().unwrap().iter().find(|status| status["node"] == node).unwrap().clone()
}

/// Waits until a node has this state and leads this number of groups.
async fn wait_for_status(cluster: &Cluster, index: usize, node: u64, (state, leads): (&str, u64)) {
    let start = Instant::now();
    loop {
        let status = node_status(cluster, index, node).await;
        if status["state"] == state && status["leads"] == leads {
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "node {node} is not {state} with {leads} groups: {status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn a_drained_node_leads_no_groups_and_no_call_fails() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let load = Load::start(&cluster, &[0, 1, 2]);
    let mut nodes = Vec::new();
    for index in 0..3 {
        nodes.push(cluster.node_number(index).await);
        wait_for_status(&cluster, index, nodes[index], ("ready", 1)).await;
    }
    let [first, second, third] = nodes.as_slice() else { panic!("{nodes:?}") };

    let (status, output, error) = command(&cluster, 1, &["drain", &first.to_string()]);
    assert!(status == 0 && output.contains("is drained"), "{output}{error}");
    assert_eq!(node_status(&cluster, 0, *first).await["leads"], json!(0));
    // The catalog of the third node can be behind.
    let is_drained = |node: &Value| node["state"] == "drained";
    let drained = wait_for(async || node_status(&cluster, 2, *first).await, is_drained).await;
    assert_eq!((&drained["leads"], &drained["drainedBy"]), (&json!(0), &json!("ops@example.com")));
    let readiness = cluster.readiness(0).await;
    assert!(readiness.contains("ops@example.com drained this node"), "{readiness}");
    let (_, output, _) = command(&cluster, 0, &["status"]);
    assert!(output.contains("drained") && output.contains(&format!("quorate cluster resume {first}")), "{output}");

    // The node stays drained after a restart, and when another node is lost.
    load.set_nodes(&[1, 2]).await;
    cluster.stop(0);
    cluster.start(0);
    cluster.wait_for_readiness(0, &["drained this node"]).await;
    wait_for_status(&cluster, 1, *first, ("drained", 0)).await;
    load.set_nodes(&[0, 2]).await;
    // If the drained node had a longer log than the third one, only it could be elected.
    let pause = load.pause().await;
    cluster.wait_until_caught_up(2).await;
    cluster.kill(1);
    drop(pause);
    while node_status(&cluster, 2, *third).await["leads"] != json!(3) {
        assert_eq!(node_status(&cluster, 0, *first).await["leads"], json!(0));
    }
    cluster.start(1);
    cluster.wait_until_ready(1).await;
    load.set_nodes(&[0, 1, 2]).await;
    assert_eq!(node_status(&cluster, 2, *first).await["leads"], json!(0));

    // The last node that can lead cannot be drained.
    let (status, _, error) = command(&cluster, 0, &["drain", &second.to_string()]);
    assert_eq!(status, 0, "{error}");
    let (status, _, error) = command(&cluster, 0, &["drain", &third.to_string()]);
    assert!(status == 1 && error.contains("because no other node could lead the catalog"), "{error}");
    wait_for_status(&cluster, 0, *third, ("ready", 3)).await;
    load.set_nodes(&[0, 1]).await;

    // When that node is lost, the drained nodes lead after a while. They transfer their leadership when it is back.
    // A write waits for them, but a list would get `retry`.
    let pause = load.pause().await;
    let start = Instant::now();
    cluster.kill(2);
    drop(pause);
    cluster.start_run(0, "drained").await;
    assert!(start.elapsed() > Duration::from_secs(2), "the drained nodes did not wait: {:?}", start.elapsed());
    cluster.start(2);
    cluster.wait_until_ready(2).await;
    wait_for_status(&cluster, 2, *third, ("ready", 3)).await;
    load.set_nodes(&[0, 1, 2]).await;

    for node in [first, second] {
        let (status, output, error) = command(&cluster, 2, &["resume", &node.to_string()]);
        assert!(status == 0 && output.contains("can lead groups again"), "{output}{error}");
    }
    for (index, node) in nodes.iter().enumerate() {
        wait_for_status(&cluster, index, *node, ("ready", 1)).await;
        cluster.wait_until_ready(index).await;
    }
    assert!(load.finish(&cluster, &[0, 1, 2]).await > 10);
}
