//! The rows of a shard that belong to no run: versions, definitions, request ids, files.

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::time::Timestamp;
use quorate_proto::{Reply, Reservation};
use serde::{Deserialize, Serialize};

/// An installed version. Its hash never changes (§6.5); its role map may (ROLE-VERSIONS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstalledVersion {
    /// Content hash in lower-case hex.
    pub hash: String,
    /// Role name to group id.
    pub roles: BTreeMap<String, String>,
    /// Number of the role map: a higher number is newer.
    pub mapping: u64,
    /// Group whose members decide escalations (ESC-WHERE).
    pub escalations: String,
    /// The operator group. It is notified of overdue steps (DUE-NOTIFY).
    pub operators: String,
}

/// The content of an installed version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Definition {
    #[serde(with = "quorate_proto::stored_process")]
    pub process: Process,
    /// The document's body exactly as written.
    pub body: String,
}

/// A request id in use. The fingerprint is that of the call that uses it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RequestRow {
    /// A write in this shard was accepted with the id, and got this reply (IDEM-KEEP).
    Recorded { fingerprint: [u8; 32], reply: Reply },
    /// This shard is the id's home. It reserved the id for a call that another shard carries out.
    Reserved { fingerprint: [u8; 32], reservation: Reservation },
}

/// Summary of this shard's fences against attempts of one home shard.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fences {
    /// All attempts with lower numbers are stale. Their fences may be deleted.
    pub floor: u64,
    pub count: u64,
}

/// A file whose upload has not completed it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncompleteFile {
    /// When its chunks are deleted.
    pub expires: Timestamp,
    /// All chunks have lower indexes.
    pub chunks: u32,
}

/// An uploaded file. Its content is in chunk rows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRow {
    pub org: String,
    /// A label, never a path.
    pub file_name: String,
    pub content_type: String,
    pub sha256: [u8; 32],
    /// Length of the content.
    pub bytes: u64,
    /// Number of chunk rows. 0: the bytes are outside the shard, in the store of uploads.
    pub chunks: u32,
    /// Identity id of the uploader.
    pub by: String,
    pub at: Timestamp,
    /// The request id of the upload.
    pub request: String,
}

/// How often operators have reminded people of an open work item, and when they did so last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperatorReminders {
    pub count: u32,
    pub last: Timestamp,
}

/// The rest of a run that is being deleted: the first rows of its journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedRun {
    pub org: String,
    /// Number of journal rows.
    pub rows: u64,
    /// Number of journal rows whose request ids are free in this shard.
    pub free: u64,
}

impl DeletedRun {
    /// Whether all request ids of the run are free in this shard.
    pub fn is_free(&self) -> bool {
        self.free >= self.rows
    }
}
