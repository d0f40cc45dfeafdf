//! Measures what idle schedules cost, and how soon many that are due at once have started.

use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use clap::Args;
use quorate_load::Error;
use quorate_load::client::{Client, http};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use super::Figures;

const TARGET_MET: &str = "schedules_target_met";
const EXTRA_PERCENT_MAX: f64 = 1.0;
const START_LIMIT: Duration = Duration::from_secs(10);
const PER_PROCESS: usize = 100;
/// Time to bind the schedules before they are due, or for a node to become idle.
const LEAD: Duration = Duration::from_secs(10);
const STARTED: &str = "quorate_scheduled_times_total{outcome=\"started\"}";
const ACTIVE: &str = "quorate_schedules{state=\"active\"}";

#[derive(Args)]
pub(super) struct Options {
    /// Number of schedules that are not due
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u16).range(1..))]
    idle: u16,
    /// Number of further schedules that are due at once
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(1..))]
    due: u16,
    /// How long to compare the idle node with one that has no schedules, in seconds
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    seconds: u32,
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let plain = QuorateCluster::start_with(binary, &data.join("plain"), 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let node = QuorateCluster::start_with(binary, &data.join("scheduled"), 1, Testbed::shared(), &AGENTS_ONLY).await?;
    apply(&node, "idle", options.idle, SystemTime::now() + Duration::from_hours(12))?;
    wait_for(&node, ACTIVE, options.idle).await?;
    sleep(LEAD).await;
    let (without, with) = tokio::try_join!(cpu_percent(&plain, options.seconds), cpu_percent(&node, options.seconds))?;
    println!("idle: {with:.2} % of a core with {} schedules, {without:.2} % with none", options.idle);
    drop(plain);

    let due_at = UNIX_EPOCH + Duration::from_secs(UNIX_EPOCH.elapsed()?.as_secs()) + LEAD;
    apply(&node, "due", options.due, due_at)?;
    sleep(due_at.duration_since(SystemTime::now()).map_err(|_| "binding took too long; lower --due")?).await;
    wait_for(&node, STARTED, options.due).await?;
    let took = due_at.elapsed()?;
    let runs = count_runs(&node.cli.agents(&http(1)?, &node.mcp_urls(), 1)?[0]).await?;
    println!("{} schedules that are due at once: {runs} runs after {:.2} s", options.due, took.as_secs_f64());

    let is_met = with - without <= EXTRA_PERCENT_MAX && took <= START_LIMIT && runs == usize::from(options.due);
    figures.insert("schedules_idle_cpu_percent".to_owned(), json!(with));
    figures.insert("schedules_none_cpu_percent".to_owned(), json!(without));
    figures.insert("schedules_due_runs".to_owned(), json!(runs));
    figures.insert("schedules_due_s".to_owned(), json!(took.as_secs_f64()));
    figures.insert(TARGET_MET.to_owned(), json!(is_met));
    Ok(())
}

/// Publishes processes with `count` daily schedules in all, whose next time is `at`.
fn apply(node: &QuorateCluster, prefix: &str, count: u16, at: SystemTime) -> Result<(), Error> {
    let second = at.duration_since(UNIX_EPOCH)?.as_secs();
    let cron = format!("{} {} {} * * *", second % 60, second / 60 % 60, second / 3600 % 24);
    for first in (0..count).step_by(PER_PROCESS) {
        let name = format!("{prefix}-{first}");
        let steps = json!([{ "id": "work", "agent": "Work.", "next": "end" }, { "id": "end", "finish": "done" }]);
        let front = json!({ "name": name, "description": "Starts daily.", "steps": steps });
        let schedule = |number| (format!("s{number}"), json!({ "cron": cron, "zone": "UTC" }));
        let schedules: Map<String, Value> = (first..count).take(PER_PROCESS).map(schedule).collect();
        let folder = node.cli.data.join(name);
        std::fs::create_dir_all(&folder)?;
        std::fs::write(folder.join("PROCESS.md"), format!("---\n{front}\n---\nBody.\n"))?;
        std::fs::write(folder.join("bindings.yaml"), json!({ "schedules": schedules }).to_string())?;
        node.cli.operate(&node.nodes[0].admin_url, &["process", "apply", &folder.to_string_lossy()])?;
    }
    Ok(())
}

async fn cpu_percent(node: &QuorateCluster, seconds: u32) -> Result<f64, Error> {
    let used_ms = || node.nodes[0].process.cpu_ms().ok_or("cannot read the CPU time of the server");
    let before = used_ms()?;
    sleep(Duration::from_secs(seconds.into())).await;
    Ok(f64::from(u32::try_from(used_ms()? - before)?) / 10.0 / f64::from(seconds))
}

async fn wait_for(node: &QuorateCluster, series: &str, value: u16) -> Result<(), Error> {
    let client = http(1)?;
    let url = format!("{}/metrics", node.nodes[0].admin_url);
    let wanted = format!("{series} {value}");
    let start = Instant::now();
    while !client.get(&url).send().await?.text().await?.lines().any(|line| line == wanted) {
        if start.elapsed() > 10 * START_LIMIT {
            return Err(format!("{url} never had {wanted}").into());
        }
        sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn count_runs(client: &Client) -> Result<usize, Error> {
    let mut arguments = json!({ "limit": 100 });
    let mut runs = 0;
    loop {
        let mut page = client.call("list_runs", &arguments).await.data()?;
        runs += page["items"].as_array().map_or(0, Vec::len);
        if page["nextCursor"].is_null() {
            return Ok(runs);
        }
        arguments["cursor"] = page["nextCursor"].take();
    }
}
