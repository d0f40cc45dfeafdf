//! The writes to a run, as the log of its shard has them.

use agentprocess::EvidenceKind;
use agentprocess::json::Object;
use agentprocess::time::Span;
use serde::{Deserialize, Serialize};

use crate::assignment::Reassign;
use crate::caller::Caller;
use crate::check::Evaluation;
use crate::claims::Report;
use crate::comment::Comment;
use crate::id::{FileId, RunId, WorkItemId};
use crate::input_files::CheckedInput;
use crate::principal::Principal;
use crate::take::Take;
use crate::tools::{CallEntry, Reconciliation};
use crate::usage::Capacity;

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
    pub action: WriteAction,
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
        if let WriteAction::StartRun { inputs, .. } = &mut self.action {
            *inputs = Object::new();
        } else if let WriteAction::StartBound(start) = &mut self.action {
            start.inputs = Object::new();
            start.files.clear();
        }
    }
}

/// The writes of §4, one variant for each tool. The proposer chooses the ids of new runs and files in this shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteAction {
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
    /// A `Claim` that takes effect only if the step has been ready since a revision of its run.
    ClaimIfReady {
        run: RunId,
        step: String,
        key: u32,
        /// The revision that the proposer has read.
        seen: u64,
        /// The setting `repeated_leases`. The shard keeps it, because timers have no settings.
        lease_limit: u32,
    },
    /// An operator gives an agent step to the escalation group (LEASE-REPEATED).
    EscalateByOperator {
        run: RunId,
        /// The step's id as sent.
        step: String,
        note: String,
    },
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
    /// The holder ends its claim (CLAIM-GIVE-BACK).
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
    /// An owner takes away the right to read a run that earlier work has given (ACCESS).
    RemoveReader {
        run: RunId,
        reader: Box<Principal>,
        reason: String,
    },
    /// The holder records calls of outside tools (TOOL-JOURNAL).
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
    /// An owner says what has become of a recorded call. Its run may have ended.
    ReconcileCall {
        run: RunId,
        /// The step's id as sent.
        step: String,
        number: u32,
        reconciliation: Box<Reconciliation>,
    },
    /// An owner lets a restored run write again.
    Confirm {
        run: RunId,
        note: String,
    },
}

impl WriteAction {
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
    /// An approval that the person has confirmed together with others, `count` in all.
    ApprovedAmong {
        count: u32,
    },
    /// A return without the action that has stopped the step.
    Skipped {
        note: String,
    },
    /// A return after the person has made the stopped action herself.
    ExecutedByHand {
        reference: String,
    },
    /// An approval without these actions, and without those that refer to them.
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
    /// The organization has the file. It was not read, since the call is refused anyway.
    Unread,
}
