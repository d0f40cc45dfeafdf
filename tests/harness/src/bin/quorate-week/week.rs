use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::client::http;
use quorate_load::cluster::Cluster as _;
use quorate_load::cluster_status::is_settled;
pub(crate) use quorate_load::cluster_status::list;
use quorate_load::disks::Disks;
use quorate_load::load_balancer::balance;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::report::Report;
use quorate_load::test_process::WITH_APPROVAL;
use quorate_load::testbed::Testbed;
use quorate_load::workload::Workload;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

use super::Options;

/// Number of nodes after `grow`.
pub(crate) const NODES: usize = 6;
/// Number of nodes at the beginning and at the end.
pub(crate) const INITIAL_NODES: usize = 3;
const STEPS: u64 = 10;
/// How often the replicas compare their states.
const DIGEST_EVERY_S: u32 = 5;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const WAIT_LIMIT: Duration = Duration::from_mins(2);

/// A cluster with its clients and its operator.
pub(crate) struct Week {
    pub(crate) cluster: QuorateCluster,
    pub(crate) workload: Workload,
    pub(crate) report: Report,
    pub(crate) load_balancer: JoinHandle<()>,
    /// Folder for the files of the operator.
    pub(crate) data: PathBuf,
    /// The binary of the next release, if the week has an upgrade.
    pub(crate) next: Option<PathBuf>,
    /// From the beginning of a step to that of the next.
    interval: Duration,
}

impl Week {
    pub(crate) async fn start(options: &Options, data: &Path) -> Result<Self, Error> {
        let (mut report, disks) = (Report::default(), Disks::new(data, NODES).map_err(|e| e.to_string()));
        if let Err(why) = &disks {
            println!("skipped: fault not available: fill_a_disk: {why}");
            report.unavailable.insert("fill_a_disk", why.clone());
        }
        let testbed = Testbed { disks, ..Testbed::shared() };
        let mut cluster = QuorateCluster::with_initial_nodes(&options.binary, data, NODES, INITIAL_NODES, testbed)?;
        for node in &cluster.nodes {
            node.set("watch", "digest_every_s", json!(DIGEST_EVERY_S))?;
            if options.short {
                // Each further shard has replicas that many steps must move.
                node.change_settings(|settings| settings["shards"] = json!(1))?;
            }
        }
        for node in 0..INITIAL_NODES {
            cluster.process(node).start()?;
        }
        cluster.wait_until_ready().await?;
        cluster.cli.publish(&cluster.nodes[0].admin_url, &WITH_APPROVAL)?;

        let pause = Duration::from_millis(options.pause_ms);
        let mut workload = Workload::new(options.agents, pause, &cluster.cli, cluster.mcp_urls())?;
        let urls = cluster.nodes.iter().map(|node| (node.admin_url.clone(), node.mcp_url.clone())).collect();
        let load_balancer = tokio::spawn(balance(http(1)?, urls, workload.endpoints.clone()));
        workload.start();
        let interval = if options.short { Duration::ZERO } else { Duration::from_secs(options.seconds / STEPS) };
        let (data, next) = (data.to_owned(), options.next.clone());
        Ok(Self { cluster, workload, report, load_balancer, data, next, interval })
    }

    pub(crate) async fn step(
        &mut self,
        name: &'static str,
        work: impl AsyncFnOnce(&mut Self) -> Result<(), Error>,
    ) -> Result<(), Error> {
        println!("{name} begins");
        let start = Instant::now();
        work(self).await.map_err(|e| format!("{name}: {e}"))?;
        let (seconds, writes) = (start.elapsed().as_secs_f32(), self.workload.history.count());
        let gap_ms = self.workload.history.longest_gap_since_ms(start);
        self.report.add_fault(name, gap_ms);
        println!("{name} ended after {seconds:.1} s, longest gap in writes {gap_ms} ms, {writes} writes so far");
        tokio::time::sleep(self.interval.saturating_sub(start.elapsed())).await;
        Ok(())
    }

    /// Runs `quorate cluster` for a running node, and returns its output.
    pub(crate) fn operate(&self, command: &[&str]) -> Result<String, Error> {
        println!("  quorate cluster {}", command.join(" "));
        let node = &self.cluster.nodes[self.any_node()?];
        self.cluster.cli.operate(&node.admin_url, &[&["cluster"], command].concat())
    }

    fn any_node(&self) -> Result<usize, Error> {
        Ok(*self.cluster.started_nodes().first().ok_or("no node is running")?)
    }

    /// The number of a running node in the cluster.
    pub(crate) async fn number(&self, node: usize) -> Result<u64, Error> {
        Ok(self.cluster.status(node).await?["answeredBy"].as_u64().ok_or("the cluster status lacks `answeredBy`")?)
    }

    /// Waits until a condition holds for the cluster's status and for its plan.
    pub(crate) async fn wait_until(
        &self,
        condition: &str,
        holds: impl Fn(&Value, &Value) -> bool,
    ) -> Result<(), Error> {
        let (start, node) = (Instant::now(), self.any_node()?);
        loop {
            let state = match tokio::try_join!(self.cluster.status(node), self.cluster.plan(node)) {
                Ok((status, plan)) if holds(&status, &plan) => return Ok(()),
                Ok((status, plan)) => format!("problems {}, next move {}", status["problems"], plan["next"]),
                // It may not answer while leaders change.
                Err(e) => e.to_string(),
            };
            if start.elapsed() > WAIT_LIMIT {
                return Err(format!("not true after {WAIT_LIMIT:?}: {condition}: {state}").into());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the cluster has this number of nodes, and all replicas are in the right place.
    pub(crate) async fn wait_until_settled(&self, nodes: usize) -> Result<(), Error> {
        let condition = format!("there are {nodes} nodes, and all replicas are in the right place");
        self.wait_until(&condition, |status, plan| is_settled(status, plan, nodes)).await
    }

    /// Lets nodes with empty data folders join the cluster.
    pub(crate) async fn add_nodes(&mut self, nodes: &[usize]) -> Result<(), Error> {
        for node in nodes {
            self.allow_to_join(*node)?;
        }
        for node in nodes {
            self.cluster.process(*node).start()?;
        }
        self.cluster.wait_until_ready().await
    }

    pub(crate) fn allow_to_join(&self, node: usize) -> Result<(), Error> {
        self.set_join_token(node, &self.operate(&["join-token"])?)
    }

    pub(crate) fn set_join_token(&self, node: usize, token: &str) -> Result<(), Error> {
        let file = self.data.join(format!("join-token-{node}"));
        std::fs::write(&file, token)?;
        let running = self.cluster.started_nodes().into_iter().map(|node| self.cluster.nodes[node].address.as_str());
        let node = &self.cluster.nodes[node];
        node.set("cluster", "join", running.collect())?;
        node.set("cluster", "join_token_file", json!(file))
    }

    /// Kills a node and deletes its data folder.
    pub(crate) async fn destroy(&mut self, node: usize) -> Result<(), Error> {
        let node = &mut self.cluster.nodes[node];
        node.process.kill().await?;
        match std::fs::remove_dir_all(&node.data_folder) {
            // It died before it created the folder.
            Err(e) if e.kind() == ErrorKind::NotFound => Ok(()),
            result => Ok(result?),
        }
    }
}
