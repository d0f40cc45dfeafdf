//! The list of the writing calls of all runs.

use std::cmp::{Ordering, Reverse};

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::call_state::KnownOutcome;
use crate::id::RunId;

/// The sort key of the list: newest call first, then by run id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallKey {
    /// When the call began, or was refused.
    pub at: Timestamp,
    pub run: RunId,
    /// The journal row with that event.
    pub revision: u64,
}

impl Ord for CallKey {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = |key: &Self| (Reverse(key.at), key.run, Reverse(key.revision));
        order(self).cmp(&order(other))
    }
}

impl PartialOrd for CallKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Each index has the calls with one such property.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum CallFacet {
    All,
    Process(String),
    /// The calls of this tool, as `SERVER/TOOL`.
    Tool(String),
    /// The calls of the agent with this identity id.
    Agent(String),
    /// The calls approved by the person with this identity id.
    Approver(String),
    Outcome(KnownOutcome),
    /// A word of its arguments.
    Term(String),
}

/// Selects the calls that meet all conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallFilter {
    pub facets: Vec<CallFacet>,
    /// The call began at this time or later.
    pub since: Option<Timestamp>,
    /// The call began before this time.
    pub before: Option<Timestamp>,
}
