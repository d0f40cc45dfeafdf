//! What organizations use of the server, and whether they may use more.

use serde::{Deserialize, Serialize};

/// What an organization uses: of one shard, or of all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// Runs that have not ended, without test runs.
    pub open_runs: u64,
    /// Size of uploaded files and of the journals of runs, which contain the run data.
    pub stored_bytes: u64,
}

impl Usage {
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            open_runs: self.open_runs.saturating_add(other.open_runs),
            stored_bytes: self.stored_bytes.saturating_add(other.stored_bytes),
        }
    }

    #[must_use]
    pub fn minus(self, other: Self) -> Self {
        Self {
            open_runs: self.open_runs.saturating_sub(other.open_runs),
            stored_bytes: self.stored_bytes.saturating_sub(other.stored_bytes),
        }
    }
}

/// Whether runs can start and files can be uploaded. Existing runs always continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Capacity {
    Free,
    /// The disk of the shard's leader is nearly full. Only the leader sets this.
    LowSpace,
    LimitReached(ReachedLimit),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReachedLimit {
    pub limit: UsageLimit,
    pub used: u64,
    pub max: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UsageLimit {
    OpenRuns,
    StoredBytes,
}

impl UsageLimit {
    /// Returns the limit's name in the settings.
    pub fn name(self) -> &'static str {
        match self {
            Self::OpenRuns => "open_runs",
            Self::StoredBytes => "stored_bytes",
        }
    }
}
