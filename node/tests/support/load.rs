//! Clients that call the cluster all the time. Every call must succeed and see the results of earlier calls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::sync::{RwLock, RwLockWriteGuard};
use tokio::task::JoinHandle;

use super::binary::call_tool;
use super::cluster::Cluster;

const CLIENTS: usize = 3;
/// Between two rounds of calls of a client.
const PAUSE: Duration = Duration::from_millis(20);
/// Slower calls are printed.
const SLOW: Duration = Duration::from_secs(1);

pub struct Load {
    /// MCP URLs of all nodes.
    urls: Vec<String>,
    /// MCP URLs that the clients call now.
    targets: Arc<RwLock<Vec<String>>>,
    stop: Arc<AtomicBool>,
    /// Each returns its runs.
    clients: Vec<JoinHandle<Vec<String>>>,
}

impl Load {
    /// `nodes`: indexes of the nodes to call.
    pub fn start(cluster: &Cluster, nodes: &[usize]) -> Self {
        let urls: Vec<_> = (0..cluster.size()).map(|index| cluster.mcp_url(index)).collect();
        let targets = Arc::new(RwLock::new(nodes.iter().map(|index| urls[*index].clone()).collect()));
        let (stop, calls) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let client = |number| {
            let client = Client { number, token: cluster.tokens.agent.clone(), calls: Arc::clone(&calls) };
            tokio::spawn(client.run(Arc::clone(&targets), Arc::clone(&stop)))
        };
        Self { clients: (0..CLIENTS).map(client).collect(), urls, targets, stop }
    }

    /// From now on, calls only these nodes. Waits for running calls.
    pub async fn set_nodes(&self, nodes: &[usize]) {
        assert!(self.clients.iter().all(|client| !client.is_finished()), "a call failed");
        *self.targets.write().await = nodes.iter().map(|index| self.urls[*index].clone()).collect();
    }

    /// Waits for running calls. When the result is dropped, each client goes on with a write.
    pub async fn pause(&self) -> RwLockWriteGuard<'_, Vec<String>> {
        self.targets.write().await
    }

    /// Stops the clients and checks that the nodes have all runs. Returns the number of runs.
    pub async fn finish(self, cluster: &Cluster, nodes: &[usize]) -> usize {
        self.stop.store(true, Ordering::Relaxed);
        let mut runs = Vec::new();
        for client in self.clients {
            runs.extend(client.await.unwrap());
        }
        for (run, index) in runs.iter().zip(nodes.iter().cycle()) {
            cluster.assert_has_run(*index, run).await;
        }
        runs.len()
    }
}

struct Client {
    number: usize,
    token: String,
    /// Number of calls of all clients. Consecutive calls go to different nodes.
    calls: Arc<AtomicUsize>,
}

impl Client {
    async fn run(self, targets: Arc<RwLock<Vec<String>>>, stop: Arc<AtomicBool>) -> Vec<String> {
        let mut runs: Vec<String> = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let targets = targets.read().await;
            let next_url = || &targets[self.calls.fetch_add(1, Ordering::Relaxed) % targets.len()];
            let request_id = format!("load-{}-{}", self.number, runs.len());
            let arguments = json!({ "process": "wait", "inputs": { "n": 1 }, "requestId": request_id });
            let started = self.call(next_url(), "start_run", arguments).await;
            let run = started["data"]["run"]["id"].as_str().unwrap_or_else(|| panic!("{request_id}: {started}"));
            let found = self.call(next_url(), "get_run", json!({ "runId": run })).await;
            assert_eq!(found["data"]["run"]["id"], json!(run), "{request_id}: {found}");
            let listed = self.call(next_url(), "list_runs", json!({ "limit": 20 })).await;
            assert!(listed["data"]["items"].as_array().is_some_and(|items| !items.is_empty()), "{listed}");
            runs.push(run.to_owned());
            drop(targets);
            tokio::time::sleep(PAUSE).await;
        }
        runs
    }

    /// Returns the envelope with the URL, for error messages.
    async fn call(&self, url: &str, tool: &str, arguments: Value) -> Value {
        let start = Instant::now();
        let mut envelope = call_tool(url, &self.token, tool, arguments).await;
        if start.elapsed() > SLOW {
            eprintln!("{tool} at {url} took {:?}", start.elapsed());
        }
        envelope["url"] = json!(url);
        envelope
    }
}
