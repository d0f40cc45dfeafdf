//! Sends the writes of a drill.
//!
//! Each run has a writer for each node. They take turns, so that a shard gets its writes at even intervals. A writer that waits for a dead
//! node delays no other. So a gap in the answers is the cluster's, and not a time-out of this client.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep};
use tokio_util::sync::CancellationToken;

use super::ledger::{Outcome, Recorder, Write};
use super::runs::Run;
use super::target::{CallError, Target};

/// Minimum number of writers for each run, also behind a load balancer.
const WRITERS_MIN: usize = 3;
/// Every fifth write is sent again through another node after its answer. It must not take effect again.
const REPEAT_EVERY: u64 = 5;
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Writes `rate` times a second until `stop`. Then repeats the open writes for at most `wait`.
pub(super) async fn write(
    target: &Target,
    recorder: &Recorder,
    runs: &[Run],
    rate: u32,
    wait: Duration,
    stop: &CancellationToken,
) {
    let per_run = target.nodes.len().max(WRITERS_MIN);
    let turns = |count: usize| Duration::from_secs(count as u64) / rate;
    let (count, start) = (per_run * runs.len(), Instant::now());
    let writers = (0..count).map(|number| {
        let (run, place) = (number % runs.len(), number / runs.len());
        // A request id without the run's id also needs its home shard. Only one writer waits for that, so that a gap belongs to one shard.
        let prefix = if place == run % per_run { String::new() } else { format!("{}:", runs[run].id) };
        let writer = Writer { target, recorder, stop, wait, number, run, run_id: &runs[run].id, prefix };
        writer.run(place % target.nodes.len(), start + turns(number), turns(count))
    });
    join_all(writers).await;
}

struct Writer<'a> {
    target: &'a Target,
    recorder: &'a Recorder,
    stop: &'a CancellationToken,
    wait: Duration,
    number: usize,
    run: usize,
    run_id: &'a str,
    /// The prefix of this writer's request ids.
    prefix: String,
}

impl Writer<'_> {
    async fn run(self, own_node: usize, first: Instant, period: Duration) {
        let mut turns = interval_at(first, period);
        turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
        for count in 1_u64.. {
            if self.stop.run_until_cancelled(turns.tick()).await.is_none() || self.stop.is_cancelled() {
                return;
            }
            let name = format!("w{}-{count}", self.number);
            let request = format!("{}{}", self.prefix, uuid::Uuid::new_v4());
            let arguments = json!({ "runId": self.run_id, "name": name, "requestId": request });
            let mut node = own_node;
            let given_up = async {
                self.stop.cancelled().await;
                sleep(self.wait).await;
            };
            let mut outcome = tokio::select! {
                outcome = self.send(&mut node, &arguments) => outcome,
                () = given_up => Outcome::Unknown,
            };
            let at_ms = self.recorder.now_ms();
            if outcome == Outcome::Acknowledged
                && count.is_multiple_of(REPEAT_EVERY)
                && let Err(CallError::Refused { .. }) = self.call(self.next(node), &arguments).await
            {
                outcome = Outcome::Contradicted;
            }
            self.recorder.add_write(Write { name, run: self.run, node, at_ms, outcome });
        }
    }

    /// Tries one node after another until the outcome is known, as a reliable client does.
    async fn send(&self, node: &mut usize, arguments: &Value) -> Outcome {
        let mut if_refused = Outcome::Refused;
        loop {
            match self.call(*node, arguments).await {
                Ok(()) => return Outcome::Acknowledged,
                Err(CallError::Refused { .. }) => return if_refused,
                // That call can still arrive after a later one was refused.
                Err(CallError::Unknown(_)) => if_refused = Outcome::Unknown,
            }
            *node = self.next(*node);
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn call(&self, node: usize, arguments: &Value) -> Result<(), CallError> {
        let answer = self.target.call(&self.target.nodes[node], "send_event", arguments).await;
        answer.map(drop).inspect_err(|error| self.recorder.add_error(node, error.to_string()))
    }

    fn next(&self, node: usize) -> usize {
        (node + 1) % self.target.nodes.len()
    }
}
