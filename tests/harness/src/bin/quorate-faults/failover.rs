use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::client::http;
use quorate_load::cluster::Cluster as _;
use quorate_load::etcd::{self, EtcdCluster};
use quorate_load::etcd_client::{EtcdClient, EtcdWriter};
use quorate_load::failover::{DOWN, FailoverReport, Load, Loss, Outage, RunStarter, measure, summary};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::Options;

/// The size of the cluster unless `--nodes` has a number above 1.
const NODES: usize = 3;
/// The largest accepted gap in acknowledged writes.
const MEDIAN_TARGET_MS: f64 = 1500.0;
const WORST_TARGET_MS: u64 = 3000;
/// Until a drained node leads nothing.
const DRAIN_TIME: Duration = Duration::from_secs(2);

/// Returns the number of errors that clients of the remaining nodes got.
pub(super) async fn run(options: &Options, kills: usize, data: &Path) -> Result<usize, Error> {
    let nodes = options.nodes.iter().copied().find(|nodes| *nodes > 1).unwrap_or(NODES);
    let quorate = measure_quorate(options, nodes, kills, data).await?;
    print("quorate", &quorate);
    let drained = measure_with_drained_follower(options, nodes, kills, &data.join("drained")).await?;
    let etcd = match measure_etcd(options, nodes, kills, data).await {
        Ok(etcd) => etcd,
        Err(why) => {
            println!("skipped: the comparison with etcd: {why}");
            json!({"skipped": why.to_string()})
        }
    };
    let summary_of_kills = summary(&quorate.kills);
    let [median, worst] = ["median_ms", "worst_ms"].map(|key| summary_of_kills[key].as_f64());
    let ratio = |own: Option<f64>, key: &str| own.zip(etcd["kills"][key].as_f64()).map(|(own, etcd)| own / etcd);
    let targets_met =
        median <= Some(MEDIAN_TARGET_MS) && summary_of_kills["worst_ms"].as_u64() <= Some(WORST_TARGET_MS);
    let errors: usize = quorate.outages().map(|outage| outage.errors.len()).sum();
    println!(
        "{}",
        json!({"faults": 2 * kills + nodes, "violations": errors, "clients": options.agents,
               "writes_per_s": quorate.writes_per_s, "calm_gap_ms": quorate.baseline_gap_ms, "kills": summary_of_kills,
               "freezes": summary(&quorate.freezes), "kills_beside_drained": summary(&drained),
               "rolling": summary(&quorate.rolling_restart), "targets_met": targets_met, "etcd": etcd,
               "ratio_to_etcd": {"median": ratio(median, "median_ms"), "worst": ratio(worst, "worst_ms")}})
    );
    Ok(errors)
}

async fn measure_quorate(options: &Options, nodes: usize, kills: usize, data: &Path) -> Result<FailoverReport, Error> {
    let mut cluster = QuorateCluster::start_with(&options.binary, data, nodes, Testbed::shared(), &AGENTS_ONLY).await?;
    let clients = cluster.cli.agents(&http(options.agents)?, &cluster.mcp_urls(), options.agents)?;
    measure(&mut cluster, RunStarter(clients), options.agents, kills, true).await
}

/// Drains one node, and then kills the busiest leader. The drained node may be the only one with the whole log.
async fn measure_with_drained_follower(
    options: &Options,
    nodes: usize,
    kills: usize,
    data: &Path,
) -> Result<Vec<Outage>, Error> {
    let mut cluster = QuorateCluster::start_with(&options.binary, data, nodes, Testbed::shared(), &AGENTS_ONLY).await?;
    let clients = cluster.cli.agents(&http(options.agents)?, &cluster.mcp_urls(), options.agents)?;
    let (load, mut outages) = (Load::start(RunStarter(clients), options.agents, nodes), Vec::new());
    for drained in (0..nodes).cycle().take(kills) {
        let (number, admin_url) =
            (cluster.status(drained).await?["answeredBy"].to_string(), cluster.nodes[drained].admin_url.clone());
        cluster.cli.operate(&admin_url, &["cluster", "drain", &number])?;
        tokio::time::sleep(DRAIN_TIME).await;
        let (leader, lost_at) = (cluster.busiest_leader().await?, Instant::now());
        cluster.process(leader).kill().await?;
        tokio::time::sleep(DOWN).await;
        cluster.cli.operate(&admin_url, &["cluster", "resume", &number])?;
        let outage = load.restart(&mut cluster, Loss::Killed(leader), lost_at).await?;
        println!(
            "quorate, SIGKILL of node {leader} beside the drained node {drained}: longest gap {} ms",
            outage.gap_ms
        );
        outages.push(outage);
    }
    load.stop().await?;
    Ok(outages)
}

/// Each round of a kill and a freeze gets a new cluster. An etcd node reads all its keys when it starts, which would take
/// more than a minute in the last rounds.
async fn measure_etcd(options: &Options, nodes: usize, kills: usize, data: &Path) -> Result<Value, Error> {
    let version = etcd::version()?;
    let folder = data.join("etcd");
    let mut report = measure_new_etcd(options, nodes, kills.min(1), &folder).await?;
    for _ in 1..kills {
        let round = measure_new_etcd(options, nodes, 1, &folder).await?;
        report.kills.extend(round.kills);
        report.freezes.extend(round.freezes);
    }
    print("etcd", &report);
    Ok(json!({"version": version, "writes_per_s": report.writes_per_s, "calm_gap_ms": report.baseline_gap_ms,
              "kills": summary(&report.kills), "freezes": summary(&report.freezes)}))
}

async fn measure_new_etcd(
    options: &Options,
    nodes: usize,
    kills: usize,
    folder: &Path,
) -> Result<FailoverReport, Error> {
    std::fs::create_dir(folder)?;
    let mut etcd = EtcdCluster::start_in(folder, nodes).await?;
    let clients = etcd.urls().iter().map(|url| EtcdClient::new(url)).collect::<Result<_, _>>()?;
    let report = measure(&mut etcd, EtcdWriter(clients), options.agents, kills, false).await?;
    drop(etcd);
    std::fs::remove_dir_all(folder)?;
    Ok(report)
}

fn print(server: &str, report: &FailoverReport) {
    println!(
        "{server} before the first kill: {} writes/s, longest gap {} ms",
        report.writes_per_s, report.baseline_gap_ms
    );
    for outage in report.outages() {
        let Outage { loss, gap_ms, return_gap_ms, longest_call_ms, errors } = outage;
        let errors = match errors.first() {
            Some(first) => format!("{} errors, the first: {first}", errors.len()),
            None => "no errors".to_owned(),
        };
        let loss = match loss {
            Some(Loss::Killed(node)) => format!("SIGKILL of node {node}"),
            Some(Loss::Frozen(node)) => format!("SIGSTOP of node {node}"),
            Some(Loss::Stopped(node)) => format!("SIGTERM of node {node}"),
            None => "no loss".to_owned(),
        };
        println!(
            "{server}, {loss}: longest gap {gap_ms} ms while it was down, {return_gap_ms} ms on its \
             return, longest call {longest_call_ms} ms, {errors}"
        );
    }
}
