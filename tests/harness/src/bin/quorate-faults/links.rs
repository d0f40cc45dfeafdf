//! Breaks each link of three loaded nodes in each way, for Quorate and for etcd.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::broken_link::BrokenLink;
use quorate_load::client::http;
use quorate_load::cluster::Cluster as _;
use quorate_load::etcd::{self, EtcdCluster};
use quorate_load::etcd_client::{EtcdClient, EtcdWriter};
use quorate_load::failover::{Load, RunStarter, WriteError, Writer};
use quorate_load::faults::available;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::report::Report;
use quorate_load::test_network::TestNetwork;
use quorate_load::test_process::WITH_APPROVAL;
use quorate_load::testbed::Testbed;
use quorate_load::workload::Workload;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::Options;
use super::injection::GRACE;

const NODES: usize = 3;
/// Until the direct link is in use again.
const RECOVERY: Duration = Duration::from_secs(14);
const GAP_TARGET_MS: u32 = 3000;

/// Pauses before each write, so that the agents beside it still get their turn.
struct Paced<W>(W, Duration);

impl<W: Writer> Writer for Paced<W> {
    async fn write(&self, node: usize, client: usize, number: usize) -> Result<(), WriteError> {
        sleep(self.1).await;
        self.0.write(node, client, number).await
    }
}

/// Returns the number of violations. A failed call is one.
pub(super) async fn run(options: &Options, duration: Duration, data: &Path) -> Result<usize, Error> {
    let testbed = Testbed::with_network(NODES)?;
    let mut cluster = QuorateCluster::start_with(&options.binary, data, NODES, testbed, &WITH_APPROVAL).await?;
    let (network, pause) = (available(&cluster.testbed.network)?, Duration::from_millis(options.pause_ms));
    let (mut report, mut workload) =
        (Report::default(), Workload::new(options.agents, pause, &cluster.cli, cluster.mcp_urls())?);
    let clients = cluster.cli.agents(&http(options.agents)?, &cluster.mcp_urls(), options.agents)?;
    workload.start();
    let load = Load::start(Paced(RunStarter(clients), pause), options.agents, NODES);
    let (quorate, errors) = break_links("quorate", network, load, duration).await?;
    report.violations.extend(errors);
    workload.stop(GRACE, &mut report).await?;
    workload.check(&mut report).await;
    for node in 0..NODES {
        cluster.process(node).kill().await?;
    }

    let etcd = match etcd::version() {
        Ok(version) => {
            let network = available(&cluster.testbed.network)?;
            let etcd = EtcdCluster::start_on(Some(network), data, NODES).await?;
            let clients = etcd.urls().iter().map(|url| EtcdClient::new(url)).collect::<Result<_, _>>()?;
            let load = Load::start(Paced(EtcdWriter(clients), pause), options.agents, NODES);
            json!({ "version": version, "links": break_links("etcd", network, load, duration).await?.0 })
        }
        Err(why) => {
            println!("skipped: the comparison with etcd: {why}");
            json!({ "skipped": why.to_string() })
        }
    };
    report.print_violations();
    let mut result = report.to_json();
    result["targets_met"] = json!(quorate["worst_gap_ms"].as_u64() <= Some(GAP_TARGET_MS.into()));
    result["links"] = quorate;
    result["etcd"] = etcd;
    println!("{result}");
    Ok(report.violations.len())
}

/// Returns a summary, and the errors that clients got. A gap is the longest time in which one node acknowledges no write.
async fn break_links(
    server: &str,
    network: &TestNetwork,
    load: Load,
    duration: Duration,
) -> Result<(Value, Vec<String>), Error> {
    let (mut gaps, mut errors) = (Vec::new(), Vec::new());
    for link in BrokenLink::all(NODES) {
        sleep(RECOVERY).await;
        let start = Instant::now();
        link.last_for(network, duration).await?;
        let (by_node, outage) = (load.gaps_by_node_ms(NODES, start), load.evaluate(None, start, start));
        println!("{server}, link {link}: longest gap at each node {by_node:?} ms, {} errors", outage.errors.len());
        gaps.extend(by_node.into_iter().max());
        errors.extend(outage.errors.into_iter().map(|error| format!("with the link {link}: {error}")));
    }
    load.stop().await?;
    let too_long = gaps.iter().filter(|gap| **gap > GAP_TARGET_MS).count();
    let summary =
        json!({ "gaps_ms": gaps, "worst_gap_ms": gaps.iter().max(), "above_3_s": too_long, "errors": errors.len() });
    Ok((summary, errors))
}
