//! Backup and restore of clusters.

mod blockers;
mod books;
mod confirmed;
mod copies;
mod finish;
mod held;
mod keys;
mod mistakes;
mod moves;
mod owners;
mod relatives;
mod stores;

use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use quorate_load::client::Client;
use serde_json::Value;

use super::support::binary::run;
use super::*;

/// A run that was started, and when the caller knew it.
struct Answered {
    request: String,
    run: String,
    at: SystemTime,
}

impl Cluster {
    /// The nodes have a backup in a folder, or in the object store of a proof.
    fn with_backup(nodes: usize, interval_s: u64) -> Self {
        let cluster = Self::new(nodes);
        cluster.set_backup(interval_s);
        cluster
    }

    fn set_backup(&self, interval_s: u64) {
        let backup = json!({ "url": stores::url(&self.folder), "interval_s": interval_s, "key_env": "BACKUP_KEY" });
        for index in 0..self.size() {
            self.set(index, "backup", &backup);
        }
    }

    fn backup(&self) -> PathBuf {
        self.folder.0.join("backup")
    }

    /// Runs a command with the settings of a node. Returns its output.
    fn command(&self, arguments: &[&str], index: usize) -> Result<String, String> {
        let settings = self.folder.0.join(format!("node-{index}.yaml"));
        let (status, output, error) = run(&[arguments, &["--config", settings.to_str().unwrap()]].concat());
        if status == 0 { Ok(output) } else { Err(output + &error) }
    }

    fn back_up_now(&self, index: usize) -> String {
        let token = self.folder.file("token", &self.tokens.operator);
        let connection = ["--server", &self.admin_url(index), "--token-file", token.to_str().unwrap()];
        let (status, output, error) = run(&[["backup", "now"].as_slice(), &connection].concat());
        assert_eq!(status, 0, "{output}{error}");
        output
    }

    /// The id of the cluster in the store.
    async fn backup_id(&self, index: usize) -> String {
        self.admin(index, "GET", "/backup", "").await["cluster"].as_str().unwrap().to_owned()
    }

    async fn start_and_wait(&mut self, index: usize) {
        self.start(index);
        self.wait_until_ready(index).await;
    }

    /// Runs `quorate` as the operator at a node, and returns what it prints.
    fn operate(&self, index: usize, command: &str) -> Result<String, String> {
        let words: Vec<_> = command.split(' ').collect();
        let (status, text) = super::remove::command_of(self, index, words[0], &words[1..]);
        if status == 0 { Ok(text) } else { Err(text) }
    }

    async fn wait_until_owner(&self, index: usize) {
        let url = self.admin(index, "GET", "/backup", "").await["url"].as_str().unwrap().to_owned();
        let (store, id) = (quorate_adapters::object_storage::open(&url).unwrap(), self.backup_id(index).await);
        wait_for(async || quorate_service::backup::owner(&*store).await.unwrap_or_default(), |owner| *owner == id)
            .await;
    }

    fn destroy(&mut self) {
        for index in 0..self.size() {
            self.kill(index);
            self.delete_data(index);
        }
    }

    /// Files of the backup whose path contains a text, in their order.
    fn backup_files(&self, text: &str) -> Vec<PathBuf> {
        let listed = std::process::Command::new("find").arg(self.backup()).args(["-type", "f"]).output().unwrap();
        let files = String::from_utf8(listed.stdout).unwrap();
        let mut files: Vec<_> = files.lines().filter(|file| file.contains(text)).map(PathBuf::from).collect();
        files.sort();
        files
    }
}

/// The time in `Every write that was answered before TIME`.
fn stated_time(output: &str) -> SystemTime {
    let text = output.split("answered before ").nth(1).unwrap_or_else(|| panic!("{output}"));
    let at = agentprocess::time::Timestamp::parse(text.split(' ').next().unwrap()).unwrap();
    SystemTime::UNIX_EPOCH + Duration::from_millis(u64::try_from(at.0).unwrap())
}

/// A value for `--at`: after all earlier writes, and before all later ones.
async fn time_between_writes() -> String {
    tokio::time::sleep(Duration::from_millis(5)).await;
    let since_epoch = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
    tokio::time::sleep(Duration::from_millis(5)).await;
    agentprocess::time::Timestamp(i64::try_from(since_epoch.as_millis()).unwrap()).to_string()
}

/// Starts runs on all nodes in turn, until the task is aborted.
async fn start_runs(name: usize, agent: Client, answered: Arc<Mutex<Vec<Answered>>>) {
    for number in 0..usize::MAX {
        let request = format!("load-{name}-{number}");
        let arguments = json!({ "process": "wait", "inputs": { "n": 1 }, "requestId": request });
        let (started, _) = agent.starting_at(number).call_with_retries("start_run", &arguments, || false).await;
        let run = started.data().unwrap()["run"]["id"].as_str().unwrap().to_owned();
        answered.lock().unwrap().push(Answered { request, run, at: SystemTime::now() });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_destroyed_under_load_is_restored_with_other_node_counts() {
    let mut cluster = Cluster::with_backup(3, 1);
    cluster.start_first(3).await;
    let urls: Vec<_> = (0..3).map(|index| cluster.mcp_url(index)).collect();
    let agent = Client::new(quorate_load::client::http(0).unwrap(), urls, 0, &cluster.tokens.agent);
    let answered = Arc::new(Mutex::new(Vec::new()));
    let clients = [0, 1, 2].map(|name| tokio::spawn(start_runs(name, agent.clone(), Arc::clone(&answered))));
    cluster.back_up_now(1);
    // Another node continues the backup of the groups that this one leads.
    cluster.stop(0);
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    let at_restart = answered.lock().unwrap().len();
    let stored_min = wait_for(async || answered.lock().unwrap().len(), |count| *count > at_restart + 20).await;
    let at = time_between_writes().await;
    let is_stored = |status: &Value| status["through"].as_str().is_some_and(|through| *through > *at);
    wait_for(async || cluster.admin(1, "GET", "/backup", "").await, is_stored).await;
    cluster.destroy();
    for client in clients {
        client.abort();
        assert!(client.await.unwrap_err().is_cancelled());
    }
    let answered = std::mem::take(&mut *answered.lock().unwrap());

    let output = cluster.command(&["backup", "drill"], 0).unwrap();
    assert!(output.contains(" runs, 0 files, "), "{output}");
    let output = cluster.command(&["restore"], 0).unwrap();
    let error = cluster.command(&["restore"], 0).unwrap_err();
    assert!(error.contains("is not empty: it has store"), "{error}");
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    let complete_to = stated_time(&output);
    let expected: Vec<_> = answered.iter().filter(|call| call.at < complete_to).collect();
    assert!(expected.len() >= stored_min, "{} of {} runs: {output}", expected.len(), answered.len());
    for call in &expected {
        cluster.assert_has_run(0, &call.run).await;
        assert_eq!(cluster.start_run(0, &call.request).await, call.run, "{} is replayed", call.request);
    }
    // The last calls may be lost. If they are repeated, they take effect once.
    for call in answered.iter().filter(|call| call.at >= complete_to) {
        let run = cluster.start_run(0, &call.request).await;
        assert_eq!(cluster.start_run(0, &call.request).await, run);
    }

    cluster.allow_to_join(1, 0).await;
    cluster.start(1);
    cluster.wait_until_ready(1).await;
    cluster.wait_until_settled(0, &[1, 2]).await;
    for call in &expected {
        assert_eq!(cluster.start_run(1, &call.request).await, call.run);
    }
    // The new cluster has a backup of its own in the same store.
    let output = cluster.back_up_now(1);
    assert!(output.contains("Every write that was answered before"), "{output}");
    cluster.command(&["backup", "drill", "--cluster", &cluster.backup_id(1).await], 1).unwrap();
    assert_eq!(cluster.command(&["backup", "list"], 1).unwrap().lines().count(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_restored_as_of_an_earlier_time() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    let before = cluster.start_run(0, "before").await;
    cluster.back_up_now(0);
    let next = cluster.start_run(0, "next").await;
    let at = time_between_writes().await;
    let after = cluster.start_run(0, "after").await;
    cluster.back_up_now(0);
    cluster.destroy();

    let error = cluster.command(&["restore", "--at", "2020-01-01T00:00:00Z"], 0).unwrap_err();
    assert!(error.contains("the backup of catalog starts at "), "{error}");
    let output = cluster.command(&["restore", "--at", &at], 0).unwrap();
    assert!(output.contains(&format!("answered before {at} is there")), "{output}");
    cluster.start(0);
    cluster.wait_until_ready(0).await;
    for (request, run) in [("before", &before), ("next", &next)] {
        cluster.assert_has_run(0, run).await;
        assert_eq!(cluster.start_run(0, request).await, *run);
    }
    let found = cluster.tool(0, "get_run", json!({ "runId": after })).await;
    assert_eq!(found["ok"], false, "{found}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_list_and_the_drill_notice_that_older_bases_are_gone() {
    if std::env::var_os("TEST_BACKUP_URL").is_some() {
        return eprintln!("skipped: it changes files in a folder");
    }
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let manifests = |cluster: &Cluster| {
        let files = cluster.backup_files("catalog/base-").into_iter();
        files.filter(|file| file.extension().is_some_and(|extension| extension == "json")).collect::<Vec<_>>()
    };
    let lost_time = time_between_writes().await;
    cluster.admin(0, "POST", "/agent-keys", r#"{"name":"bot"}"#).await;
    cluster.back_up_now(0);
    // A broken chain causes a second base. Afterwards the file is put back, and a restart finds both bases.
    let log = cluster.backup_files("catalog/log/").pop().unwrap();
    let content = std::fs::read(&log).unwrap();
    std::fs::remove_file(&log).unwrap();
    cluster.back_up_now(0);
    std::fs::write(&log, content).unwrap();
    cluster.stop(0);
    cluster.start_and_wait(0).await;
    cluster.back_up_now(0);
    cluster.destroy();
    let since = |cluster: &Cluster| {
        let list = cluster.command(&["backup", "list"], 0).unwrap();
        list.lines().nth(1).unwrap().split_whitespace().nth(1).unwrap().to_owned()
    };
    assert!(since(&cluster) < lost_time);
    cluster.command(&["backup", "drill"], 0).unwrap();

    std::fs::remove_file(&manifests(&cluster)[0]).unwrap();
    let error = cluster.command(&["backup", "drill"], 0).unwrap_err();
    assert!(error.contains("older bases of the backup are gone"), "{error}");
    assert!(since(&cluster) > lost_time);
    cluster.command(&["restore", "--at", &since(&cluster)], 0).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_and_missing_files_of_a_backup_are_named() {
    if std::env::var_os("TEST_BACKUP_URL").is_some() {
        return eprintln!("skipped: it changes files in a folder");
    }
    let mut cluster = Cluster::new(1);
    cluster.start_first(1).await;
    for round in ["base", "log"] {
        // Both shards get some.
        for request in 0..12 {
            cluster.start_run(0, &format!("{round}-{request}")).await;
        }
        if round == "base" {
            cluster.stop(0);
            cluster.set_backup(3600);
            cluster.start(0);
            cluster.wait_until_ready(0).await;
        }
        cluster.back_up_now(0);
    }
    cluster.destroy();
    cluster.command(&["backup", "drill"], 0).unwrap();
    // The parts are encrypted, and the readable files have no data.
    for file in cluster.backup_files("") {
        let content = std::fs::read(&file).unwrap();
        assert!(!content.windows(4).any(|part| part == b"wait" || part == b"demo"), "{}", file.display());
    }

    let logs = cluster.backup_files("shard-0/log/");
    let part = cluster.backup_files("shard-0/base-").into_iter().rfind(|file| file.ends_with("000000")).unwrap();
    let last = logs.last().unwrap();
    for file in [last, &part] {
        let content = std::fs::read(file).unwrap();
        let mut damaged = content.clone();
        damaged[40] ^= 1;
        std::fs::write(file, damaged).unwrap();
        let error = cluster.command(&["backup", "drill"], 0).unwrap_err();
        let name = file.strip_prefix(cluster.backup()).unwrap().to_str().unwrap();
        assert!(error.contains(&format!("{name} is damaged")), "{error}");
        let error = cluster.command(&["restore"], 0).unwrap_err();
        assert!(error.contains(&format!("{name} is damaged")), "{error}");
        std::fs::write(file, content).unwrap();
    }
    std::fs::remove_file(last).unwrap();
    let error = cluster.command(&["backup", "drill"], 0).unwrap_err();
    assert!(error.contains("shard-0/log: the entries after ") && error.contains("are missing"), "{error}");

    let error = cluster.command(&["restore"], 0).unwrap_err();
    assert!(error.contains("are missing") && error.contains("add --accept-data-loss"), "{error}");
    cluster.start(0);
    let mut node = cluster.take(0);
    assert!(node.wait_for_exit() == Some(1) && node.log().contains("has an unfinished restore"), "{}", node.log());
    let output = cluster.command(&["restore", "--accept-data-loss"], 0).unwrap();
    assert!(output.contains("PROBLEM: shard-0/log: the entries after "), "{output}");
    cluster.start(0);
    cluster.wait_until_ready(0).await;
}
