//! What has happened in a run.

use std::collections::BTreeMap;

use quorate_proto::views::Change;
use quorate_views::View;
use serde::Deserialize;

/// The MCP resource `journal://RUN`, for commands. The node that sends it passes the changes on as JSON.
#[derive(Clone, Debug, Default, View)]
pub struct Journal<C: View = Change> {
    /// The latest changes, oldest first.
    pub changes: Vec<C>,
    /// Names with addresses, by identity id or address.
    pub people: BTreeMap<String, String>,
    /// The file names, by file id.
    pub files: BTreeMap<String, String>,
}

impl Journal {
    pub const SCHEME: &str = "journal://";
}

/// What a notice for people is about, besides its run and step.
#[derive(Clone, Debug, Deserialize)]
pub struct NoticeDetails {
    /// Id of the work item. `None` for the step of an agent.
    pub item: Option<String>,
    /// The operator who reminds.
    pub by: Option<String>,
}
