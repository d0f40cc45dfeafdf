//! Measures the CPU time of three nodes that get no calls.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use serde_json::json;

use super::Figures;
use super::loop_cluster::LoopCluster;
use super::phase::cpu_ms;

const NODES: u8 = 3;

#[derive(clap::Args)]
pub(super) struct Options {
    /// Number of shards
    #[arg(long, default_value_t = 30)]
    shards: u32,
    /// Duration of the measurement, in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let cluster = LoopCluster::start(binary, data, NODES.into(), Some(options.shards)).await?;
    let before = cpu_ms(cluster.servers())?;
    let start = Instant::now();
    tokio::time::sleep(Duration::from_secs(options.seconds)).await;
    let used_s = (cpu_ms(cluster.servers())? - before) / 1000.0;
    let percent = 100.0 * used_s / start.elapsed().as_secs_f64() / f64::from(NODES);
    println!("{NODES} idle nodes with {} shard(s): {percent:.1} % of a core for each node", options.shards);
    figures.insert("idle_cpu_percent_per_node".to_owned(), json!(percent));
    Ok(())
}
