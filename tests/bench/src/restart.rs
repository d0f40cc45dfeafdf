use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, stream};
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, http};
use quorate_load::cluster::Cluster;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};

use super::{CLIENTS, Figures};

const TARGET: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_mins(10);
const WRITE_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The share of runs created between the two restarts, so that the second one also has log entries to replay.
const PERCENT_BETWEEN: usize = 5;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Fills a node with runs. Restarts it after SIGKILL, then after SIGTERM.
pub(super) async fn measure(
    binary: &Path,
    data: &Path,
    open: usize,
    ended: usize,
    figures: &mut Figures,
) -> Result<(), Error> {
    let mut node = QuorateCluster::start_with(binary, data, 1, Testbed::shared(), &AGENTS_ONLY).await?;
    let (http, urls) = (http(CLIENTS[1])?, node.mcp_urls());
    let agents = node.cli.agents(&http, &urls, CLIENTS[1])?;
    let operator = Client::new(http, urls, 0, node.cli.operator_token()?);
    let filler = Filler { agents, operator, open, total: open + ended };

    let before_kill = filler.total * (100 - PERCENT_BETWEEN) / 100;
    let run = filler.create_runs(0..before_kill).await?;
    let after_kill = restart(&mut node, true, &filler.agents[0], &run).await?;
    let run = filler.create_runs(before_kill..filler.total).await?;
    let after_term = restart(&mut node, false, &filler.agents[0], &run).await?;
    let disk_mib = folder_bytes(&data.join("node-0"))? >> 20;
    println!("{disk_mib} MiB on disk");
    figures.insert("restart_open_runs".to_owned(), json!(open));
    figures.insert("restart_ended_runs".to_owned(), json!(ended));
    figures.insert("restart_disk_mib".to_owned(), json!(disk_mib));
    figures.insert("restart_after_kill".to_owned(), after_kill.to_json());
    figures.insert("restart_after_term".to_owned(), after_term.to_json());
    let target_met = after_kill.slowest().max(after_term.slowest()) <= TARGET;
    figures.insert("restart_target_met".to_owned(), json!(target_met));
    Ok(())
}

/// Creates runs, of which `open` stay open and the others are cancelled.
struct Filler {
    agents: Vec<Client>,
    /// Only an operator may cancel a run.
    operator: Client,
    open: usize,
    total: usize,
}

impl Filler {
    /// Returns the id of one of the runs.
    async fn create_runs(&self, numbers: Range<usize>) -> Result<Value, Error> {
        let start = Instant::now();
        let mut runs = stream::iter(numbers.clone()).map(|n| self.create_run(n)).buffer_unordered(self.agents.len());
        let (mut last, mut created, mut printed_at) = (Value::Null, numbers.start, start);
        while let Some(run) = runs.next().await {
            (last, created) = (run?, created + 1);
            if printed_at.elapsed() > PROGRESS_INTERVAL || created == numbers.end {
                println!("created {created} of {} runs in {:.0} s", self.total, start.elapsed().as_secs_f64());
                printed_at = Instant::now();
            }
        }
        Ok(last)
    }

    async fn create_run(&self, number: usize) -> Result<Value, Error> {
        let agent = &self.agents[number % self.agents.len()];
        let start = json!({"process": NAME, "inputs": {"tag": "fill"}, "requestId": request_id()});
        let run = write(agent, "start_run", &start).await?["run"]["id"].clone();
        if !stays_open(number, self.open, self.total) {
            let cancel = json!({"runId": run, "reason": "enough", "requestId": request_id()});
            write(&self.operator, "cancel", &cancel).await?;
        }
        Ok(run)
    }
}

/// Spreads the open runs evenly over all runs.
fn stays_open(number: usize, open: usize, total: usize) -> bool {
    (number + 1) * open / total > number * open / total
}

async fn write(client: &Client, tool: &str, arguments: &Value) -> Result<Value, Error> {
    let start = Instant::now();
    let (outcome, _) = client.call_with_retries(tool, arguments, || start.elapsed() > WRITE_TIMEOUT).await;
    outcome.data().map_err(|e| format!("{tool}: {e}").into())
}

struct Restart {
    /// From the signal to the exit.
    stop: Duration,
    /// From the start of the process to the first success of each request.
    ready: Duration,
    get_run: Duration,
    get_work: Duration,
    memory_mib: u32,
}

impl Restart {
    fn to_json(&self) -> Value {
        let Self { stop, ready, get_run, get_work, memory_mib } = self;
        json!({"stop_s": stop.as_secs_f64(), "ready_s": ready.as_secs_f64(), "get_run_s": get_run.as_secs_f64(),
               "get_work_s": get_work.as_secs_f64(), "memory_mib": memory_mib})
    }

    fn slowest(&self) -> Duration {
        self.ready.max(self.get_run).max(self.get_work)
    }
}

async fn restart(node: &mut QuorateCluster, kill: bool, client: &Client, run: &Value) -> Result<Restart, Error> {
    let signalled_at = Instant::now();
    if kill {
        node.process(0).kill().await?;
    } else {
        node.process(0).terminate().await?;
    }
    let stop = signalled_at.elapsed();
    let start = Instant::now();
    node.process(0).start()?;
    let (get_run, get_work) = (json!({"runId": run}), json!({"process": NAME, "limit": 20}));
    let (ready, get_run, get_work) = tokio::try_join!(
        async { node.wait_for_node(0, start + TIMEOUT).await.map(|()| start.elapsed()) },
        time_to_answer(client, "get_run", &get_run, start),
        time_to_answer(client, "get_work", &get_work, start),
    )?;
    let restart = Restart { stop, ready, get_run, get_work, memory_mib: node.process(0).memory_mib().unwrap_or(0) };
    println!("restart after {}: {}", if kill { "SIGKILL" } else { "SIGTERM" }, restart.to_json());
    Ok(restart)
}

/// Repeats a read until it succeeds.
async fn time_to_answer(client: &Client, tool: &str, arguments: &Value, start: Instant) -> Result<Duration, Error> {
    loop {
        match client.call(tool, arguments).await.data() {
            Ok(_) => return Ok(start.elapsed()),
            Err(e) if start.elapsed() > TIMEOUT => return Err(format!("{tool} still fails: {e}").into()),
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

fn folder_bytes(folder: &Path) -> Result<u64, Error> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        bytes += if entry.file_type()?.is_dir() { folder_bytes(&entry.path())? } else { entry.metadata()?.len() };
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_requested_number_of_runs_stays_open() {
        let open = |open, ended| (0..open + ended).filter(|n| stays_open(*n, open, open + ended)).count();
        assert_eq!([open(100, 1000), open(7, 3), open(0, 5), open(5, 0)], [100, 7, 0, 5]);
    }
}
