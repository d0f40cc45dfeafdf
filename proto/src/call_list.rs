//! The list of the writing calls of all runs.

use std::cmp::{Ordering, Reverse};

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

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

/// What is known about the effect of a call, from its agent or from a person. Keys of rows contain the number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ListedOutcome {
    Running = 0,
    Done = 1,
    Failed = 2,
    Unknown = 3,
    NotMade = 4,
    Refused = 5,
}

impl ListedOutcome {
    pub const ALL: [Self; 6] = [Self::Running, Self::Done, Self::Failed, Self::Unknown, Self::NotMade, Self::Refused];

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
            Self::NotMade => "not_made",
            Self::Refused => "refused",
        }
    }

    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|outcome| outcome.as_str() == text)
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
    Outcome(ListedOutcome),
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
