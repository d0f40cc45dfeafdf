//! Nodes join, leave and move to other zones while clients call the cluster. No call fails.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::support::cluster::Cluster;
use super::support::load::Load;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_nodes_join_and_leave() {
    let mut cluster = Cluster::with_initial_nodes(5, 3);
    cluster.start_first(3).await;
    let load = Load::start(&cluster, &[0, 1, 2]);

    // From three to five nodes.
    for index in [3, 4] {
        cluster.allow_to_join(index, 0).await;
        cluster.start(index);
        cluster.wait_until_ready(index).await;
    }
    cluster.wait_until_settled(0, &[1, 2, 3, 4, 5]).await;
    load.set_nodes(&[0, 1, 2, 3, 4]).await;
    // Both shards have three replicas.
    let plan = cluster.plan(3).await;
    let replicas: Vec<_> = plan["nodes"].as_array().unwrap().iter().map(|n| n["replicas"].as_u64().unwrap()).collect();
    assert_eq!((replicas.iter().sum::<u64>(), replicas.iter().max()), (6, Some(&2)), "{plan}");
    let start = Instant::now();
    while !(0..3).any(|index| cluster.log(index).contains("deleted a removed replica")) {
        assert!(start.elapsed() < Duration::from_secs(20), "no node deleted a moved replica: {}", cluster.log(0));
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    // A new node with the address of a lost one replaces it.
    let lost = cluster.node_number(4).await;
    load.set_nodes(&[0, 1, 2, 3]).await;
    cluster.kill(4);
    cluster.delete_data(4);
    cluster.allow_to_join(4, 0).await;
    cluster.start(4);
    cluster.wait_until_ready(4).await;
    let mut present: Vec<u64> = vec![1, 2, 3, 4, 5, cluster.node_number(4).await];
    present.retain(|node| *node != lost);
    cluster.wait_until_settled(0, &present).await;
    load.set_nodes(&[0, 1, 2, 3, 4]).await;

    // Back to three nodes. Two of the initial nodes leave.
    load.set_nodes(&[0, 3, 4]).await;
    for index in [1, 2] {
        let leaving = cluster.node_number(index).await;
        cluster.remove(0, leaving).await;
        present.retain(|node| *node != leaving);
        cluster.wait_until_settled(0, &present).await;
        cluster.kill(index);
    }
    let runs = load.finish(&cluster, &[0, 3, 4]).await;
    assert!(runs > 30, "only {runs} runs were started");
}

/// The zones of each shard's voters.
fn zones(plan: &Value) -> Vec<Vec<String>> {
    let zones: BTreeMap<_, _> =
        plan["nodes"].as_array().unwrap().iter().map(|n| (n["node"].as_u64(), &n["zone"])).collect();
    let zones_of_shard = |shard: &Value| {
        let voters = shard["voters"].as_array().unwrap().iter();
        let mut zones: Vec<_> = voters.map(|node| zones[&node.as_u64()].as_str().unwrap().to_owned()).collect();
        zones.sort();
        zones
    };
    plan["shards"].as_array().unwrap().iter().map(zones_of_shard).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_fails_while_nodes_change_zones() {
    let mut cluster = Cluster::new(4);
    for (index, zone) in ["a", "b", "c", "c"].into_iter().enumerate() {
        cluster.set(index, "cluster.zone", &json!(zone));
    }
    cluster.start_first(4).await;
    cluster.wait_until_settled(0, &[1, 2, 3, 4]).await;
    assert_eq!(zones(&cluster.plan(1).await), [["a", "b", "c"], ["a", "b", "c"]]);

    let all = [0, 1, 2, 3];
    let load = Load::start(&cluster, &all);
    for (index, zone) in [(3, "b"), (1, "c")] {
        let others: Vec<_> = all.into_iter().filter(|other| *other != index).collect();
        load.set_nodes(&others).await;
        cluster.stop(index);
        cluster.set(index, "cluster.zone", &json!(zone));
        cluster.start(index);
        cluster.wait_until_ready(index).await;
        load.set_nodes(&all).await;
    }
    // Wait until the planner knows the new zone.
    let number = cluster.node_number(1).await;
    loop {
        let plan = cluster.plan(0).await;
        let node = plan["nodes"].as_array().unwrap().iter().find(|node| node["node"] == json!(number)).unwrap();
        if node["zone"] == "c" {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    cluster.wait_until_settled(2, &[1, 2, 3, 4]).await;
    assert_eq!(zones(&cluster.plan(0).await), [["a", "b", "c"], ["a", "b", "c"]]);
    load.finish(&cluster, &all).await;
}
