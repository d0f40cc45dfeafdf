use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::client::{Client, Outcome};
use crate::history::History;
use crate::stop_signal::StopSignal;
use crate::test_process::NAME;

/// Leaves the server time for the writers.
const PAUSE: Duration = Duration::from_millis(5);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// Reads at one node and checks that no answer is older than what any client knew before the read.
pub struct Reader {
    pub node: usize,
    /// Pinned to that node.
    pub client: Client,
    pub history: Arc<History>,
}

#[derive(Debug, Default)]
pub struct ReadReport {
    pub reads: usize,
    /// Reads that failed because the node was down or answered `retry`. They are not in `reads`.
    pub unanswered: usize,
    pub violations: Vec<String>,
}

impl Reader {
    /// Reads until the stop signal.
    pub async fn read(self, stop: Arc<StopSignal>) -> ReadReport {
        let mut report = ReadReport::default();
        let mut turn = 0_usize;
        while !stop.is_stopped() {
            turn += 1;
            let violations = if turn.is_multiple_of(8) { self.check_work().await } else { self.check_run().await };
            if let Some(violations) = violations {
                report.reads += 1;
                report.violations.extend(violations);
                tokio::time::sleep(PAUSE).await;
            } else {
                report.unanswered += 1;
                tokio::time::sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
        report
    }

    /// Returns `None` if the read was not answered.
    async fn check_run(&self) -> Option<Vec<String>> {
        let Some((run, known)) = self.history.known_runs.random_recent() else { return Some(Vec::new()) };
        let sent_at = Instant::now();
        let stale = |answer: &str| {
            let (node, took) = (self.node, sent_at.elapsed());
            Some(vec![format!(
                "stale read: node {node}, run {run}, took {took:?}, known state {known}, answer {answer}"
            )])
        };
        match self.client.call("get_run", &json!({"runId": run})).await {
            Outcome::Done(view) if known.is_covered_by(&view) => {
                self.history.known_runs.record_view(&view);
                Some(Vec::new())
            }
            Outcome::Done(view) => stale(&format!("{} {}", view["run"], view["steps"])),
            Outcome::Refused(code, _) if code == "retry" => None,
            Outcome::Refused(code, error) => stale(&format!("{code} {error}")),
            Outcome::NotAccepted(_) | Outcome::Unknown(_) => None,
        }
    }

    /// Returns `None` if the read was not answered.
    async fn check_work(&self) -> Option<Vec<String>> {
        let sent_at = Instant::now();
        let work = self.client.call("get_work", &json!({"process": NAME, "limit": 100})).await;
        let Outcome::Done(page) = work else { return None };
        let items = page["items"].as_array().map_or_default(Vec::as_slice);
        let stale = items.iter().filter(|item| {
            let (run, step) = (item["runId"].as_str(), item["stepId"].as_str());
            let known_runs = &self.history.known_runs;
            run.zip(step).is_some_and(|(run, step)| known_runs.was_claimed_before(run, step, sent_at))
        });
        let violation = |item: &serde_json::Value| {
            let (run, step) = (&item["runId"], &item["stepId"]);
            format!("stale read: node {} offers {run} {step}, which was claimed before the read", self.node)
        };
        Some(stale.map(violation).collect())
    }
}
