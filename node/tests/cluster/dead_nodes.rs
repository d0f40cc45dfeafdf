use super::*;

/// The index of the node that leads the catalog.
pub async fn catalog_leader(cluster: &Cluster) -> usize {
    let start = Instant::now();
    loop {
        let status = cluster.status(0).await;
        for index in 0..3 {
            if status["groups"][0]["leader"] == cluster.node_number(index).await {
                return index;
            }
        }
        assert!(start.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_nodes_that_die_do_not_stop_the_cluster() {
    let mut cluster = Cluster::with_initial_nodes(8, 3);
    cluster.start_first(3).await;
    for index in 3..8 {
        cluster.allow_to_join(index, 0).await;
        cluster.start(index);
        cluster.wait_until_ready(index).await;
        cluster.kill(index);
    }
    let leader = catalog_leader(&cluster).await;
    cluster.kill(leader);
    cluster.start(leader);
    for index in 0..3 {
        cluster.wait_until_ready(index).await;
        cluster.start_run(index, &format!("run-{index}")).await;
    }
    for dead in 4..=8 {
        cluster.remove(0, dead).await;
    }
    cluster.wait_until_settled(0, &[1, 2, 3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dead_node_is_removed_and_replaced() {
    let mut cluster = Cluster::new(4);
    for index in 0..4 {
        cluster.set(index, "cluster.dead_node_remove_after_s", &json!(10));
    }
    cluster.start_first(4).await;
    let run = cluster.start_run(3, "one").await;
    let dead = cluster.node_number(3).await;
    cluster.kill(3);
    let others: Vec<_> = (1..=4).filter(|node| *node != dead).collect();
    cluster.wait_until_settled(0, &others).await;
    cluster.assert_has_run(0, &run).await;
    cluster.start(3);
    cluster.wait_for_readiness(3, &["start it with an empty data folder to add it as a new node"]).await;
}

/// Nobody removes the nodes that leave.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_grows_and_shrinks_again() {
    let mut cluster = Cluster::with_initial_nodes(6, 3);
    for index in 0..6 {
        cluster.set(index, "cluster.dead_node_remove_after_s", &json!(10));
    }
    cluster.start_first(3).await;
    let run = cluster.start_run(0, "one").await;
    for index in 3..6 {
        cluster.allow_to_join(index, 0).await;
        cluster.start(index);
        cluster.wait_until_ready(index).await;
    }
    cluster.wait_until_settled(0, &[1, 2, 3, 4, 5, 6]).await;
    // The initial nodes leave, and the new ones stay.
    let mut present = vec![1, 2, 3, 4, 5, 6];
    for index in 0..3 {
        let leaving = cluster.node_number(index).await;
        present.retain(|node| *node != leaving);
        cluster.kill(index);
        cluster.wait_until_settled(5, &present).await;
    }
    for index in 3..6 {
        cluster.wait_until_ready(index).await;
        cluster.assert_has_run(index, &run).await;
    }
}
