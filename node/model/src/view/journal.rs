//! What has happened in a run.

use std::collections::BTreeMap;

use quorate_proto::views::Change;
use quorate_views::View;

/// The MCP resource `journal://RUN`, for commands. The node that sends it passes the changes on as JSON.
#[derive(Clone, Debug, Default, View)]
pub struct Journal<C = Change> {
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
