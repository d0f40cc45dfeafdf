//! Restate on loopback, for comparison. Its servers journal the steps, and a Node.js service does them.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::http;
use quorate_load::ports::free_ports;
use quorate_load::server_process::ServerProcess;
use reqwest::RequestBuilder;
use serde_json::{Value, json};

use super::agent_loop::{Counts, STEPS};
use super::phase::{Pace, Phase, cpu_ms};

const RETRY_LIMIT: Duration = Duration::from_mins(1);
const RETRY_DELAY: Duration = Duration::from_millis(50);
const COUNT_QUERY: &str = "select count(*) as runs from sys_invocation_status where completion_result = 'success'";

/// All clusters share the service, so that Node.js optimizes its code only once.
pub(super) struct Restate {
    server_binary: PathBuf,
    service: ServerProcess,
    service_port: u16,
}

pub(super) struct RestateCluster<'a> {
    service: &'a ServerProcess,
    nodes: Vec<ServerProcess>,
    handler_urls: Vec<String>,
    admin_url: String,
    http: reqwest::Client,
    ended_runs: u32,
}

impl Restate {
    /// `installation` is the folder that `tests/bench/restate/setup` prints.
    pub(super) fn start_service(installation: &Path, data: &Path) -> Result<Self, Error> {
        let service_port = free_ports(1)?[0];
        let command = [installation.join("node"), installation.join("service.mjs"), service_port.to_string().into()];
        let mut service = ServerProcess::new(command, data.join("restate-service.log"));
        // By default, it logs each call.
        service.set_environment([("NODE_ENV", "production"), ("RESTATE_LOGGING", "WARN")]);
        service.start()?;
        Ok(Self { server_binary: installation.join("restate-server"), service, service_port })
    }

    pub(super) async fn start_cluster(
        &self,
        data: &Path,
        size: usize,
        clients: usize,
    ) -> Result<RestateCluster<'_>, Error> {
        std::fs::create_dir_all(data)?;
        let ports = Ports { peer: free_ports(size)?, admin: free_ports(size)?, ingress: free_ports(size)? };
        let mut nodes = Vec::new();
        for node in 0..size {
            let file = data.join(format!("node-{node}.toml"));
            std::fs::write(&file, settings(data, node, &ports))?;
            let command = [self.server_binary.clone(), "--config-file".into(), file];
            let mut process = ServerProcess::new(command, data.join(format!("node-{node}.log")));
            // Inherited variables would override the file.
            process.set_environment([("DO_NOT_TRACK", "1")]);
            process.start()?;
            nodes.push(process);
        }
        let http = http(clients)?;
        let admin_url = url(ports.admin[0]);
        let register = http.post(format!("{admin_url}/deployments")).json(&json!({ "uri": url(self.service_port) }));
        send(register).await.map_err(|e| format!("{e}; see the logs in {}", data.display()))?;
        let handler_urls = ports.ingress.iter().map(|port| format!("{}/load/run", url(port))).collect();
        let mut cluster =
            RestateCluster { service: &self.service, nodes, handler_urls, admin_url, http, ended_runs: 0 };
        // These calls wait until the partitions have leaders.
        cluster.run(Pace::Clients(clients), Duration::ZERO).await?;
        Ok(cluster)
    }
}

impl RestateCluster<'_> {
    pub(super) fn servers(&self) -> Vec<&ServerProcess> {
        self.nodes.iter().collect()
    }

    pub(super) async fn run(&mut self, pace: Pace, duration: Duration) -> Result<Phase, Error> {
        let service_before = cpu_ms([self.service])?;
        let (http, urls) = (self.http.clone(), self.handler_urls.clone());
        let work = move |client: usize| invoke(http.post(&urls[client % urls.len()]));
        let mut phase = Phase::measure(&self.servers(), pace, duration, work).await?;
        phase.service_cpu_ms = (cpu_ms([self.service])? - service_before) / phase.loops;
        self.ended_runs += phase.counts.ended_runs;
        Ok(phase)
    }

    /// Fails unless the servers have completed as many runs as the clients have counted.
    pub(super) async fn check(self) -> Result<(), Error> {
        let query = self.http.post(format!("{}/query", self.admin_url)).json(&json!({ "query": COUNT_QUERY }));
        let answer = send(query.header("accept", "application/json")).await?;
        if answer["rows"][0]["runs"] != self.ended_runs {
            return Err(format!("the clients have completed {} runs, but Restate has {answer}", self.ended_runs).into());
        }
        Ok(())
    }
}

async fn invoke(request: RequestBuilder) -> Result<Counts, Error> {
    let steps = send(request.header("idempotency-key", request_id()).json(&json!({}))).await?;
    if steps != STEPS.len() {
        return Err(format!("Restate's handler has returned {steps}").into());
    }
    Ok(Counts { ended_runs: 1, ..Counts::default() })
}

/// Repeats the request until it succeeds.
async fn send(request: RequestBuilder) -> Result<Value, Error> {
    let start = Instant::now();
    loop {
        let response = request.try_clone().ok_or("the request is invalid")?.send().await;
        match response.and_then(reqwest::Response::error_for_status) {
            Ok(response) => return Ok(response.json().await?),
            Err(e) if start.elapsed() > RETRY_LIMIT => return Err(format!("Restate: {e}").into()),
            Err(_) => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}

/// The ports of each node.
struct Ports {
    peer: Vec<u16>,
    admin: Vec<u16>,
    ingress: Vec<u16>,
}

fn url(port: impl Display) -> String {
    format!("http://127.0.0.1:{port}")
}

fn settings(data: &Path, node: usize, ports: &Ports) -> String {
    format!(
        r#"node-name = "node-{node}"
base-dir = {folder}
disable-telemetry = true
log-filter = "warn"
auto-provision = {is_first}
default-num-partitions = 3
default-replication = {replication}
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-port = {peer}
admin.bind-port = {admin}
ingress.bind-port = {ingress}
metadata-client.addresses = {peers}
"#,
        folder = json!(data),
        is_first = node == 0,
        replication = ports.peer.len().min(2),
        peer = ports.peer[node],
        admin = ports.admin[node],
        ingress = ports.ingress[node],
        peers = ports.peer.iter().map(url).collect::<Value>(),
    )
}
