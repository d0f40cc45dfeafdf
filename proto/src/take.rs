//! Finding and claiming a step in one write (WORK-TAKE).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::work_key::WorkKey;

/// The steps that an agent wants. An empty set allows all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepFilter {
    pub processes: BTreeSet<String>,
    pub steps: BTreeSet<String>,
    /// Whether to take only test runs, or only live ones. `None` takes both.
    pub test: Option<bool>,
}

/// The result of a search in one shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OldestStep {
    pub step: Option<WorkKey>,
    /// If the search passed over many other steps: the place up to which a take need not look.
    pub after: Option<WorkKey>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Take {
    pub filter: StepFilter,
    /// The key after which the search starts, from [`OldestStep::after`].
    pub after: Option<WorkKey>,
    /// Number of the key that signs the token.
    pub key: u32,
    /// The setting `repeated_leases`.
    pub lease_limit: u32,
}
