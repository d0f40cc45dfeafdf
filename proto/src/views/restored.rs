//! A run that waits for an owner after a restore.

use agentprocess::json::Object;
use quorate_views::{Raw, View};

#[derive(Clone, Debug, View)]
pub struct WaitingRun {
    /// The run as a search finds it.
    pub run: Object,
    /// The run's business key.
    #[view(default)]
    pub key: Option<String>,
    pub steps: Vec<DoubtedStep>,
    #[view(default)]
    pub unknown_calls: u32,
    /// The facts that the backup knows beyond the restored state.
    pub backup: Vec<String>,
    /// Why the reader may not confirm it. Missing if the query names no reader.
    #[view(optional)]
    pub refused: Raw<Option<String>>,
}

#[derive(Clone, Debug, View)]
pub struct DoubtedStep {
    pub id: String,
    /// Whether the backup knows that the step has acted.
    pub needs_check: bool,
}
