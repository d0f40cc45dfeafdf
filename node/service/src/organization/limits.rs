//! The quotas in the settings.

use serde::Deserialize;

/// The limits of an organization. `None`: no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct UsageLimits {
    pub open_runs: Option<u64>,
    pub stored_bytes: Option<u64>,
}
