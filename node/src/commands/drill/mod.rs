//! `quorate cluster drill`.
//!
//! The drill is an ordinary client. It starts one test run on each shard (`runs`), and sends numbered events to them through all nodes
//! (`writers`), while it moves leaders and watches the cluster (`observer`). It notes each answer (`ledger`). Then it compares its notes
//! with the records of the runs (`check`): an acknowledged event that is not there is lost, and one that is there twice is doubled.
//! With `--local`, it first starts a cluster of its own (`local`).

mod check;
mod ledger;
mod local;
mod observer;
mod page;
mod report;
mod runs;
mod target;
#[cfg(test)]
mod tests;
mod writers;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use clap::{Args, value_parser};
use quorate_env::clock::system_time;
use quorate_model::admin::ClusterStatus;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::server::signal::StopSignal;
use ledger::Recorder;
pub(super) use local::DrillChild;
use local::{LocalCluster, Nodes};
use quorate_cli::client::connection::Connection;
use report::{Report, Setup, Verdict};
use runs::TestRuns;
use target::Target;

/// The ledger and the records of the runs are held in memory.
const WRITES_MAX: u32 = 100_000;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The exit status if nothing is known to be lost, but something was not checked or not undone.
const INCOMPLETE: i32 = 3;

/// Test failover: write through all nodes while leaders move or you break something, then check every answered write
///
/// Drains and resumes one node after another, unless you set --watch. Uses test runs, which notify nobody, and erases them at the end,
/// also after Ctrl-C. Exits with status 1 if a write was lost or doubled, or a shard stood still for long. Exits with 3 if it
/// could not check or undo everything.
///
/// With --local, you need no cluster and no login: you get a link to the page of a temporary cluster, and a report within a minute.
///
///   quorate cluster drill --local
///   quorate cluster drill
///   quorate cluster drill --watch --seconds 120 --html drill.html
///   quorate cluster drill --node https://10.0.0.1:8443 --node https://10.0.0.2:8443 --node https://10.0.0.3:8443
#[derive(Args)]
#[command(verbatim_doc_comment)]
#[expect(clippy::doc_markdown, reason = "the help shows this text as it is")]
pub(super) struct Drill {
    /// Start three temporary nodes on this machine. Kill and restart one, freeze and thaw one, and cut a link
    #[arg(long, conflicts_with = "nodes")]
    local: bool,
    /// Move no leaders. Kill, drain or isolate a node yourself while the drill writes. With --local, type commands such as: kill 2
    #[arg(long)]
    watch: bool,
    /// How long to write. Ctrl-C ends this time early
    #[arg(long, value_name = "SECONDS", default_value_t = 30, value_parser = value_parser!(u32).range(1..=1800))]
    seconds: u32,
    /// Writes per second, for all shards together
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = value_parser!(u32).range(1..=1000))]
    rate: u32,
    /// URL of a node's listener for clients; repeat it for each node (default: the public URL, or all nodes of `quorate dev`)
    #[arg(long = "node", value_name = "URL", value_delimiter = ',')]
    nodes: Vec<String>,
    /// Also exit with status 1 if a shard acknowledges no write for longer than this. Clients get errors after 10 s
    #[arg(long, value_name = "MS", default_value_t = 10_000)]
    max_gap: u64,
    /// How long to wait for the cluster in each step after the writes
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = value_parser!(u64).range(1..=600))]
    wait: u64,
    /// Also write the report to this file, as a web page that needs no other files
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

impl Drill {
    pub(super) async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        ensure!(
            self.seconds * self.rate <= WRITES_MAX,
            "--seconds times --rate must be at most {WRITES_MAX} writes; lower one of them"
        );
        if let Some(file) = &self.html {
            check_writable(file)?;
        }
        let (mut local, endpoints) = if self.local {
            connection.ignore_server();
            let (cluster, endpoints) = LocalCluster::start().await?;
            (Some(cluster), endpoints)
        } else {
            (None, connection.endpoints().await?)
        };
        let target = Target::open(endpoints, &self.nodes).await?;
        if self.local {
            observer::wait_for_spread_leaders(&target).await;
        }
        let status = observer::status_at_start(&target, self.watch).await?;

        // From here on, there is something to undo.
        let (mut signal, stop) = (StopSignal::listen()?, CancellationToken::new());
        let interrupted_twice = async {
            signal.wait().await;
            eprintln!("Stopping. The drill checks its writes and removes its runs. To skip that, press Ctrl-C again.");
            stop.cancel();
            signal.wait().await;
        };
        let nodes = local.as_mut().map(|cluster| &mut cluster.nodes);
        let report = tokio::select! {
            report = Box::pin(self.drill(&target, &status, nodes, &stop)) => report?,
            () = interrupted_twice => {
                eprintln!("Nothing was checked.");
                if !self.local {
                    eprintln!(
                        "The test runs end within an hour, and a later drill erases them. If quorate cluster status shows a drained \
                         node, run quorate cluster resume."
                    );
                }
                drop(local);
                std::process::exit(INCOMPLETE);
            }
        };
        if let Some(cluster) = local {
            cluster.proxy.show_report(page::html(&report)?).await;
        }
        self.finish(&report, connection.json)
    }

    async fn drill(
        &self,
        target: &Target,
        status: &ClusterStatus,
        local_nodes: Option<&mut Nodes>,
        stop: &CancellationToken,
    ) -> anyhow::Result<Report> {
        let wait = Duration::from_secs(self.wait);
        let mut runs = TestRuns::new(target, wait);
        if let Err(error) = runs.start(status).await {
            for problem in runs.remove().await {
                eprintln!("{problem}");
            }
            return Err(error.context("cannot start the test runs"));
        }
        let (started_at, recorder) = (system_time(), Recorder::new());
        let duration = Duration::from_secs(self.seconds.into());
        let advice = match (self.local, self.watch) {
            (true, true) => local::COMMANDS,
            (true, false) => "The drill kills a leader, and later freezes one.\nTo do that yourself, add --watch.",
            (false, true) => "Break something now.",
            (false, false) => "Each node is drained and resumed in turn.",
        };
        eprintln!("Writing for {} s. {advice} Ctrl-C ends the drill early.", self.seconds);
        let move_leaders = async {
            match local_nodes {
                Some(nodes) if self.watch => local::follow_input(nodes, &recorder, stop).await,
                Some(nodes) => local::run_script(nodes, target, &recorder, duration, wait, stop).await,
                None if self.watch => Vec::new(),
                None => observer::move_leaders(target, &recorder, duration, wait, stop).await,
            }
        };
        let (mut problems, (), (), ()) = tokio::join!(
            move_leaders,
            writers::write(target, &recorder, &runs.runs, self.rate, wait, stop),
            observer::watch(target, &recorder, status.clone(), stop),
            self.keep_time(&recorder, duration, stop),
        );

        eprintln!("Checking the writes.");
        let records = runs.records().await;
        if !self.local {
            problems.extend(runs.remove().await);
        }
        let setup = Setup {
            started_at,
            cluster: status.cluster.clone(),
            nodes: status.nodes.len(),
            shards: status.groups.len().saturating_sub(1),
            urls: target.nodes.iter().map(|node| node.name.clone()).collect(),
            watch: self.watch,
            local: self.local,
            rate: self.rate,
            max_gap_ms: Some(self.max_gap),
        };
        Ok(Report::new(setup, &recorder.into_ledger(), &runs.runs, &records, problems))
    }

    /// Prints the progress, and cancels `stop` when the time is over.
    async fn keep_time(&self, recorder: &Recorder, duration: Duration, stop: &CancellationToken) {
        let progress = async {
            loop {
                sleep(PROGRESS_INTERVAL).await;
                recorder.print_progress();
            }
        };
        // The script of a local drill ends the writes itself. Progress lines would break into typed commands.
        let has_script = self.local && !self.watch;
        let has_input = self.local && self.watch;
        tokio::select! {
            biased;
            () = sleep(duration), if !has_script => stop.cancel(),
            () = stop.cancelled() => {}
            () = progress, if !has_input => {}
        }
        recorder.end_writing();
    }

    fn finish(&self, report: &Report, json: bool) -> anyhow::Result<()> {
        println!("{}", if json { serde_json::to_string(report)? } else { report.text() });
        let mut is_complete = report.verdict != Verdict::Incomplete;
        if let Some(file) = &self.html
            && let Err(error) = page::html(report).and_then(|html| Ok(std::fs::write(file, html)?))
        {
            eprintln!("quorate: cannot write --html {}: {error}", file.display());
            is_complete = false;
        }
        ensure!(report.verdict != Verdict::Failed, "");
        if !is_complete {
            std::process::exit(INCOMPLETE);
        }
        Ok(())
    }
}

/// An earlier report stays until the new one is ready.
fn check_writable(file: &Path) -> anyhow::Result<()> {
    let is_new = !file.exists();
    let opened = std::fs::File::options().create(true).append(true).open(file);
    opened.with_context(|| format!("cannot write --html {}", file.display()))?;
    if is_new {
        std::fs::remove_file(file)?;
    }
    Ok(())
}
