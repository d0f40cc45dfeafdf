//! Commands of a shard group.

mod notices;
mod write;

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::json::Object;
use agentprocess::time::{Span, Timestamp};
use serde::{Deserialize, Serialize};

use crate::assignment::{ApprovalReview, Assigned};
use crate::bindings::InstallRules;
use crate::figures::FigureBatch;
use crate::homes::HomesCommand;
use crate::id::{FileId, RunId};
use crate::refusal::Refusal;
pub use crate::request::ReservedRequest;
use crate::request::{RequestCommand, RequestIdStatus};
use crate::schedules::ScheduleId;
use crate::webhooks::{WebhookCommand, WebhookId};
pub use notices::{LastMessage, NoticeReceiver, Notification};
pub use write::{
    BoundStart, Decide, Decision, Evidence, FileCheck, Submission, Token, Write, WriteAction, WriteContext,
};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ShardCommand {
    /// Installs a version before its first run, or its new role map after its roles were mapped anew.
    InstallVersion(Box<InstallVersion>),
    /// A write of §4. `id_status` is the state of its request id when it was proposed.
    Write { id_status: RequestIdStatus, write: Box<Write> },
    /// Fires due timers: all of one run, or a limited number of the shard's earliest. The latter also deletes chunks of
    /// files that were never completed.
    Tick { run: Option<RunId> },
    /// Stores one chunk of a file. Chunks count from 0, and the file's `Upload` follows them.
    StoreChunk {
        file: FileId,
        index: u32,
        /// The attribute keeps the stored form of the bytes, but copies them as a whole.
        #[serde(with = "serde_bytes")]
        bytes: Vec<u8>,
    },
    /// Removes notifications from the outbox after they were delivered, or dropped because the outbox was full.
    OutboxSent { sequences: Vec<u64> },
    /// Coordinates a request id with another shard.
    Request { org: String, request: String, command: RequestCommand },
    /// Deletes runs that ended at least `ended_for` ago, except those with a legal hold. Hides each run at once, and then frees some
    /// of its request ids with each command.
    DeleteRuns { runs: Vec<RunId>, ended_for: Span },
    /// Makes a home shard free the request ids that it reserved for calls of deleted runs.
    ReleaseRequests { requests: Vec<ReservedRequest> },
    /// Deletes some of the remaining rows of deleted runs, once their request ids are free in all shards.
    EraseRuns { runs: Vec<RunId> },
    /// Deletes files that no run cites. The shard remembers those whose bytes are in the store of uploads.
    DeleteFiles { files: Vec<FileId> },
    /// Stores what receivers were told, or forgets them. Removes notices that all their receivers know.
    RecordMessages { messages: Vec<(NoticeReceiver, Option<LastMessage>)>, delivered: Vec<u64> },
    /// Reminds people of the open work items of runs. `by` is the identity id of the operator.
    Remind { org: String, by: String, runs: Vec<RunId>, dry_run: bool },
    /// `InstallVersion` for a version whose steps have workflows.
    InstallWithWorkflows {
        install: Box<InstallVersion>,
        /// The version's workflows, by step id.
        workflows: BTreeMap<String, Object>,
        /// The `PROCESS.md`. The catalog has the workflows only in this form, and may need it back after a restore.
        source: String,
    },
    /// Forgets files that were deleted at `until` or before, once the store of uploads has deleted their bytes.
    ForgetFiles { files: Vec<FileId>, until: Timestamp },
    /// Sets the shard's clock back, but not to a time before that of this entry.
    ResetClock { to: Timestamp },
    /// Moves the homes of request ids.
    Homes(HomesCommand),
    /// Adds runs to the figures of their processes.
    CountRuns(Box<FigureBatch>),
    /// Reassigns a limited number of an absent person's work items to the deputy.
    HandOver { org: String, person: Assigned, deputy: Assigned },
    /// Changes the messages or deliveries of a webhook.
    Webhook { webhook: WebhookId, command: Box<WebhookCommand> },
    /// Stores the rules of a process. Refused if the shard has newer ones.
    InstallRules(Box<InstallRules>),
    /// `HandOver` to a deputy whom the catalog also knows by this identity id or address.
    HandOverWithAlias { org: String, person: Assigned, deputy: Assigned, alias: String },
    /// Lists approvals as stuck, or no longer (FOUR-EYES).
    ReviewApprovals(Vec<ApprovalReview>),
    /// Returns the run that this time of a schedule has started here. If there is none, all later tries get `refusal`.
    FenceTime { id: Box<ScheduleId>, time: Timestamp, refusal: Refusal },
    /// Adds a notice for people that is about a process, and not about a run.
    Tell(Box<Notification>),
    /// Takes a run out of its blind samples, since a person is about to get its verdicts.
    EndSamples { run: RunId },
    /// Sets the time zone in which the figures count the days of later runs.
    SetDays { org: String, days: crate::figures::Days },
    /// `HandOverWithAlias` to a deputy whom these other people than the absent one have named.
    HandOverNamed { org: String, person: Assigned, deputy: Assigned, alias: Option<String>, named_by: Vec<String> },
    /// Changes the counters of limits.
    Counter(Box<crate::counters::CounterCommand>),
    /// Stores the pauses of an organization's writes, and wakes some steps of those that have ended.
    InstallPauses(Box<crate::pauses::InstallPauses>),
}

/// A published version, with all that a shard needs to run it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InstallVersion {
    pub org: String,
    pub version: u32,
    /// Content hash in lower-case hex.
    pub hash: String,
    /// Role name to group id (ROLE-VERSIONS).
    pub roles: BTreeMap<String, String>,
    /// Number of the role map. A shard never replaces a map by one with a lower number.
    pub mapping: u64,
    /// Group whose members decide escalated steps (ESC-WHERE).
    pub escalations: String,
    /// The organization's operator group. It is notified of overdue steps (DUE-NOTIFY).
    pub operators: String,
    #[serde(with = "crate::stored_process")]
    pub process: Process,
    /// The document's body exactly as written.
    pub body: String,
}
