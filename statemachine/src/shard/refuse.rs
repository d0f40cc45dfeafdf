//! The errors of commands, and the refusals that several commands share.

use quorate_proto::released_texts::{RUN_NOT_FOUND, SAME_CALL};
use quorate_proto::{Code, ReachedLimit, Refusal, RunId, UsageLimit};

use super::run::event::Event;
use crate::rights::Denied;
use crate::store::Fatal;

/// Why a command failed. The caller gets a refusal. A `Fatal` stops the replica. Neither becomes the other.
#[derive(Debug)]
pub enum CommandError {
    /// The call is refused, and changes nothing.
    Refused(Refusal),
    /// Submitted work does not meet the step's requirements. Its issues go into the step's handoff (HANDOFF-UNCHANGED).
    NotAccepted {
        run: RunId,
        step: u32,
        /// The issues, in ISSUE-ORDER.
        issues: Vec<String>,
        /// Whether a gate does not allow the route.
        is_by_gate: bool,
        /// See [`held_events_cause`].
        cause: Option<String>,
    },
    /// The refusal leaves events in the run.
    Recorded {
        run: RunId,
        events: Vec<Event>,
        refusal: Refusal,
    },
    /// A call cannot begin before its proposer has met these needs.
    Unprepared(Box<quorate_proto::limits::Needs>),
    Fatal(Fatal),
}

impl From<Fatal> for CommandError {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal)
    }
}
impl From<Refusal> for CommandError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Denied> for CommandError {
    fn from(denied: Denied) -> Self {
        Self::Refused(denied.into())
    }
}

/// The refusal for a missing run. It does not reveal whether another organization has that run (AUTH-401).
pub fn run_not_found() -> Refusal {
    Refusal::new(Code::NotFound, RUN_NOT_FOUND)
}

pub fn run_ended() -> Refusal {
    conflict("run_ended", "The run has ended or was cancelled: nothing in it can change. Read it with get_run.")
}

/// The refusal of a reassignment of a work item that does not exist, or is no longer open.
pub fn item_not_open() -> Refusal {
    conflict("not_open", "This work item is not open. Somebody may have decided it.")
}

pub fn not_own_item() -> Refusal {
    forbidden("Only an operator or an owner of the process reassigns the work of a group or of another person.")
}

pub fn taken_item() -> Refusal {
    forbidden("You took this work item from a group. Release it, so that another member can take it.")
}

pub fn excluded_assignee(reason: &str) -> Refusal {
    conflict("excluded", &format!("{reason} Give it to somebody else."))
}

pub fn request_id_reused() -> Refusal {
    conflict("request_id_reused", "This requestId was used for another call. Send this call with a new requestId.")
}

pub fn not_accepted(issues: Vec<String>) -> Refusal {
    let message = "The work was not accepted and nothing changed. Fix all issues and submit it again.";
    Refusal::new(Code::NotAccepted, message).with_issues(issues)
}

/// Explains why a write is over the cap on run data, if it would fit without the events that the run holds. The caller cannot see
/// them in `data`, and the text of the issue is fixed (ISSUE-PATH). `bytes` is the size after the write.
pub fn held_events_cause(bytes: u64, held_bytes: u64, bytes_max: u64) -> Option<String> {
    (bytes > bytes_max && bytes.saturating_sub(held_bytes) <= bytes_max).then(|| {
        format!(
            "The run holds {held_bytes} bytes of events that no step has taken. They count as run data, although data does not \
             show them. Stop their sender. If no step will take them, cancel the run and start a new one, or ask an operator of \
             the server to raise run_data_bytes_max in the settings."
        )
    })
}

/// Puts a cause before the message of a refusal.
pub fn with_cause(mut refusal: Refusal, cause: Option<String>) -> Refusal {
    if let Some(cause) = cause {
        refusal.message = format!("{cause} {}", refusal.message);
    }
    refusal
}

/// The evaluator did not answer (CHK-ERROR).
pub fn not_evaluated() -> Refusal {
    let message = "The model that checks this work did not answer, and nothing changed. Send the same call with the same \
                   requestId again.";
    Refusal::new(Code::Retry, message)
}

pub fn low_space() -> Refusal {
    let message = format!(
        "The server's disk is nearly full, so it accepts no new runs and files now. Tell its operator, and send the same {SAME_CALL} later."
    );
    Refusal::new(Code::Retry, message)
}

/// The organization has reached one of its limits. The only issue is a word for programs.
pub fn limit_reached(org: &str, ReachedLimit { limit, used, max }: ReachedLimit) -> Refusal {
    let (usage, later) = match limit {
        UsageLimit::OpenRuns => (format!("has {used} open runs"), "some have ended"),
        UsageLimit::StoredBytes => (format!("stores {used} bytes"), "it stores less"),
    };
    let name = limit.name();
    let message = format!(
        "The organization {org} {usage}, and its limit is {max}. Existing runs continue. Send the same {SAME_CALL} \
         when {later}, or ask an operator of the server to raise organizations.{org}.limits.{name} in the settings."
    );
    Refusal::new(Code::Retry, message).with_issues(vec![format!("{name}_limit")])
}

/// The refusal while work that another call submitted waits for its evaluation (CHK-CONCURRENT).
pub fn evaluation_running() -> Refusal {
    let message = format!(
        "A model is checking work that was submitted for this step. Send the same {SAME_CALL} again in a few seconds."
    );
    Refusal::new(Code::Retry, message)
}

/// The refusal for arguments that do not fit the process.
pub fn invalid(issues: Vec<String>) -> Refusal {
    Refusal::new(Code::Invalid, "The arguments are not valid. Fix all issues and call again.").with_issues(issues)
}

pub fn stale_token() -> Refusal {
    let message = "This token is no longer current: its lease ended, or its claim was renewed, used or replaced. \
                   Stop, and find work with get_work.";
    Refusal::new(Code::Stale, message)
}

pub fn forbidden(message: &str) -> Refusal {
    Refusal::new(Code::Forbidden, message)
}

/// A conflict, with a word for programs as its only issue.
pub fn conflict(issue: &str, message: &str) -> Refusal {
    Refusal::new(Code::Conflict, message).with_issues(vec![issue.to_owned()])
}

pub fn foreign_token() -> Refusal {
    forbidden("This token belongs to another caller. Claim a step of your own.")
}

pub fn not_claimed() -> Refusal {
    conflict("not_claimed", "No agent holds this step. See the run for its state.")
}

pub fn claimed_by_another_holder() -> Refusal {
    conflict("claimed_by_other", "Another agent holds this step by now. See the run for its state.")
}

pub fn group_of_restricted_item() -> Refusal {
    forbidden("All members of a group would read this restricted run. Choose a person, or ask an owner of the process.")
}

pub fn own_approval() -> Refusal {
    forbidden(
        "The bindings demand a second person, so you cannot reassign this approval to yourself. Ask another owner or operator.",
    )
}
