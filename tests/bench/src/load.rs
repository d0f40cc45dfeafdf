use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::calls::ClientTask;
use quorate_load::cluster::Cluster;
use quorate_load::stats::{median, percentile_ms};
use serde_json::json;

use super::Figures;

/// The figures of one load: rate, latencies, and the CPU time of all nodes per call.
#[derive(Clone, Copy)]
pub(crate) struct LoadFigures {
    pub(crate) per_s: f64,
    pub(crate) p50_ms: f64,
    pub(crate) p99_ms: f64,
    /// Depends less on other programs of the machine than the rate does.
    pub(crate) cpu_ms: f64,
}

impl LoadFigures {
    /// Measures a cluster while the clients that `start_clients` starts call it.
    pub(crate) async fn measure(
        cluster: &mut impl Cluster,
        seconds: u64,
        start_clients: impl FnOnce(Instant) -> Vec<ClientTask>,
    ) -> Result<Self, Error> {
        let (start, cpu_before) = (Instant::now(), cluster.cpu_ms());
        let mut latencies = Vec::new();
        for client in start_clients(start + Duration::from_secs(seconds)) {
            latencies.extend(client.await??);
        }
        let (elapsed, cpu) = (start.elapsed(), Duration::from_millis(cluster.cpu_ms() - cpu_before));
        let calls = f64::from(u32::try_from(latencies.len())?);
        Ok(Self {
            per_s: calls / elapsed.as_secs_f64(),
            p50_ms: percentile_ms(&mut latencies, 0.5),
            p99_ms: percentile_ms(&mut latencies, 0.99),
            cpu_ms: cpu.as_secs_f64() * 1000.0 / calls,
        })
    }

    pub(crate) fn ratio_to(&self, other: &Self) -> Self {
        Self {
            per_s: self.per_s / other.per_s,
            p50_ms: self.p50_ms / other.p50_ms,
            p99_ms: self.p99_ms / other.p99_ms,
            cpu_ms: self.cpu_ms / other.cpu_ms,
        }
    }

    pub(crate) fn median(runs: &[Self]) -> Self {
        let median = |figure: fn(&Self) -> f64| median(runs.iter().map(figure));
        Self {
            per_s: median(|run| run.per_s),
            p50_ms: median(|run| run.p50_ms),
            p99_ms: median(|run| run.p99_ms),
            cpu_ms: median(|run| run.cpu_ms),
        }
    }

    /// `call` is the kind of call, such as `write`.
    pub(crate) fn print(&self, server: &str, call: &str, clients: usize) {
        let Self { per_s, p50_ms, p99_ms, cpu_ms } = self;
        println!(
            "{server}, {clients} client(s): {per_s:.0} {call}s/s, p50 {p50_ms:.2} ms, p99 {p99_ms:.2} ms, \
             CPU time per {call} {cpu_ms:.2} ms"
        );
    }

    pub(crate) fn insert_into(&self, figures: &mut Figures, server: &str, call: &str, clients: usize) {
        figures.insert(format!("{server}_{call}s_per_s_{clients}"), json!(self.per_s.round()));
        figures.insert(format!("{server}_{call}_p50_ms_{clients}"), json!(self.p50_ms));
        figures.insert(format!("{server}_{call}_p99_ms_{clients}"), json!(self.p99_ms));
        figures.insert(format!("{server}_{call}_cpu_ms_{clients}"), json!(self.cpu_ms));
    }
}
