//! Compares the agent's loop with a Restate handler of three journaled steps.
//!
//! Each measurement has a new cluster, and no other cluster runs beside it. The goals compare the CPU time of the servers
//! alone: Restate's service does the steps, as Quorate's clients do.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use quorate_load::Error;
use serde_json::json;

use super::Figures;
use super::agent_loop::Source;
use super::loop_cluster::LoopCluster;
use super::phase::{Pace, Phase};
use super::restate::{Restate, RestateCluster};
use super::series::{Row, Series, meets};
use super::steady::{FixedRate, Measured};

const TARGET_MET: &str = "peers_target_met";
const WARM_UP: Duration = Duration::from_secs(2);
const ALONE_TIME: Duration = Duration::from_secs(1);
/// The CPU time for a run, divided by that of Restate or of one shard.
const GOALS: [(Shape, &str, f64); 5] = [
    (Shape::Single, "limit_1_cpu_to_restate", 1.2),
    (Shape::Sharded, "limit_1_cpu_to_restate", 1.15),
    (Shape::Sharded, "limit_1_cpu_to_1_shard", 1.15),
    (Shape::Single, "take_cpu_to_restate", 0.9),
    (Shape::Sharded, "take_cpu_to_restate", 0.65),
];
/// The figures of three nodes at a fixed rate.
const STEADY_GOALS: [(&str, f64); 3] =
    [("cpu_to_restate", 0.45), ("p99_to_restate", 1.0), ("limit_1_cpu_to_restate", 0.9)];
/// The end of the name of each case at a fixed rate, and where its agents find their steps.
const STEADY_CASES: [(&str, Source); 2] = [("steady", Source::Take), ("steady_limit_1", Source::GetWork { limit: 1 })];

#[derive(clap::Args)]
pub(super) struct Options {
    /// The folder that tests/bench/restate/setup prints; without it, Restate is skipped
    #[arg(long, value_name = "FOLDER")]
    restate: Option<PathBuf>,
    /// Another quorate binary, such as the last release, to measure on three nodes in the same rounds
    #[arg(long, value_name = "PATH")]
    earlier: Option<PathBuf>,
    /// Only these servers, separated by commas
    #[arg(long, value_delimiter = ',')]
    shapes: Vec<Shape>,
    /// Page sizes of the list of work; with 0, each client claims the steps of its own run without a list
    #[arg(long, value_delimiter = ',', default_value = "1,20", value_parser = clap::value_parser!(u32).range(..=100))]
    limits: Vec<u32>,
    /// Number of concurrent clients
    #[arg(long, default_value_t = 48, value_parser = clap::value_parser!(u16).range(1..=1000))]
    clients: u16,
    /// Duration of each measurement, in seconds
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of measurements of each shape, in turn
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Do not measure how long one run takes alone
    #[arg(long)]
    skip_alone: bool,
    #[command(flatten)]
    steady: FixedRate,
}

/// Restate, one shard and the earlier binary come before the shapes that are compared with them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
enum Shape {
    /// Restate, one node
    RestateSingle,
    /// Quorate, one node
    Single,
    /// Restate, three nodes
    RestateCluster,
    /// Quorate, three nodes with one shard
    OneShard,
    /// The binary of --earlier, three nodes with the default number of shards
    Earlier,
    /// Quorate, three nodes with the default number of shards
    Sharded,
}

impl Shape {
    fn name(self) -> &'static str {
        match self {
            Self::RestateSingle => "1_node_restate",
            Self::Single => "1_node",
            Self::RestateCluster => "3_nodes_restate",
            Self::OneShard => "3_nodes_1_shard",
            Self::Earlier => "3_nodes_earlier",
            Self::Sharded => "3_nodes_default",
        }
    }

    fn nodes(self) -> usize {
        if matches!(self, Self::RestateSingle | Self::Single) { 1 } else { 3 }
    }
}

/// The measurements of one round, with which its later ones are compared.
#[derive(Default)]
struct Round {
    /// By the number of nodes.
    restate: BTreeMap<usize, Phase>,
    steady_restate: BTreeMap<usize, Phase>,
    /// The CPU time of Quorate for a run, by shape and case.
    cpu_ms: BTreeMap<(Shape, String), f64>,
}

impl Round {
    /// Remembers a measurement of Quorate, and returns its ratios to the same case in other shapes.
    fn compare(&mut self, shape: Shape, case: &str, phase: &Phase) -> Row {
        self.cpu_ms.insert((shape, case.to_owned()), phase.cpu_ms);
        let others = [(Shape::OneShard, "cpu_to_1_shard"), (Shape::Earlier, "cpu_to_earlier")];
        let ratio = |(other, name)| Some((name, phase.cpu_ms / self.cpu_ms.get(&(other, case.to_owned()))?));
        others.into_iter().filter(|_| shape == Shape::Sharded).filter_map(ratio).collect()
    }
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let restate = options.restate.as_ref().map(|folder| Restate::start_service(folder, data)).transpose()?;
    let is_chosen = |shape: &Shape| options.shapes.is_empty() || options.shapes.contains(shape);
    let mut series = Series::default();
    for run in 1..=options.runs {
        println!("run {run} of {}", options.runs);
        let mut round = Round::default();
        for shape in Shape::value_variants().iter().copied().filter(is_chosen) {
            let folder = data.join(shape.name());
            if matches!(shape, Shape::RestateSingle | Shape::RestateCluster) {
                let Some(restate) = &restate else {
                    println!("{}: skipped without --restate", shape.name());
                    continue;
                };
                let mut cluster = restate.start_cluster(&folder, shape.nodes(), options.clients.into()).await?;
                if !options.steady.only_steady {
                    round
                        .restate
                        .insert(shape.nodes(), measure_restate(&mut cluster, shape, options, &mut series).await?);
                }
                let Measured { phase, row } = options.steady.measure_restate(&mut cluster).await?;
                series.record(format!("{}_steady", shape.name()), row);
                round.steady_restate.insert(shape.nodes(), phase);
                cluster.check().await?;
            } else {
                let binary = if shape == Shape::Earlier { options.earlier.as_deref() } else { Some(binary) };
                let Some(binary) = binary else { continue };
                let shards = (shape == Shape::OneShard).then_some(1);
                let mut cluster = LoopCluster::start(binary, &folder, shape.nodes(), shards).await?;
                if !options.steady.only_steady {
                    measure_quorate(&mut cluster, shape, &mut round, options, &mut series).await?;
                }
                for (case, source) in STEADY_CASES {
                    let Measured { phase, mut row } = options.steady.measure_quorate(&mut cluster, source).await?;
                    if let Some(restate) = round.steady_restate.get(&shape.nodes()) {
                        row.push(("cpu_to_restate", phase.cpu_ms / restate.cpu_ms));
                        row.push(("p99_to_restate", phase.p99_ms / restate.p99_ms));
                    }
                    row.extend(round.compare(shape, case, &phase));
                    series.record(format!("{}_{case}", shape.name()), row);
                }
                cluster.check().await?;
            }
            std::fs::remove_dir_all(folder)?;
        }
    }
    series.report("peers", figures);
    let verdicts = GOALS.map(|(shape, name, goal)| meets(figures, &format!("peers_{}_{name}", shape.name()), goal));
    figures.insert(TARGET_MET.to_owned(), json!(verdicts.into_iter().flatten().reduce(|a, b| a && b)));
    let verdicts = STEADY_GOALS
        .map(|(name, goal)| meets(figures, &format!("peers_{}_steady_{name}", Shape::Sharded.name()), goal));
    figures.insert("peers_steady_target_met".to_owned(), json!(verdicts.into_iter().flatten().reduce(|a, b| a && b)));
    Ok(())
}

async fn measure_restate(
    cluster: &mut RestateCluster<'_>,
    shape: Shape,
    options: &Options,
    series: &mut Series,
) -> Result<Phase, Error> {
    cluster.run(Pace::Clients(options.clients.into()), WARM_UP).await?;
    let phase = cluster.run(Pace::Clients(options.clients.into()), Duration::from_secs(options.seconds)).await?;
    let mut row = vec![
        ("runs_per_s", phase.loops_per_s),
        ("cpu_ms", phase.cpu_ms),
        ("service_cpu_ms", phase.service_cpu_ms),
        ("cpu_with_service_ms", phase.cpu_ms + phase.service_cpu_ms),
    ];
    if !options.skip_alone {
        row.push(("alone_ms", cluster.run(Pace::Clients(1), ALONE_TIME).await?.p50_ms));
    }
    series.record(shape.name().to_owned(), row);
    Ok(phase)
}

async fn measure_quorate(
    cluster: &mut LoopCluster,
    shape: Shape,
    round: &mut Round,
    options: &Options,
    series: &mut Series,
) -> Result<(), Error> {
    let listed =
        |&limit| (format!("limit_{limit}"), if limit == 0 { Source::OwnRun } else { Source::GetWork { limit } });
    for (n, (name, source)) in options.limits.iter().map(listed).chain([("take".to_owned(), Source::Take)]).enumerate()
    {
        if n == 0 {
            cluster.run(source, Pace::Clients(options.clients.into()), WARM_UP).await?;
        }
        let phase =
            cluster.run(source, Pace::Clients(options.clients.into()), Duration::from_secs(options.seconds)).await?;
        // Each client does as many steps as it starts, so no run stays open.
        if f64::from(phase.counts.ended_runs) < phase.loops {
            return Err(format!("only {} of {} runs have ended", phase.counts.ended_runs, phase.loops).into());
        }
        let mut row = vec![("runs_per_s", phase.loops_per_s), ("cpu_ms", phase.cpu_ms)];
        if matches!(source, Source::Take) {
            row.push(("takes_per_step", phase.per_step(phase.counts.lists)));
        } else {
            row.push(("lost_claims_per_step", phase.per_step(phase.counts.lost_claims)));
            row.push(("get_work_per_step", phase.per_step(phase.counts.lists)));
            row.push(("flushes_per_write", phase.flushes_per_write()));
        }
        if !options.skip_alone {
            row.push(("alone_ms", cluster.run(source, Pace::Clients(1), ALONE_TIME).await?.p50_ms));
        }
        if let Some(restate) = round.restate.get(&shape.nodes()) {
            row.push(("cpu_to_restate", phase.cpu_ms / restate.cpu_ms));
            row.push(("cpu_to_restate_with_service", phase.cpu_ms / (restate.cpu_ms + restate.service_cpu_ms)));
        }
        row.extend(round.compare(shape, &name, &phase));
        row.push(("wake_ups", phase.wake_ups));
        row.extend(&phase.work);
        series.record(format!("{}_{name}", shape.name()), row);
    }
    Ok(())
}
