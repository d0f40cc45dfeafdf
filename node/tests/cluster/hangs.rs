//! Calls that hang on a sick machine: DNS, the reader of the log, files, and the disk. `hangs.c` makes them hang.

use std::path::PathBuf;
use std::process::Command;

use quorate_load::listener::Listener;

use super::*;

impl Cluster {
    pub(crate) fn start_with_hangs(&mut self, index: usize) {
        let library = self.folder.0.join("hangs.so");
        if !library.exists() {
            let source = self.folder.file("hangs.c", include_str!("hangs.c"));
            let mut compiler = Command::new("cc");
            assert!(
                compiler
                    .args(["-shared", "-fPIC", "-o"])
                    .args([&library, &source])
                    .arg("-ldl")
                    .status()
                    .unwrap()
                    .success()
            );
        }
        let variables = [("LD_PRELOAD", library), ("HANGS", self.hangs_of(index))];
        self.environment.extend(variables.map(|(name, path)| (name.to_owned(), path.display().to_string())));
        self.start(index);
        self.environment.truncate(self.environment.len() - 2);
    }

    fn hangs_of(&self, index: usize) -> PathBuf {
        let folder = self.folder.0.join(format!("hangs-{index}"));
        std::fs::create_dir_all(&folder).unwrap();
        folder
    }

    /// `prefix` is for the kind `paths`, and otherwise empty.
    pub(crate) fn hang(&self, index: usize, kind: &str, prefix: &str) {
        // An empty file would let all paths hang.
        std::fs::rename(self.folder.file("next-hang", prefix), self.hangs_of(index).join(kind)).unwrap();
    }

    fn end_hang(&self, index: usize, kind: &str) {
        std::fs::remove_file(self.hangs_of(index).join(kind)).unwrap();
    }

    async fn start_all_with_hangs(&mut self) {
        for index in 0..self.size() {
            self.start_with_hangs(index);
        }
        for index in 0..self.size() {
            self.wait_until_ready(index).await;
        }
        self.publish_process(0).await;
    }

    fn peer_port(&self, index: usize) -> String {
        self.peer_address(index).rsplit_once(':').unwrap().1.to_owned()
    }

    /// Reaches each shard.
    async fn start_runs(&self, index: usize, name: &str) {
        for number in 0..8 {
            self.start_run(index, &format!("{name}-{number}")).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_rejoins_although_each_lookup_is_slow() {
    let mut cluster = Cluster::new(3);
    let addresses: Vec<_> = (0..3).map(|index| format!("node.test:{}", cluster.peer_port(index))).collect();
    for (index, address) in addresses.iter().enumerate() {
        cluster.set(index, "cluster.address", &json!(address));
        cluster.set(index, "cluster.join", &json!(addresses));
    }
    cluster.start_all_with_hangs().await;
    for index in 0..3 {
        cluster.hang(index, "slow-dns", "");
    }
    cluster.kill(2);
    cluster.hang(2, "dns", "");
    cluster.start_with_hangs(2);
    let readiness = cluster.wait_for_readiness(2, &["DNS has not answered for its host name within 3s"]).await;
    assert!(readiness.contains("Check the name servers") && !readiness.contains("Start it again"), "{readiness}");
    cluster.end_hang(2, "dns");
    cluster.wait_until_ready(2).await;

    cluster.kill(0);
    cluster.start_runs(2, "without the first").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_name_with_the_addresses_of_all_nodes_creates_a_cluster() {
    let mut cluster = Cluster::new(3);
    let port = cluster.peer_port(0);
    for index in 0..3 {
        cluster.set(index, "cluster.listen", &json!(format!("127.0.0.{}:{port}", index + 2)));
        cluster.set(index, "cluster.join", &json!([format!("all.test:{port}")]));
    }
    cluster.start_with_hangs(0);
    cluster.wait_for_readiness(0, &[&format!("at 127.0.0.4:{port}: Connection refused")]).await;
    cluster.start_all_with_hangs().await;
    cluster.start_runs(2, "run").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_log_reader_costs_only_log_lines() {
    let mut cluster = Cluster::new(3);
    cluster.set(0, "log.filter", &json!("debug,h2=trace"));
    cluster.start_all_with_hangs().await;
    cluster.hang(0, "stderr", "");
    cluster.kill(1);
    cluster.start(1);
    cluster.wait_until_ready(1).await;
    cluster.kill(2);
    cluster.start_runs(1, "with the stalled node").await;
    let metrics =
        async || reqwest::get(format!("{}/metrics", cluster.admin_url(0))).await.unwrap().text().await.unwrap();
    wait_for(metrics, |text| text.contains("dropped_log_lines_total") && !text.contains("dropped_log_lines_total 0"))
        .await;
    cluster.end_hang(0, "stderr");
    wait_for(async || cluster.log(0).contains("dropped log lines"), |is_reported| *is_reported).await;

    cluster.hang(0, "stderr", "");
    cluster.stop(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_disk_hangs_gives_up_its_groups_and_is_not_ready() {
    for kind in ["flushes", "writes"] {
        let mut cluster = Cluster::new(3);
        cluster.start_all_with_hangs().await;
        let status = cluster.wait_for_planned_leaders().await;
        let mut sick = 0;
        while status["groups"][1]["leader"] != cluster.node_number(sick).await {
            sick += 1;
        }
        let (number, other) = (cluster.node_number(sick).await, (sick + 1) % 3);
        cluster.hang(sick, kind, "");
        cluster.start_runs(other, "during").await;
        let is_replaced = |status: &serde_json::Value| {
            let is_out = |node: &serde_json::Value| node["node"] == number && node["state"] != "ready";
            let has_other_leader = |group: &serde_json::Value| group["leader"].as_u64().is_some_and(|it| it != number);
            status["nodes"].as_array().unwrap().iter().any(is_out)
                && status["groups"].as_array().unwrap().iter().all(has_other_leader)
        };
        cluster.wait_for_status(other, is_replaced).await;
        if kind == "flushes" {
            cluster.wait_for_readiness(sick, &["its disk hangs"]).await;
        }
        cluster.start_runs(other, "later").await;
        cluster.end_hang(sick, kind);
        cluster.wait_for_readiness(sick, &["ready\n"]).await;
        cluster.start_runs(sick, "afterwards").await;
    }
}

/// The settings and the secret are in the same folder as the data, whose open files go on working.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_that_hang_keep_their_last_content() {
    let mut cluster = Cluster::with_initial_nodes(2, 1);
    cluster.share_secret();
    cluster.start_with_hangs(0);
    cluster.wait_until_ready(0).await;
    cluster.publish_process(0).await;
    for file in ["node-0.yaml", "secret"] {
        cluster.hang(0, "paths", &cluster.folder.0.join(file).display().to_string());
        for _ in 0..8 {
            cluster.signal(0, Signal::HUP);
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        cluster.start_runs(0, file).await;
    }
    cluster.start(1);
    cluster.wait_until_ready(1).await;
    cluster.stop(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_starts_and_stops_while_its_stores_hang() {
    let mut cluster = Cluster::new(1);
    let mount = cluster.folder.0.join("mount").display().to_string();
    cluster.set(0, "upload_store", &json!(format!("file://{mount}-uploads")));
    cluster.set(0, "retention.archive", &json!(format!("file://{mount}-archive")));
    cluster.hang(0, "paths", &mount);
    cluster.start_with_hangs(0);
    cluster.wait_for_readiness(0, &["ready\n"]).await;
    cluster.publish_process(0).await;
    cluster.start_runs(0, "run").await;

    cluster.end_hang(0, "paths");
    let file = json!({ "fileName": "f", "contentType": "text/plain", "contentBase64": "AAAA", "requestId": "file" });
    wait_for(async || cluster.tool(0, "upload", file.clone()).await, |answer| answer["ok"] == true).await;
    cluster.hang(0, "paths", &mount);
    tokio::time::sleep(Duration::from_secs(3)).await;
    cluster.stop(0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_the_majority_ends_and_refuses_subscriptions() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let (http, url) = (quorate_load::client::http(1).unwrap(), cluster.mcp_url(0));
    let listen = async || Listener::open(&http, &url, &cluster.tokens.agent, &["work://ready"]).await;
    let mut listener = listen().await.unwrap();
    for index in [1, 2] {
        cluster.signal(index, Signal::STOP);
    }
    while tokio::time::timeout(TIMEOUT, listener.changed()).await.unwrap().unwrap().is_some() {}
    assert!(listen().await.is_err());

    cluster.signal(1, Signal::CONT);
    wait_for(async || listen().await.is_ok(), |is_accepted| *is_accepted).await;
}
