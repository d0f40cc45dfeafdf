//! Commands of a shard group.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use agentprocess::{EvidenceKind, Process};
use serde::{Deserialize, Serialize};

use crate::assignment::{ApprovalReview, Assigned, Reassign};
use crate::bindings::InstallRules;
use crate::caller::Caller;
use crate::check::Evaluation;
use crate::claims::Report;
use crate::comment::Comment;
use crate::figures::FigureBatch;
use crate::homes::HomesCommand;
use crate::id::{FileId, RunId, WorkItemId};
use crate::input_files::CheckedInput;
use crate::principal::Principal;
use crate::refusal::Refusal;
pub use crate::request::ReservedRequest;
use crate::request::{RequestCommand, RequestIdStatus};
use crate::schedules::ScheduleId;
use crate::take::Take;
use crate::tools::{CallEntry, Settlement};
use crate::usage::Capacity;
use crate::webhooks::{WebhookCommand, WebhookId};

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
    /// Deletes files that no run cites. From feature level 2 on, the shard remembers those whose bytes are in the store of uploads.
    DeleteFiles { files: Vec<FileId> },
    /// Stores what receivers were told, or forgets them. Removes notices that all their receivers know.
    RecordMessages { messages: Vec<(NoticeReceiver, Option<LastMessage>)>, delivered: Vec<u64> },
    /// Reminds people of the open work items of runs. `by` is the identity id of the operator.
    Remind { org: String, by: String, runs: Vec<RunId>, dry_run: bool },
    /// `InstallVersion` for a version whose steps have workflows. Since feature level 2.
    InstallWithWorkflows {
        install: Box<InstallVersion>,
        /// The version's workflows, by step id.
        workflows: BTreeMap<String, Object>,
        /// The `PROCESS.md`. The catalog has the workflows only in this form, and may need it back after a restore.
        source: String,
    },
    /// Forgets files that were deleted at `until` or before, once the store of uploads has deleted their bytes. Since feature
    /// level 2.
    ForgetFiles { files: Vec<FileId>, until: Timestamp },
    /// Sets the shard's clock back, but not to a time before that of this entry. Since feature level 2.
    ResetClock { to: Timestamp },
    /// Moves the homes of request ids. Since feature level 2.
    Homes(HomesCommand),
    /// Adds runs to the figures of their processes. Since feature level 2.
    CountRuns(Box<FigureBatch>),
    /// Reassigns a limited number of an absent person's work items to the deputy. Since feature level 2.
    HandOver { org: String, person: Assigned, deputy: Assigned },
    /// Changes the messages or deliveries of a webhook. Since feature level 3.
    Webhook { webhook: WebhookId, command: Box<WebhookCommand> },
    /// Stores the rules of a process. Refused if the shard has newer ones. Since feature level 3.
    InstallRules(Box<InstallRules>),
    /// `HandOver` to a deputy whom the catalog also knows by this identity id or address. Since feature level 3.
    HandOverWithAlias { org: String, person: Assigned, deputy: Assigned, alias: String },
    /// Lists approvals as stuck, or no longer (FOUR-EYES). Since feature level 3.
    ReviewApprovals(Vec<ApprovalReview>),
    /// Returns the run that this time of a schedule has started here. If there is none, all later tries get `refusal`.
    /// Since feature level 3.
    FenceTime { id: Box<ScheduleId>, time: Timestamp, refusal: Refusal },
    /// Adds a notice for people that is about a process, and not about a run. Since feature level 4.
    Tell(Box<Notification>),
    /// Takes a run out of its blind samples, since a person is about to get its verdicts. Since feature level 4.
    EndSamples { run: RunId },
    /// Sets the time zone in which the figures count the days of later runs. Since feature level 4.
    SetDays { org: String, days: crate::figures::Days },
    /// `HandOverWithAlias` to a deputy whom these other people than the absent one have named. Since feature level 5.
    HandOverNamed { org: String, person: Assigned, deputy: Assigned, alias: Option<String>, named_by: Vec<String> },
    /// Changes the counters of limits. Since feature level 5.
    Counter(Box<crate::counters::CounterCommand>),
    /// Stores the pauses of an organization's writes, and wakes some steps of those that have ended. Since feature level 5.
    InstallPauses(Box<crate::pauses::InstallPauses>),
}

/// A person or a channel that gets messages about work.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NoticeReceiver {
    pub org: String,
    /// An e-mail address, or the name of a channel.
    pub address: String,
}

/// The last message to a receiver. It has the notices with sequence numbers from `from` on, below `until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMessage {
    pub from: u64,
    pub until: u64,
    pub at: Timestamp,
    /// Whether the message was sent, or is needless by now.
    pub is_sent: bool,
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

/// A write to a run, as in §4 of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Write {
    pub caller: Caller,
    /// The request id (IDEM-SCOPE).
    pub request: String,
    /// SHA-256 over tool, caller and arguments in the NUM-COMPARE form (IDEM-SAME, IDEM-IDENTITY).
    pub fingerprint: [u8; 32],
    pub context: WriteContext,
    /// The model's answers about submitted work. `None` in the first proposal, which asks for them (profile-check §3).
    pub evaluation: Option<Evaluation>,
    pub action: Action,
}

/// Settings and conditions that influence the outcome of a write. They are part of the entry, so that all replicas use
/// the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteContext {
    /// How long a claim lasts.
    pub lease: Span,
    /// Maximum size of a run's data (`limits.runDataBytes`, CAP-MEASURE).
    pub run_data_bytes_max: u64,
    /// How long submitted work can wait for its evaluation. A claim outlasts its lease by at most this time (CHK-LEASE).
    pub check_time: Span,
    /// Whether runs can start and files can be uploaded.
    pub capacity: Capacity,
}

impl Write {
    /// Lets the state machine refuse a new run or file unless the capacity is free. Removes the inputs of a refused run, so that
    /// they do not get into the log.
    pub fn set_capacity(&mut self, capacity: Capacity) {
        self.context.capacity = capacity;
        if capacity == Capacity::Free {
            return;
        }
        if let Action::StartRun { inputs, .. } = &mut self.action {
            *inputs = Object::new();
        } else if let Action::StartBound(start) = &mut self.action {
            start.inputs = Object::new();
            start.files.clear();
        }
    }
}

/// The writes of §4, one variant for each tool. The proposer chooses the ids of new runs and files in this shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    StartRun {
        run: RunId,
        process: String,
        version: u32,
        inputs: Object,
        /// Whether the run has `mode: "test"`.
        test: bool,
    },
    Claim {
        run: RunId,
        /// The step's id as sent.
        step: String,
        /// Number of the key that signs the token.
        key: u32,
    },
    Renew {
        token: Token,
        progress: Option<String>,
        /// Number of the key that signs the new token.
        key: u32,
    },
    Submit {
        token: Token,
        submission: Submission,
    },
    Escalate {
        token: Token,
        note: String,
        /// Whether the escalation group may have members (ESC-WHERE).
        may_have_members: bool,
    },
    Decide(Box<Decide>),
    Cancel {
        run: RunId,
        reason: String,
    },
    SendEvent {
        run: RunId,
        /// The event's name as sent.
        name: String,
        /// The event's data, or `None` if it was omitted (EVENT-DATA).
        data: Option<Object>,
    },
    /// Completes a file after its chunks.
    Upload {
        file: FileId,
        /// A label, never a path.
        file_name: String,
        content_type: String,
        sha256: [u8; 32],
        bytes: u64,
        chunks: u32,
    },
    /// Sets a legal hold: the run is not deleted until the hold is released.
    Hold {
        run: RunId,
        reason: String,
    },
    /// Releases a legal hold.
    Release {
        run: RunId,
        reason: String,
    },
    /// A `Claim` that takes effect only if the step has been ready since a revision of its run. Since feature level 2.
    ClaimIfReady {
        run: RunId,
        step: String,
        key: u32,
        /// The revision that the proposer has read.
        seen: u64,
        /// The setting `repeated_leases`. The shard keeps it, because timers have no settings.
        lease_limit: u32,
    },
    /// An operator gives an agent step to the escalation group (LEASE-REPEATED). Since feature level 2.
    EscalateByOperator {
        run: RunId,
        /// The step's id as sent.
        step: String,
        note: String,
    },
    /// Since feature level 2, like the actions below.
    Reassign(Box<Reassign>),
    /// The person who started a run asks the operators to cancel it.
    RequestStop {
        run: RunId,
        reason: String,
    },
    /// An operator declines that request.
    DeclineStop {
        run: RunId,
        reason: String,
    },
    /// The holder ends its claim (CLAIM-GIVE-BACK). Since feature level 3, like the actions below.
    GiveBack {
        token: Token,
        /// A progress note. Never blank.
        note: Option<String>,
        /// How long `get_work` leaves the step out.
        pause: Span,
    },
    /// The holder reports what it has used.
    Report {
        token: Token,
        report: Report,
        /// Uploads that are to be erased with the run. The proposer has checked that the organization has them.
        files: Vec<FileId>,
    },
    EndClaim {
        run: RunId,
        /// The step's id as sent.
        step: String,
        /// If set, only a claim of this identity is affected.
        holder: Option<String>,
        reason: String,
    },
    /// An operator returns an escalated step, whichever group has its work item.
    ReturnByOperator {
        item: WorkItemId,
        note: String,
    },
    /// `StartRun` for a process whose bindings name a key or file inputs.
    StartBound(Box<BoundStart>),
    /// `SendEvent` to the run that the proposer has found by its key (RUN-KEY).
    SendEventByKey {
        /// The open run with the key, or `None` if there is none. Then only a repeated call succeeds.
        run: Option<RunId>,
        name: String,
        data: Option<Object>,
    },
    /// A member of a group becomes the only assignee of its work item.
    TakeItem {
        item: WorkItemId,
    },
    /// A work item that was taken goes back to its group.
    ReleaseItem {
        item: WorkItemId,
    },
    /// An owner takes away the right to read a run that earlier work has given (ACCESS). Since feature level 4.
    RemoveReader {
        run: RunId,
        reader: Box<Principal>,
        reason: String,
    },
    /// The holder records calls of outside tools (TOOL-JOURNAL). Since feature level 4, like the actions below.
    RecordCalls {
        token: Token,
        entry: Box<CallEntry>,
    },
    /// An owner lets a recorded call no longer count.
    FreeCall {
        run: RunId,
        /// The step's id as sent.
        step: String,
        number: u32,
        reason: String,
    },
    /// `Report` with tokens, which the figures count.
    ReportTokens {
        token: Token,
        report: Box<Report>,
        files: Vec<FileId>,
        /// The cost, in millionths of the organization's currency. `None` if the model has no price.
        cost: Option<u64>,
    },
    /// The proposer has checked the length and the file (RUN-COMMENT).
    Comment {
        run: RunId,
        comment: Box<Comment>,
    },
    /// Claims the oldest step of the shard that fits (WORK-TAKE).
    TakeStep(Box<Take>),
    /// `Submit`, and then `TakeStep` if the work is accepted.
    SubmitAndTake {
        token: Token,
        submission: Submission,
        take: Box<Take>,
    },
    /// An owner says what has become of a recorded call. Its run may have ended. Since feature level 5.
    SettleCall {
        run: RunId,
        /// The step's id as sent.
        step: String,
        number: u32,
        settlement: Box<Settlement>,
    },
    /// An owner lets a restored run write again. Since feature level 5.
    Confirm {
        run: RunId,
        note: String,
    },
}

impl Action {
    /// The work that the holder of a claim submits.
    pub fn submitted(&self) -> Option<(&Token, &Submission)> {
        let (Self::Submit { token, submission } | Self::SubmitAndTake { token, submission, .. }) = self else {
            return None;
        };
        Some((token, submission))
    }
}

/// A new run, and what the bindings of its process say about its inputs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundStart {
    pub run: RunId,
    pub process: String,
    pub version: u32,
    pub inputs: Object,
    pub test: bool,
    /// The business key, as in [`RunRules::key`](crate::bindings::RunRules::key). The proposer checked that no earlier home has an open run
    /// with it.
    pub key: Option<String>,
    /// The inputs that are bound as files, as far as the call has them (FILE-INPUT).
    pub files: Vec<CheckedInput>,
}

/// The content of a token whose MAC is valid. The state machine judges whether its claim is current (TOKEN-FORM).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    pub run: RunId,
    /// Position of the step in the process.
    pub step: u32,
    pub number: u64,
    /// Identity id of the holder (TOKEN-OTHER).
    pub holder: String,
}

/// A person's decision on a work item (§3.4).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decide {
    pub run: RunId,
    /// The work item's id as sent.
    pub work_item: String,
    /// The snapshot as sent (SNAP-ECHO).
    pub snapshot: String,
    pub decision: Decision,
}

/// The decisions with their arguments. The server has checked that the arguments fit the decision and that required
/// notes are not blank (DECIDE-ARGS).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Decision {
    /// The submission may be without `output` (RECORD-EMPTY). If a check has escalated the step, the proposer then adds the
    /// evidence of the held work, unless the person gave some (CHK-CANDIDATE).
    Completed(Submission),
    Approved {
        note: Option<String>,
    },
    Rejected {
        note: String,
    },
    Returned {
        note: String,
    },
    Failed {
        note: String,
    },
    /// An approval that the person has confirmed together with others, `count` in all. Since feature level 4.
    ApprovedAmong {
        count: u32,
    },
    /// A return without the action that has stopped the step. Since feature level 5.
    Skipped {
        note: String,
    },
    /// A return after the person has made the stopped action herself. Since feature level 6.
    MadeByHand {
        reference: String,
    },
    /// An approval without these actions, and without those that refer to them. Since feature level 6, like the next one.
    LeftOut {
        actions: Vec<u32>,
        note: String,
    },
    /// Changes one argument, and approves nothing. `value` gets the type of the present value.
    Corrected {
        action: u32,
        pointer: String,
        value: String,
        note: String,
    },
}

/// Submitted work.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Submission {
    /// The output, or `None` if a person omitted it.
    pub output: Option<Object>,
    /// The evidence, or `None` if it was omitted.
    pub evidence: Option<Vec<Evidence>>,
    pub summary: Option<String>,
    /// The step that the caller chose as the next one.
    pub next: Option<String>,
    /// Why the caller chose it.
    pub reason: Option<String>,
}

/// One item of evidence, with the result of the proposer's check (FILE-VERIFY).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    #[serde(with = "crate::stored_process")]
    pub kind: EvidenceKind,
    /// File id, URL or document number, as sent.
    pub reference: String,
    pub file: FileCheck,
}

/// The result of checking a file that a call cites.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FileCheck {
    NotAFile,
    /// The organization has no such file.
    Missing,
    /// The stored bytes no longer match the recorded hash.
    Mismatch,
    /// The stored bytes match this hash.
    Verified([u8; 32]),
    /// The organization has the file. It was not read, since the call is refused anyway. Since feature level 3.
    Unread,
}

/// A notification for the webhook, or a notice for people, as a row stores it. Test runs have none (§3.3).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// `step_overdue`, `lease_repeated` or `escalation_unattended`. For people: the first two, `work_opened`, `work_reminder`,
    /// `work_reassigned`, `run_ended`, `stop_requested`, `stop_declined`, `question`, `answer`, `possibly_twice`,
    /// `unsettled_call` or `refused_call`.
    pub kind: String,
    pub at: Timestamp,
    pub org: String,
    pub run: RunId,
    pub process: String,
    /// The step's id.
    pub step: String,
    pub groups: Vec<String>,
    /// People to notify: e-mail addresses, or identity ids of people without one, unless the id looks like an address.
    pub people: Vec<String>,
    /// The details, whose form depends on `kind`.
    pub details: Value,
}
