//! Bodies of the API for the runs that wait for an owner after a restore.

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::{ErrorDetails, FoundRun};

/// Maximum number of restored runs in one page, and in one confirmation.
pub const RESTORED_RUNS_MAX: usize = 100;

#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct RestoredQuery {
    /// Name of a process.
    pub process: Option<String>,
    /// The `next` value of the previous page, with the same process.
    pub cursor: Option<String>,
    /// Number of runs: 1 to 100, which is the default.
    pub limit: Option<usize>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RestoredRuns {
    pub items: Vec<RestoredRun>,
    /// The `cursor` value for the next page. `null` on the last page.
    pub next: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RestoredRun {
    pub run: FoundRun,
    /// Its business key.
    pub key: Option<String>,
    /// The steps that may write, and that no agent gets yet.
    pub steps: Vec<WaitingStep>,
    /// What the backup knows of the run beyond its restored state, or of the lost run that it may duplicate.
    pub backup: Vec<String>,
    /// How many of its calls wait for a person, such as those with an intent record of another cluster. A confirmation reconciles none.
    #[serde(default, rename = "unknownCalls")]
    pub unknown_calls: u32,
    /// Why you may not confirm it. Omitted if you may.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
}

impl RestoredRun {
    pub fn is_confirmable(&self) -> bool {
        self.steps.iter().any(|step| !step.needs_check)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct WaitingStep {
    pub id: String,
    /// `true`: the backup knows of its call or receipt, or of the run's end. A person gets the step even after a confirmation.
    pub needs_check: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ConfirmRuns {
    /// Ids of at most 100 runs.
    pub runs: Vec<String>,
    /// What was checked. The runs' records show it. A dry run needs none.
    #[serde(default)]
    pub note: String,
    /// `true`: only say which runs can be confirmed.
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfirmedRuns {
    /// One result for each run, in the order of the request.
    pub runs: Vec<ConfirmedRun>,
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConfirmedRun {
    pub run: String,
    /// Why the run is not confirmed. `null`: it is, or would be without `dryRun`.
    pub error: Option<ErrorDetails>,
}
