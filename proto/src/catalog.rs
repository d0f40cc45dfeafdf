//! Commands of the catalog group.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::Process;
use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::agent_keys::AgentKey;
use crate::assignment::{Absence, Assigned};
use crate::bindings::{Bindings, InstallRules};
use crate::caller::ClientInfo;
use crate::homes::HomeMove;
use crate::id::RunId;
use crate::retention::Rules;
use crate::schedules::{ScheduleCommand, ScheduleId};
use crate::settings::SettingsReport;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogCommand {
    /// Adds a key to the key ring. The newest key signs, and all keys verify.
    AddKey {
        /// 32 random bytes, chosen by the proposer.
        secret: [u8; 32],
    },
    /// Stores a draft of a process.
    ImportDraft(Box<ImportDraft>),
    /// Publishes the draft of a process. Returns the latest version if it is identical (PUB-AGAIN).
    Publish {
        org: String,
        process: String,
        /// Role name to group id.
        roles: BTreeMap<String, String>,
        /// Group for escalations; `None` means the operator group (ESC-WHERE).
        escalations: Option<String>,
        /// Identity id of the publisher.
        by: String,
        /// Hash of the draft that the publisher saw. Publishing is refused if the draft has changed since.
        hash: Option<String>,
    },
    /// Maps roles of a published version to other groups (ROLE-VERSIONS).
    MapRoles {
        org: String,
        process: String,
        version: u32,
        /// Role name to group id.
        roles: BTreeMap<String, String>,
        /// Identity id of the operator.
        by: String,
    },
    /// Retires a process, or restores it (VERSIONS).
    Retire {
        org: String,
        process: String,
        /// Whether to retire the process. `false` restores it.
        retired: bool,
        /// Identity id of the operator.
        by: String,
    },
    /// Changes the nodes or the placement of the cluster.
    Node(NodeCommand),
    /// A node command from an operator. A change is added to the audit record of the operator's organization.
    NodeByOperator {
        org: String,
        /// Identity id of the operator.
        by: String,
        command: NodeCommand,
    },
    /// Executes an operator's command at most once. While the outcome is unknown, the same command is proposed again. The
    /// catalog then returns the result of the first copy.
    Once {
        id: ChangeId,
        command: Box<CatalogCommand>,
        /// The operator's client, for the audit record.
        client: ClientInfo,
    },
    /// Changes the key ring.
    ChangeKeys {
        org: String,
        /// Identity id of the operator.
        by: String,
        change: KeyChange,
    },
    /// Stores who a person is, for notices about work. Keeps the person's choices unless there are new ones.
    RememberPerson {
        org: String,
        /// The person's identity id.
        id: String,
        /// The e-mail address, if it is known.
        address: Option<String>,
        groups: BTreeSet<String>,
        choices: Option<NoticeChoices>,
    },
    /// Stores the retention rules in the settings of a node.
    ReportRetention { node: u64, rules: Rules },
    /// Confirms the time, or pauses deletion after a jump of the clock. Does nothing while deletion is paused.
    CheckClock {
        /// The confirmed time that the proposer has compared its clock with. If it has changed, the command does nothing.
        previous: Option<Timestamp>,
        now: Timestamp,
        /// The last plausible time, if `now` is not plausible.
        jumped_from: Option<Timestamp>,
    },
    /// Pauses deletion. An earlier pause keeps its reason.
    PauseDeletion {
        org: String,
        /// Identity id of the operator.
        by: String,
        reason: String,
    },
    /// Ends the pause of deletion, and confirms the time.
    ResumeDeletion {
        org: String,
        /// Identity id of the operator.
        by: String,
        now: Timestamp,
    },
    /// Adds to the audit record that an operator erases a run. The run's own entries are deleted with it.
    RecordErasure {
        org: String,
        /// Identity id of the operator.
        by: String,
        process: String,
        run: RunId,
        reason: String,
    },
    /// Sets the catalog's clock back, but not to a time before that of this entry.
    ResetClock { to: Timestamp },
    /// Stores the name and address by which a person is shown. What is `None` stays as it is.
    NamePerson {
        org: String,
        /// The person's identity id.
        id: String,
        name: Option<String>,
        address: Option<String>,
    },
    /// Records a step of a move of request ids, unless another node was faster.
    MoveHomes { before: HomeMove, after: HomeMove },
    /// Retires one version of a process, or restores it (VERSIONS).
    RetireVersion {
        org: String,
        process: String,
        version: u32,
        /// Whether to retire the version. `false` restores it.
        retired: bool,
        /// Identity id of the operator.
        by: String,
    },
    /// Names the deputy of a person. `None` removes the deputy.
    SetDeputy {
        org: String,
        /// Identity id of an operator, or of the person.
        by: String,
        person: Assigned,
        absence: Option<Absence>,
    },
    /// Changes nothing. Within [`Self::Once`], it reserves the id of a change that then writes to shards.
    ReserveChange,
    /// Stores what a node has to compare with the others.
    ReportSettings { node: u64, report: SettingsReport },
    /// Replaces the bindings of a process, and can publish a version with them.
    SetBindings(Box<SetBindings>),
    /// Takes over the rules of a shard that is ahead of the catalog after a recovery.
    AdoptRules(Box<InstallRules>),
    /// Changes the state of a schedule.
    Schedule { id: Box<ScheduleId>, command: ScheduleCommand },
    /// Stores an agent key with the SHA-256 hash of its text.
    CreateAgentKey { org: String, by: String, key: Box<AgentKey>, hash: [u8; 32] },
    /// Deletes the agent key with this id.
    RevokeAgentKey { org: String, by: String, key: String },
    /// Records that the agent keys with these ids were used just now.
    RecordKeyUse { keys: BTreeSet<String> },
    /// Stores a change of a protected process, and replies [`CatalogReply::Done`]. Makes it instead if another person has proposed the
    /// same, and one of the two is an owner.
    ProposeBindings { set: Box<SetBindings>, is_owner: bool },
    /// Only adds an entry to the audit log. `process` can be empty.
    Note { org: String, by: String, process: String, note: Box<AuditNote> },
    /// Ends the sessions that the person with this identity id has now.
    EndSessions { org: String, by: String, person: String },
    /// Marks items in the list of what a restore has undone as skipped, and moves their schedules on.
    SkipUndone { org: String, by: String, items: BTreeSet<u32> },
    /// Stores the `PROCESS.md` that a person hands to those who may publish it, or removes it.
    Suggest { org: String, process: String, by: String, source: Option<String> },
    /// Remembers whether the person with this identity id is an auditor.
    MarkAuditor { org: String, id: String, is_auditor: bool },
    /// An owner accepts the counters of a process after a restore.
    ConfirmLimits { org: String, process: String, by: String },
    /// Pauses or resumes writes.
    ChangePauses { org: String, by: String, change: Box<crate::pauses::PauseChange> },
    /// Changes what the cluster remembers of its stores. `org` is empty if a node does that.
    ChangeStores { org: String, by: String, change: Box<crate::codec::Named<crate::stores::StoreChange>> },
    /// [`Self::ImportDraft`] with the bindings that the draft is published with.
    ImportWithBindings { draft: Box<ImportDraft>, bindings: DraftBindings },
    /// [`Self::Suggest`] with the bindings that belong to the text.
    SuggestWithBindings { org: String, process: String, by: String, suggested: Box<SuggestedFiles> },
}

/// An act that leaves no other trace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditNote {
    pub what: String,
    pub run: Option<RunId>,
    /// The details of the note. They hold no content of a run, which must be erasable.
    pub details: Vec<String>,
}

/// An atomic change of a process's bindings. The reply is [`CatalogReply::Published`], with version 0 if there is only a draft.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetBindings {
    pub org: String,
    pub process: String,
    /// Identity id of the caller.
    pub by: String,
    /// The number of the bindings that the proposer has read, or 0 for none. The command is refused if it has changed.
    pub seen_number: Option<u64>,
    /// The numbers of the latest version and of its role map, as the proposer has read them. The command is refused if they have changed.
    pub seen_version: Option<(u32, u64)>,
    /// A draft to import first.
    pub import: Option<ImportDraft>,
    /// The hash of the draft to publish.
    pub publish: Option<String>,
    /// The new groups of roles in the latest version. Other roles keep their groups.
    pub roles: BTreeMap<String, String>,
    /// The escalation group of the latest version. With `None`, an existing version keeps its group.
    pub escalations: Option<String>,
    pub bindings: Bindings,
    /// One line for each changed field, for the audit record.
    pub changes: Vec<String>,
}

/// What a person wants to be told by e-mail.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoticeChoices {
    pub mail: MailChoice,
    /// The time zone for times in e-mails, such as `Europe/Berlin`. `None`: UTC.
    pub zone: Option<String>,
}

/// Which e-mails a person gets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum MailChoice {
    /// Mails about new work, and reminders.
    #[default]
    All,
    /// Reminders, also of overdue work.
    RemindersOnly,
    Nothing,
}

/// An operator's change of the key ring.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyChange {
    /// Adds a key, which signs from then on.
    Rotate {
        /// 32 random bytes, chosen by the proposer.
        secret: [u8; 32],
    },
    /// Deletes a key. What it has signed is refused.
    Withdraw { key: u32 },
}

/// Names a change of an operator. The same request with another body is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeId {
    /// Random, or a hash of the operator's idempotency key.
    pub request: [u8; 16],
    /// Hash of the request's body.
    pub body: [u8; 16],
}

/// A command about the cluster's nodes and the placement of its shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeCommand {
    /// Adds the initial nodes and the placement of the initial shards. Every initial node proposes this; only the first
    /// proposal has an effect.
    AddInitialNodes {
        /// The nodes, by node number.
        nodes: BTreeMap<u64, Node>,
        /// The replication factor of all shards. It never changes.
        replication_factor: u16,
        /// The nodes that have a replica of each shard.
        shards: BTreeMap<u16, BTreeSet<u64>>,
    },
    /// Adds a node and gives it the next number. A data folder that already belongs to a node keeps that node's number.
    Join(Node),
    /// Changes a node's address and zone.
    Update { node: u64, address: String, zone: Option<String> },
    /// Removes a node for good. Its number is never used again.
    Remove { node: u64 },
    /// Moves one replica of a shard. Refused if `from` is no longer the shard's placement.
    SetPlacement {
        shard: u16,
        /// The nodes of the current placement.
        from: BTreeSet<u64>,
        /// The new placement, which may differ in one replica.
        to: BTreeSet<u64>,
    },
    /// Adds shards. New runs are then spread over all shards.
    AddShards {
        /// The present number of shards. The command is refused if it has changed.
        from: u16,
        /// The nodes that get a replica of each new shard.
        placement: Vec<BTreeSet<u64>>,
    },
    /// Drains a node: it leads no group until it is resumed. Refused if some group would have no node left that may
    /// lead it.
    Drain {
        node: u64,
        /// Identity id of the operator.
        by: String,
        /// The voters of the catalog group. The proposer reads them from Raft, since the catalog does not store them.
        catalog: BTreeSet<u64>,
    },
    /// Ends the drain of a node.
    Resume { node: u64 },
    /// Changes nothing: join tokens are signed, not stored. The command is for the audit record.
    CreateJoinToken { expires_at: Timestamp },
    /// Raises the feature level of the cluster. Refused if it would lower it, or if the cluster has a node that is not in
    /// `nodes`.
    RaiseFeatureLevel {
        level: u32,
        /// The nodes that support the level.
        nodes: BTreeSet<u64>,
    },
    /// Removes a node after the proposer has checked that no data is lost. Refused if the nodes have changed since then.
    RemoveChecked {
        node: u64,
        /// All nodes at the time of the check.
        members: BTreeSet<u64>,
        /// A new node at the same address, which gets the next number.
        successor: Option<Node>,
    },
    /// Adds the public key with which a node proves its number. It never changes.
    SetKey { node: u64, key: [u8; 32] },
    /// Like `Remove`, and the node does not join again by itself (`cluster.rejoin`). It may have been removed already.
    RemoveFinally { node: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Node {
    /// Host and port for other nodes.
    pub address: String,
    /// Random id of the node's data folder, chosen when the folder is first used. An emptied folder gets a new id.
    pub instance: [u8; 16],
    /// Failure domain. Replicas of a shard are placed in different zones. A node without a zone is a failure domain of
    /// its own.
    pub zone: Option<String>,
}

/// A valid document that was imported but not published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImportDraft {
    pub org: String,
    /// The file as imported.
    pub source: String,
    #[serde(with = "crate::stored_process")]
    pub process: Process,
    /// The body exactly as written.
    pub body: String,
    /// Content hash in lower-case hex.
    pub hash: String,
    /// Identity id of the importer.
    pub by: String,
}

/// Bindings that have no effect until their draft is published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DraftBindings {
    /// The text of a `bindings.yaml`.
    pub text: String,
    /// The number of the process's bindings when the author began.
    pub seen_number: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SuggestedFiles {
    /// The text of a `PROCESS.md`.
    pub source: String,
    pub bindings: SuggestedBindings,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuggestedBindings {
    /// The text of a `bindings.yaml`.
    Text(String),
    /// The bindings of the process with this name, which the author may not read.
    Of(String),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatalogReply {
    /// The key got this number.
    KeyAdded {
        key: u32,
    },
    DraftImported,
    Published {
        version: u32,
        /// Whether this command created the version.
        created: bool,
    },
    RolesMapped,
    /// The process was retired or restored.
    Retired,
    /// The number of the node that the command added or changed. 0 stands for all initial nodes.
    Node {
        node: u64,
    },
    PlacementSet,
    /// The key was withdrawn, now or earlier.
    KeyWithdrawn,
    PersonRemembered,
    /// The reply to commands without a result, such as those about retention and the clock.
    Done,
}
