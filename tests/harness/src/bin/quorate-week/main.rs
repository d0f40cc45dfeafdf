//! Operates a cluster through a busy week, while clients work all the time, and checks every acknowledged write.
//!
//! Operators do nothing here that the guide (docs/operators/) does not name.

mod maintenance;
mod members;
mod outages;
mod result;
mod week;

use std::path::{Path, PathBuf};

use clap::Parser;
use quorate_load::Error;
use quorate_load::test_folder::run_in_folder;
use week::Week;

/// Operates a loaded cluster through the changes and failures of a week, and checks that every acknowledged write
/// survived.
///
/// The last line of the output is JSON. The exit status is 0 only without violations.
#[derive(Parser)]
struct Options {
    /// The quorate binary
    #[arg(long, value_name = "PATH")]
    binary: PathBuf,
    /// The quorate binary of the next release, to which the nodes are upgraded
    #[arg(long, value_name = "PATH")]
    next: Option<PathBuf>,
    /// Duration of the load, in seconds. The steps are spread over it
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// Begin each step as soon as the previous one has ended
    #[arg(long, conflicts_with = "seconds")]
    short: bool,
    /// Number of concurrent agents
    #[arg(long, default_value_t = 8)]
    agents: usize,
    /// Pause of an agent after each step, in milliseconds
    #[arg(long, default_value_t = 100)]
    pause_ms: u64,
    /// Keep the servers' data and logs
    #[arg(long)]
    keep: bool,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let options = Options::parse();
    run_in_folder("quorate-week", options.keep, async |data| run(&options, data).await).await
}

/// Returns the number of violations.
async fn run(options: &Options, data: &Path) -> Result<usize, Error> {
    let mut week = Week::start(options, data).await?;
    let outcome = steps(&mut week).await;
    week.end(outcome).await
}

/// The order matters: while other steps stop nodes, `dead_node_remove_after_s` has its default of a day. `move_zones`
/// shortens it for the steps that follow.
async fn steps(week: &mut Week) -> Result<(), Error> {
    week.step("join_and_fail_to_join", members::join_and_fail_to_join).await?;
    week.step("recover", outages::recover).await?;
    week.step("grow", members::grow).await?;
    week.step("lose_a_majority", outages::lose_a_majority).await?;
    if week.cluster.testbed.disks.is_ok() {
        week.step("fill_a_disk", outages::fill_a_disk).await?;
    }
    week.step("upgrade", maintenance::upgrade).await?;
    week.step("move_zones", maintenance::move_zones).await?;
    week.step("shrink", members::shrink).await?;
    week.step("replace", members::replace).await?;
    week.step("cut_power", outages::cut_power).await
}
