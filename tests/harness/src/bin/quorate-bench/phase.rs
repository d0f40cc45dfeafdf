//! Measures servers while clients repeat a loop. A loop is the work of one run: a start and three steps.

use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::server_process::ServerProcess;
use quorate_load::stats::percentile_ms;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::agent_loop::Counts;

const LOOP_TIMEOUT: Duration = Duration::from_mins(2);

#[derive(Default)]
pub(super) struct Phase {
    pub(super) loops: f64,
    pub(super) loops_per_s: f64,
    /// The median duration of a loop.
    pub(super) p50_ms: f64,
    /// The CPU time of all servers for a loop.
    pub(super) cpu_ms: f64,
    /// The CPU time of Restate's service for a loop.
    pub(super) service_cpu_ms: f64,
    /// The flushes of all Quorate nodes.
    pub(super) flushes: f64,
    pub(super) counts: Counts,
}

impl Phase {
    /// `work` does one loop of the client with this number. Each client does at least one, and finishes its last one.
    pub(super) async fn measure<F: Future<Output = Result<Counts, Error>> + Send + 'static>(
        servers: &[&ServerProcess],
        clients: usize,
        duration: Duration,
        work: impl Fn(usize) -> F + Clone + Send + 'static,
    ) -> Result<Self, Error> {
        let cpu_before = cpu_ms(servers.iter().copied())?;
        let start = Instant::now();
        let mut tasks = JoinSet::new();
        for client in 0..clients {
            let work = work.clone();
            tasks.spawn(async move {
                let mut done = Vec::new();
                while done.is_empty() || start.elapsed() < duration {
                    let began = Instant::now();
                    let one = timeout(LOOP_TIMEOUT, work(client));
                    let counts = one.await.map_err(|_| format!("a client's loop took over {LOOP_TIMEOUT:?}"))??;
                    done.push((counts, began.elapsed()));
                }
                Ok::<_, Error>(done)
            });
        }
        let mut counts = Counts::default();
        let mut latencies = Vec::new();
        while let Some(done) = tasks.join_next().await {
            for (own, latency) in done?? {
                counts += own;
                latencies.push(latency);
            }
        }
        let loops = f64::from(u32::try_from(latencies.len())?);
        Ok(Self {
            loops,
            loops_per_s: loops / start.elapsed().as_secs_f64(),
            cpu_ms: (cpu_ms(servers.iter().copied())? - cpu_before) / loops,
            p50_ms: percentile_ms(&mut latencies, 0.5),
            counts,
            ..Self::default()
        })
    }

    pub(super) fn per_step(&self, count: u32) -> f64 {
        f64::from(count) / f64::from(self.counts.steps)
    }

    /// Only successful writes count: a start for each loop, and a claim and a submit for each step.
    pub(super) fn flushes_per_write(&self) -> f64 {
        self.flushes / (self.loops + f64::from(2 * self.counts.steps))
    }
}

/// The CPU time that these processes have used so far.
pub(super) fn cpu_ms<'a>(processes: impl IntoIterator<Item = &'a ServerProcess>) -> Result<f64, Error> {
    let total: Option<u64> = processes.into_iter().map(ServerProcess::cpu_ms).sum();
    Ok(f64::from(u32::try_from(total.ok_or("a server has ended")?)?))
}
