//! What tests ask of a [`QuorateCluster`]. Each error fails the test.

use std::fmt::Display;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::readiness::Readiness;
use quorate_load::server_process::Signal;
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::binary::{BINARY, Folder, Server, call_tool, environment, http};

pub const TIMEOUT: Duration = Duration::from_mins(1);

/// Its runs wait for a day, so they stay open.
const PROCESS: &str = "---\nname: wait\ndescription: d\ninputs: {n: number}\nsteps:\n  - { id: a, wait: 1d }\n  - { id: z, finish: ok }\n---\n";

/// Looks until it sees what is expected, and returns that.
pub async fn wait_for<T: Display>(look: impl AsyncFn() -> T, is_expected: impl Fn(&T) -> bool) -> T {
    let start = Instant::now();
    loop {
        let seen = look().await;
        if is_expected(&seen) {
            return seen;
        }
        assert!(start.elapsed() < TIMEOUT, "after {TIMEOUT:?}, it is still {seen}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Access tokens of an operator and an agent.
pub struct Tokens {
    pub operator: String,
    pub agent: String,
}

/// `index` counts the nodes from 0. The cluster numbers its nodes differently: see [`Cluster::node_number`].
pub struct Cluster {
    /// Declared first, so that the processes end before their folder is removed.
    servers: QuorateCluster,
    pub folder: Folder,
    pub tokens: Tokens,
    /// Environment variables of all nodes. Each also has a host name, like the pods of a `StatefulSet`.
    pub environment: Vec<(String, String)>,
}

impl Cluster {
    /// Writes the settings of nodes that create a cluster together. Starts none.
    pub fn new(nodes: usize) -> Self {
        Self::with_initial_nodes(nodes, nodes)
    }

    /// Only the first `initial` nodes create the cluster. The others can join it later through them.
    pub fn with_initial_nodes(nodes: usize, initial: usize) -> Self {
        let folder = Folder::new();
        let servers =
            QuorateCluster::with_initial_nodes(Path::new(BINARY), &folder.0, nodes, initial, Testbed::shared())
                .unwrap();
        // A single node listens for peers, too.
        servers.configure_peers(initial).unwrap();
        let change = |settings: &mut Value| {
            settings["shards"] = json!(2);
            settings["operator_group"] = json!("g_ops");
            settings.as_object_mut().unwrap().remove("lease_s");
        };
        for node in &servers.nodes {
            node.change_settings(change).unwrap();
        }
        let tokens =
            Tokens { operator: servers.cli.operator_token().unwrap(), agent: servers.cli.agent_token("a1").unwrap() };
        Self { servers, folder, tokens, environment: Vec::new() }
    }

    pub fn size(&self) -> usize {
        self.servers.nodes.len()
    }

    /// Starts the first `nodes` nodes, and publishes a process for [`Self::start_run`].
    pub async fn start_first(&mut self, nodes: usize) {
        for index in 0..nodes {
            self.start(index);
        }
        for index in 0..nodes {
            self.wait_until_ready(index).await;
        }
        self.publish_process(0).await;
    }

    pub fn start(&mut self, index: usize) {
        let host_name = ("HOSTNAME".to_owned(), format!("quorate-{index}"));
        let process = &mut self.servers.nodes[index].process;
        process.set_environment([environment(), self.environment.clone(), vec![host_name]].concat());
        process.start().unwrap();
    }

    /// Takes the process of a node, to watch how it ends.
    pub fn take(&mut self, index: usize) -> Server {
        Server(self.servers.nodes[index].process.take())
    }

    pub fn signal(&self, index: usize, signal: Signal) {
        self.servers.nodes[index].process.signal(signal).unwrap();
    }

    pub fn kill(&mut self, index: usize) {
        drop(self.take(index));
    }

    /// Stops a node with SIGTERM.
    pub fn stop(&mut self, index: usize) {
        let mut node = self.take(index);
        node.signal(Signal::TERM);
        assert_eq!(node.wait_for_exit(), Some(0), "{}", node.log());
    }

    pub fn delete_data(&self, index: usize) {
        std::fs::remove_dir_all(&self.servers.nodes[index].data_folder).unwrap();
    }

    pub fn mcp_url(&self, index: usize) -> String {
        self.servers.nodes[index].mcp_url.clone()
    }

    pub fn admin_url(&self, index: usize) -> String {
        self.servers.nodes[index].admin_url.clone()
    }

    /// Host and port where other nodes reach a node.
    pub fn peer_address(&self, index: usize) -> String {
        self.servers.nodes[index].address.clone()
    }

    /// Empty before the first start.
    pub fn log(&self, index: usize) -> String {
        self.servers.nodes[index].process.log().unwrap_or_default()
    }

    /// See [`Server::wait_for_log`].
    pub async fn wait_for_log(&self, index: usize, text: &str) {
        wait_for(async || self.log(index), |log| log.contains(text)).await;
    }

    /// The last lines of all nodes. What one node reports often has its cause on another.
    fn log_ends(&self) -> String {
        const LINES: usize = 12;
        let end = |index| {
            let log = self.log(index);
            let lines: Vec<_> = log.lines().collect();
            format!("\nThe log of node {index} ends with:\n{}", lines[lines.len().saturating_sub(LINES)..].join("\n"))
        };
        (0..self.size()).map(end).collect()
    }

    /// The response to `/readyz`. Empty if the node does not respond.
    pub async fn readiness(&self, index: usize) -> String {
        let client = quorate_load::client::http(0).unwrap();
        Readiness::get(&client, &self.admin_url(index)).await.map_or_default(|answer| answer.text)
    }

    /// Waits until the response to `/readyz` contains one of the texts, and returns the response.
    pub async fn wait_for_readiness(&self, index: usize, texts: &[&str]) -> String {
        let has_text = |answer: &Readiness| texts.iter().any(|text| answer.text.contains(text));
        let answer = Readiness::wait_for(&self.admin_url(index), has_text).await;
        answer.unwrap_or_else(|error| panic!("node {index}: {error}, not {texts:?}: {}", self.log_ends())).text
    }

    /// Waits until a node is ready and has no warnings, except the one that follows each restore.
    pub async fn wait_until_ready(&self, index: usize) {
        let is_problem = |line: &&str| !line.starts_with("Deletion is paused after a restore");
        let is_ready = |answer: &Readiness| answer.text.lines().filter(is_problem).eq(["ready"]);
        let answer = Readiness::wait_for(&self.admin_url(index), is_ready).await;
        answer.unwrap_or_else(|error| panic!("node {index}: {error}: {}", self.log_ends()));
    }

    /// Calls a tool as the agent.
    pub async fn tool(&self, index: usize, name: &str, arguments: Value) -> Value {
        call_tool(&self.mcp_url(index), &self.tokens.agent, name, arguments).await
    }

    /// Calls the administration API as the operator.
    pub async fn admin(&self, index: usize, method: &str, path: &str, body: &str) -> Value {
        let url = format!("{}/admin/v1{path}", self.admin_url(index));
        let (status, response) = http(method, &url, &self.tokens.operator, body).await;
        assert!(status < 300, "{status} {response}");
        response
    }

    pub async fn publish_process(&self, index: usize) {
        self.admin(index, "POST", "/drafts", PROCESS).await;
        self.admin(index, "POST", "/processes/wait/publish", r#"{"roles":{}}"#).await;
    }

    /// Returns the id of the run.
    pub async fn start_run(&self, index: usize, request_id: &str) -> String {
        let arguments = json!({ "process": "wait", "inputs": { "n": 1 }, "requestId": request_id });
        let started = self.tool(index, "start_run", arguments).await;
        started["data"]["run"]["id"].as_str().unwrap_or_else(|| panic!("{started}")).to_owned()
    }

    pub async fn assert_has_run(&self, index: usize, run: &str) {
        let found = self.tool(index, "get_run", json!({ "runId": run })).await;
        assert_eq!(found["data"]["run"]["id"], json!(run), "{found}");
    }

    /// Changes a section or a setting for the next start, such as `backup` or `cluster.zone`. A backup without a key is plain.
    pub fn set(&self, index: usize, name: &str, value: &Value) {
        let change = |settings: &mut Value| {
            if settings["backup"] == "none" {
                settings["backup"].take();
            }
            *name.split('.').fold(&mut *settings, |parent, key| &mut parent[key]) = value.clone();
            let backup = &mut settings["backup"];
            let choice = if backup.is_null() { backup } else { &mut backup["key_env"] };
            if choice.is_null() {
                *choice = json!("none");
            }
        };
        self.servers.nodes[index].change_settings(change).unwrap();
    }

    /// Gives all nodes the same secret, so that they join without a token.
    pub fn share_secret(&self) {
        let file = self.folder.file("secret", "the secret of this cluster\n");
        for index in 0..self.size() {
            self.set(index, "cluster.secret_file", &json!(file));
        }
    }

    /// Gives a new node a join token from the node `from`.
    pub async fn allow_to_join(&self, index: usize, from: usize) {
        let response = self.admin(from, "POST", "/cluster/join-tokens", r#"{"ttl":"5m"}"#).await;
        let file = self.folder.file(&format!("join-token-{index}"), response["token"].as_str().unwrap());
        self.set(index, "cluster.join_token_file", &json!(file));
    }

    pub async fn status(&self, index: usize) -> Value {
        self.admin(index, "GET", "/cluster", "").await
    }

    pub async fn wait_for_status(&self, index: usize, is_expected: impl Fn(&Value) -> bool) -> Value {
        wait_for(async || self.status(index).await, is_expected).await
    }

    /// Waits until node 1 leads the catalog, node 2 the first shard, and node 3 the second. Three nodes move their leaders until then.
    pub async fn wait_for_planned_leaders(&self) -> Value {
        let are_planned = |status: &Value| {
            status["groups"].as_array().unwrap().iter().zip(1_u64..).all(|(group, node)| group["leader"] == node)
        };
        self.wait_for_status(0, are_planned).await
    }

    /// Waits until the replicas of a node have all writes. An answer only means that a majority has them.
    pub async fn wait_until_caught_up(&self, index: usize) {
        let node = self.node_number(index).await;
        let is_behind = |replica: &Value| replica["node"] == node && replica["behind"] != 0;
        let has_all =
            |group: &Value| group["leader"].is_u64() && !group["replicas"].as_array().unwrap().iter().any(is_behind);
        self.wait_for_status(index, |status| status["groups"].as_array().unwrap().iter().all(has_all)).await;
    }

    /// Waits for a plan with the voters of all shards. It lacks those of a shard whose leader is moving.
    pub async fn plan(&self, index: usize) -> Value {
        let has_voters =
            |plan: &Value| plan["shards"].as_array().unwrap().iter().all(|shard| shard["voters"].is_array());
        wait_for(async || self.admin(index, "GET", "/cluster/plan", "").await, has_voters).await
    }

    /// The number of a node in the cluster.
    pub async fn node_number(&self, index: usize) -> u64 {
        self.status(index).await["answeredBy"].as_u64().unwrap()
    }

    /// Removes the node with this number. Sends the request to the node at `index`.
    pub async fn remove(&self, index: usize, node: u64) {
        self.admin(index, "DELETE", &format!("/cluster/nodes/{node}"), "").await;
    }

    /// Waits until the cluster has exactly these node numbers, every group has its planned voters, and the planner has nothing to do.
    pub async fn wait_until_settled(&self, index: usize, nodes: &[u64]) {
        let (start, url) = (Instant::now(), format!("{}/admin/v1/cluster/plan", self.admin_url(index)));
        let numbers = |nodes: &Value| nodes.as_array().into_iter().flatten().map(|n| n["node"].clone()).collect();
        loop {
            // Fails while the catalog has no leader.
            let (plan_status, plan) = http("GET", &url, &self.tokens.operator, "").await;
            let status = self.status(index).await;
            let (planned, present): (Vec<_>, Vec<_>) = (numbers(&plan["nodes"]), numbers(&status["nodes"]));
            let settled = plan_status == 200
                && plan["next"]["kind"] == "nothing"
                && json!(planned) == json!(nodes)
                && json!(present) == json!(nodes)
                && status["groups"].as_array().unwrap().iter().all(|group| group["voters"] == group["plannedVoters"]);
            if settled {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{plan}\n{status}\n{}", self.log(index));
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Waits until the cluster has this number of shards, and the request ids have moved to them.
    pub async fn wait_for_shards(&self, index: usize, shards: usize) {
        let start = Instant::now();
        loop {
            let status = self.status(index).await;
            if status["groups"].as_array().unwrap().len() == shards + 1 && status["requestIdMove"].is_null() {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{status}");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }
}
