//! A server, its clients, and workers, all in one temporary folder.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_load::client::{self, Client};
use quorate_load::cluster::Cluster;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::server_process::ServerProcess;
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};
use tempfile::TempDir;

/// Generous, for a busy machine.
const TIMEOUT: Duration = Duration::from_mins(2);
/// Longer than any test.
pub const LONG_LEASE_S: u32 = 3600;
/// Ends a script with a valid result.
pub const DONE: &str = r#"echo '{"output": {"text": "ok"}, "summary": "Done."}'"#;

/// Such as target/debug.
pub fn build_folder() -> PathBuf {
    std::env::current_exe().unwrap().ancestors().find(|folder| folder.join("examples").is_dir()).unwrap().to_owned()
}

pub fn binary() -> PathBuf {
    let path = std::env::var_os("QUORATE_BINARY").map_or_else(|| build_folder().join("quorate"), PathBuf::from);
    assert!(path.exists(), "{} is missing; test with --workspace, or set QUORATE_BINARY", path.display());
    path
}

pub async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "timed out waiting for {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[track_caller]
pub fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in {text:?}");
}

/// Serves on loopback until the test ends, and returns the URL.
pub async fn serve(routes: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, routes).into_future());
    url
}

pub async fn download(url: &str) -> String {
    client::http(1).unwrap().get(url).send().await.unwrap().error_for_status().unwrap().text().await.unwrap()
}

pub struct Fixture {
    pub cluster: QuorateCluster,
    operator: Client,
    /// The options with which workers connect.
    pub connection: Vec<String>,
    pub worker_binary: PathBuf,
    folder: TempDir,
}

impl Fixture {
    /// Publishes the process `job`.
    pub async fn new(nodes: usize, lease_s: u32) -> Self {
        Self::with_server(&binary(), nodes, lease_s).await
    }

    pub async fn with_server(server: &Path, nodes: usize, lease_s: u32) -> Self {
        let folder = TempDir::with_prefix("quorate-worker-test.").unwrap();
        let mut cluster =
            QuorateCluster::with_initial_nodes(server, folder.path(), nodes, nodes, Testbed::shared()).unwrap();
        for node in &cluster.nodes {
            let mut settings: Value = serde_json::from_slice(&std::fs::read(&node.settings_file).unwrap()).unwrap();
            settings["lease_s"] = lease_s.into();
            settings["auth"]["leeway_s"] = 0.into();
            std::fs::write(&node.settings_file, settings.to_string()).unwrap();
        }
        cluster.start().await.unwrap();
        let operator =
            Client::new(client::http(4).unwrap(), cluster.mcp_urls(), 0, cluster.cli.operator_token().unwrap());
        let connection = vec![format!("--server={}", cluster.mcp_urls().join(",")), "--token-file=token".to_owned()];
        let fixture = Self { cluster, operator, connection, worker_binary: binary(), folder };
        fixture.write("token", &fixture.cluster.cli.agent_token("worker").unwrap());
        fixture.publish("job", &json!({}));
        fixture
    }

    /// A process with the agent step `work`, which gets these further keys, and an approval that rejects back to it.
    pub fn publish(&self, name: &str, keys: &Value) {
        let mut work = json!({ "id": "work", "agent": "Do the work.", "output": { "text": "string" } });
        work.as_object_mut().unwrap().extend(keys.as_object().unwrap().clone());
        let review = json!({ "id": "review", "person": "initiator", "approve": "Is it right?", "on_reject": "work" });
        let steps = json!([work, review, { "id": "done", "finish": "done" }]);
        self.publish_steps(name, "{ text: string }", &steps.to_string());
    }

    pub fn publish_steps(&self, name: &str, inputs: &str, steps: &str) {
        let file = format!("---\nname: {name}\ndescription: A test.\ninputs: {inputs}\nsteps: {steps}\n---\nA test.\n");
        self.write("process.md", &file);
        self.operate(&["process", "import", self.path("process.md").to_str().unwrap()]);
        self.operate(&["process", "publish", name, "--escalations", "g_ops"]);
    }

    /// Applies the folder of a process with these bindings. Unless they name agents, those of the tests do its steps.
    pub fn apply(&self, name: &str, bindings: &str) {
        let access =
            if bindings.contains("access:") { "" } else { "access: { agents: { '*': [agent:worker, agent:bot] } }" };
        self.write(&format!("{name}/bindings.yaml"), &format!("escalations: g_ops\n{bindings}\n{access}\n"));
        self.operate(&["process", "apply", "--yes", self.path(name).to_str().unwrap()]);
    }

    pub fn operate(&self, command: &[&str]) -> String {
        self.cluster.cli.operate(&self.cluster.nodes[0].admin_url, command).unwrap()
    }

    /// What `quorate runs show` prints, in one line.
    pub fn story(&self, run: &str) -> String {
        let shown = self.cluster.cli.operate(&self.cluster.nodes[0].mcp_url, &["runs", "show", run]).unwrap();
        shown.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// The number of steps that a worker would get now.
    pub async fn ready_steps(&self) -> usize {
        self.call_with_profiles(&self.read("token"), "get_work", &json!({})).await["items"].as_array().unwrap().len()
    }

    /// As a client that shows actions itself, since a long list does not fit into the text of a work item.
    pub async fn approve_actions(&self, run: &str) {
        let mut arguments = self.settled(run).await["workItems"][0]["decide"]["arguments"].take();
        (arguments["decision"], arguments["requestId"]) = ("approved".into(), uuid::Uuid::new_v4().to_string().into());
        self.call_with_profiles(&self.cluster.cli.operator_token().unwrap(), "decide", &arguments).await;
    }

    async fn call_with_profiles(&self, token: &str, tool: &str, arguments: &Value) -> Value {
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": tool, "arguments": arguments } });
        let request = client::http(1).unwrap().post(&self.cluster.nodes[0].mcp_url).bearer_auth(token);
        let request = request.header("quorate-profiles", "quorate-tools-1, quorate-actions-1");
        let request = request.header("accept", "application/json, text/event-stream").json(&call);
        let answer: Value = request.send().await.unwrap().json().await.unwrap();
        answer.pointer("/result/structuredContent/data").unwrap_or_else(|| panic!("{answer}")).clone()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Replaces the file atomically.
    pub fn write(&self, name: &str, text: &str) {
        let new = self.path(&format!("{name}.new"));
        std::fs::write(&new, text).unwrap();
        std::fs::rename(new, self.path(name)).unwrap();
    }

    pub fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.path(name)).unwrap_or_default()
    }

    pub fn count(&self, file: &str, text: &str) -> usize {
        self.read(file).matches(text).count()
    }

    pub async fn wait_for(&self, file: &str, text: &str) {
        eventually(&format!("{text:?} in {file}"), async || self.read(file).contains(text)).await;
    }

    /// Writes `./script`, in which `$claim` is the standard input.
    pub fn script(&self, lines: &str) {
        self.write("script", &format!("#!/bin/sh\nread -r claim\n{lines}\n"));
        std::fs::set_permissions(self.path("script"), PermissionsExt::from_mode(0o755)).unwrap();
    }

    fn worker_command(&self, options: &str) -> Vec<String> {
        let folder = self.folder.path().to_str().unwrap();
        let variables = ["QUORATE_TOKEN=canary-token", "OPENAI_API_KEY=model-key", "CANARY=canary-variable"];
        let words = ["env", "-u", "QUORATE_SERVER", "-C", folder].into_iter().chain(variables);
        let words = words.chain([self.worker_binary.to_str().unwrap(), "worker", "--work-dir=work"]);
        words
            .chain(self.connection.iter().map(String::as_str))
            .chain(options.split_whitespace())
            .map(str::to_owned)
            .collect()
    }

    /// Starts a worker that logs to worker.log.
    pub fn worker(&self, options: &str) -> ServerProcess {
        let mut worker = ServerProcess::new(self.worker_command(options), self.path("worker.log"));
        worker.start().unwrap();
        worker
    }

    /// Runs a worker with `--once`, and returns its log. It is an error unless the exit status is 0.
    pub async fn once(&self, options: &str) -> Result<String, String> {
        let words = self.worker_command(&format!("--once {options}"));
        let output = tokio::process::Command::new(&words[0]).args(&words[1..]).kill_on_drop(true).output();
        let output = tokio::time::timeout(TIMEOUT * 3, output).await.unwrap().unwrap();
        let log = String::from_utf8(output.stderr).unwrap();
        self.write("worker.log", &log);
        if output.status.success() { Ok(log) } else { Err(log) }
    }

    /// The number of workers and their descendants, which are the processes that run in this test's folder.
    pub fn processes(&self) -> usize {
        self.process_entries().len()
    }

    /// Their entries in /proc.
    pub fn process_entries(&self) -> Vec<PathBuf> {
        let folder = self.folder.path().canonicalize().unwrap();
        let all = Path::new("/proc").read_dir().unwrap().flatten();
        let is_own = |entry: &PathBuf| entry.join("cwd").read_link().is_ok_and(|cwd| cwd.starts_with(&folder));
        all.map(|process| process.path()).filter(is_own).collect()
    }

    pub async fn call(&self, tool: &str, mut arguments: Value) -> Value {
        if !tool.starts_with("get_") {
            arguments["requestId"] = uuid::Uuid::new_v4().to_string().into();
        }
        let start = Instant::now();
        self.operator.call_with_retries(tool, &arguments, || start.elapsed() > TIMEOUT).await.0.data().unwrap()
    }

    pub async fn start(&self, process: &str, text: &str) -> String {
        self.start_in("live", process, text).await
    }

    pub async fn start_in(&self, mode: &str, process: &str, text: &str) -> String {
        let view =
            self.call("start_run", json!({ "process": process, "mode": mode, "inputs": { "text": text } })).await;
        view["run"]["id"].as_str().unwrap().to_owned()
    }

    pub async fn view(&self, run: &str) -> Value {
        self.call("get_run", json!({ "runId": run })).await
    }

    /// The view of the run, once it waits for a person.
    async fn settled(&self, run: &str) -> Value {
        let mut view = Value::Null;
        eventually("a work item", async || {
            view = self.view(run).await;
            view["workItems"][0].is_object()
        })
        .await;
        view
    }

    /// Waits for the step, and returns its record.
    pub async fn accepted(&self, run: &str) -> Value {
        let view = self.settled(run).await;
        assert_eq!(view["steps"][0]["state"], "done", "{view}");
        view["data"]["steps"]["work"].clone()
    }

    /// Waits for the step, and returns the note.
    pub async fn escalated(&self, run: &str) -> String {
        let view = self.settled(run).await;
        view["workItems"][0]["escalation"]["note"]
            .as_str()
            .unwrap_or_else(|| panic!("not escalated: {view}"))
            .to_owned()
    }

    pub async fn decide(&self, run: &str, decision: &str, note: &str) {
        let mut arguments = self.settled(run).await["workItems"][0]["decide"]["arguments"].take();
        arguments["decision"] = decision.into();
        arguments["note"] = note.into();
        self.call("decide", arguments).await;
    }

    /// `route` is `correct` or `approve-some`.
    pub async fn amend(&self, run: &str, route: &str, body: Value) {
        self.try_to_amend(run, route, body).await.unwrap();
    }

    /// Fails with the server's answer.
    pub async fn try_to_amend(&self, run: &str, route: &str, mut body: Value) -> Result<(), String> {
        let item = self.settled(run).await["workItems"][0].take();
        body["snapshot"] = item["decide"]["arguments"]["snapshot"].clone();
        let url = format!("{}/admin/v1/work/{}/{route}", self.cluster.nodes[0].admin_url, item["id"].as_str().unwrap());
        let request = client::http(1).unwrap().post(url).bearer_auth(self.cluster.cli.operator_token().unwrap());
        let response = request.json(&body).send().await.unwrap();
        if response.status().is_success() { Ok(()) } else { Err(response.text().await.unwrap()) }
    }

    pub async fn correct_amount(&self, run: &str, amount: &str) {
        let body = json!({ "action": 1, "pointer": "/amount", "value": amount, "note": "Without postage." });
        self.amend(run, "correct", body).await;
    }

    pub async fn cancel(&self, run: &str) {
        self.call("cancel", json!({ "runId": run, "reason": "Not needed." })).await;
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.read("worker.log");
            let lines: Vec<_> = log.lines().collect();
            eprintln!("The end of the workers' log:\n{}", lines[lines.len().saturating_sub(30)..].join("\n"));
        }
    }
}
