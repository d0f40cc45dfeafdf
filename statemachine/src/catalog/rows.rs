//! Rows of the catalog.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::Process;
use agentprocess::time::Timestamp;
use quorate_proto::agent_keys::AgentKey;
use quorate_proto::catalog::AuditNote;
use quorate_proto::catalog::{CatalogReply, ChangeId, ImportDraft, Node, NodeCommand, NoticeChoices};
use quorate_proto::{Absence, Assigned, ClientInfo, Refusal, RunId};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftRow {
    pub draft: ImportDraft,
    pub imported_at: Timestamp,
}

/// A node of the cluster. The row of a removed node stays, so that its number is never used again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRow {
    pub node: Node,
    pub removed: bool,
}

/// A drained node: it leads no group until an operator resumes it. A row of its own, so that older builds can still
/// read the node's [`NodeRow`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainRow {
    /// When the node was drained.
    pub at: Timestamp,
    /// Identity id of the operator.
    pub by: String,
}

/// A signing key that was deleted, because others may know it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WithdrawnKeyRow {
    pub at: Timestamp,
    /// Identity id of the operator.
    pub by: String,
}

/// The current state of a process in an organization.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeadRow {
    pub latest: u32,
    /// Whether the process is retired (VERSIONS).
    pub retired: bool,
}

/// A published version. Only `roles`, `escalations` and `mapping` may change (ROLE-VERSIONS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionRow {
    /// Versions of a process count from 1 (VERSIONS). Stored in the key.
    #[serde(skip)]
    pub number: u32,
    /// Content hash in lower-case hex.
    pub hash: String,
    #[serde(with = "quorate_proto::stored_process")]
    pub process: Process,
    /// The document's body exactly as written.
    pub body: String,
    /// Role name to group id.
    pub roles: BTreeMap<String, String>,
    /// How often the roles were mapped anew. Role maps may reach a shard late: it keeps the one with the highest
    /// number.
    pub mapping: u64,
    /// Group for escalations; `None` means the operator group (ESC-WHERE).
    pub escalations: Option<String>,
    pub published_at: Timestamp,
    /// Identity id of the publisher.
    pub by: String,
    /// Whether the process or this version is retired now. Stored in the [`HeadRow`], and in a row of its own.
    #[serde(skip)]
    pub retired: bool,
}

/// A person who has signed in to the pages. People who have not signed in for a year are forgotten.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PersonRow {
    /// The e-mail address, if it is known.
    pub address: Option<String>,
    /// The groups at the last sign-in.
    pub groups: BTreeSet<String>,
    pub choices: NoticeChoices,
    /// When the person has signed in last.
    pub seen_at: Timestamp,
}

/// A person with a deputy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AbsenceRow {
    pub org: String,
    pub person: Assigned,
    pub absence: Absence,
}

/// The result of a recent [`CatalogCommand::Once`](quorate_proto::catalog::CatalogCommand::Once).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExecutedRow {
    pub id: ChangeId,
    pub result: Result<CatalogReply, Refusal>,
}

/// Whether the cluster may delete runs, files and old backups because of their age.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletionRow {
    /// The last time that was plausible, or that an operator has confirmed. It stands still during a pause.
    pub confirmed: Option<Timestamp>,
    pub pause: Option<Pause>,
}

/// Why deletion waits for an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pause {
    Restore,
    ClockJump { from: Timestamp, to: Timestamp },
    Operator { at: Timestamp, by: String, reason: String },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRow {
    pub at: Timestamp,
    /// Identity id of the operator.
    pub by: String,
    /// The process, or empty for changes of the cluster.
    pub process: String,
    pub action: AuditAction,
    pub client: ClientInfo,
}

/// What an operator did to a process or to the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuditAction {
    /// Imported a draft.
    Imported { hash: String },
    /// Published a version.
    Published { version: u32, hash: String, roles: BTreeMap<String, String> },
    /// Mapped roles of a version anew. `roles` is its whole map afterwards.
    Mapped { version: u32, roles: BTreeMap<String, String> },
    /// Retired the process.
    Retired,
    /// Brought the retired process back.
    Restored,
    /// Changed the nodes or shards of the cluster.
    Node(NodeCommand),
    /// Added a signing key.
    KeyAdded { key: u32 },
    /// Withdrew a signing key.
    KeyWithdrawn { key: u32 },
    /// Paused deletion.
    DeletionPaused { reason: String },
    /// Resumed deletion, and confirmed the time.
    DeletionResumed,
    /// Asked to erase a run.
    ErasureRequested { run: RunId, reason: String },
    /// Retired one version.
    VersionRetired { version: u32 },
    /// Brought the retired version back.
    VersionRestored { version: u32 },
    /// Named the deputy of a person.
    DeputySet { person: Assigned, absence: Absence },
    /// Removed the deputy of a person.
    DeputyRemoved { person: Assigned },
    /// Changed the bindings of the process. Each line has a field, with its old and its new value.
    Bound { changes: Vec<String> },
    /// Paused a schedule.
    SchedulePaused { schedule: String },
    /// Resumed a schedule.
    ScheduleResumed { schedule: String },
    /// Started a run of a schedule outside of its times.
    ScheduleRun { schedule: String, run: RunId },
    /// Created an agent key.
    AgentKeyCreated(Box<AgentKey>),
    /// Revoked an agent key.
    AgentKeyRevoked(Box<AgentKey>),
    /// A note that changes nothing else.
    Noted(AuditNote),
}
