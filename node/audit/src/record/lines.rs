//! The lines of a signed file, besides its [changes](quorate_proto::views::Change) and [entries](AuditEntry).

use agentprocess::json::Object;
use quorate_proto::views::AuditEntry;
use quorate_views::View;

/// The `type` of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, View)]
pub enum LineKind {
    Run,
    Version,
    Change,
    File,
    Data,
    Entry,
    Signature,
}

/// A line that a check has read. It is not proven until the check has passed.
pub(crate) struct Line<'a> {
    /// The line number, from 1.
    pub(crate) number: u64,
    pub(crate) kind: Option<LineKind>,
    pub(crate) fields: &'a Object,
    /// The fields as an entry of the audit log, whatever the kind of the line is.
    pub(crate) entry: AuditEntry,
}

#[derive(View)]
#[view(lenient)]
pub struct RunLine {
    pub run: String,
    pub organization: String,
}

#[derive(View)]
#[view(lenient)]
pub struct VersionLine {
    pub process: String,
    pub version: u64,
    pub hash: String,
    /// The text of the `PROCESS.md`.
    pub source: String,
}

/// The start of a cited file. Its content follows in [`DataLine`]s.
#[derive(View)]
#[view(lenient)]
pub struct FileLine {
    pub id: String,
    pub file_name: String,
    pub content_type: String,
    pub sha256: String,
}

#[derive(View)]
#[view(lenient)]
pub struct DataLine {
    pub base64: String,
}

/// The first four fields are only in an audit log.
#[derive(Clone, Default, View)]
#[view(optional, lenient, keys)]
pub struct SignatureLine {
    /// The cursor that continues the log.
    pub next: Option<String>,
    pub organization: Option<String>,
    pub until: Option<String>,
    pub since: Option<String>,
    pub at: String,
    /// The public key. [`Chain::sign`](super::Chain::sign) adds it, and the signature.
    pub key: String,
    pub signature: Option<String>,
}
