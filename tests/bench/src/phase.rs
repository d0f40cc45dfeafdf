//! Measures servers while clients repeat a loop. A loop is the work of one run: a start and three steps.

use std::time::Duration;

use quorate_load::Error;
use quorate_load::server_process::ServerProcess;
use quorate_load::stats::percentile_ms;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::agent_loop::Counts;
use super::series::Row;

const LOOP_TIMEOUT: Duration = Duration::from_mins(2);

/// When loops start.
#[derive(Clone, Copy)]
pub(super) enum Pace {
    /// Each of this many clients starts a loop when its last one has ended, and does at least one.
    Clients(usize),
    /// Loops start at equal intervals, however many are still running. Their durations count from the planned start, so a server
    /// that stalls cannot hide the calls that it delays.
    PerSecond(u32),
}

#[derive(Default)]
pub(super) struct Phase {
    pub(super) loops: f64,
    pub(super) loops_per_s: f64,
    /// The median duration of a loop.
    pub(super) p50_ms: f64,
    pub(super) p99_ms: f64,
    /// The CPU time of all servers for a loop.
    pub(super) cpu_ms: f64,
    pub(super) busiest_cpu_ms: f64,
    /// How often a thread of a server went to sleep, for a loop.
    pub(super) wake_ups: f64,
    /// The CPU time of Restate's service for a loop.
    pub(super) service_cpu_ms: f64,
    /// What all Quorate nodes have [counted](super::counters), for a loop.
    pub(super) work: Row,
    pub(super) counts: Counts,
}

impl Phase {
    /// `work` does one loop of the client with this number. Each loop that has started is finished.
    pub(super) async fn measure<F: Future<Output = Result<Counts, Error>> + Send + 'static>(
        servers: &[&ServerProcess],
        pace: Pace,
        duration: Duration,
        work: impl Fn(usize) -> F + Clone + Send + 'static,
    ) -> Result<Self, Error> {
        let cpu_before = cpu_ms_of_each(servers)?;
        let wake_ups_before = wake_ups(servers);
        let start = Instant::now();
        let mut tasks = JoinSet::<Result<_, Error>>::new();
        match pace {
            Pace::Clients(clients) => {
                for client in 0..clients {
                    let work = work.clone();
                    tasks.spawn(async move {
                        let mut done = Vec::new();
                        while done.is_empty() || start.elapsed() < duration {
                            done.push(timed(Instant::now(), work(client)).await?);
                        }
                        Ok(done)
                    });
                }
            }
            Pace::PerSecond(rate) => {
                let plan = (0..).map(|number| start + Duration::from_secs(number) / rate);
                for (client, planned) in plan.take_while(|planned| *planned < start + duration).enumerate() {
                    sleep_until(planned).await;
                    let one_loop = timed(planned, work(client));
                    tasks.spawn(async move { Ok(vec![one_loop.await?]) });
                }
                sleep_until(start + duration).await;
            }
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
        let used_ms: Vec<_> =
            cpu_ms_of_each(servers)?.iter().zip(cpu_before).map(|(now, before)| now - before).collect();
        Ok(Self {
            loops,
            loops_per_s: loops / start.elapsed().as_secs_f64(),
            cpu_ms: used_ms.iter().sum::<f64>() / loops,
            busiest_cpu_ms: used_ms.iter().copied().fold(0.0, f64::max) / loops,
            wake_ups: f64::from(u32::try_from(wake_ups(servers).saturating_sub(wake_ups_before))?) / loops,
            p50_ms: percentile_ms(&mut latencies, 0.5),
            p99_ms: percentile_ms(&mut latencies, 0.99),
            counts,
            ..Self::default()
        })
    }

    pub(super) fn per_step(&self, count: u32) -> f64 {
        f64::from(count) / f64::from(self.counts.steps)
    }

    /// Only successful writes count: a start for each loop, and a claim and a submit for each step.
    pub(super) fn flushes_per_write(&self) -> f64 {
        let flushes = self.work.iter().find(|(name, _)| *name == "flushes").map_or(f64::NAN, |(_, count)| *count);
        flushes / (1.0 + f64::from(2 * self.counts.steps) / self.loops)
    }
}

async fn timed(
    began: Instant,
    one_loop: impl Future<Output = Result<Counts, Error>>,
) -> Result<(Counts, Duration), Error> {
    let counts =
        timeout(LOOP_TIMEOUT, one_loop).await.map_err(|_| format!("a client's loop took over {LOOP_TIMEOUT:?}"))??;
    Ok((counts, began.elapsed()))
}

fn wake_ups(servers: &[&ServerProcess]) -> u64 {
    servers.iter().filter_map(|server| server.wake_ups()).sum()
}

fn cpu_ms_of_each(servers: &[&ServerProcess]) -> Result<Vec<f64>, Error> {
    servers.iter().map(|server| cpu_ms([*server])).collect()
}

/// The CPU time that these processes have used so far.
pub(super) fn cpu_ms<'a>(processes: impl IntoIterator<Item = &'a ServerProcess>) -> Result<f64, Error> {
    let total: Option<u64> = processes.into_iter().map(ServerProcess::cpu_ms).sum();
    Ok(f64::from(u32::try_from(total.ok_or("a server has ended")?)?))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn at_a_fixed_rate_a_stall_counts_for_each_loop_that_it_delays() {
        let end_of_stall = Instant::now() + Duration::from_secs(8);
        let work = move |_| async move {
            sleep_until(end_of_stall).await;
            Ok(Counts::default())
        };
        let phase = Phase::measure(&[], Pace::PerSecond(10), Duration::from_secs(10), work).await.unwrap();
        let figures = [phase.loops, phase.loops_per_s, phase.p50_ms, phase.p99_ms];
        assert_eq!(figures.map(|figure| format!("{figure:.0}")), ["100", "10", "3100", "7900"]);
    }
}
