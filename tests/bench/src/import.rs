//! Measures how much of its rate one identity keeps while a colleague calls now and then.

use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::future::try_join_all;
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::calls::call;
use quorate_load::client::{Client, http};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::stats::median;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::Figures;

const ROUND: Duration = Duration::from_secs(3);
const LIGHT_INTERVAL: Duration = Duration::from_millis(500);
const SHARE_MIN: f64 = 0.8;
const CONNECTIONS: usize = 32;

/// Returns whether starts and uploads keep their share. Fails if a call is refused, also with 429.
pub(super) async fn measure(binary: &Path, data: &Path, rounds: usize, figures: &mut Figures) -> Result<bool, Error> {
    let node = QuorateCluster::start_with(binary, &data.join("import"), 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let agents = node.cli.agents(&http(CONNECTIONS)?, &node.mcp_urls(), 2)?;
    let (importer, colleague) = (&agents[0], &agents[1]);
    let start = json!({"process": NAME, "inputs": {"tag": "import"}});
    let file = json!({"fileName": "f", "contentType": "text/plain", "contentBase64": "A".repeat(1 << 20)});
    let mut is_kept = true;
    for (tool, arguments, connections) in [("start_run", start, CONNECTIONS), ("upload", file, 4)] {
        let import = || rate(importer, tool, &arguments, connections);
        let (mut alone, mut beside) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            alone.push(import().await?);
            beside.push(tokio::try_join!(import(), call_lightly(colleague))?.0);
        }
        let share = median(beside.iter().zip(&alone).map(|(beside, alone)| beside / alone));
        let (alone, beside) = (median(alone), median(beside));
        println!("import by {tool}: {alone:.0} calls/s alone, {beside:.0} beside a light caller, share {share:.2}");
        figures.insert(format!("import_{tool}_alone_per_s"), json!(alone.round()));
        figures.insert(format!("import_{tool}_beside_per_s"), json!(beside.round()));
        figures.insert(format!("import_{tool}_share"), json!(share));
        is_kept &= share >= SHARE_MIN;
    }
    Ok(is_kept)
}

/// Calls per second in one round.
async fn rate(client: &Client, tool: &str, arguments: &Value, connections: usize) -> Result<f64, Error> {
    let start = Instant::now();
    let calls = try_join_all((0..connections).map(|_| call_until(start + ROUND, client, tool, arguments))).await?;
    Ok(f64::from(u32::try_from(calls.into_iter().sum::<usize>())?) / start.elapsed().as_secs_f64())
}

/// Returns the number of calls.
async fn call_until(deadline: Instant, client: &Client, tool: &str, arguments: &Value) -> Result<usize, Error> {
    let mut latencies = Vec::new();
    while Instant::now() < deadline {
        let mut arguments = arguments.clone();
        arguments["requestId"] = json!(request_id());
        call(client, tool, arguments, &mut latencies).await?;
    }
    Ok(latencies.len())
}

async fn call_lightly(client: &Client) -> Result<(), Error> {
    let (deadline, mut ticks) = (Instant::now() + ROUND, tokio::time::interval(LIGHT_INTERVAL));
    while Instant::now() < deadline {
        ticks.tick().await;
        call(client, "get_work", json!({}), &mut Vec::new()).await?;
    }
    Ok(())
}
