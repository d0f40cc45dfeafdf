//! What has happened in a run.

use agentprocess::json::Object;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::{Record, Report, exact_object, field, optional_field};
use crate::admin::AssignedTo;

/// One write with its consequences, or timers that fired together.
#[derive(Clone, Debug, Deserialize)]
pub struct Change {
    pub at: String,
    /// Identity id, or `server`.
    pub by: String,
    pub events: Vec<Event>,
}

#[derive(Clone, Debug)]
pub struct Event {
    /// `None` if it is about the whole run.
    pub step: Option<String>,
    pub kind: EventKind,
}

#[derive(Clone, Debug)]
pub enum EventKind {
    Started,
    Reached,
    Claimed,
    Renewed {
        progress: Option<String>,
    },
    LeaseEnded,
    Refused {
        issues: Vec<String>,
    },
    Escalated {
        note: String,
    },
    CheckFailed {
        issues: Vec<String>,
    },
    CheckEscalated {
        issues: Vec<String>,
    },
    Returned {
        note: String,
    },
    Completed(Box<Record>),
    Passed,
    Joined,
    EventHeld {
        name: String,
    },
    Overdue,
    Ended {
        outcome: String,
    },
    Cancelled {
        note: Option<String>,
    },
    HoldSet {
        reason: String,
    },
    HoldReleased {
        reason: String,
    },
    Reassigned {
        from: AssignedTo,
        to: AssignedTo,
        reason: String,
    },
    StopRequested {
        reason: String,
    },
    StopDeclined {
        reason: String,
    },
    GivenBack {
        note: Option<String>,
    },
    ClaimEnded {
        holder: String,
        reason: String,
    },
    Reported(Report),
    /// The name of an event that people are not shown, or that a newer node has sent.
    Other(String),
}

/// How a work item was closed.
#[derive(Clone, Debug, Deserialize)]
pub struct ClosedItem {
    pub at: String,
    pub by: String,
    /// The name of the act in the audit log, or `withdrawn` if nobody decided.
    pub what: String,
    pub step: String,
    pub note: Option<String>,
}

/// What a notice for people is about, besides its run and step.
#[derive(Clone, Debug, Deserialize)]
pub struct NoticeDetails {
    /// Id of the work item. `None` for the step of an agent.
    pub item: Option<String>,
    /// The operator who reminds.
    pub by: Option<String>,
}

impl Event {
    fn read(event: &Object) -> serde_json::Result<Self> {
        let of_run = |kind| Ok(Self { step: None, kind });
        let of_step = |kind| field(event, "step").map(|step| Self { step: Some(step), kind });
        let what: String = field(event, "what")?;
        match what.as_str() {
            "started" => of_run(EventKind::Started),
            "reached" => of_step(EventKind::Reached),
            "claimed" => of_step(EventKind::Claimed),
            "renewed" => of_step(EventKind::Renewed { progress: optional_field(event, "progress")? }),
            "lease_ended" => of_step(EventKind::LeaseEnded),
            "refused" => of_step(EventKind::Refused { issues: field(event, "issues")? }),
            "escalated" => of_step(EventKind::Escalated { note: field(event, "note")? }),
            "check_failed" => of_step(EventKind::CheckFailed { issues: field(event, "issues")? }),
            "check_escalated" => of_step(EventKind::CheckEscalated { issues: field(event, "issues")? }),
            "returned" => of_step(EventKind::Returned { note: field(event, "note")? }),
            "completed" => of_step(EventKind::Completed(field(event, "record")?)),
            "passed" => of_step(EventKind::Passed),
            "joined" => of_step(EventKind::Joined),
            "event_held" => of_run(EventKind::EventHeld { name: field(event, "name")? }),
            "overdue" => of_step(EventKind::Overdue),
            "ended" => of_run(EventKind::Ended { outcome: field(event, "outcome")? }),
            "cancelled" => of_run(EventKind::Cancelled { note: optional_field(event, "note")? }),
            "hold_set" => of_run(EventKind::HoldSet { reason: field(event, "reason")? }),
            "hold_released" => of_run(EventKind::HoldReleased { reason: field(event, "reason")? }),
            "reassigned" => {
                let (from, to) = (field(event, "assignedBefore")?, field(event, "assignedTo")?);
                of_step(EventKind::Reassigned { from, to, reason: field(event, "reason")? })
            }
            "stop_requested" => of_run(EventKind::StopRequested { reason: field(event, "reason")? }),
            "stop_declined" => of_run(EventKind::StopDeclined { reason: field(event, "reason")? }),
            "given_back" => of_step(EventKind::GivenBack { note: optional_field(event, "note")? }),
            "claim_ended" => {
                of_step(EventKind::ClaimEnded { holder: field(event, "holder")?, reason: field(event, "reason")? })
            }
            "reported" => of_step(EventKind::Reported(field(event, "report")?)),
            _ => Ok(Self { step: optional_field(event, "step")?, kind: EventKind::Other(what) }),
        }
    }
}

impl<'de> Deserialize<'de> for Event {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::read(&exact_object(json)?).map_err(D::Error::custom)
    }
}
