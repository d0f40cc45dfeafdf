//! Compares writes to a Quorate cluster with puts of 256 bytes to an etcd cluster of the same size on the same machine.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Instant;

use quorate_load::Error;
use quorate_load::calls::{ClientTask, write_until};
use quorate_load::client::http;
use quorate_load::cluster::Cluster as _;
use quorate_load::etcd::{self, EtcdCluster};
use quorate_load::etcd_client::EtcdClient;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::load::LoadFigures;
use super::{CLIENTS, Figures, Options};

/// The names of the cluster with one shard, and of that with the default of one for each node.
const CLUSTERS: [&str; 2] = ["cluster", "sharded"];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Series {
    Quorate(&'static str),
    Etcd,
    /// Quorate's figures divided by etcd's of the same run.
    Ratio(&'static str),
}

impl Series {
    fn print(self, clients: usize, figures: &LoadFigures) {
        match self {
            Self::Quorate(cluster) => figures.print(cluster, "write", clients),
            Self::Etcd => figures.print("etcd", "put", clients),
            Self::Ratio(cluster) => {
                let LoadFigures { per_s, p50_ms, p99_ms, cpu_ms } = figures;
                println!(
                    "{cluster} / etcd, {clients} client(s): rate {per_s:.2}, p50 {p50_ms:.2}, p99 {p99_ms:.2}, \
                     CPU time {cpu_ms:.2}"
                );
            }
        }
    }

    fn insert(self, clients: usize, result: &LoadFigures, figures: &mut Figures) {
        match self {
            Self::Quorate(cluster) => result.insert_into(figures, cluster, "write", clients),
            Self::Etcd => result.insert_into(figures, "etcd", "put", clients),
            Self::Ratio(cluster) => {
                let LoadFigures { per_s, p50_ms, p99_ms, cpu_ms } = result;
                for (name, ratio) in [("rate", per_s), ("p50", p50_ms), ("p99", p99_ms), ("cpu", cpu_ms)] {
                    figures.insert(format!("{cluster}_to_etcd_{name}_{clients}"), json!(ratio));
                }
            }
        }
    }
}

/// Measures the clusters in turn, a few seconds each, so that other programs of the machine slow them all.
pub(super) async fn measure(options: &Options, data: &Path, figures: &mut Figures) -> Result<(), Error> {
    let mut clusters = Vec::new();
    for (name, shards) in CLUSTERS.into_iter().zip([Some(1), None]) {
        let (size, testbed) = (options.nodes, Testbed::shared());
        let mut cluster = QuorateCluster::with_initial_nodes(&options.binary, &data.join(name), size, size, testbed)?;
        if let Some(shards) = shards {
            for node in &cluster.nodes {
                node.change_settings(|settings| settings["shards"] = json!(shards))?;
            }
        }
        cluster.start().await?;
        cluster.cli.publish(&cluster.nodes[0].admin_url, &AGENTS_ONLY)?;
        super::settling::settle(&cluster).await?;
        let agents = cluster.cli.agents(&http(CLIENTS[1])?, &cluster.mcp_urls(), CLIENTS[1])?;
        clusters.push((name, cluster, agents));
    }
    let (mut etcd, mut etcd_clients) = (None, Vec::new());
    match etcd::version() {
        Ok(version) => {
            println!("{version}");
            let cluster = EtcdCluster::start_in(data, options.nodes).await?;
            let connect = |n: usize| EtcdClient::new(&cluster.urls()[n % options.nodes]);
            etcd_clients = (0..CLIENTS[1]).map(connect).collect::<Result<_, _>>()?;
            etcd = Some(cluster);
        }
        Err(why) => println!("etcd is skipped: {why}"),
    }
    let mut results: BTreeMap<(usize, Series), Vec<LoadFigures>> = BTreeMap::new();
    for run in 1..=options.runs {
        println!("run {run} of {}, {} nodes", options.runs, options.nodes);
        for clients in CLIENTS {
            let mut record = |series: Series, result: LoadFigures| {
                series.print(clients, &result);
                results.entry((clients, series)).or_default().push(result);
            };
            let mut all_written = Vec::new();
            for (name, cluster, agents) in &mut clusters {
                let write = |deadline| write_until(deadline, &agents[..clients]);
                let written = LoadFigures::measure(cluster, options.seconds, write).await?;
                record(Series::Quorate(name), written);
                all_written.push((*name, written));
            }
            if let Some(etcd) = &mut etcd {
                let put = |deadline| put_until(deadline, &etcd_clients[..clients]);
                let put = LoadFigures::measure(etcd, options.seconds, put).await?;
                record(Series::Etcd, put);
                for (name, written) in all_written {
                    record(Series::Ratio(name), written.ratio_to(&put));
                }
            }
        }
    }
    if options.runs > 1 {
        println!("median of {} runs", options.runs);
    }
    for ((clients, series), runs) in results {
        let median = LoadFigures::median(&runs);
        if options.runs > 1 {
            series.print(clients, &median);
        }
        series.insert(clients, &median, figures);
    }
    Ok(())
}

fn put_until(deadline: Instant, clients: &[EtcdClient]) -> Vec<ClientTask> {
    let put = |(n, client): (usize, &EtcdClient)| {
        let mut client = client.clone();
        tokio::spawn(async move {
            let mut latencies = Vec::new();
            while Instant::now() < deadline {
                let start = Instant::now();
                client.put(n, latencies.len()).await?;
                latencies.push(start.elapsed());
            }
            Ok(latencies)
        })
    };
    clients.iter().enumerate().map(put).collect()
}
