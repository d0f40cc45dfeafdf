use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, Outcome, http_from};
use quorate_load::listener::Listener;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::server_process::ServerProcess;
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::Figures;

const NODES: usize = 3;
/// An agent often runs as several programs with the same token.
const IDLE_PER_TOKEN: usize = 10;
/// How many idle agents connect at the same time.
const CONNECTING: usize = 50;
/// Agents do their work between the calls.
const PAUSE: Duration = Duration::from_secs(2);
const REPORT_INTERVAL: Duration = Duration::from_secs(30);
/// Agents that call without a pause, and for how long.
const RUSH: (usize, Duration) = (3000, Duration::from_secs(20));
const AFTER_RUSH: Duration = Duration::from_secs(20);
/// Memory may grow by this much between the first and the last third.
const GROWTH_MAX: f64 = 1.2;

#[derive(Default)]
struct Calls {
    latencies: Mutex<Vec<Duration>>,
    /// Answered with `retry` or HTTP 503, or without an answer, such as when the server closes an idle connection.
    repeated: AtomicU64,
    /// Refused for another reason.
    failed: AtomicU64,
    stop: AtomicBool,
}

impl Calls {
    /// Repeats the call until it has an outcome. Returns `None` if it failed, or at the end.
    async fn call(&self, client: &Client, tool: &str, arguments: Value) -> Option<Value> {
        while !self.stop.load(Ordering::Relaxed) {
            let start = Instant::now();
            match client.call(tool, &arguments).await {
                Outcome::Done(data) => {
                    self.latencies.lock().unwrap_or_else(PoisonError::into_inner).push(start.elapsed());
                    return Some(data);
                }
                Outcome::Refused(code, _) if code == "retry" => self.repeated.fetch_add(1, Ordering::Relaxed),
                Outcome::NotAccepted(_) | Outcome::Unknown(_) => self.repeated.fetch_add(1, Ordering::Relaxed),
                outcome @ Outcome::Refused(..) => {
                    if self.failed.fetch_add(1, Ordering::Relaxed) == 0 {
                        println!("{tool} failed: {outcome:?}");
                    }
                    return None;
                }
            };
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        None
    }

    async fn complete_run(&self, client: &Client, pause: Duration) -> Option<()> {
        let start = json!({ "process": NAME, "inputs": { "tag": "crowd" }, "requestId": request_id() });
        let run = self.call(client, "start_run", start).await?["run"]["id"].clone();
        for (step, output) in [("first", json!({ "number": 1 })), ("second", json!({}))] {
            let claim = json!({ "runId": run, "stepId": step, "requestId": request_id() });
            let token = self.call(client, "claim", claim).await?["token"].clone();
            tokio::time::sleep(pause).await;
            let submit = json!({ "token": token, "output": output, "summary": "done", "requestId": request_id() });
            self.call(client, "submit", submit).await?;
            tokio::time::sleep(pause).await;
        }
        Some(())
    }

    fn take_p99_ms(&self) -> (usize, f64) {
        let mut latencies = std::mem::take(&mut *self.latencies.lock().unwrap_or_else(PoisonError::into_inner));
        (latencies.len(), percentile_ms(&mut latencies, 0.99))
    }
}

/// Lets many agents wait for work while others work, then lets many more call at once, and checks that the cluster recovers.
pub(super) async fn measure(
    binary: &Path,
    data: &Path,
    (idle, working, seconds): (usize, usize, u64),
    figures: &mut Figures,
) -> Result<(), Error> {
    let cluster = QuorateCluster::start_with(binary, data, NODES, Testbed::shared(), &AGENTS_ONLY).await?;
    // Agents come from several machines.
    let [waiting_http, http, rushing_http] = [2, 3, 4].map(|host| http_from(Some([127, 0, 0, host].into()), RUSH.0));
    let (waiting_http, http, rushing_http, urls) = (waiting_http?, http?, rushing_http?, cluster.mcp_urls());
    let idle_tokens = (0..idle.div_ceil(IDLE_PER_TOKEN)).map(|n| cluster.cli.agent_token(&format!("idle-{n}")));
    let idle_tokens = idle_tokens.collect::<Result<Vec<_>, _>>()?;
    let open = async |n: usize| {
        let mut listener =
            Listener::open(&waiting_http, &urls[n % NODES], &idle_tokens[n / IDLE_PER_TOKEN], &["work://ready"])
                .await?;
        Ok::<_, Error>(tokio::spawn(async move { while let Ok(Some(_)) = listener.changed().await {} }))
    };
    let listeners: Vec<_> = stream::iter(0..idle).map(open).buffer_unordered(CONNECTING).try_collect().await?;
    println!("{idle} agents wait for work");

    let agents = cluster.cli.agents(&http, &urls, working)?;
    let memory = || cluster.nodes.iter().filter_map(|node| ServerProcess::memory_mib(&node.process)).sum::<u32>();
    let (calls, mut p99s, mut memories) = (start(&agents, PAUSE), Vec::new(), vec![memory()]);
    let end = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < end {
        tokio::time::sleep(REPORT_INTERVAL.min(end - Instant::now())).await;
        let (count, p99_ms) = calls.take_p99_ms();
        memories.push(memory());
        println!("{count} calls of {working} agents, p99 {p99_ms:.1} ms; the nodes use {} MiB", memory());
        p99s.push(p99_ms);
    }

    let rushing = cluster.cli.agents(&rushing_http, &urls, RUSH.0)?;
    let rush = start(&rushing, Duration::ZERO);
    tokio::time::sleep(RUSH.1).await;
    rush.stop.store(true, Ordering::Relaxed);
    let (rush_calls, rush_p99_ms) = rush.take_p99_ms();
    let count = |number: &AtomicU64| number.load(Ordering::Relaxed);
    let (repeated, failed) = (count(&rush.repeated), count(&rush.failed) + count(&calls.failed));
    println!(
        "{} more agents at once: {rush_calls} calls, p99 {rush_p99_ms:.0} ms, {repeated} repeated, {failed} failed",
        RUSH.0
    );
    tokio::time::sleep(AFTER_RUSH / 2).await;
    calls.take_p99_ms();
    tokio::time::sleep(AFTER_RUSH).await;
    let after_ms = calls.take_p99_ms().1;
    println!("afterwards: p99 {after_ms:.1} ms, {} MiB", memory());
    calls.stop.store(true, Ordering::Relaxed);
    let waiting = listeners.iter().filter(|listener| !listener.is_finished()).count();

    let third = memories.len().div_ceil(3);
    let mean =
        |values: &[u32]| f64::from(values.iter().sum::<u32>()) / f64::from(u32::try_from(values.len()).unwrap_or(1));
    let growth =
        mean(&memories[memories.len() - third..]) / mean(&memories[third..][..third.min(memories.len() - third)]);
    let p99_ms = p99s.iter().copied().fold(0.0, f64::max);
    for (name, value) in [
        ("crowd_p99_ms", json!(p99_ms)),
        ("crowd_memory_growth", json!(growth)),
        ("crowd_rush_repeated", json!(repeated)),
        ("crowd_failed", json!(failed)),
        ("crowd_p99_after_rush_ms", json!(after_ms)),
        ("crowd_still_waiting", json!(waiting)),
    ] {
        figures.insert(name.to_owned(), value);
    }
    let is_bounded = growth <= GROWTH_MAX && failed == 0 && waiting == idle && after_ms <= p99_ms * 2.0;
    figures.insert("crowd_target_met".to_owned(), json!(is_bounded));
    Ok(())
}

/// Lets the agents complete runs until `stop` is set.
fn start(agents: &[Client], pause: Duration) -> Arc<Calls> {
    let calls = Arc::new(Calls::default());
    for agent in agents {
        let (agent, calls) = (agent.clone(), Arc::clone(&calls));
        tokio::spawn(async move {
            while !calls.stop.load(Ordering::Relaxed) {
                calls.complete_run(&agent, pause).await;
            }
        });
    }
    calls
}
