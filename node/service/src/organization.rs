//! The settings of organizations.

mod limits;
mod prices;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use serde::Deserialize;

pub use limits::UsageLimits;
pub use prices::Prices;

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
    /// The secrets that the bindings of its processes can name.
    pub secrets: BTreeMap<String, Secret>,
    /// Lets the figures show the cost of tokens.
    pub prices: Option<Prices>,
    /// The figures count days in it. Default: UTC.
    pub time_zone: Option<String>,
}

impl Organization {
    /// The offsets of its time zone from `now` on.
    pub fn days(&self, now: agentprocess::time::Timestamp) -> quorate_proto::figures::Days {
        let zone = self.time_zone.as_deref().and_then(|name| quorate_model::schedule::check_zone(name).ok());
        zone.map_or_default(|zone| quorate_model::figures::days_in(&zone, now))
    }
}

/// A secret that signs webhooks.
#[derive(Clone, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Secret {
    #[serde(rename = "secret_env")]
    pub variable: Option<String>,
    #[serde(rename = "secret_file")]
    pub file: Option<PathBuf>,
    /// If set, only the bindings of these processes can name it.
    pub processes: Option<BTreeSet<String>>,
    /// The hosts that may get the secret itself, in a header.
    pub hosts: BTreeSet<String>,
    /// Is read from the variable or the file when the settings are applied.
    #[serde(skip)]
    value: Option<String>,
}

impl Secret {
    pub fn new(value: impl Into<String>) -> Self {
        Self { value: Some(value.into()), ..Self::default() }
    }

    pub fn value(&self) -> Option<&str> {
        self.value.as_deref()
    }

    /// Owners of processes choose URLs, so they could read a secret that any host may get.
    pub fn may_go_to(&self, url: &str) -> bool {
        quorate_model::bindings::host_of(url)
            .is_some_and(|host| self.hosts.iter().any(|own| own.eq_ignore_ascii_case(&host)))
    }

    pub fn set_value(&mut self, value: String) {
        self.value = Some(value);
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").field("variable", &self.variable).field("file", &self.file).finish_non_exhaustive()
    }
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
