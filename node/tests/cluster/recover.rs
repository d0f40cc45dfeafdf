use super::support::binary::run;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_of_three_nodes_becomes_a_new_cluster() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let mut runs = Vec::new();
    for request in 0..10 {
        runs.push(cluster.start_run(0, &format!("run-{request}")).await);
    }
    let settings = cluster.folder.0.join("node-2.yaml");
    let recover = |arguments: &[&str]| {
        run(&[&["cluster", "recover", "--config", settings.to_str().unwrap()], arguments].concat())
    };

    // Refused while the node is running, and while a majority is available.
    let (status, _, error) = recover(&["--accept-data-loss"]);
    assert!(status == 1 && error.contains("stop the node first"), "{error}");
    cluster.wait_until_caught_up(2).await;
    cluster.stop(2);
    let (status, _, error) = recover(&["--accept-data-loss"]);
    assert!(status == 1 && error.contains("refused: a majority of the nodes {1, 2, 3} is still available"), "{error}");

    for index in 0..2 {
        cluster.kill(index);
        cluster.delete_data(index);
    }
    let (status, output, error) = recover(&[]);
    assert!(status == 0 && output.contains("Nothing was changed"), "{output}{error}");
    assert!(output.contains("catalog") && output.contains("1, 2, 3"), "{output}");
    cluster.start(2);
    cluster.wait_for_readiness(2, &["has not been compared", "no leader"]).await;
    cluster.kill(2);
    // The former name of --accept-data-loss.
    let (status, output, error) = recover(&["--accept-data-loss"]);
    assert!(status == 0 && output.contains("is now a cluster of its own"), "{output}{error}");

    cluster.start(2);
    cluster.wait_until_ready(2).await;
    for (request, run) in runs.iter().enumerate() {
        assert_eq!(cluster.start_run(2, &format!("run-{request}")).await, *run, "the node knows the request id");
    }
    let new = cluster.start_run(2, "new").await;
    let start = Instant::now();
    while cluster.status(2).await["nodes"].as_array().unwrap().len() > 1 {
        assert!(start.elapsed() < TIMEOUT, "the lost nodes are still members: {}", cluster.status(2).await);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }

    // A new node can join.
    cluster.allow_to_join(0, 2).await;
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    assert_eq!(cluster.start_run(0, "new").await, new);
}

/// With more nodes than replicas, no node has all shards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_shard_is_recovered_from_a_node_that_has_it() {
    let mut cluster = Cluster::new(4);
    cluster.start_first(4).await;
    let mut runs = Vec::new();
    for request in 0..12 {
        runs.push(cluster.start_run(0, &format!("run-{request}")).await);
    }
    // The two lost nodes had shard 0, and so had one of the remaining nodes.
    let plan = cluster.plan(0).await;
    let (mut own, mut with_shard) = (0, Vec::new());
    for index in 0..4 {
        let number = json!(cluster.node_number(index).await);
        if plan["shards"][0]["planned"].as_array().unwrap().contains(&number) {
            with_shard.push(index);
        } else {
            own = index;
        }
    }
    let [other, lost @ ..] = with_shard.as_slice() else { panic!("{plan}") };
    assert_eq!(lost.len(), 2, "{plan}");
    cluster.wait_until_caught_up(own).await;
    // The other node has a later state of the catalog.
    cluster.kill(own);
    let draft = "---\nname: later\ndescription: d\nsteps: [{ id: a, wait: 1d }, { id: z, finish: ok }]\n---\n";
    cluster.admin(*other, "POST", "/drafts", draft).await;
    cluster.wait_until_caught_up(*other).await;
    for index in 0..4 {
        cluster.kill(index);
    }
    for index in lost {
        cluster.delete_data(*index);
    }
    let folder = |index: usize| cluster.folder.0.join(format!("node-{index}")).to_str().unwrap().to_owned();
    let (settings, own_data, other_data) = (folder(own) + ".yaml", folder(own), folder(*other));
    let copy = cluster.folder.0.join("copy").to_str().unwrap().to_owned();
    assert!(std::process::Command::new("cp").args(["-r", &own_data, &copy]).status().unwrap().success());
    let recover = |arguments: &[&str]| run(&[&["cluster", "recover", "--config", &settings], arguments].concat());

    let (status, output, error) = recover(&[]);
    assert!(status == 0 && output.contains("lost for good: 0.") && output.contains("--from"), "{output}{error}");
    let (status, output, error) = recover(&["--from", &other_data, "--accept-data-loss"]);
    assert!(status == 0 && !output.contains("LOST"), "{output}{error}");
    cluster.start(own);
    cluster.wait_until_ready(own).await;
    assert_eq!(cluster.admin(own, "GET", "/drafts/later", "").await["process"], "later");
    for (request, run) in runs.iter().enumerate() {
        cluster.assert_has_run(own, run).await;
        assert_eq!(cluster.start_run(own, &format!("run-{request}")).await, *run, "the node knows the request id");
    }
    cluster.wait_until_settled(own, &[cluster.node_number(own).await]).await;

    // Without the other data folder, the shard is lost. It begins empty.
    cluster.kill(own);
    cluster.delete_data(own);
    std::fs::rename(&copy, &own_data).unwrap();
    let (status, output, error) = recover(&["--accept-data-loss"]);
    assert!(status == 0 && output.contains("lost for good: 0."), "{output}{error}");
    cluster.start(own);
    cluster.wait_until_ready(own).await;
    let mut found = 0;
    for run in &runs {
        let answer = cluster.tool(own, "get_run", json!({ "runId": run })).await;
        found += usize::from(answer["ok"] == true);
    }
    assert!(0 < found && found < runs.len(), "{found} of {} runs", runs.len());
    for request in 0..8 {
        let new = cluster.start_run(own, &format!("new-{request}")).await;
        cluster.assert_has_run(own, &new).await;
    }
}
