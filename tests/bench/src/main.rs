//! Measures writes, reads, memory and restarts of real servers through MCP.

mod access;
mod agent_loop;
mod cluster;
mod counters;
mod crowd;
mod disk;
mod fleet;
mod get_work;
mod idle;
mod import;
mod isolation;
mod listeners;
mod load;
mod loop_cluster;
mod pages;
mod peers;
mod phase;
mod process_figures;
mod refusals;
mod restart;
mod restate;
mod scale;
mod schedules;
mod series;
mod settling;
mod single_node;
mod steady;
mod train;
mod uploads;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};
#[cfg(test)]
use quorate_features as _;
use quorate_load::Error;
use serde_json::{Map, Value, json};

/// Measures writes, reads and memory of one node, then writes of a cluster and of etcd on the same machine.
///
/// Starts the servers itself. The last line of the output is JSON with all figures. A measurement with a limit fails if it misses it.
#[derive(Parser)]
struct Options {
    /// The quorate binary
    #[arg(long, value_name = "PATH")]
    binary: PathBuf,
    /// Duration of each write measurement, in seconds
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// Numbers of open runs with which to measure reads
    #[arg(long, value_delimiter = ',', default_value = "1000,100000")]
    open: Vec<usize>,
    /// Numbers of ended runs with which to measure memory
    #[arg(long, value_delimiter = ',', default_value = "10000,20000,40000")]
    ended: Vec<usize>,
    /// Numbers of claim renewals in one run with which to measure reads of that run
    #[arg(long, value_delimiter = ',', default_value = "100,10000")]
    history: Vec<usize>,
    /// Nodes of the cluster that is compared with etcd; 0 skips the comparison
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Number of measurements of the cluster and etcd, in turn; the JSON line has the median of each figure
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// Skip the measurements of one node
    #[arg(long)]
    cluster_only: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Measure only how long a node with many runs takes to restart, after SIGKILL and after SIGTERM
    Restart {
        /// Number of open runs
        #[arg(long, default_value_t = 100_000)]
        open: usize,
        /// Number of ended runs
        #[arg(long, default_value_t = 1_000_000)]
        ended: usize,
    },
    /// Measure only clients that wait for work: memory, processor time, and how soon they learn about new work
    Listeners {
        #[arg(long, default_value_t = 5000)]
        listeners: usize,
        /// How long to start runs, in seconds
        #[arg(long, default_value_t = 20)]
        seconds: u64,
    },
    /// Measure only many agents: most wait for work, some work, and then 3,000 more call at once
    Crowd {
        #[arg(long, default_value_t = 5000)]
        idle: usize,
        #[arg(long, default_value_t = 200)]
        working: usize,
        /// How long the agents work, in seconds
        #[arg(long, default_value_t = 60)]
        seconds: u64,
    },
    /// Measure only agents that compete for the items of their list; fails if they get in each other's way
    Fleet(fleet::Options),
    /// Measure only the loop of agents, and compare it with Restate; fails if a target is missed
    Peers(peers::Options),
    /// Measure only the CPU time that asking for work adds to the loop of agents; fails if it is over 15 %
    GetWork(get_work::Options),
    /// Measure only the CPU time of three idle nodes
    Idle(idle::Options),
    /// Measure only whether refused writes get slower; fails if the last cost more than 1.5 times the first
    Refusals {
        /// Number of refused writes
        #[arg(long, default_value_t = 100_000, value_parser = clap::value_parser!(u32).range(2000..))]
        count: u32,
    },
    /// Measure only the CPU time of a write on the busiest node, in clusters of several sizes
    Scale(scale::Options),
    /// Measure only idle schedules, and many that are due at once; fails if a target is missed
    Schedules(schedules::Options),
    /// Measure only the lists of a person who may read ten runs; fails if they take over 1.5 times as long as an operator's
    Access {
        /// Number of restricted runs
        #[arg(long, default_value_t = 100_000)]
        runs: usize,
    },
    /// Measure only how fast the pages for people open
    Pages {
        /// Number of open runs
        #[arg(long, default_value_t = 100_000)]
        open: usize,
    },
    /// Measure only the page with the figures of a process, and what they add to a write; fails if a target is missed
    Figures(process_figures::Options),
    /// Measure only how much one client at its worst slows others
    Isolation {
        /// How often to measure the calls of the others, with and without the client
        #[arg(long, default_value_t = 9)]
        rounds: usize,
        /// Only these measurements, separated by commas
        #[arg(long, value_delimiter = ',', value_parser = isolation::names())]
        only: Vec<String>,
    },
    /// Measure nothing, but give an instrumented build a typical load
    Train,
    /// Measure only uploads, and the catch-up of a node that has missed them
    Uploads {
        /// Size of all files, in MiB
        #[arg(long, default_value_t = 1024, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
        mib: u32,
    },
}

/// Numbers of concurrent clients with which writes are measured.
const CLIENTS: [usize; 2] = [1, 64];

type Figures = Map<String, Value>;

#[tokio::main]
async fn main() -> Result<ExitCode, Error> {
    let options = Options::parse();
    let data = std::env::temp_dir().join(format!("quorate-bench-{}", std::process::id()));
    std::fs::create_dir_all(&data)?;
    // After an error, the folder stays: the message can name a log in it.
    let figures = Value::Object(measure(&options, &data).await?);
    std::fs::remove_dir_all(&data)?;
    println!("{figures}");
    let missed = missed_limits(&figures);
    if missed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!("missed: {}", missed.join(", "));
    Ok(ExitCode::FAILURE)
}

/// Each benchmark with a limit has one figure that is true or false, so none can be forgotten here.
fn missed_limits(figures: &Value) -> Vec<&str> {
    let all = figures.as_object().into_iter().flatten();
    all.filter(|(_, value)| **value == false).map(|(name, _)| name.as_str()).collect()
}

async fn measure(options: &Options, data: &Path) -> Result<Figures, Error> {
    let mut figures = Figures::new();
    match &options.command {
        Some(Command::Restart { open, ended }) => {
            restart::measure(&options.binary, data, *open, *ended, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Refusals { count }) => {
            refusals::measure(&options.binary, data, *count, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Fleet(fleet)) => {
            fleet::measure(&options.binary, data, fleet, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Peers(own)) => {
            peers::measure(&options.binary, data, own, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::GetWork(own)) => {
            get_work::measure(&options.binary, data, own, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Idle(own)) => {
            idle::measure(&options.binary, data, own, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Scale(scale)) => {
            scale::measure(&options.binary, data, scale, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Schedules(own)) => {
            schedules::measure(&options.binary, data, own, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Access { runs }) => {
            access::measure(&options.binary, data, *runs, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Pages { open }) => {
            pages::measure(&options.binary, data, *open, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Figures(own)) => {
            process_figures::measure(&options.binary, data, own, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Isolation { rounds, only }) => {
            isolation::measure(&options.binary, data, *rounds, only, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Listeners { listeners, seconds }) => {
            listeners::measure(&options.binary, data, (*listeners, *seconds), &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Crowd { idle, working, seconds }) => {
            crowd::measure(&options.binary, data, (*idle, *working, *seconds), &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Uploads { mib }) => {
            uploads::measure(&options.binary, data, *mib, &mut figures).await?;
            return Ok(figures);
        }
        Some(Command::Train) => {
            train::run(&options.binary, data).await?;
            return Ok(figures);
        }
        None => {}
    }
    let syncs_per_s = disk::syncs_per_second(data)?;
    println!("disk: {syncs_per_s:.0} fdatasync/s, each after a write of 4 KiB");
    figures.insert("fdatasync_per_s".to_owned(), json!(syncs_per_s.round()));
    if !options.cluster_only {
        single_node::measure(options, data, syncs_per_s, &mut figures).await?;
    }
    if options.nodes > 0 {
        cluster::measure(options, data, &mut figures).await?;
    }
    Ok(figures)
}

#[test]
fn any_limit_that_is_missed_fails() {
    let figures = json!({ "isolation_kept": false, "pages_target_met": true, "peers_target_met": null, "slowdown": 0 });
    assert_eq!(missed_limits(&figures), ["isolation_kept"]);
}
