//! Feature levels let releases with different formats and rules run in one cluster
//! (`docs/contributors/adr/releases.md`).

use std::fmt;

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

/// The feature levels that a release serves. Each change of a message, log entry, row or rule of the state machine gets
/// the next level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeatureLevels {
    pub oldest: u32,
    pub newest: u32,
}

impl FeatureLevels {
    /// The levels at which this release serves calls and works with other nodes. The oldest, the **floor**, is the level of the
    /// previous release. Data of lower levels are opened, and then raised to the floor.
    pub const SERVED: Self = Self { oldest: 7, newest: 8 };

    /// Fails if data of this level are too new for the release on `node`, which is `this node` or `node 3`.
    pub fn check_data(self, level: u32, node: &str) -> Result<(), String> {
        if level <= self.newest {
            return Ok(());
        }
        Err(format!(
            "the cluster uses feature level {level}, but the release on {node} supports only {self}; install a newer release on {node}"
        ))
    }
}

impl Default for FeatureLevels {
    fn default() -> Self {
        Self::SERVED
    }
}

impl fmt::Display for FeatureLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { oldest, newest } = self;
        if oldest == newest { write!(f, "level {newest}") } else { write!(f, "levels {oldest} to {newest}") }
    }
}

/// The release that runs on a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    pub levels: FeatureLevels,
    /// The time since which the node has run a release with these levels.
    pub since: Timestamp,
}
