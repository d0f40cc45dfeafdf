use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, http};
use quorate_load::listener::Listener;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::server_process::ServerProcess;
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{NAME, WITH_OWNER};
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::Figures;

const NODES: usize = 3;
/// Each run concerns the listeners of one person.
const LISTENERS_PER_PERSON: usize = 10;
const RUNS_PER_SECOND: u32 = 50;
/// How many listeners connect at the same time.
const CONNECTING: usize = 50;
const IDLE_TIME: Duration = Duration::from_secs(10);
/// Time for the last notices.
const SETTLE_TIME: Duration = Duration::from_secs(1);
const LATENCY_MAX_MS: f64 = 100.0;
const KIB_MAX: f64 = 64.0;

/// The notices of all listeners.
#[derive(Default)]
struct Notices {
    /// When the last run of each person was started.
    started: Vec<Mutex<Option<Instant>>>,
    latencies: Mutex<Vec<Duration>>,
}

/// Opens listeners on all nodes of a cluster, and measures their memory and processor time. Then starts runs, and
/// measures the time from each call to the notices of its ten listeners.
pub(super) async fn measure(
    binary: &Path,
    data: &Path,
    (listeners, seconds): (usize, u64),
    figures: &mut Figures,
) -> Result<(), Error> {
    let cluster = QuorateCluster::start_with(binary, data, NODES, Testbed::shared(), &WITH_OWNER).await?;
    let (http, urls, people) = (http(CONNECTING)?, cluster.mcp_urls(), listeners.div_ceil(LISTENERS_PER_PERSON));
    let tokens = (0..people).map(|n| cluster.cli.person_token(&person(n), "g_owners"));
    let tokens = tokens.collect::<Result<Vec<_>, _>>()?;
    let usage = || {
        let processes = || cluster.nodes.iter().map(|node| &node.process);
        let (memory, cpu) = (
            processes().filter_map(ServerProcess::memory_mib).sum::<u32>(),
            processes().filter_map(ServerProcess::cpu_ms),
        );
        (f64::from(memory), cpu.sum::<u64>())
    };
    let idle_cpu_ms = async || {
        let before = usage().1;
        tokio::time::sleep(IDLE_TIME).await;
        usage().1 - before
    };

    let (base_cpu_ms, (base_mib, _)) = (idle_cpu_ms().await, usage());
    let notices = Arc::new(Notices { started: (0..people).map(|_| Mutex::default()).collect(), ..Notices::default() });
    let open = async |n: usize| {
        let person = n / LISTENERS_PER_PERSON;
        let listener = Listener::open(&http, &urls[n % NODES], &tokens[person], &["work://ready"]).await?;
        Ok::<_, Error>(tokio::spawn(count_notices(listener, person, Arc::clone(&notices))))
    };
    let tasks: Vec<_> = stream::iter(0..listeners).map(open).buffer_unordered(CONNECTING).try_collect().await?;
    let (cpu_ms, (mib, _)) = (idle_cpu_ms().await, usage());
    let per_listener = |total: f64| total / f64::from(u32::try_from(listeners).unwrap_or(u32::MAX));
    let memory_kib = per_listener((mib - base_mib) * 1024.0);

    let client = Client::new(http.clone(), urls.clone(), 0, cluster.cli.agent_token("starter")?);
    let runs = start_runs(&client, people, seconds, &notices).await?;
    tokio::time::sleep(SETTLE_TIME).await;
    tasks.iter().for_each(tokio::task::JoinHandle::abort);
    let mut latencies = std::mem::take(&mut *notices.latencies.lock().unwrap_or_else(PoisonError::into_inner));
    let missed = (runs * LISTENERS_PER_PERSON).saturating_sub(latencies.len());
    let (p50_ms, p99_ms) = (percentile_ms(&mut latencies, 0.5), percentile_ms(&mut latencies, 0.99));

    println!(
        "{listeners} idle listeners: {memory_kib:.1} KiB each, {cpu_ms} ms of processor time in {IDLE_TIME:?}, {base_cpu_ms} ms without"
    );
    println!("{runs} runs: notices after {p50_ms:.1} ms (p50) and {p99_ms:.1} ms (p99), {missed} missed");
    figures.insert("listeners".to_owned(), json!(listeners));
    figures.insert("listener_memory_kib".to_owned(), json!(memory_kib));
    figures.insert(
        "listeners_idle_cpu_ms_per_s".to_owned(),
        json!((cpu_ms.saturating_sub(base_cpu_ms)) / IDLE_TIME.as_secs()),
    );
    figures.insert("notice_p50_ms".to_owned(), json!(p50_ms));
    figures.insert("notice_p99_ms".to_owned(), json!(p99_ms));
    figures.insert("notices_missed".to_owned(), json!(missed));
    let target_met = p99_ms <= LATENCY_MAX_MS && memory_kib <= KIB_MAX && missed == 0;
    figures.insert("listeners_target_met".to_owned(), json!(target_met));
    Ok(())
}

fn person(number: usize) -> String {
    format!("owner-{number}@example.com")
}

/// Starts runs at a steady rate, for one person after another. Returns their number.
async fn start_runs(client: &Client, people: usize, seconds: u64, notices: &Notices) -> Result<usize, Error> {
    let mut interval = tokio::time::interval(Duration::from_secs(1) / RUNS_PER_SECOND);
    let (runs, mut calls) = (usize::try_from(seconds * u64::from(RUNS_PER_SECOND))?, Vec::new());
    for run in 0..runs {
        interval.tick().await;
        let arguments =
            json!({ "process": NAME, "inputs": { "owner": person(run % people) }, "requestId": request_id() });
        let client = client.starting_at(run);
        *notices.started[run % people].lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        calls.push(tokio::spawn(async move { client.call("start_run", &arguments).await.data().map(drop) }));
    }
    for call in calls {
        call.await??;
    }
    Ok(runs)
}

async fn count_notices(mut listener: Listener, person: usize, notices: Arc<Notices>) {
    let mut last = None;
    while let Ok(Some(_)) = listener.changed().await {
        let started = *notices.started[person].lock().unwrap_or_else(PoisonError::into_inner);
        // The first notice after a start counts.
        if let Some(at) = started.filter(|at| last != Some(*at)) {
            last = started;
            notices.latencies.lock().unwrap_or_else(PoisonError::into_inner).push(at.elapsed());
        }
    }
}
