//! Measures how much one client or organization at its worst slows others.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::Error;
use crate::actor::request_id;
use crate::attack::{self, Attack, Target};
use crate::calls::{call, complete_run};
use crate::cli::OTHER_ORGANIZATION;
use crate::client::{self, Client};
use crate::quorate_cluster::QuorateCluster;
use crate::stats::median;
use crate::test_process::AGENTS_ONLY;
use crate::testbed::Testbed;

/// Few, so that the machine is not busy without an attack.
const OTHERS: usize = 2;
/// Of the attacker.
const COLLEAGUES: usize = 16;
/// Time for an attack to reach its limits, and for the server to recover from it.
const PAUSE: Duration = Duration::from_millis(500);
/// Between two runs, so that a client never sends more requests than it may.
const THINKING: Duration = Duration::from_millis(60);
/// Large enough to need memory that callers share.
const UPLOAD_BYTES: usize = 80 << 10;

/// A server with steady clients of one organization, and an attacker of another one.
pub struct Isolation {
    others: Vec<Client>,
    target: Target,
    _busy: BusyProcessors,
    _node: QuorateCluster,
}

impl Isolation {
    pub async fn start(binary: &Path, data: &Path) -> Result<Self, Error> {
        let node = QuorateCluster::start_with(binary, data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
        node.cli.publish_in(OTHER_ORGANIZATION, &node.nodes[0].admin_url, &AGENTS_ONLY)?;
        // Each call opens a connection, as those of new clients do.
        let others = node.cli.agents(&client::http(0)?, &node.mcp_urls(), OTHERS)?;
        let colleagues = (0..COLLEAGUES).map(|n| node.cli.foreign_token(&format!("colleague-{n}")));
        let colleagues = colleagues.collect::<Result<_, _>>()?;
        let target = Target::new(&node.mcp_urls().concat(), node.cli.foreign_token("attacker")?, colleagues)?;
        Ok(Self { others, target, _busy: BusyProcessors::start()?, _node: node })
    }

    /// How many times longer the calls of the others take during an attack: the median of several rounds. Each measures
    /// both, so that other programs of the machine slow both.
    pub async fn slowdown(&self, attack: Attack, round: Duration, rounds: usize) -> Result<f64, Error> {
        let mut slowdowns = Vec::new();
        for _ in 0..rounds {
            let usual = self.call_duration(round).await?;
            let running = attack.start(&self.target)?;
            tokio::time::sleep(PAUSE).await;
            slowdowns.push(self.call_duration(round).await? / usual);
            drop(running);
            tokio::time::sleep(PAUSE).await;
        }
        Ok(median(slowdowns))
    }

    /// The mean duration of the calls of the others, in seconds.
    async fn call_duration(&self, round: Duration) -> Result<f64, Error> {
        let deadline = Instant::now() + round;
        let clients = self.others.iter().map(|client| tokio::spawn(work(client.clone(), deadline)));
        let (mut total, mut calls) = (Duration::ZERO, 0u32);
        for client in clients.collect::<Vec<_>>() {
            let latencies = client.await??;
            total += latencies.iter().sum::<Duration>();
            calls += u32::try_from(latencies.len())?;
        }
        Ok(total.as_secs_f64() / f64::from(calls))
    }
}

/// Keeps all processors busy with the lowest priority until it is dropped. Otherwise, calls would also take longer during an
/// attack because the attacker uses a processor, although it would be another machine.
struct BusyProcessors(Arc<AtomicBool>);

impl BusyProcessors {
    fn start() -> Result<Self, Error> {
        let busy = Self(Arc::new(AtomicBool::new(true)));
        for _ in 0..available_parallelism()?.get() {
            let is_running = Arc::clone(&busy.0);
            std::thread::Builder::new().name("busy".to_owned()).spawn(move || {
                attack::use_lowest_priority();
                while is_running.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            })?;
        }
        Ok(busy)
    }
}

impl Drop for BusyProcessors {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}

async fn work(client: Client, deadline: Instant) -> Result<Vec<Duration>, Error> {
    let (content, mut latencies) = ("A".repeat(UPLOAD_BYTES), Vec::new());
    while Instant::now() < deadline {
        let file =
            json!({"fileName": "f", "contentType": "text/plain", "contentBase64": content, "requestId": request_id()});
        call(&client, "upload", file, &mut latencies).await?;
        complete_run(&client, &mut latencies).await?;
        tokio::time::sleep(THINKING).await;
    }
    Ok(latencies)
}
