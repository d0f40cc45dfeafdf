//! Injects faults into loaded servers and checks every acknowledged write.

mod failover;
mod injection;
mod links;
mod regions;
mod replacement;
mod transfers;
mod upgrade;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Parser;
use quorate_load::Error;
use quorate_load::faults::Fault;
use quorate_load::report::Report;
use quorate_load::test_folder::run_in_folder;

/// Starts real servers, puts them under load, injects faults, and checks that every acknowledged write survived.
///
/// The last line of the output is JSON. The exit status is 0 only without violations.
#[derive(Parser)]
struct Options {
    /// The quorate binary
    #[arg(long, value_name = "PATH")]
    binary: PathBuf,
    /// Duration of the load in each test, in seconds
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Number of concurrent agents
    #[arg(long, default_value_t = 64)]
    agents: usize,
    /// Number of times to kill the server in a test with one node; clusters get random faults until the time is up
    #[arg(long, default_value_t = 10)]
    kills: u32,
    /// Number of nodes; several numbers, separated by commas, run one test each
    #[arg(long, value_delimiter = ',', default_value = "1")]
    nodes: Vec<usize>,
    /// Pause of an agent after each step, in milliseconds
    #[arg(long, default_value_t = 0)]
    pause_ms: u64,
    /// Inject only these faults into clusters, separated by commas
    #[arg(long, value_delimiter = ',', value_parser = Fault::ALL.map(Fault::name))]
    only: Vec<String>,
    /// Instead kill the busiest leader this many times, measure how long writes stop, and compare with etcd
    #[arg(long, value_name = "KILLS", conflicts_with_all = ["only", "seconds", "kills"])]
    failover: Option<usize>,
    /// Instead replace this binary, one node after another, by that of the next release, go back and forward again, and check that
    /// no call fails and no replica differs
    #[arg(long, value_name = "NEXT_BINARY", conflicts_with_all = ["only", "seconds", "kills", "failover"])]
    upgrade: Option<PathBuf>,
    /// The feature level that the cluster must reach after the upgrade [default: the level before it]
    #[arg(long, value_name = "LEVEL", requires = "upgrade")]
    upgrade_level: Option<u64>,
    /// Instead upload this much, and replace all three machines twice by the guide: one after another, and all at once
    #[arg(long, value_name = "MIB", conflicts_with_all = ["only", "seconds", "kills", "failover", "upgrade"])]
    replace_machines: Option<u32>,
    /// Instead break each link of three nodes in each way for this long, measure how long writes stop, and compare with etcd
    #[arg(long, value_name = "SECONDS", conflicts_with_all = ["only", "seconds", "kills", "failover", "upgrade"])]
    links: Option<u64>,
    /// Instead run three nodes with the delay and loss between regions for --seconds, and then lose each region
    #[arg(long, conflicts_with_all = ["only", "kills", "failover", "upgrade", "links"])]
    regions: bool,
    /// Keep the servers' data and logs
    #[arg(long)]
    keep: bool,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let options = Options::parse();
    run_in_folder("quorate-faults", options.keep, async |data| run(&options, data).await).await
}

/// Returns the number of violations.
async fn run(options: &Options, data: &Path) -> Result<usize, Error> {
    if let Some(kills) = options.failover {
        return failover::run(options, kills, data).await;
    }
    if let Some(next) = &options.upgrade {
        return upgrade::run(options, next, data).await;
    }
    if let Some(mib) = options.replace_machines {
        return replacement::run(options, mib, data).await;
    }
    if let Some(seconds) = options.links {
        return links::run(options, Duration::from_secs(seconds), data).await;
    }
    if options.regions {
        return regions::run(options, data).await;
    }
    let mut report = Report::default();
    for nodes in &options.nodes {
        report.add(injection::run(options, *nodes, &data.join(format!("{nodes}-nodes"))).await?);
    }
    report.print_violations();
    println!("{}", report.to_json());
    Ok(report.violations.len())
}
