use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use serde_json::Value;

use crate::client::Outcome;
use crate::known_runs::KnownRuns;

/// A run id and a step id.
pub type StepKey = (String, String);

/// A write call whose outcome is settled: all retries are over.
#[derive(Clone, Debug)]
pub struct Write {
    /// The number of the agent or person.
    pub actor: usize,
    pub tool: &'static str,
    pub arguments: Value,
    /// The step that is claimed, submitted or decided.
    pub step: Option<StepKey>,
    pub outcome: Outcome,
    /// The node that answered last.
    pub node: usize,
    pub sent_at: Instant,
    pub settled_at: Instant,
    pub staleness: Staleness,
}

/// How outdated the data are that a write is based on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Staleness {
    Current,
    /// The claim token was renewed before: the server must refuse it.
    OldToken,
    /// The run was read at this moment and may have changed since.
    ReadAt(Instant),
}

impl Write {
    pub fn request_id(&self) -> &str {
        self.arguments["requestId"].as_str().unwrap_or_default()
    }

    /// The data of the answer, if the write succeeded.
    pub fn acknowledged(&self) -> Option<&Value> {
        if let Outcome::Done(data) = &self.outcome { Some(data) } else { None }
    }
}

/// All writes of a test, in the order in which they settled.
#[derive(Default)]
pub struct History {
    writes: Mutex<Vec<Write>>,
    pub known_runs: KnownRuns,
}

impl History {
    pub fn record(&self, write: Write) {
        if let Some(data) = write.acknowledged() {
            self.known_runs.record_view(data);
            if let ("claim", Some((run, step))) = (write.tool, &write.step) {
                self.known_runs.record_claim(run, step);
            }
        }
        self.lock().push(write);
    }

    pub fn writes(&self) -> Vec<Write> {
        self.lock().clone()
    }

    pub fn count(&self) -> usize {
        self.lock().len()
    }

    /// The longest time without an acknowledged write, in the whole test.
    pub fn longest_gap_ms(&self) -> u32 {
        let writes = self.lock();
        longest_gap_ms(writes.iter().filter(|w| w.acknowledged().is_some()).map(|w| w.settled_at))
    }

    /// The longest time without an acknowledged write since `start`.
    pub fn longest_gap_since_ms(&self, start: Instant) -> u32 {
        let writes = self.lock();
        let acknowledged = writes.iter().filter(|w| w.acknowledged().is_some() && w.settled_at >= start);
        longest_gap_ms(acknowledged.map(|w| w.settled_at).chain([start, Instant::now()]))
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Write>> {
        self.writes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The longest time between two neighbouring moments. To include the ends of a period, add them to `moments`.
pub fn longest_gap_ms(moments: impl Iterator<Item = Instant>) -> u32 {
    let mut sorted: Vec<_> = moments.collect();
    sorted.sort_unstable();
    let longest = sorted.windows(2).map(|pair| (pair[1] - pair[0]).as_millis()).max().unwrap_or(0);
    u32::try_from(longest).unwrap_or(u32::MAX)
}
