//! The events in a run's journal. The journal alone determines the run's state.

use agentprocess::EvidenceKind;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::bindings::Principal;
use quorate_proto::codec::Named;
use quorate_proto::comment::Comment;
use quorate_proto::question::{GivenAnswer, Question};
use quorate_proto::tools::{CallResult, Reconciliation, ToolCall, ToolRules};
use quorate_proto::views::AuditAct;
use quorate_proto::{Attempt, ClientInfo, Report};
use serde::{Deserialize, Serialize};

use super::head::{Assigned, Pointer};

/// The events of one accepted write, of timers that fired together, or of refused submissions
/// ([`refused_work`](crate::shard::submission::refused_work)).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalRow {
    /// The group's clock at the change.
    pub at: Timestamp,
    /// Identity id of the caller, or `server`.
    pub by: String,
    /// The accepted write. `None` for timers and refused submissions.
    pub write: Option<WriteInfo>,
    pub events: Vec<Event>,
}

/// What the journal keeps of an accepted write, besides its events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteInfo {
    /// The write's request id. Empty for the claim that a submission has taken: the row of the submission has the id.
    pub request: String,
    /// The attempt for which another shard, the id's home, reserved the id.
    pub reserved: Option<Attempt>,
    pub client: ClientInfo,
    /// For a decision: hash of the run data that the person saw (SNAP-HASH).
    pub snapshot: Option<String>,
}

/// Steps are numbered by their position in the process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event {
    /// The run started.
    Started(Box<Started>),
    /// A new attempt of a step started. Agent steps are now `ready`, all others `waiting`.
    Reached {
        step: u32,
        /// Whether this is an agent step.
        claimable: bool,
        /// When the step becomes overdue.
        due: Option<Timestamp>,
        /// When the step's wait ends, or its `wait_for` times out.
        fires: Option<Timestamp>,
    },
    /// A person step got its work item.
    ItemOpened { step: u32, assigned: Assigned },
    /// An agent claimed a step. `expires` is the end of its lease.
    Claimed { step: u32, holder: String, expires: Timestamp },
    /// The holder renewed the claim. `progress` is never blank.
    Renewed { step: u32, expires: Timestamp, progress: Option<String> },
    /// The lease of a claim ended. Agents may claim the step again.
    LeaseEnded { step: u32 },
    /// Submitted work was not accepted. Only its issues are kept (HANDOFF-UNCHANGED).
    Refused { step: u32, issues: Vec<String> },
    /// The holder or an operator escalated the step to a group of people. Below feature level 6, the server does so with its questions.
    Escalated { step: u32, by: String, note: String, group: String },
    /// Submitted work waits for its evaluation (CHK-LEASE). `call` is the fingerprint of the call.
    EvaluationStarted { step: u32, call: [u8; 32], until: Timestamp },
    /// The call that waited for an evaluation was refused, but not because of a verdict. `failed`: the evaluator did not
    /// answer.
    EvaluationEnded { step: u32, failed: bool },
    /// Submitted work failed its check.
    CheckFailed { step: u32, issues: Vec<String>, verdict: Object },
    /// A check escalated the step to a group of people.
    CheckEscalated(Box<CheckEscalation>),
    /// A person returned an escalated step to the agents, or to the assignee of a task. The attempt continues.
    Returned { step: u32, by: String, note: String },
    /// A step completed or failed, and left a record.
    Completed {
        step: u32,
        /// The identity id of the actor, or `server`.
        by: String,
        record: Record,
        /// Length of the record as compact JSON.
        bytes: u64,
    },
    /// A step without a record completed: a finish step, or a parallel step whose branches have all joined.
    Passed { step: u32 },
    /// A branch of a parallel step reached `join`. `entry` is the branch's first step.
    Joined { parallel: u32, entry: u32 },
    /// A rejection moved the current records of these steps to `history`.
    Rewound { steps: Vec<u32> },
    /// The run received an event that no step waits for yet. `bytes` is the length of `data` as compact JSON.
    EventHeld { name: String, by: String, data: Object, bytes: u64 },
    /// A step became overdue, and people were notified.
    Overdue { step: u32 },
    /// The run ended.
    Ended {
        /// The run's outcome, or `None` if it was cancelled.
        outcome: Option<String>,
        /// The identity id of who ended the run, or `server`.
        by: String,
        note: Option<String>,
    },
    /// An operator set a legal hold.
    HoldSet { reason: String },
    /// An operator released the legal hold.
    HoldReleased { reason: String },
    /// The open work item of a step got another assignee (ITEM-REASSIGN).
    Reassigned { step: u32, from: Assigned, to: Assigned, reason: String },
    /// The person who started the run asked the operators to cancel it.
    StopRequested { reason: String },
    /// An operator declined that request.
    StopDeclined { reason: String },
    /// The holder ended its claim (CLAIM-GIVE-BACK). `note` is never blank.
    GivenBack { step: u32, note: Option<String> },
    /// An operator ended a claim.
    ClaimEnded { step: u32, holder: String, reason: String },
    /// `get_work` leaves a ready step out. It can still be claimed, which ends the pause.
    Paused { step: u32, until: Timestamp },
    /// The time of a pause is over.
    PauseEnded { step: u32 },
    /// The holder reported what it has used so far.
    Reported { step: u32, report: Report },
    /// The run has come to a step, or was at it, while these approvals of its gate do not count (GATES).
    Blocked { step: u32, lacking: Vec<String> },
    /// Records for auditors the gate that the run passes next, or the four-eyes rule of the decision that follows.
    RuleHeld { step: u32, rule: Object },
    /// This participant no longer reads the run, which may have ended.
    ReaderRemoved { reader: Principal, reason: String },
    /// An agent has used a tool or a model (TOOL-JOURNAL).
    Tool { step: u32, event: Box<ToolEvent> },
    /// A person commented or asked (RUN-COMMENT).
    Commented(Box<Comment>),
    /// The approval before this event was confirmed together with others, `count` in all.
    OneOfSeveral { step: u32, count: u32 },
    /// The verdict of the work before this event is a blind sample.
    VerdictHidden { step: u32 },
    /// A person got that verdict before any approval had decided.
    SampleEnded { step: u32 },
    /// A restore or a recovery has undone these acts of the run, which may have ended. In the first row, they are those of a lost run
    /// that this one may repeat.
    Restored { summary: String, undone: Vec<String> },
    /// An owner has confirmed the run after a restore.
    Confirmed { note: String },
    /// The server gave the step to people. It replaces a work item that the step has.
    Asked { step: u32, to: Assigned, question: Box<Named<Question>> },
    /// A person answered a question about calls. The events around it are the effect. `rules` is for auditors.
    Answered { step: u32, answer: Box<Named<GivenAnswer>>, rules: Object },
    /// An amendment sends the run back to earlier approvals. It closes the open `steps`. Each of `branches` is a parallel step and the first
    /// step of a branch that must join it again.
    ApprovalsVoided { steps: Vec<u32>, branches: Vec<(u32, u32)> },
}

impl Event {
    pub fn amendment(&self) -> Option<&Amendment> {
        let Self::Tool { event, .. } = self else { return None };
        if let ToolEvent::Amended(amendment) = &**event { Some(amendment) } else { None }
    }
}

/// An event about tool calls or actions. It changes no head and no run data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ToolEvent {
    /// A call that may write follows. The calls of a step count from 1. `rule` is for auditors.
    Begun {
        number: u32,
        call: ToolCall,
        key: String,
        rule: Option<Object>,
    },
    /// This can come after the end of the claim, or of the run.
    Ended {
        number: u32,
        tool: String,
        result: CallResult,
    },
    Refused {
        call: ToolCall,
        reason: String,
    },
    Freed {
        number: u32,
        tool: String,
        reason: String,
    },
    Read {
        call: ToolCall,
        result: CallResult,
    },
    /// The totals of the claim. `cost` is in millionths of the organization's currency.
    TokensUsed {
        input: u64,
        output: u64,
        cost: Option<u64>,
    },
    /// An agent has asked for this call again, and got its recorded result.
    Repeated {
        number: u32,
        tool: String,
    },
    /// This can come after the end of the run. It changes nothing if it needs a second person.
    Reconciled {
        number: u32,
        tool: String,
        reconciliation: Reconciliation,
        needs_second_person: bool,
    },
    /// The step has completed although no call of this tool is done.
    Omitted {
        tool: String,
    },
    /// The holder has got a receipt. No receipt of this lease is valid after `expires`.
    ReceiptIssued {
        expires: Timestamp,
    },
    /// The holder has proposed a call (ACTIONS). The same call has the same number each time. `copy` counts equal calls that a program
    /// means as several, and `schema` is a hash of the tool's input schema.
    Proposed {
        action: u32,
        call: ToolCall,
        copy: u32,
        executed_in: String,
        schema: Option<String>,
    },
    Withdrawn {
        actions: Vec<u32>,
    },
    /// These actions belong to the completion before this event, in this order.
    Fixed {
        actions: Vec<u32>,
    },
    /// The work item of an approval has opened, or that of a question which can release calls.
    Shown(Shown),
    /// A person has skipped an action that the server had stopped before its call.
    Skipped {
        action: u32,
        tool: String,
        note: String,
    },
    /// `Begun` for an action that a person has made outside of Quorate. `reference` is its result.
    ExecutedByHand {
        number: u32,
        call: ToolCall,
        key: String,
        rule: Option<Object>,
        reference: String,
    },
    /// A person changed the actions of an approval. A `Proposed` follows for each new one.
    Amended(Amendment),
    /// What the holder knows about a tool. A run keeps the first definition of each.
    Described {
        tool: String,
        definition: Object,
    },
    /// The kind and the parts of the `Refused` before this event.
    Explained {
        objection: Object,
    },
}

/// What an approver has changed in the fixed actions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Amendment {
    /// The number of her work item.
    pub item: u32,
    pub left_out: Vec<u32>,
    /// The old and the new number of the corrected action, and of those that refer to it.
    pub replaced: Vec<(u32, u32)>,
    pub correction: Option<Correction>,
    pub note: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Correction {
    /// The number of the action before the correction.
    pub action: u32,
    pub tool: String,
    pub pointer: String,
    pub from: Value,
    pub to: Value,
}

impl Amendment {
    pub fn act(&self) -> AuditAct {
        if self.correction.is_some() { AuditAct::ActionCorrected } else { AuditAct::ActionsLeftOut }
    }

    /// The numbers that leave the lists.
    pub fn old_actions(&self) -> impl Iterator<Item = u32> {
        self.left_out.iter().copied().chain(self.replaced.iter().map(|(old, _)| *old))
    }
}

/// What an approval allows. Other bindings can narrow it, but never add to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shown {
    /// The number of the work item.
    pub item: u32,
    pub actions: Vec<u32>,
    /// The tool rules that depend on the approval, and the rules of its actions.
    pub rules: ToolRules,
    /// False if each step could call each tool.
    pub limits_tools: bool,
    /// What the text of the work item gets at its end. `None` if the actions do not fit.
    pub text: Option<String>,
}

/// Work that a person decides about, because its check was unsure or had no answer (CHK-UNSURE).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckEscalation {
    pub step: u32,
    /// Identity id of the submitter.
    pub by: String,
    /// The submitted work.
    pub candidate: WorkRecord,
    /// One line for each answer that does not pass. Empty if the evaluator did not answer.
    pub issues: Vec<String>,
    pub verdict: Object,
    pub group: String,
    /// Length of the step's data with only the verdict, as compact JSON.
    pub bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Started {
    pub org: String,
    pub process: String,
    pub version: u32,
    /// Content hash of the version.
    pub hash: String,
    /// Whether the run has `mode: "test"`.
    pub test: bool,
    /// Identity id of the caller.
    pub by: String,
    /// The caller. `None` for an agent (START-INITIATOR).
    pub initiator: Option<Assigned>,
    /// The inputs as sent.
    pub inputs: Object,
    /// Length of the inputs as compact JSON.
    pub bytes: u64,
    /// Number of steps in the process.
    pub steps: u32,
}

/// The record of a completed step. The records make up run data (§3.1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// An agent or task step was completed.
    Work(WorkRecord),
    Approved {
        note: Option<String>,
    },
    /// An approval was rejected. `kept` says whether the run goes back to `on_reject`: the rejection then stays current
    /// until the approval completes again (REWORK-KEPT).
    Rejected {
        note: String,
        kept: bool,
    },
    /// The step ended the run as `failed`.
    Failed {
        note: String,
    },
    /// A wait ended, or a `wait_for` timed out (WAIT-TIMEOUT).
    Waited,
    /// A `wait_for` step took an event.
    Delivered(Delivery),
}

/// The data of the event that a step took.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Delivery {
    /// The event arrived while the step waited.
    Now(Object),
    /// The event arrived earlier.
    Held(HeldEvent),
}

/// An event that arrived before a step waited for it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldEvent {
    pub name: String,
    /// The place of its `EventHeld` in the journal, with its data and sender.
    pub place: Pointer,
    /// Length of its data as compact JSON.
    pub bytes: u64,
}

/// The record of an agent or task step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkRecord {
    pub output: Object,
    pub evidence: Vec<EvidenceRecord>,
    pub summary: Option<String>,
    /// The chosen next step, if there was a choice.
    pub next: Option<String>,
    /// Why the next step was chosen.
    pub reason: Option<String>,
    /// The verdict of the check (profile-check §3).
    pub check: Option<Object>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvidenceRecord {
    #[serde(with = "quorate_proto::stored_process")]
    pub kind: EvidenceKind,
    /// File id, URL or document number.
    pub reference: String,
    /// Hash of the content, for a file.
    pub sha256: Option<[u8; 32]>,
}
