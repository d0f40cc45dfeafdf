//! Upgrades a loaded cluster to the next release, back, and forward again, one node after another.
//!
//! Each restarted node must get its leadership back by a transfer. The first node of each step is the only one with its release, so its
//! transfer and its votes come from the other release. The upgrade and the downgrade thus check both directions.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::client::http;
use quorate_load::cluster::Cluster;
use quorate_load::failover::{Load, Loss, Outage, RunStarter, summary};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::{Options, transfers};

const NODES: usize = 3;
/// Long enough to go back after the last node was upgraded.
const UPGRADE_AFTER_S: u64 = 30;
/// Long enough to compute the digests of all groups, with the runs of a release build.
const DIGEST_EVERY_S: u64 = 15;
/// The load before the first upgrade, and after the last.
const STEADY: Duration = Duration::from_secs(5);
const WAIT_LIMIT: Duration = Duration::from_mins(2);
/// The longest accepted time without an acknowledged write.
const GAP_MS_MAX: u32 = 500;

/// Returns the number of violations.
pub(super) async fn run(options: &Options, next: &Path, data: &Path) -> Result<usize, Error> {
    let mut cluster = start(&options.binary, data).await?;
    let clients = cluster.cli.agents(&http(options.agents)?, &cluster.mcp_urls(), options.agents)?;
    let load = Load::start(RunStarter(clients), options.agents, NODES);
    tokio::time::sleep(STEADY).await;
    let old_level = feature_levels(&cluster).await?[0];

    let (mut outages, mut violations, mut since) = (Vec::new(), Vec::new(), Instant::now());
    for (step, binary) in [("upgrade", next), ("downgrade", &options.binary), ("second upgrade", next)] {
        for node in 0..NODES {
            cluster.process(node).terminate().await?;
            let leaders = transfers::leaders_without(&cluster, node).await?;
            cluster.nodes[node].replace_binary(binary)?;
            let outage = load.restart(&mut cluster, Loss::Stopped(node), since).await?;
            since = Instant::now();
            let failed_transfers = transfers::check_return(&cluster, node, &leaders).await?;
            violations.extend(failed_transfers.iter().map(|failure| format!("{step}: {failure}")));
            let is_first = outages.is_empty();
            outages.push(check(outage, &format!("{step} of node {node}"), &mut violations));
            if is_first {
                // Now two releases compute digests. The last comparison finds differences from the other steps.
                // Under load, the state can grow faster than a development build hashes it.
                let pause = load.pause().await;
                outages.push(check(load.evaluate(None, since, since), "two releases", &mut violations));
                violations.extend(compare_replicas(&cluster).await?);
                drop(pause);
                since = Instant::now();
            }
        }
        let levels = feature_levels(&cluster).await?;
        if levels != [old_level; NODES] {
            violations.push(format!("{step}: the nodes use the feature levels {levels:?}, not {old_level}"));
        }
    }
    let new_level = options.upgrade_level.unwrap_or(old_level);
    while feature_levels(&cluster).await? != [new_level; NODES] {
        if since.elapsed() > WAIT_LIMIT {
            return Err(format!("the cluster does not use feature level {new_level} after {WAIT_LIMIT:?}").into());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    tokio::time::sleep(STEADY).await;
    outages.push(check(load.evaluate(None, since, since), &format!("feature level {new_level}"), &mut violations));
    let runs = load.writes();
    load.stop().await?;
    violations.extend(compare_replicas(&cluster).await?);

    for violation in violations.iter().take(20) {
        println!("VIOLATION {violation}");
    }
    println!(
        "{}",
        json!({"runs": runs, "faults": 3 * NODES, "violations": violations.len(), "clients": options.agents,
               "longest_gap_ms": outages.iter().map(gap_ms).max(), "restarts": summary(&outages)})
    );
    Ok(violations.len())
}

async fn start(binary: &Path, data: &Path) -> Result<QuorateCluster, Error> {
    let mut cluster = QuorateCluster::with_initial_nodes(binary, data, NODES, NODES, Testbed::shared())?;
    for node in &cluster.nodes {
        node.set("cluster", "upgrade_after_s", json!(UPGRADE_AFTER_S))?;
        node.set("watch", "digest_every_s", json!(DIGEST_EVERY_S))?;
    }
    cluster.start().await?;
    cluster.cli.publish(&cluster.nodes[0].admin_url, &AGENTS_ONLY)?;
    Ok(cluster)
}

fn gap_ms(outage: &Outage) -> u32 {
    outage.gap_ms.max(outage.return_gap_ms)
}

fn check(outage: Outage, step: &str, violations: &mut Vec<String>) -> Outage {
    let gap_ms = gap_ms(&outage);
    println!("{step}: longest gap {gap_ms} ms, {} failed calls", outage.errors.len());
    if gap_ms > GAP_MS_MAX {
        violations.push(format!("{step}: no write for {gap_ms} ms"));
    }
    violations.extend(outage.errors.iter().map(|error| format!("{step}: a call failed: {error}")));
    outage
}

/// The feature level of the cluster, as each node knows it.
async fn feature_levels(cluster: &QuorateCluster) -> Result<Vec<u64>, Error> {
    let mut levels = Vec::new();
    for node in 0..NODES {
        levels.push(cluster.status(node).await?["featureLevel"]["level"].as_u64().unwrap_or(0));
    }
    Ok(levels)
}

/// Waits until the nodes have compared their replicas of all groups, as of now. Returns what differs.
async fn compare_replicas(cluster: &QuorateCluster) -> Result<Vec<String>, Error> {
    let (start, before) = (Instant::now(), cluster.status(0).await?);
    let groups = before["groups"].as_array().ok_or("the cluster status lacks `groups`")?;
    loop {
        let status = cluster.status(0).await?;
        let (mut equal, mut differing) = (0, Vec::new());
        for (position, group) in groups.iter().enumerate() {
            let replicas = status["groups"][position]["replicas"].as_array();
            for replica in replicas.into_iter().flatten() {
                if replica["differs"] != false || replica["stopped"] != Value::Null {
                    differing.push(format!("group {}: {replica}", group["group"]));
                }
                equal += usize::from(replica["checked"].as_u64() >= group["last"].as_u64());
            }
        }
        if !differing.is_empty() || equal == groups.len() * NODES {
            return Ok(differing);
        }
        if start.elapsed() > WAIT_LIMIT {
            return Err(format!("the replicas were not compared within {WAIT_LIMIT:?}: {status}").into());
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
