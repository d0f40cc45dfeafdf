//! A person's inbox: open work items, the most urgent first.

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::caller::Caller;
use crate::id::WorkItemId;

/// Selects open work items that a person may decide.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxQuery {
    pub caller: Caller,
    /// Words that must each be in the inputs, the requester's address, or the name of the run, process or step. Empty matches all items.
    pub search: String,
    /// Items that were opened after this time are new.
    pub seen: Timestamp,
    pub limit: usize,
}

impl InboxQuery {
    /// Maximum number of inbox items for a read that is cheap enough to run on every page.
    const SHORT_MAX: usize = 10;

    pub(crate) fn is_long(&self) -> bool {
        self.limit > Self::SHORT_MAX || !self.search.is_empty()
    }
}

/// The answer to an [`InboxQuery`], from one shard or merged from several.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inbox {
    /// Earliest due time first. Items without a due time come last, the oldest first.
    pub items: Vec<InboxItem>,
    /// The number of open items, also of those that the search excludes. Each shard counts at most 1000 for the person and for
    /// each group.
    pub open: u64,
    /// How many of these are new.
    pub new: u64,
    /// When the latest item was opened.
    pub latest: Timestamp,
    /// Whether the items of some shards are missing, because the shards did not answer.
    pub is_partial: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxItem {
    pub id: WorkItemId,
    pub process: String,
    pub version: u32,
    /// The step's id.
    pub step: String,
    /// Name and value of the input that tells people which run this is. `None` if no input has a text.
    pub subject: Option<(String, String)>,
    /// When the item was opened.
    pub since: Timestamp,
    pub due: Option<Timestamp>,
    /// The group that may decide. `None`: only the person.
    pub group: Option<String>,
    pub escalation: Option<InboxEscalation>,
    /// Whether the step was completed or decided before, and is now done again.
    pub is_again: bool,
    /// Whether the run has `mode: "test"`.
    pub is_test: bool,
}

/// Why a person gets the step of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InboxEscalation {
    /// The note of the agent, or the issues of the check. May be cut.
    pub note: String,
    /// Whether a check was unsure, instead of an agent that could not go on.
    pub by_check: bool,
}

impl InboxItem {
    /// Items sort by this key.
    pub fn urgency(&self) -> (Timestamp, Timestamp, WorkItemId) {
        (self.due.unwrap_or(Timestamp(i64::MAX)), self.since, self.id)
    }
}
