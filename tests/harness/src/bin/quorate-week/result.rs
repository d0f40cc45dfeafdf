//! Checks the cluster at the end of the week.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use quorate_load::Error;
use serde_json::{Value, json};

use super::outages::GRACE;
use super::week::{Week, list};

/// A node may use this multiple of the disk space that a new node needs for the same data, and this much more.
const DISK_FACTOR_MAX: u64 = 2;
const DISK_EXTRA_BYTES_MAX: u64 = 4 << 20;

impl Week {
    /// Stops the clients, checks everything, and prints the result. Returns the number of violations.
    pub(crate) async fn end(mut self, outcome: Result<(), Error>) -> Result<usize, Error> {
        // A cluster that did not recover will not answer retries either.
        let grace = if outcome.is_ok() { GRACE } else { Duration::ZERO };
        self.workload.stop(grace, &mut self.report).await?;
        self.load_balancer.abort();
        let running = self.cluster.started_nodes().into_iter().map(|node| self.cluster.nodes[node].mcp_url.clone());
        self.workload.endpoints.set(running.collect());
        let disks = match outcome {
            Ok(()) => self.check_cluster().await,
            Err(why) => Err(why),
        };
        let disks = disks.unwrap_or_else(|why| {
            self.report.violations.push(why.to_string());
            Value::Null
        });
        self.workload.check(&mut self.report).await;
        self.report.print_violations();
        let mut result = self.report.to_json();
        result["disks"] = disks;
        println!("{result}");
        Ok(self.report.violations.len())
    }

    /// Returns how much of their disks the nodes use.
    async fn check_cluster(&self) -> Result<Value, Error> {
        self.check_members().await?;
        let is_equal = |replica: &Value| {
            replica["checked"].as_u64() > Some(0) && replica["differs"] == false && replica["stopped"].is_null()
        };
        let are_equal = |status: &Value, _: &Value| {
            list(&status["groups"]).iter().all(|group| list(&group["replicas"]).iter().all(is_equal))
        };
        self.wait_until("all replicas of a group are equal", are_equal).await?;
        self.check_disks().await
    }

    /// All running nodes belong to one cluster, which has no other nodes.
    async fn check_members(&self) -> Result<(), Error> {
        let (mut running, mut clusters) = (BTreeSet::new(), BTreeSet::new());
        for node in self.cluster.started_nodes() {
            let status = self.cluster.status(node).await?;
            running.insert(status["answeredBy"].to_string());
            let members: BTreeSet<_> = list(&status["nodes"]).iter().map(|node| node["node"].to_string()).collect();
            clusters.insert((status["cluster"].to_string(), members));
        }
        if clusters.len() == 1 && clusters.iter().all(|(_, members)| *members == running) {
            return Ok(());
        }
        Err(format!("the running nodes {running:?} should be one cluster, not {clusters:?}").into())
    }

    /// All nodes have the same replicas. The newest one never had anything else.
    async fn check_disks(&self) -> Result<Value, Error> {
        let mut used = Vec::new();
        for node in self.cluster.started_nodes() {
            used.push((self.number(node).await?, size(&self.cluster.nodes[node].data_folder)?));
        }
        let newest = used.iter().max().map_or(0, |(_, bytes)| *bytes);
        let most = used.iter().map(|(_, bytes)| *bytes).max().unwrap_or(0);
        let limit = newest * DISK_FACTOR_MAX + DISK_EXTRA_BYTES_MAX;
        println!("the newest node uses {} KiB of its disk, and no node more than {} KiB", newest >> 10, most >> 10);
        if most > limit {
            return Err(format!("a node uses {most} bytes of its disk, more than {limit}").into());
        }
        Ok(json!({"newest_bytes": newest, "most_bytes": most, "limit_bytes": limit}))
    }
}

/// The size of all files in a folder.
fn size(folder: &Path) -> Result<u64, Error> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        // The running node may have deleted it.
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += if metadata.is_dir() { size(&entry.path())? } else { metadata.len() };
    }
    Ok(bytes)
}
