//! Measures whether a refused write makes later ones slower.

use std::path::Path;
use std::time::Instant;

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, Outcome, http};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::{CLIENTS, Figures};

const TARGET_MET: &str = "refusals_target_met";
const RATIO_MAX: f64 = 1.5;
/// Refusals that are measured together. A shard deletes no fence during the first window.
const WINDOW: u32 = 1000;

/// The cost of one refusal in a window.
#[derive(Clone, Copy)]
struct Cost {
    median_ms: f64,
    /// The server's mean.
    cpu_ms: f64,
}

/// Claims a step that does not exist, one call at a time, each with a new request id. Unlike a lost claim, this needs a log entry.
pub(super) async fn measure(binary: &Path, data: &Path, count: u32, figures: &mut Figures) -> Result<(), Error> {
    let node = QuorateCluster::start_with(binary, data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
    // They take turns, since the server limits the calls of each.
    let agents = node.cli.agents(&http(1)?, &node.mcp_urls(), CLIENTS[1])?;
    let start = json!({ "process": NAME, "inputs": { "tag": "refusals" }, "requestId": request_id() });
    let view = agents[0].call("start_run", &start).await.data()?;
    let first = window(&node, &agents, &view).await?;
    let (mut last, windows) = (first, count / WINDOW);
    for number in 2..=windows {
        last = window(&node, &agents, &view).await?;
        println!("{} refusals: median {:.3} ms, CPU time {:.3} ms", number * WINDOW, last.median_ms, last.cpu_ms);
    }
    let mut is_met = true;
    for (name, first, last) in [("median", first.median_ms, last.median_ms), ("cpu", first.cpu_ms, last.cpu_ms)] {
        figures.insert(format!("refusal_first_{name}_ms"), json!(first));
        figures.insert(format!("refusal_last_{name}_ms"), json!(last));
        figures.insert(format!("refusal_{name}_ratio"), json!(last / first));
        is_met &= last <= first * RATIO_MAX;
    }
    figures.insert("refusals".to_owned(), json!(windows * WINDOW));
    figures.insert(TARGET_MET.to_owned(), json!(is_met));
    Ok(())
}

async fn window(node: &QuorateCluster, agents: &[Client], view: &Value) -> Result<Cost, Error> {
    let cpu_ms = || node.nodes[0].process.cpu_ms().ok_or("cannot read the CPU time of the server");
    let (before, mut latencies) = (cpu_ms()?, Vec::new());
    for (_, agent) in (0..WINDOW).zip(agents.iter().cycle()) {
        let claim = json!({ "runId": view["run"]["id"], "stepId": "none", "requestId": request_id() });
        let start = Instant::now();
        let outcome = agent.call("claim", &claim).await;
        latencies.push(start.elapsed());
        if !matches!(&outcome, Outcome::Refused(code, _) if code == "not_found") {
            return Err(format!("the shard did not refuse a claim: {:?}", outcome.data()).into());
        }
    }
    let cpu_ms = f64::from(u32::try_from(cpu_ms()? - before)?) / f64::from(WINDOW);
    Ok(Cost { median_ms: percentile_ms(&mut latencies, 0.5), cpu_ms })
}
