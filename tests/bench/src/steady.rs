//! Measures a load that leaves the CPU mostly idle, as production clusters have it.
//!
//! Runs start at a fixed rate, so few writes share a batch, and each pays for its own wake-ups, messages and flushes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::server_process::ServerProcess;
use serde_json::json;

use super::Figures;
use super::agent_loop::Source;
use super::loop_cluster::LoopCluster;
use super::phase::{Pace, Phase, cpu_ms};
use super::restate::RestateCluster;
use super::series::{Row, Series, meets};

const WARM_UP: Duration = Duration::from_secs(1);
const IDLE_TIME: Duration = Duration::from_secs(2);
/// The CPU time for a run on the busiest of nine nodes, divided by that on the busiest of three.
const NINE_TO_THREE_GOAL: f64 = 0.36;
/// The median latency of nine nodes, divided by that of three. Above this, the machine is overloaded. Waiting runs then share messages
/// and flushes, and look cheaper than they are.
const LATENCY_RATIO_MAX: f64 = 2.0;

#[derive(clap::Args)]
pub(super) struct FixedRate {
    /// Runs a second for each node, in the measurement at a fixed rate
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=1000))]
    rate: u32,
    /// Duration of each measurement at the fixed rate, in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=600))]
    steady_seconds: u64,
    /// Measure only at the fixed rate
    #[arg(long)]
    pub(super) only_steady: bool,
}

pub(super) struct Measured {
    pub(super) phase: Phase,
    pub(super) row: Row,
}

impl FixedRate {
    pub(super) async fn measure_quorate(&self, cluster: &mut LoopCluster, source: Source) -> Result<Measured, Error> {
        let pace = self.pace(cluster.servers().len())?;
        cluster.run(source, pace, WARM_UP).await?;
        let phase = cluster.run(source, pace, Duration::from_secs(self.steady_seconds)).await?;
        let mut row = describe(&phase, &cluster.servers()).await?;
        row.extend(&phase.work);
        Ok(Measured { phase, row })
    }

    pub(super) async fn measure_restate(&self, cluster: &mut RestateCluster<'_>) -> Result<Measured, Error> {
        let pace = self.pace(cluster.servers().len())?;
        cluster.run(pace, WARM_UP).await?;
        let phase = cluster.run(pace, Duration::from_secs(self.steady_seconds)).await?;
        let row = describe(&phase, &cluster.servers()).await?;
        Ok(Measured { phase, row })
    }

    /// Compares the busiest node of each size with the busiest of three, at the same rate for each node.
    pub(super) async fn compare_sizes(
        &self,
        binary: &Path,
        data: &Path,
        sizes: &[usize],
        runs: u32,
        figures: &mut Figures,
    ) -> Result<(), Error> {
        let folder = data.join("steady");
        let mut series = Series::default();
        for run in 1..=runs {
            println!("run {run} of {runs} at a fixed rate");
            let mut by_size = BTreeMap::new();
            for &size in sizes {
                let mut cluster = LoopCluster::start(binary, &folder, size, None).await?;
                by_size.insert(size, self.measure_quorate(&mut cluster, Source::Take).await?);
                cluster.check().await?;
                drop(cluster);
                std::fs::remove_dir_all(&folder)?;
            }
            let busiest_of_three = by_size.get(&3).map(|measured| measured.phase.busiest_cpu_ms);
            let p50_of_three = by_size.get(&3).map(|measured| measured.phase.p50_ms);
            for (size, Measured { phase, mut row }) in by_size {
                row.extend(busiest_of_three.map(|three| ("busiest_to_3_nodes", phase.busiest_cpu_ms / three)));
                row.extend(p50_of_three.map(|three| ("p50_to_3_nodes", phase.p50_ms / three)));
                series.record(format!("{size}_nodes_steady"), row);
            }
        }
        series.report("scale", figures);
        let is_cheap = meets(figures, "scale_9_nodes_steady_busiest_to_3_nodes", NINE_TO_THREE_GOAL);
        let keeps_up = meets(figures, "scale_9_nodes_steady_p50_to_3_nodes", LATENCY_RATIO_MAX);
        let is_met = is_cheap.zip(keeps_up).map(|(is_cheap, keeps_up)| is_cheap && keeps_up);
        figures.insert("scale_steady_target_met".to_owned(), json!(is_met));
        Ok(())
    }

    fn pace(&self, nodes: usize) -> Result<Pace, Error> {
        Ok(Pace::PerSecond(self.rate * u32::try_from(nodes)?))
    }
}

/// The figures for one run. `idle_cpu_ms` is the part of `cpu_ms` that the servers also use without any load.
async fn describe(phase: &Phase, servers: &[&ServerProcess]) -> Result<Row, Error> {
    let start = Instant::now();
    let before = cpu_ms(servers.iter().copied())?;
    tokio::time::sleep(IDLE_TIME).await;
    let idle_ms_per_s = (cpu_ms(servers.iter().copied())? - before) / start.elapsed().as_secs_f64();
    Ok(vec![
        ("runs_per_s", phase.loops_per_s),
        ("cpu_ms", phase.cpu_ms),
        ("idle_cpu_ms", idle_ms_per_s / phase.loops_per_s),
        ("busiest_cpu_ms", phase.busiest_cpu_ms),
        ("p50_ms", phase.p50_ms),
        ("p99_ms", phase.p99_ms),
        ("wake_ups", phase.wake_ups),
    ])
}
