//! Who may decide a work item, and how that changes (ITEM-REASSIGN).

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::id::WorkItemId;

/// Who may decide a work item.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Assigned {
    /// The members of a group at the time of the decision (GROUP-LIVE).
    Group(String),
    /// The person with this e-mail address, ignoring ASCII case (PERSON-VALUE).
    Person(String),
    /// The person with this identity id, whose e-mail address was not known. Never compared with an address: the id may
    /// look like that of somebody else.
    Identity(String),
}

impl Assigned {
    /// The group's id, the address or the identity id.
    pub fn name(&self) -> &str {
        let (Self::Group(name) | Self::Person(name) | Self::Identity(name)) = self;
        name
    }

    /// Whether both name the same group or person.
    pub fn is_same(&self, other: &Self) -> bool {
        if let (Self::Person(one), Self::Person(other)) = (self, other) {
            return agentprocess::same_person(one, other);
        }
        self == other
    }
}

/// Gives an open work item to another group or person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reassign {
    pub item: WorkItemId,
    pub to: Assigned,
    pub reason: String,
    /// The number of items that the notice to the new assignee is about. Of many items, one has their number and the others have 0, so
    /// that all shards together send one message.
    pub announced: u32,
}

/// Whether two lists of identity ids and addresses may mean the same person (FOUR-EYES). An id that looks like an address counts as
/// that address. So use it only to refuse something.
pub fn share_name<'a>(names: &[String], others: impl IntoIterator<Item = &'a str>) -> bool {
    let is_same = |one: &str, other: &str| one == other || (one.contains('@') && agentprocess::same_person(one, other));
    others.into_iter().any(|other| names.iter().any(|name| is_same(name, other)))
}

/// What the leader of a shard has found out about an open approval, from the catalog and its settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApprovalReview {
    pub item: WorkItemId,
    /// The review has no effect if the item has another assignee by now.
    pub assigned: Assigned,
    /// The assignee is excluded, or each known member of the group is.
    pub has_no_approver: bool,
    /// The assignee is still absent, and the deputy is still excluded.
    pub is_kept: bool,
}

/// A time in which a deputy gets the work items of a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Absence {
    pub deputy: Assigned,
    pub since: Timestamp,
    /// The end of the absence, or `None` if the person does not come back.
    pub until: Option<Timestamp>,
}

impl Absence {
    pub fn is_over(&self, at: Timestamp) -> bool {
        self.until.is_some_and(|until| until <= at)
    }

    pub fn covers(&self, at: Timestamp) -> bool {
        self.since <= at && !self.is_over(at)
    }
}

/// Selects open work items that match all given fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkFilter {
    /// The item is assigned to one of these. A person can have items by address and by identity id.
    pub assigned: Vec<Assigned>,
    pub process: Option<String>,
    pub version: Option<u32>,
    /// The item's step names this role, and was not escalated.
    pub role: Option<String>,
}
