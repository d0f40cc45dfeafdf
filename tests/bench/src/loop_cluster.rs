//! A Quorate cluster whose clients run the agent's loop, all with one identity.

use std::path::Path;
use std::time::Duration;

use quorate_load::Error;
use quorate_load::client::{Client, http};
use quorate_load::cluster::Cluster as _;
use quorate_load::cluster_status::list;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::server_process::ServerProcess;
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::agent_loop::{STEPS, Source, THREE_STEPS, call, work};
use super::counters::{Instructions, totals};
use super::phase::{Pace, Phase};
use super::series::Row;

const IDLE_CONNECTIONS_MAX: usize = 1000;

pub(super) struct LoopCluster {
    cluster: QuorateCluster,
    http: reqwest::Client,
    pub(super) agent: Client,
    ended_runs: u32,
}

impl LoopCluster {
    /// Without `shards`, the cluster has the default number.
    pub(super) async fn start(binary: &Path, data: &Path, size: usize, shards: Option<u32>) -> Result<Self, Error> {
        let mut cluster = QuorateCluster::with_initial_nodes(binary, data, size, size, Testbed::shared())?;
        if let Some(shards) = shards {
            for node in &cluster.nodes {
                node.change_settings(|settings| settings["shards"] = json!(shards))?;
            }
        }
        cluster.start().await?;
        cluster.cli.publish(&cluster.nodes[0].admin_url, &THREE_STEPS)?;
        if size > 1 {
            super::settling::settle(&cluster).await?;
        }
        let http = http(IDLE_CONNECTIONS_MAX)?;
        let agent = Client::new(http.clone(), cluster.mcp_urls(), 0, cluster.cli.agent_token("load")?);
        Ok(Self { cluster, http, agent, ended_runs: 0 })
    }

    pub(super) fn servers(&self) -> Vec<&ServerProcess> {
        self.cluster.nodes.iter().map(|node| &node.process).collect()
    }

    pub(super) async fn run(&mut self, source: Source, pace: Pace, duration: Duration) -> Result<Phase, Error> {
        let before = self.totals().await?;
        let instructions = Instructions::start(&self.servers());
        let agent = self.agent.clone();
        let one_loop = move |client| work(agent.starting_at(client), source, STEPS.len());
        let mut phase = Phase::measure(&self.servers(), pace, duration, one_loop).await?;
        let instructions = instructions.map(Instructions::stop).transpose()?.flatten();
        let added = self.totals().await?.into_iter().zip(before).map(|((name, now), (_, then))| (name, now - then));
        let added = added.chain(instructions.map(|count| ("instructions", count)));
        phase.work = added.map(|(name, count)| (name, count / phase.loops)).collect();
        self.ended_runs += phase.counts.ended_runs;
        Ok(phase)
    }

    async fn totals(&self) -> Result<Row, Error> {
        let mut metrics = String::new();
        for node in &self.cluster.nodes {
            metrics += &self.http.get(format!("{}/metrics", node.admin_url)).send().await?.text().await?;
        }
        Ok(totals(&metrics))
    }

    /// With SIGTERM, since an instrumented program writes its counts when it exits.
    pub(super) async fn stop(mut self) -> Result<(), Error> {
        for node in &mut self.cluster.nodes {
            node.process.terminate().await?;
        }
        Ok(())
    }

    /// Fails unless the servers have completed as many runs as the clients have counted.
    pub(super) async fn check(&self) -> Result<(), Error> {
        let expected = usize::try_from(self.ended_runs)?;
        let mut listed = 0;
        let mut cursor = json!("");
        while !cursor.is_null() && listed <= expected {
            let arguments = json!({ "state": "ended", "limit": 100, "cursor": cursor });
            let mut page = call(&self.agent, "list_runs", arguments).await.data()?;
            listed += list(&page["items"]).iter().filter(|run| run["outcome"] == "done").count();
            cursor = page["nextCursor"].take();
        }
        if listed != expected {
            return Err(format!("the clients have completed {expected} runs, but Quorate lists {listed}").into());
        }
        Ok(())
    }
}
