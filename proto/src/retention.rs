//! How long runs and files are kept.

use std::collections::BTreeMap;

use agentprocess::time::Span;
use serde::{Deserialize, Serialize};

/// The rules in the settings of one node, or those that a cluster has agreed on. `None` keeps for ever.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rules {
    /// How long runs are kept after their end, in organizations without a rule.
    pub default: Option<Span>,
    pub organizations: BTreeMap<String, OrganizationRules>,
    /// How long a file that no run cites is kept after its upload.
    pub unused_uploads: Option<Span>,
    /// How long the store of uploads keeps the bytes of a deleted file, because a restore may need them.
    pub backup_window: Span,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OrganizationRules {
    /// The retention time of processes without a rule.
    pub default: Option<Span>,
    pub processes: BTreeMap<String, Option<Span>>,
}

impl Rules {
    /// How long the runs of a process are kept after their end.
    pub fn ended_runs(&self, org: &str, process: &str) -> Option<Span> {
        match self.organizations.get(org) {
            Some(rules) => rules.processes.get(process).copied().unwrap_or(rules.default),
            None => self.default,
        }
    }

    /// Returns an organization's retention time for processes without a rule.
    pub fn default_of(&self, org: &str) -> Option<Span> {
        self.organizations.get(org).map_or(self.default, |rules| rules.default)
    }
}

/// The runs of one process whose retention time is over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExpiredRuns {
    pub org: String,
    pub process: String,
    pub runs: u64,
    /// Whether there are more than were counted.
    pub has_more: bool,
}
