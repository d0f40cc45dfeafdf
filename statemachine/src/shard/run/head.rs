//! The head of a run: its current state. It points at journal rows instead of copying their content.

use agentprocess::StepIndex;
use agentprocess::time::Timestamp;
use quorate_proto::{RunId, RunState};
use serde::{Deserialize, Serialize};

use crate::store::Fatal;
pub use quorate_proto::Assigned;

/// The place of an event in a run's journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pointer {
    /// Number of the journal row, from 1.
    pub revision: u64,
    /// Position of the event in the row.
    pub index: u32,
}

/// The current state of a run. Only [`super::fold::fold`] changes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    pub run: RunId,
    /// Number of journal rows that make up this state.
    pub revision: u64,
    pub org: String,
    pub process: String,
    /// The run keeps the version that it started with (§6.5).
    pub version: u32,
    /// Whether the run has `mode: "test"`.
    pub test: bool,
    /// Identity id of the starter.
    pub started_by: String,
    /// The person who started the run (§3.4 `initiator`).
    pub initiator: Option<Assigned>,
    pub started_at: Timestamp,
    /// Time of the last change that the run view shows (VIEW-UPDATED).
    pub updated_at: Timestamp,
    pub ended: Option<Ended>,
    /// Length of the inputs as compact JSON (CAP-MEASURE).
    pub input_bytes: u64,
    /// Digest of each input, for the run lists.
    pub input_digests: Vec<[u8; 16]>,
    /// The state of each step, in the order of the file.
    pub steps: Vec<StepHead>,
    /// Number of claims and renewals so far.
    pub claims: u64,
    /// Number of work items so far.
    pub items: u32,
    /// Number of completions so far (REWORK-AFTER).
    pub completions: u64,
    /// Total length of the data of all held events as compact JSON. 0 if there are none.
    pub held_bytes: u64,
    /// Whether a legal hold keeps the run from being deleted.
    pub legal_hold: bool,
}

/// How a run ended (§3.5).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ended {
    /// The outcome; `None` when cancelled (END-RECORD).
    pub outcome: Option<String>,
    /// The identity id of who ended the run, or `server`.
    pub by: String,
    pub at: Timestamp,
    pub note: Option<String>,
}

impl Head {
    /// Computes the run's state (VIEW-STATES).
    pub fn state(&self) -> RunState {
        match &self.ended {
            Some(Ended { outcome: Some(_), .. }) => RunState::Ended,
            Some(Ended { outcome: None, .. }) => RunState::Cancelled,
            None => {
                let active = |s: &StepHead| matches!(s.state, Some(StepState::Ready | StepState::Claimed));
                if self.steps.iter().any(active) { RunState::Active } else { RunState::Waiting }
            }
        }
    }

    /// The open work item with this number, and the position of its step.
    pub fn open_item(&self, number: u32) -> Option<(usize, &ItemHead)> {
        self.steps.iter().enumerate().find_map(|(i, s)| Some((i, s.item.as_ref().filter(|w| w.number == number)?)))
    }
}

/// The states of a step (§3.5). A step that is not currently reached has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StepState {
    /// An agent may claim it.
    Ready,
    /// An agent holds the step.
    Claimed,
    /// Waits for a person, a timer, an event or its branches.
    Waiting,
    Done,
    /// The step ended the run: a person decided `failed`, or the run's data lacked a value that the step needs.
    Failed,
    /// The run ended while the step was open.
    Cancelled,
    /// The step's gate is closed (GATES). Callers see it as waiting.
    Blocked,
}

impl StepState {
    /// The state as callers see it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ready => "ready",
            Self::Claimed => "claimed",
            Self::Waiting | Self::Blocked => "waiting",
            Self::Done => "done",
            Self::Failed => "failed",
            Self::Cancelled => "cancelled",
        }
    }

    /// Whether the step is unfinished (END-STATES).
    pub fn is_open(self) -> bool {
        match self {
            Self::Ready | Self::Claimed | Self::Waiting | Self::Blocked => true,
            Self::Done | Self::Failed | Self::Cancelled => false,
        }
    }
}

/// The current state of a step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepHead {
    /// The step's state, or `None` while it is not reached.
    pub state: Option<StepState>,
    /// When this attempt became ready (READY-SINCE).
    pub ready_since: Timestamp,
    /// When this attempt is overdue (DUE-ATTEMPT).
    pub due: Option<Timestamp>,
    /// Whether people were notified of that (DUE-NOTIFY).
    pub overdue_notified: bool,
    /// When the step's wait ends, or its `wait_for` times out. For a ready step: when its pause ends.
    pub fires: Option<Timestamp>,
    /// The claim, set exactly while the state is `Claimed`.
    pub claim: Option<ClaimHead>,
    /// The open work item.
    pub item: Option<ItemHead>,
    /// Notes and issues of this attempt, for the next claim or work item (HANDOFF-LIFE).
    pub handoff: Handoff,
    pub check: CheckHead,
    /// The completion whose record is the step's current data.
    pub current: Option<Completion>,
    /// Earlier completions, oldest first.
    pub history: Vec<Completion>,
    /// For a parallel step: number of the run's completions at the fork.
    pub forked_after: u64,
    /// For a parallel step: first steps of the branches that have joined.
    pub joined: Vec<u32>,
}

impl StepHead {
    pub fn is_open(&self) -> bool {
        self.state.is_some_and(StepState::is_open)
    }

    /// Returns the time until which `get_work` leaves a ready step out.
    pub fn paused_until(&self) -> Option<Timestamp> {
        self.fires.filter(|_| self.state == Some(StepState::Ready))
    }

    /// When the claim ends: with its lease, or later if submitted work waits for its evaluation (CHK-LEASE).
    pub fn claim_end(&self) -> Option<Timestamp> {
        let expires = self.claim.as_ref()?.expires;
        Some(self.check.running.as_ref().map_or(expires, |running| running.until.max(expires)))
    }
}

/// The state of a step's check in this attempt (profile-check §3).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckHead {
    /// The submitted work that waits for its evaluation.
    pub running: Option<RunningCheck>,
    /// Number of calls without an answer of the evaluator.
    pub unanswered: u32,
    /// The check that escalated the step. Run data shows its verdict.
    pub escalated: Option<EscalatedCheck>,
}

/// An evaluation in progress. Until its deadline, other calls cannot change the step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RunningCheck {
    /// Fingerprint of the call that submitted the work.
    pub call: [u8; 32],
    pub until: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EscalatedCheck {
    /// The journal place of the escalation.
    pub at: Pointer,
    /// Length of the step's data with only the verdict, as compact JSON (CAP-MEASURE).
    pub bytes: u64,
}

/// A claim (§6.2).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClaimHead {
    /// The token contains this number.
    pub number: u64,
    /// Identity id of the holder.
    pub holder: String,
    /// When the lease ends. At this time, the claim is no longer valid (LEASE-EDGE).
    pub expires: Timestamp,
    /// The latest progress note of this claim.
    pub progress: Option<Pointer>,
    /// The last refused submission of this claim.
    pub issues: Option<Pointer>,
    /// The last submission of this claim that failed its check.
    pub check: Option<Pointer>,
}

/// An open work item (§3.4).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemHead {
    /// The work item's number in the run (ITEM-ID).
    pub number: u32,
    pub opened: Timestamp,
    /// Who may decide the work item.
    pub assigned: Assigned,
    /// The escalation that opened it, if one did.
    pub escalation: Option<Pointer>,
    /// Who gets a task that was escalated by its check, if it is returned (CHK-TASK).
    pub assignee: Option<Assigned>,
}

/// The journal places of the parts of `handoff` (§3.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handoff {
    /// The last progress note of an ended claim.
    pub progress: Option<Pointer>,
    /// The last return by a person.
    pub returned: Option<Pointer>,
    /// The last refused submission (HANDOFF-ISSUES).
    pub issues: Option<Pointer>,
    /// The last check that did not pass (CHK-RETURNED).
    pub check: Option<Pointer>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Completion {
    /// The journal place of its record.
    pub at: Pointer,
    /// The position among all completions of the run.
    pub order: u64,
    /// Length of its record as compact JSON, without `history` (CAP-MEASURE).
    pub bytes: u64,
    /// Whether this is a rejection that stays current until the approval completes again (REWORK-KEPT).
    pub kept: bool,
}

/// A step's position in the type that rows use.
pub fn position(step: StepIndex) -> Result<u32, Fatal> {
    u32::try_from(step).map_err(|_| Fatal(format!("step {step} is beyond any process")))
}
