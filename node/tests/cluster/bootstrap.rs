use super::*;

/// The new node has the same settings as the node that created the cluster.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_node_creates_no_cluster_while_an_address_does_not_answer() {
    let mut cluster = Cluster::with_initial_nodes(2, 1);
    cluster.start_first(1).await;
    let first = cluster.start_run(0, "one").await;
    cluster.stop(0);

    cluster.start(1);
    let missing = format!("{} does not answer (Connection refused", cluster.peer_address(0));
    let readiness = cluster.wait_for_readiness(1, &[&missing]).await;
    assert!(readiness.contains("waiting for the initial nodes to create the cluster"), "{readiness}");
    cluster.start(0);
    let mut node = cluster.take(1);
    assert_eq!(node.wait_for_exit(), Some(1));
    assert!(node.log().contains("already belongs to a cluster"), "{}", node.log());

    // With a join token, it waits for the cluster, too.
    cluster.wait_until_ready(0).await;
    cluster.allow_to_join(1, 0).await;
    cluster.stop(0);
    cluster.start(1);
    cluster.wait_for_readiness(1, &[&format!("waiting for a cluster to join: {missing}")]).await;
    cluster.start(0);
    cluster.wait_until_ready(1).await;
    cluster.assert_has_run(1, &first).await;
}
