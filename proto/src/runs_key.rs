//! The order of runs in lists.

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::id::RunId;

/// The sort key of a run list: newest start first, then by run id (RUNS-LIST).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunsKey {
    pub started: Timestamp,
    pub run: RunId,
}

impl Ord for RunsKey {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        other.started.cmp(&self.started).then(self.run.cmp(&other.run))
    }
}

impl PartialOrd for RunsKey {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
