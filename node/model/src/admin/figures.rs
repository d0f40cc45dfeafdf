//! The figures of a process.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

/// Selects the runs of a version that started in a period of at most 366 days.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct FiguresQuery {
    /// The latest version by default.
    pub version: Option<u32>,
    /// All versions together, instead of `version`: at most the latest 50.
    #[serde(default, rename = "allVersions")]
    pub all_versions: bool,
    /// The first day in the time zone of the organization, such as `2026-01-01`. By default, the period has 30 days.
    pub from: Option<String>,
    /// The last day. Today by default.
    pub to: Option<String>,
}

/// Selects the runs behind a figure.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct FigureRunsQuery {
    /// Such as `outcome:paid`, `now:approve`, `rejected:approve` or `disagreed:review`. The error for an unknown one lists all forms.
    pub figure: String,
    /// The latest version by default.
    pub version: Option<u32>,
    /// All versions together, instead of `version`: at most the latest 50.
    #[serde(default, rename = "allVersions")]
    pub all_versions: bool,
    /// The first day in the time zone of the organization. By default, the period has 30 days.
    pub from: Option<String>,
    /// The last day. Today by default.
    pub to: Option<String>,
    /// The `next` value of the previous page, with the same other parameters.
    pub cursor: Option<String>,
}

impl FigureRunsQuery {
    pub fn scope(&self) -> FiguresQuery {
        FiguresQuery {
            version: self.version,
            all_versions: self.all_versions,
            from: self.from.clone(),
            to: self.to.clone(),
        }
    }
}

/// The analytics of the runs that started in a period. Test runs are left out. Shares and rates are from 0 to 1, and `null` without cases.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessFigures {
    pub process: String,
    /// The newest version that the analytics cover.
    pub version: u32,
    /// Whether all versions were asked for.
    #[serde(default)]
    pub all_versions: bool,
    /// Each version that the analytics cover, oldest first.
    #[serde(default)]
    pub versions: Vec<VersionFigures>,
    /// The first day.
    pub from: String,
    /// The last day.
    pub to: String,
    /// That of the days. `null` means UTC.
    pub time_zone: Option<String>,
    /// False if `counting` is true or a shard is missing.
    pub complete: bool,
    /// Whether some runs or changes are not counted yet.
    pub counting: bool,
    /// Shards that did not answer. Their runs are left out.
    pub missing_shards: Vec<u16>,
    pub runs: RunCounts,
    /// The runs in which a tool call or a proposal was refused.
    #[serde(default)]
    pub runs_with_refused_call: u64,
    /// From start to end, of runs with an outcome.
    pub duration: Option<Percentiles>,
    /// By the day of the start. Only days with runs.
    pub days: BTreeMap<String, RunCounts>,
    /// `duration` by the day of the start.
    #[serde(default)]
    pub day_durations: BTreeMap<String, Percentiles>,
    /// The id of the step where most runs are now. Steps that wait for a time do not count.
    pub most_waiting: Option<String>,
    pub open_work: Option<OpenWorkFigures>,
    /// In the order of the file, without finish and parallel steps. Steps that only older versions have come last, if they have runs.
    pub steps: Vec<StepFigures>,
    /// Those that the bindings give to steps, by id.
    #[serde(default)]
    pub titles: BTreeMap<String, String>,
    /// That of the organization's prices for models, if it has any.
    pub currency: Option<String>,
    /// One for each step with an advisory check.
    pub checks: Vec<CheckFigures>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct VersionFigures {
    pub version: u32,
    pub runs: RunCounts,
    pub duration: Option<Percentiles>,
}

/// The runs that are open now, whenever they started.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenWorkFigures {
    /// Runs with a step whose due time has passed.
    pub overdue_runs: u64,
    /// Whether only the oldest open runs were read. Then more can be overdue.
    pub truncated: bool,
}

/// The attempts of a step that are open now.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenStepFigures {
    /// How many of them the other fields cover.
    pub measured: u64,
    pub overdue: u64,
    /// The time since their runs reached the step.
    pub age: Percentiles,
    /// The highest age, within 3.2 %.
    pub oldest_ms: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct RunCounts {
    pub started: u64,
    pub open: u64,
    pub cancelled: u64,
    /// The number of runs with each outcome.
    pub outcomes: BTreeMap<String, u64>,
}

/// Nearest-rank percentiles. Each is within 3.2 % of the exact value.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Percentiles {
    pub median_ms: u64,
    pub p90_ms: u64,
}

/// Counts attempts. An attempt starts each time a run reaches the step.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StepFigures {
    pub id: String,
    /// `agent`, `task`, `approve`, `wait`, `wait_until` or `wait_for`.
    pub kind: String,
    /// Runs that are at this step now, whenever they started.
    pub now: u64,
    /// `null` if none of those runs was read.
    pub open: Option<OpenStepFigures>,
    pub reached: u64,
    /// Includes rejections and failures.
    pub completed: u64,
    pub rejected: u64,
    /// The run had reached the step before.
    pub repeated: u64,
    pub escalated: u64,
    /// `rejected` of `completed`. Only for approvals.
    pub rejection_rate: Option<f64>,
    /// `repeated` of `reached`.
    pub rework_rate: Option<f64>,
    /// `escalated` of `reached`.
    pub escalation_rate: Option<f64>,
    /// The time of completed attempts in which no agent held the step.
    pub waiting: Option<Percentiles>,
    /// The time in which an agent held it. Only for agent steps.
    pub working: Option<Percentiles>,
    /// The exact sum of both times.
    pub total_ms: u64,
    /// Its share in that of all steps.
    pub time_share: Option<f64>,
    /// `null` if no agent has reported tokens.
    pub tokens: Option<TokenFigures>,
}

/// What agents have reported, in all attempts.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct TokenFigures {
    pub input: u64,
    pub output: u64,
    /// In `currency`, at the prices that held when the tokens were used.
    pub cost: f64,
    /// The tokens of models without a price. `cost` leaves them out.
    pub unpriced: u64,
}

/// The verdicts of an advisory check against the approvals that followed. Work counts as rejected if any of them rejected it. Outside
/// `blind`, approvers see the verdict before they decide, so their agreement is not independent.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckFigures {
    pub step: String,
    /// Verdicts that a decision followed.
    pub cases: u64,
    /// Rejected passes and approved fails.
    pub disagreed: u64,
    pub verdicts: Vec<VerdictFigures>,
    pub passes: Passes,
    pub thresholds: Vec<ThresholdFigures>,
    /// The approvals that the verdicts are compared with.
    #[serde(default)]
    pub approvals: Vec<ApprovalFigures>,
    /// Cases that a release before 0.3.0 has counted. They may lack later rejections, and `approvals` leaves them out.
    #[serde(default)]
    pub earlier_cases: u64,
    /// `null` if the check has no blind sample.
    pub blind: Option<BlindFigures>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ApprovalFigures {
    pub step: String,
    /// The cases that it was the first to decide.
    pub first: u64,
    pub approved: u64,
    pub rejected: u64,
}

/// The cases whose verdict no person saw before the first decision.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct BlindFigures {
    /// Of the runs that hide their verdict, by the present bindings.
    pub percent: u8,
    pub passes: Passes,
    /// How many more passes it takes to judge the check.
    pub needed: u64,
    /// Cases that left the sample, since a person got their verdict.
    pub ended: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct VerdictFigures {
    /// `pass`, `fail`, `unsure` or `error`.
    pub verdict: String,
    pub approved: u64,
    pub rejected: u64,
}

/// Work that passed a check, and how much of it a person rejected.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Passes {
    pub count: u64,
    pub rejected: u64,
    pub rejected_share: Option<f64>,
    /// The lower end of the 95 % confidence interval of the share (Wilson).
    pub low: f64,
    /// Its upper end.
    pub high: f64,
    /// Whether there are fewer than 30 passes.
    pub too_few_cases: bool,
}

/// What the check would have done with one threshold for all questions: `pass` for yes or no, and `confidence` for the others.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct ThresholdFigures {
    /// The threshold, such as 90 for 0.9.
    pub percent: u8,
    pub passes: Passes,
}
