//! Measures the page with the figures of a process, and what counting the runs costs.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use quorate_load::Error;
use quorate_load::calls::{complete_runs, start_runs};
use quorate_load::cli::QuorateCli;
use quorate_load::client::{Client, http};
use quorate_load::dev_server;
use quorate_load::server_process::ServerProcess;
use quorate_load::stats::{median, percentile_ms};
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use serde_json::{Value, json};

use super::pages::Browser;
use super::{CLIENTS, Figures};

const TARGET_MET: &str = "figures_target_met";
const PAGE_P95_MS_MAX: f64 = 200.0;
const CPU_RATIO_MAX: f64 = 1.03;
/// A start, two claims and two submissions.
const WRITES_PER_RUN: f64 = 5.0;
/// Longer than a leader waits between two batches.
const SETTLE: Duration = Duration::from_secs(7);
const COUNTING_LIMIT: Duration = Duration::from_mins(5);

#[derive(Args)]
pub(super) struct Options {
    /// Number of runs for the page; a tenth stays open. 0 skips the page
    #[arg(long, default_value_t = 100_000)]
    runs: usize,
    #[arg(long, default_value_t = 3)]
    nodes: u16,
    #[arg(long, default_value_t = 4)]
    shards: u16,
    /// How often to measure the CPU time with and without counting, side by side. 0 skips it
    #[arg(long, default_value_t = 7)]
    rounds: usize,
    /// Number of runs in each of these measurements
    #[arg(long, default_value_t = 5000, value_parser = clap::value_parser!(u32).range(1..))]
    round_runs: u32,
    /// Compare with this binary, which has no figures, instead of turning counting off
    #[arg(long, value_name = "PATH")]
    baseline: Option<PathBuf>,
}

struct Site {
    server: ServerProcess,
    agents: Vec<Client>,
    web: Vec<String>,
    admin: String,
    cli: QuorateCli,
}

impl Site {
    fn start(binary: &Path, data: &Path, options: &Options, more: &[&str]) -> Result<Self, Error> {
        let (nodes, shards) = (options.nodes.to_string(), options.shards.to_string());
        let arguments = [&["--nodes", nodes.as_str(), "--shards", shards.as_str()][..], more].concat();
        let mut server = dev_server::process(binary, data, &arguments);
        let site = dev_server::start(&mut server, data)?;
        let urls = |name: &str| -> Vec<String> {
            let urls = site[name].as_array().into_iter().flatten().filter_map(Value::as_str);
            urls.map(|url| url.trim_end_matches('/').to_owned()).collect()
        };
        let admin = urls("admin").pop().ok_or("the server has no administration URL")?;
        let cli = QuorateCli { binary: binary.to_owned(), data: data.to_owned() };
        cli.publish(&admin, &AGENTS_ONLY)?;
        let agents = cli.agents(&http(CLIENTS[1])?, &urls("mcp"), CLIENTS[1])?;
        Ok(Self { server, agents, web: urls("web"), admin, cli })
    }

    /// Waits until the figures are complete, and checks that they have all runs.
    async fn check_counted(&self, runs: usize) -> Result<(), Error> {
        let start = Instant::now();
        loop {
            match self.cli.operate(&self.admin, &["process", "figures", NAME, "--json"]) {
                Ok(text) if serde_json::from_str::<Value>(&text)?["runs"]["started"] == runs => return Ok(()),
                Ok(text) => return Err(format!("the figures do not have {runs} runs: {text}").into()),
                Err(error) if start.elapsed() > COUNTING_LIMIT => return Err(error),
                Err(_) => tokio::time::sleep(SETTLE).await,
            }
        }
    }

    /// The CPU time of all nodes for a write, with the background work that follows it.
    async fn cpu_ms_per_write(&self, runs: u32) -> Result<f64, Error> {
        let cpu_ms = || self.server.cpu_ms().ok_or("cannot read the CPU time of the server");
        let before = cpu_ms()?;
        complete_runs(&self.agents, usize::try_from(runs)?).await?;
        tokio::time::sleep(SETTLE).await;
        Ok(f64::from(u32::try_from(cpu_ms()? - before)?) / (f64::from(runs) * WRITES_PER_RUN))
    }
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let mut is_met = true;
    if options.rounds > 0 {
        is_met &= measure_writes(binary, data, options, figures).await? <= CPU_RATIO_MAX;
    }
    if options.runs > 0 {
        is_met &= measure_page(binary, data, options, figures).await? < PAGE_P95_MS_MAX;
    }
    figures.insert(TARGET_MET.to_owned(), json!(is_met));
    Ok(())
}

/// Returns the median ratio of the rounds.
async fn measure_writes(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<f64, Error> {
    let (baseline, more): (&Path, &[&str]) = match &options.baseline {
        Some(baseline) => (baseline.as_path(), &[]),
        None => (binary, &["--test-no-counting"]),
    };
    let mut sites = [
        Site::start(binary, &data.join("with"), options, &[])?,
        Site::start(baseline, &data.join("without"), options, more)?,
    ];
    let mut rounds = Vec::new();
    for _ in 0..options.rounds {
        // At the same time: from one second to the next, a shared machine differs by more than the two do.
        let [with, without] = sites.each_ref().map(|site| site.cpu_ms_per_write(options.round_runs));
        let cpu_ms: [f64; 2] = tokio::try_join!(with, without)?.into();
        println!("CPU time for a write: {:.4} ms with counting, {:.4} ms without", cpu_ms[0], cpu_ms[1]);
        rounds.push(cpu_ms);
    }
    sites[0].check_counted(options.rounds * usize::try_from(options.round_runs)?).await?;
    let ratio = median(rounds.iter().map(|round| round[0] / round[1]));
    figures.insert("figures_write_cpu_ms_with".to_owned(), json!(median(rounds.iter().map(|round| round[0]))));
    figures.insert("figures_write_cpu_ms_without".to_owned(), json!(median(rounds.iter().map(|round| round[1]))));
    figures.insert("figures_write_cpu_ratio".to_owned(), json!(ratio));
    for site in &mut sites {
        site.server.terminate().await?;
    }
    Ok(ratio)
}

/// Returns the 95th percentile of the page with the figures.
async fn measure_page(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<f64, Error> {
    let mut site = Site::start(binary, &data.join("page"), options, &[])?;
    let (start, open) = (Instant::now(), options.runs / 10);
    start_runs(&site.agents, open).await?;
    complete_runs(&site.agents, options.runs - open).await?;
    println!("{} runs in {:.0} s", options.runs, start.elapsed().as_secs_f64());
    site.check_counted(options.runs).await?;
    let browser = Browser::sign_in(&site.web).await?;
    let mut p95_ms = Vec::new();
    for (name, rest) in [("page", ""), ("runs", "/runs?figure=outcome:done"), ("open_runs", "/runs?figure=now:first")] {
        let mut latencies = browser.open(&site.web, &format!("/processes/{NAME}/figures{rest}")).await?;
        let (median_ms, slow_ms) = (percentile_ms(&mut latencies, 0.5), percentile_ms(&mut latencies, 0.95));
        println!("{name}: median {median_ms:.1} ms, p95 {slow_ms:.1} ms");
        figures.insert(format!("figures_{name}_p95_ms"), json!(slow_ms));
        p95_ms.push(slow_ms);
    }
    figures.insert("figures_runs".to_owned(), json!(options.runs));
    site.server.terminate().await?;
    Ok(p95_ms[0])
}
