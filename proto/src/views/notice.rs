//! The details of a notice for people.

use agentprocess::json::Value;
use quorate_views::View;

use crate::Caller;

/// What a notice is about, besides its run and step. Each kind of notice has some of the fields.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient)]
pub struct NoticeDetails {
    /// The id of the work item. `None` for the step of an agent.
    pub item: Option<String>,
    /// The address or identity id of the person who has caused the notice.
    pub by: Option<String>,
    pub reason: Option<String>,
    pub webhook: Option<String>,
    /// The number of reassigned work items, or of refused deliveries.
    pub count: Option<u64>,
    /// The revision of the run that has the comment.
    pub revision: Option<u64>,
    /// Whether the process with the weaker rules is protected.
    pub protected: Option<bool>,
    /// A line for each weaker rule.
    pub weaker: Option<Vec<String>>,
}

impl NoticeDetails {
    pub fn by(caller: &Caller) -> Self {
        Self { by: Some(caller.person.as_ref().unwrap_or(&caller.id).clone()), ..Self::default() }
    }

    /// Reads the stored details of a notice leniently.
    pub fn of(details: &Value) -> Self {
        Self::from_json_lenient(details).unwrap_or_default()
    }
}
