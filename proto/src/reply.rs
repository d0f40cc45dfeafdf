//! Replies to accepted commands. They are small: the run view of an answer is built from the journal at `revision`, so
//! that the original answer and its replay come from the same function (IDEM-ORIGINAL).

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::catalog::CatalogReply;
use crate::claims::Pauses;
use crate::homes::LeavingIds;
use crate::id::{FileId, RunId};
use crate::request::RequestReply;
use crate::tools::{CallOutcome, Reconciled};

/// The reply to an accepted command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// The command has no result: installed versions, file chunks, removed outbox rows.
    Done,
    /// The reply to `start_run`, `submit`, `escalate`, `decide` and `cancel`.
    Run(RunRevision),
    /// The reply to `claim`: the run right after the claim, and the claim.
    Claimed { revision: RunRevision, claim: Claim },
    /// The reply to submitted work that meets the requirements of its step, but needs an evaluation: the run that the evaluator sees.
    /// Callers never see it.
    NeedsEvaluation { revision: RunRevision, step: u32 },
    /// The reply to `renew`: the claim under its new number.
    Renewed { claim: Claim },
    /// The reply to `send_event`: the id of the step that took the event, if one did.
    EventSent { consumed_by: Option<String> },
    /// The reply to `upload`.
    Uploaded { file: FileId, sha256: [u8; 32], bytes: u64 },
    /// The reply to a tick: whether more timers are due.
    Ticked { more: bool },
    /// The reply to a command of the catalog group.
    Catalog(CatalogReply),
    /// The reply to the coordinator of a call. Callers never see it.
    Request(RequestReply),
    /// The reply to an operator who reminds people, for each run.
    Reminded(Vec<RemindedRun>),
    /// `Claimed` for a step whose lease has ended again and again (LEASE-REPEATED).
    ClaimedAgain { revision: RunRevision, claim: Claim, leases_ended: u32 },
    /// The reply to the node that moves the homes of request ids.
    Leaving(LeavingIds),
    /// `Claimed` or `ClaimedAgain` for a step that was given back with a pause.
    ClaimedAfterPause { revision: RunRevision, claim: Claim, leases_ended: Option<u32>, pauses: Pauses },
    /// The reply to a holder that gives its claim back.
    GivenBack { paused_until: Option<Timestamp> },
    /// The reply to the report of a holder.
    Reported,
    /// The reply to an event by key.
    EventSentTo { run: RunId, consumed_by: Option<String> },
    /// The holder may call the tool, with this idempotency key.
    CallBegun { number: u32, key: String },
    /// The reply to the outcome of a call: whether it has given the step to people.
    CallEnded { is_escalated: bool },
    /// The reply to a write that has found and claimed a step.
    Taken { submitted: Option<RunRevision>, taken: Box<Taken> },
    /// The holder must not call the tool: the journal row `recorded` has the result of the same call.
    CallRepeated { number: u32, key: String, status: Option<u8>, run: RunId, recorded: u64 },
    /// `CallEnded` with the recorded outcome, which a rule of success may have changed.
    OutcomeRecorded { outcome: CallOutcome, is_escalated: bool },
    /// The reply to a person who reconciles or frees a call.
    CallReconciled(Reconciled),
    /// The holder must not call the tool: the call is stored as this action, which the run may have made already.
    Proposed { action: u32, is_done: bool },
    /// The holder must not call the tool. Its claim has ended, and the step is paused.
    Waiting { until: Timestamp, reason: String },
    /// The reply to a reservation that would exceed its limit.
    CounterFull(crate::limits::Full),
    /// The holder must not call the tool, and its claim has ended (WRITE-PAUSE).
    WritesPaused(crate::pauses::PauseScope),
}

/// A new claim, with the history that its holder is told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taken {
    pub revision: RunRevision,
    pub claim: Claim,
    pub leases_ended: Option<u32>,
    pub pauses: Option<Pauses>,
}

/// What an operator's reminder did about one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemindedRun {
    pub run: RunId,
    /// Numbers of the work items whose assignees were reminded, now or within the last day.
    pub items: Vec<u32>,
    /// Why nobody was reminded of some item.
    pub refused: Option<ReminderRefusal>,
}

/// Why an operator cannot remind people.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReminderRefusal {
    NoSuchRun,
    /// Nobody is told of test runs.
    TestRun,
    /// The run waits for no person.
    NoOpenItem,
    /// People were reminded of an item as often as operators may.
    TooOften,
}

/// Names one past state of a run, and the time at which a view shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunRevision {
    pub run: RunId,
    /// Number of journal rows that make up the state.
    pub revision: u64,
    /// The group's clock at the entry.
    pub at: Timestamp,
}

/// A claim. Its token is computed from these fields, so a replayed call returns the same token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claim {
    pub run: RunId,
    /// Position of the step in the process.
    pub step: u32,
    /// Counts the run's claims and renewals.
    pub number: u64,
    /// Identity id of the holder.
    pub holder: String,
    /// Number of the key that signs the token, and the bit [`Self::FORMAT_1`].
    pub key: u32,
    /// When the lease ends.
    pub expires: Timestamp,
}

impl Claim {
    /// Marks a claim whose original token has format 1.
    pub const FORMAT_1: u32 = 1 << 31;

    pub fn signing_key(&self) -> u32 {
        self.key & !Self::FORMAT_1
    }
}
