//! The settings of the tools.

use std::time::Duration;

use agentprocess::json::Number;
use agentprocess::time::Span;
use quorate_proto::shard::WriteContext;
use quorate_proto::{Capacity, Thresholds};
use quorate_statemachine::shard::repeated_leases;

use super::usage_limits::AllUsageLimits;

/// All nodes of a cluster must have the same settings, except `public_url`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a claim lasts (`describe.leaseSeconds`).
    pub lease: Span,
    /// The number of leases ending in a row after which a step counts as failing (LEASE-REPEATED).
    pub repeated_leases: u32,
    /// Whether competing agents get different steps first (WORK-SPREAD).
    pub spread_work: bool,
    /// Maximum size of a run's data (`limits.runDataBytes`, CAP-MEASURE).
    pub run_data_bytes_max: u64,
    /// Largest upload in decoded bytes (`describe.maxUploadBytes`, UPLOAD-LIMIT).
    pub upload_bytes_max: u64,
    /// Base address of file URLs, without a slash at the end. It is never taken from a request (FILE-URL).
    pub public_url: String,
    /// How long a file URL is valid (FILE-URL).
    pub url_ttl: Span,
    /// The operator group. It also decides escalations of processes without an escalation group (OPERATOR, ESC-WHERE).
    pub operators: String,
    pub checks: CheckSettings,
    pub usage_limits: AllUsageLimits,
    /// Whether runs are counted for the figures. Only their benchmark turns this off.
    pub counts_runs: bool,
}

/// Settings of the profile `check-1` (profile-check §5).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckSettings {
    /// The thresholds for questions that have none of their own.
    pub thresholds: Thresholds,
    /// How much run data the evaluator sees, in bytes (`limits.checkStateBytes`).
    pub data_bytes_max: u64,
    /// Time limit of the evaluator, all tries together.
    pub timeout: Duration,
}

/// How much longer than the evaluator's time limit a submission can hold its step, so that the verdict can take effect.
const CHECK_TIME_RESERVE: Duration = Duration::from_secs(10);

impl Default for CheckSettings {
    fn default() -> Self {
        // Both are valid numbers, so the alternative is never used.
        let decimal = |text| Number::parse(text).unwrap_or_else(|| Number::from(1));
        Self {
            thresholds: Thresholds { pass: decimal("0.9"), fail: None, confidence: decimal("0.8") },
            data_bytes_max: 64 * 1024,
            timeout: Duration::from_secs(20),
        }
    }
}

impl Settings {
    pub fn new(public_url: impl Into<String>) -> Self {
        Self {
            lease: Span(600_000),
            repeated_leases: repeated_leases::LIMIT_DEFAULT,
            spread_work: true,
            run_data_bytes_max: 1024 * 1024,
            upload_bytes_max: 10 * 1024 * 1024,
            public_url: public_url.into().trim_end_matches('/').to_owned(),
            url_ttl: Span(15 * 60_000),
            operators: "operators".to_owned(),
            checks: CheckSettings::default(),
            usage_limits: AllUsageLimits::default(),
            counts_runs: true,
        }
    }

    pub(crate) fn write_context(&self) -> WriteContext {
        let check_time = self.checks.timeout.saturating_add(CHECK_TIME_RESERVE).as_millis();
        WriteContext {
            lease: self.lease,
            run_data_bytes_max: self.run_data_bytes_max,
            check_time: Span(u64::try_from(check_time).unwrap_or(u64::MAX)),
            capacity: Capacity::Free,
        }
    }
}
