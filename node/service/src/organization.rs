//! The settings of organizations.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::api::UsageLimits;

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Organization {
    /// If set, roles can be bound to these groups only (ROLE-UNMAPPED).
    pub groups: Option<BTreeSet<String>>,
    /// Decides escalations, unless a version was published with another group. Default: the operators (ESC-WHERE).
    pub escalation_group: Option<String>,
    /// E-mail addresses and channels of groups. The members of other groups are known once they have signed in to the pages.
    pub members: BTreeMap<String, Vec<String>>,
    pub limits: UsageLimits,
    pub retention: OrganizationRetention,
}

/// How long runs are kept after their end, such as `365d`. `None`: for ever.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct RetentionConfig {
    /// For organizations without a time of their own.
    pub ended_runs: Option<String>,
    /// Folder or object store for the records of runs. A run is deleted only after its record was stored.
    pub archive: Option<String>,
    /// How long a file that no run cites is kept after its upload.
    pub unused_uploads: Option<String>,
}

/// The same for one organization. `forever` overrides a shorter time.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OrganizationRetention {
    pub ended_runs: Option<String>,
    /// By name of the process.
    pub processes: BTreeMap<String, String>,
}
