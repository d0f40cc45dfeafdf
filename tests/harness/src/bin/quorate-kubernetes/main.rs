//! Operates the Helm chart on a real Kubernetes cluster while clients work all the time, and checks every acknowledged write.
//!
//! Nobody helps the cluster here: each step does to Kubernetes what its users do, and then only waits.

mod disasters;
mod failover_drill;
mod gateway;
mod gateway_agent;
mod gitops;
mod release;
mod steps;
mod test;

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use clap::Parser;
use quorate_load::Error;
use quorate_load::test_folder::run_in_folder;
use test::Test;

/// Installs the Helm chart on the test cluster, restarts, scales and breaks its nodes under load, restores it from its backup, and
/// checks that every acknowledged write survived.
///
/// Run it in the network of the test cluster, with the endpoint and credentials of an S3-compatible server in the usual variables;
/// `tests/system/kubernetes/test` does that. The last line of the output is JSON. The exit
/// status is 0 only without violations.
#[derive(Parser)]
struct Options {
    /// The quorate binary, for the commands of operators
    #[arg(long, value_name = "PATH")]
    binary: PathBuf,
    /// The script that manages the test cluster
    #[arg(long, value_name = "PATH")]
    cluster: PathBuf,
    /// The address at which pods reach this program
    #[arg(long, value_name = "IP")]
    address: IpAddr,
    /// The Helm chart
    #[arg(long, value_name = "PATH")]
    chart: PathBuf,
    /// Image of the server, without its tag
    #[arg(long, value_name = "NAME")]
    repository: String,
    #[arg(long, value_name = "TAG")]
    tag: String,
    /// Tag of the release to which the nodes are upgraded
    #[arg(long, value_name = "TAG")]
    next_tag: String,
    /// Begin no further step after this time, in seconds
    #[arg(long, default_value_t = 900)]
    seconds: u64,
    /// Number of concurrent agents
    #[arg(long, default_value_t = 16)]
    agents: usize,
    /// Pause of an agent after each step, in milliseconds
    #[arg(long, default_value_t = 50)]
    pause_ms: u64,
    /// Do only these steps, separated by commas
    #[arg(long, value_delimiter = ',', value_parser = steps::names())]
    only: Vec<String>,
    /// Keep the release and the files of this test
    #[arg(long)]
    keep: bool,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let options = Options::parse();
    run_in_folder("quorate-kubernetes", options.keep, async |data| run(&options, data).await).await
}

/// Returns the number of violations.
async fn run(options: &Options, data: &Path) -> Result<usize, Error> {
    let mut test = Test::start(options, data).await?;
    let outcome = test.do_steps().await;
    test.end(outcome).await
}
