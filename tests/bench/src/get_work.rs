//! Measures the CPU time that `get_work` adds to the agent's loop, and that of the loop with takes. The phases alternate on one cluster.

use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_load::Error;
use serde_json::json;

use super::Figures;
use super::agent_loop::{STEPS, Source, work};
use super::loop_cluster::LoopCluster;
use super::phase::Pace;
use super::series::{Row, Series, meets};

const TARGET_MET: &str = "get_work_target_met";
const CPU_RATIO_MAX: f64 = 1.15;
const WARM_UP: Duration = Duration::from_secs(1);
const FILL_CLIENTS: usize = 128;
/// Agents get the oldest steps. This many of the oldest runs are spread over all three steps, so that a loop ends one run
/// on average, as it does without `get_work`. The others stay at their first step, which saves time.
const SPREAD_RUNS: usize = 30_000;

#[derive(clap::Args)]
pub(super) struct Options {
    /// Sizes of the clusters, which have the default number of shards
    #[arg(long, value_delimiter = ',', default_value = "1,3", value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Vec<u16>,
    /// Numbers of concurrent agents
    #[arg(long, value_delimiter = ',', default_value = "48,480", value_parser = clap::value_parser!(u16).range(1..=1000))]
    agents: Vec<u16>,
    /// Numbers of steps that are ready before the agents start, in ascending order
    #[arg(long, value_delimiter = ',', default_value = "100,100000")]
    ready: Vec<usize>,
    /// Page size of the list of work
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=100))]
    limit: u32,
    /// Duration of each phase, in seconds
    #[arg(long, default_value_t = 2, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of pairs of phases in each case
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    if !options.ready.is_sorted() {
        return Err("--ready must be in ascending order".into());
    }
    let mut series = Series::default();
    let mut ratios = Vec::new();
    for &nodes in &options.nodes {
        let folder = data.join("cluster");
        let mut cluster = LoopCluster::start(binary, &folder, nodes.into(), None).await?;
        let mut filled = 0;
        for &ready in &options.ready {
            println!("filling {nodes} node(s) up to {ready} ready steps");
            fill(&cluster, filled..ready).await?;
            filled = ready;
            for &agents in &options.agents {
                let case = format!("{nodes}_nodes_{ready}_ready_{agents}_agents");
                cluster.run(Source::GetWork { limit: options.limit }, Pace::Clients(agents.into()), WARM_UP).await?;
                for _ in 0..options.runs {
                    series.record(case.clone(), compare(&mut cluster, agents.into(), options).await?);
                }
                ratios.push(format!("get_work_{case}_cpu_ratio"));
            }
        }
        cluster.check().await?;
        std::fs::remove_dir_all(folder)?;
    }
    series.report("get_work", figures);
    let met = ratios.iter().filter(|name| meets(figures, name, CPU_RATIO_MAX) == Some(true)).count();
    figures.insert(TARGET_MET.to_owned(), json!(met == ratios.len()));
    Ok(())
}

/// Starts runs, and leaves one step of each ready.
async fn fill(cluster: &LoopCluster, runs: Range<usize>) -> Result<(), Error> {
    let start = async |n: usize| {
        let steps = if n < SPREAD_RUNS { n % STEPS.len() } else { 0 };
        work(cluster.agent.starting_at(n / STEPS.len()), Source::OwnRun, steps).await.map(drop)
    };
    stream::iter(runs).map(start).buffer_unordered(FILL_CLIENTS).try_collect().await
}

async fn compare(cluster: &mut LoopCluster, agents: usize, options: &Options) -> Result<Row, Error> {
    let duration = Duration::from_secs(options.seconds);
    let without = cluster.run(Source::OwnRun, Pace::Clients(agents), duration).await?;
    let with = cluster.run(Source::GetWork { limit: options.limit }, Pace::Clients(agents), duration).await?;
    let take = cluster.run(Source::Take, Pace::Clients(agents), duration).await?;
    Ok(vec![
        ("cpu_take_ms", take.cpu_ms),
        ("takes_per_step", take.per_step(take.counts.lists)),
        ("cpu_ratio", with.cpu_ms / without.cpu_ms),
        ("cpu_with_ms", with.cpu_ms),
        ("cpu_without_ms", without.cpu_ms),
        ("loops_per_s", with.loops_per_s),
        ("lost_claims_per_step", with.per_step(with.counts.lost_claims)),
        ("get_work_per_step", with.per_step(with.counts.lists)),
        ("ended_runs_per_loop", f64::from(with.counts.ended_runs) / with.loops),
    ])
}
