use std::path::Path;

use quorate_load::Error;
use quorate_load::calls::{complete_runs, read_latency, renew_claim, start_runs, write_until};
use quorate_load::client::{Client, http};
use quorate_load::cluster::Cluster;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::load::LoadFigures;
use super::{CLIENTS, Figures, Options};

pub(super) async fn measure(
    options: &Options,
    data: &Path,
    syncs_per_s: f64,
    figures: &mut Figures,
) -> Result<(), Error> {
    let data = data.join("single-node");
    let mut node = QuorateCluster::start_with(&options.binary, &data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let clients = node.cli.agents(&http(CLIENTS[1])?, &node.mcp_urls(), CLIENTS[1])?;
    for count in CLIENTS {
        let start_clients = |deadline| write_until(deadline, &clients[..count]);
        let writes = LoadFigures::measure(&mut node, options.seconds, start_clients).await?;
        writes.print("node", "write", count);
        writes.insert_into(figures, "node", "write", count);
        figures.insert(format!("node_writes_per_fdatasync_{count}"), json!(writes.per_s / syncs_per_s));
    }
    measure_history(options, &clients[0], figures).await?;
    measure_ended(options, &clients, &mut node, figures).await?;
    measure_open(options, &clients, &mut node, figures).await
}

/// The latency of reads and writes must not grow with a run's history.
async fn measure_history(options: &Options, client: &Client, figures: &mut Figures) -> Result<(), Error> {
    let mut medians = Vec::new();
    for count in &options.history {
        let (run, renew_p50) = renew_claim(client, *count).await?;
        let (get_run_p50, _) = read_latency(client, "get_run", &json!({"runId": run})).await?;
        println!("a run with {count} renewals: renew p50 {renew_p50:.2} ms, get_run p50 {get_run_p50:.2} ms");
        figures.insert(format!("renew_p50_ms_{count}"), json!(renew_p50));
        figures.insert(format!("get_run_p50_ms_history_{count}"), json!(get_run_p50));
        medians.push(get_run_p50);
    }
    insert_growth("get_run_growth_history", &medians, figures);
    Ok(())
}

async fn measure_ended(
    options: &Options,
    clients: &[Client],
    node: &mut QuorateCluster,
    figures: &mut Figures,
) -> Result<(), Error> {
    let (mut sizes, mut completed) = (Vec::new(), 0);
    for count in &options.ended {
        complete_runs(clients, count.saturating_sub(completed)).await?;
        completed = *count;
        let memory = node.process(0).memory_mib().unwrap_or(0);
        println!("{count} ended runs: memory {memory} MiB");
        figures.insert(format!("memory_mib_ended_{count}"), json!(memory));
        sizes.push(f64::from(memory));
    }
    insert_growth("memory_growth_ended", &sizes, figures);
    Ok(())
}

async fn measure_open(
    options: &Options,
    clients: &[Client],
    node: &mut QuorateCluster,
    figures: &mut Figures,
) -> Result<(), Error> {
    let mut medians = Vec::new();
    for count in &options.open {
        let run = start_runs(clients, *count).await?;
        let memory = node.process(0).memory_mib().unwrap_or(0);
        println!("{count} open runs: memory {memory} MiB");
        figures.insert(format!("memory_mib_{count}"), json!(memory));
        for (tool, arguments) in [("get_work", json!({"process": NAME})), ("get_run", json!({"runId": run}))] {
            let (p50, p99) = read_latency(&clients[0], tool, &arguments).await?;
            println!("{count} open runs: {tool} p50 {p50:.2} ms, p99 {p99:.2} ms");
            figures.insert(format!("{tool}_p50_ms_{count}"), json!(p50));
            figures.insert(format!("{tool}_p99_ms_{count}"), json!(p99));
            if tool == "get_work" {
                medians.push(p50);
            }
        }
    }
    insert_growth("get_work_growth", &medians, figures);
    Ok(())
}

/// The ratio of the last value to the first.
fn insert_growth(name: &str, values: &[f64], figures: &mut Figures) {
    if let [first, .., last] = values {
        println!("{name}: {:.2}", last / first);
        figures.insert(name.to_owned(), json!(last / first));
    }
}
