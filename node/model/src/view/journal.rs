//! What has happened in a run.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use quorate_proto::EventName;
use quorate_statemachine::shard::questions::released::notes;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use super::actions::{Amendment, Objection};
use super::{Record, Report, ToolCall, Verdict, exact_object, field, optional_field};
use crate::admin::AssignedTo;

/// The MCP resource `journal://RUN`, for commands.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Journal {
    /// The latest ones, oldest first.
    pub changes: Vec<Change>,
    /// Names with addresses, by identity id or address.
    pub people: BTreeMap<String, String>,
    /// Names by file id.
    pub files: BTreeMap<String, String>,
}

impl Journal {
    pub const SCHEME: &str = "journal://";
}

/// One write with its consequences, or timers that fired together.
#[derive(Clone, Debug, Deserialize)]
pub struct Change {
    pub at: String,
    /// Identity id, or `server`.
    pub by: String,
    /// For a decision: the hash of the run data that the person saw.
    pub snapshot: Option<String>,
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
    Started {
        hash: String,
    },
    Reached,
    ItemOpened {
        to: AssignedTo,
    },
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
        group: String,
        /// Whether the server has stopped an action before its call.
        stops_action: bool,
    },
    /// The events around it tell what the answer has done.
    Answered {
        note: String,
        /// Whether it is about a work item, and waits for the same answer of another person.
        awaits_second_person: bool,
    },
    CheckStarted,
    CheckEnded,
    CheckFailed {
        check: Verdict,
    },
    CheckEscalated {
        work: Box<Record>,
        check: Verdict,
        group: String,
    },
    Returned {
        note: String,
    },
    Completed(Box<Record>),
    Passed,
    Joined,
    Rewound {
        steps: Vec<String>,
    },
    EventHeld {
        name: String,
        data: Object,
    },
    Overdue,
    Ended {
        outcome: String,
        note: Option<String>,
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
    Paused {
        until: String,
    },
    PauseEnded,
    Reported(Report),
    Blocked {
        lacking: Vec<String>,
    },
    RuleHeld,
    ReaderRemoved {
        reader: String,
    },
    CallBegun(Box<ToolCall>),
    CallMadeByHand(Box<ToolCall>),
    CallEnded(Box<ToolCall>),
    CallRefused(Box<ToolCall>),
    CallFreed(Box<ToolCall>),
    CallRepeated(Box<ToolCall>),
    CallSettled(Box<ToolCall>),
    CallOmitted {
        tool: String,
    },
    ReceiptIssued {
        expires: String,
    },
    ActionProposed(Box<ToolCall>),
    ActionSkipped(Box<ToolCall>),
    ActionsWithdrawn {
        actions: Vec<u32>,
    },
    ActionsFixed {
        actions: Vec<u32>,
    },
    CallsShown {
        actions: Vec<u32>,
    },
    /// Its change has the person and the time, and a proposal for each replacement.
    ActionsAmended {
        amendment: Box<Amendment>,
        replaced: Vec<Replacement>,
    },
    ApprovalsVoided,
    ToolDescribed,
    /// It follows the refused call.
    RefusalExplained(Box<Objection>),
    ToolRead(Box<ToolCall>),
    TokensUsed,
    Commented(Box<Comment>),
    OneOfSeveral {
        count: u64,
    },
    VerdictHidden,
    SampleEnded,
    Restored {
        summary: String,
        undone: Vec<String>,
    },
    Confirmed {
        note: String,
    },
    /// The name of an event that a newer node has sent.
    Other(String),
}

/// The old and the new number of an action.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Replacement {
    pub action: u32,
    pub by: u32,
}

#[derive(Clone, Debug, Deserialize)]
pub struct Comment {
    pub text: String,
    /// The person who is asked.
    pub to: Option<String>,
    pub file: Option<CommentFile>,
}

#[derive(Clone, Debug, Deserialize)]
pub struct CommentFile {
    pub id: String,
    pub sha256: String,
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

impl Change {
    /// Who has acted, or has got or lost a work item.
    pub fn people(&self) -> Vec<&str> {
        let mut people = vec![self.by.as_str()];
        for event in &self.events {
            if let EventKind::ItemOpened { to } = &event.kind {
                people.push(to.name());
            } else if let EventKind::Reassigned { from, to, .. } = &event.kind {
                people.extend([from.name(), to.name()]);
            } else if let EventKind::Commented(comment) = &event.kind {
                people.extend(comment.to.as_deref());
            }
        }
        people
    }

    /// The ids of the files that it cites.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        let evidence = self.events.iter().filter_map(|event| {
            let (EventKind::Completed(work) | EventKind::CheckEscalated { work, .. }) = &event.kind else {
                return None;
            };
            Some(&work.evidence)
        });
        let commented = self.comment().and_then(|comment| Some(comment.file.as_ref()?.id.as_str()));
        evidence.flatten().filter(|item| item.is_file()).map(|item| item.reference.as_str()).chain(commented)
    }

    pub fn comment(&self) -> Option<&Comment> {
        if let EventKind::Commented(comment) = &self.events.first()?.kind { Some(comment) } else { None }
    }
}

impl Event {
    fn read(event: &Object) -> serde_json::Result<Self> {
        let of_run = |kind| Ok(Self { step: None, kind });
        let of_step = |kind| field(event, "step").map(|step| Self { step: Some(step), kind });
        let what: String = field(event, "what")?;
        let Some(name) = EventName::parse(&what) else {
            return Ok(Self { step: optional_field(event, "step")?, kind: EventKind::Other(what) });
        };
        match name {
            EventName::Started => of_run(EventKind::Started { hash: field(event, "hash")? }),
            EventName::Reached => of_step(EventKind::Reached),
            EventName::Claimed => of_step(EventKind::Claimed),
            EventName::Renewed => of_step(EventKind::Renewed { progress: optional_field(event, "progress")? }),
            EventName::LeaseEnded => of_step(EventKind::LeaseEnded),
            EventName::Refused => of_step(EventKind::Refused { issues: field(event, "issues")? }),
            EventName::Escalated => {
                let note: String = field(event, "note")?;
                // Below feature level 6, the record has no question.
                let stops_action = match event.get("question") {
                    Some(_) => event.get("action").is_some(),
                    None => notes::stops_action(&note),
                };
                of_step(EventKind::Escalated { note, group: field(event, "group")?, stops_action })
            }
            EventName::Answered => of_step(EventKind::Answered {
                note: field(event, "note")?,
                awaits_second_person: field(event, "needsSecondPerson")? && event.get("item").is_some(),
            }),
            EventName::CallMadeByHand => of_step(EventKind::CallMadeByHand(super::read(event)?)),
            EventName::CheckFailed => of_step(EventKind::CheckFailed { check: field(event, "check")? }),
            EventName::CheckEscalated => of_step(EventKind::CheckEscalated {
                work: field(event, "record")?,
                check: field(event, "check")?,
                group: field(event, "group")?,
            }),
            EventName::Returned => of_step(EventKind::Returned { note: field(event, "note")? }),
            EventName::Completed => of_step(EventKind::Completed(field(event, "record")?)),
            EventName::Passed => of_step(EventKind::Passed),
            EventName::Joined => of_step(EventKind::Joined),
            EventName::EventHeld => of_run(EventKind::EventHeld {
                name: field(event, "name")?,
                data: event.get("data").and_then(Value::as_object).cloned().unwrap_or_default(),
            }),
            EventName::Overdue => of_step(EventKind::Overdue),
            EventName::Ended => {
                of_run(EventKind::Ended { outcome: field(event, "outcome")?, note: optional_field(event, "note")? })
            }
            EventName::Cancelled => of_run(EventKind::Cancelled { note: optional_field(event, "note")? }),
            EventName::HoldSet => of_run(EventKind::HoldSet { reason: field(event, "reason")? }),
            EventName::HoldReleased => of_run(EventKind::HoldReleased { reason: field(event, "reason")? }),
            EventName::Reassigned => {
                let (from, to) = (field(event, "assignedBefore")?, field(event, "assignedTo")?);
                of_step(EventKind::Reassigned { from, to, reason: field(event, "reason")? })
            }
            EventName::StopRequested => of_run(EventKind::StopRequested { reason: field(event, "reason")? }),
            EventName::StopDeclined => of_run(EventKind::StopDeclined { reason: field(event, "reason")? }),
            EventName::GivenBack => of_step(EventKind::GivenBack { note: optional_field(event, "note")? }),
            EventName::ClaimEnded => {
                of_step(EventKind::ClaimEnded { holder: field(event, "holder")?, reason: field(event, "reason")? })
            }
            EventName::Reported => of_step(EventKind::Reported(field(event, "report")?)),
            EventName::WorkItemOpened => of_step(EventKind::ItemOpened { to: field(event, "assignedTo")? }),
            EventName::CheckStarted => of_step(EventKind::CheckStarted),
            EventName::CheckEnded => of_step(EventKind::CheckEnded),
            EventName::Rewound => of_run(EventKind::Rewound { steps: field(event, "steps")? }),
            EventName::Paused => of_step(EventKind::Paused { until: field(event, "until")? }),
            EventName::Blocked => of_step(EventKind::Blocked { lacking: field(event, "lacking")? }),
            EventName::ReaderRemoved => of_run(EventKind::ReaderRemoved { reader: field(event, "reader")? }),
            EventName::RuleHeld => of_step(EventKind::RuleHeld),
            EventName::CallBegun => of_step(EventKind::CallBegun(super::read(event)?)),
            EventName::CallEnded => of_step(EventKind::CallEnded(super::read(event)?)),
            EventName::CallRefused => of_step(EventKind::CallRefused(super::read(event)?)),
            EventName::CallFreed => of_step(EventKind::CallFreed(super::read(event)?)),
            EventName::CallRepeated => of_step(EventKind::CallRepeated(super::read(event)?)),
            EventName::CallSettled => of_step(EventKind::CallSettled(super::read(event)?)),
            EventName::CallOmitted => of_step(EventKind::CallOmitted { tool: field(event, "tool")? }),
            EventName::ReceiptIssued => of_step(EventKind::ReceiptIssued { expires: field(event, "expiresAt")? }),
            EventName::ActionProposed => of_step(EventKind::ActionProposed(super::read(event)?)),
            EventName::ActionSkipped => of_step(EventKind::ActionSkipped(super::read(event)?)),
            EventName::ActionsWithdrawn => of_step(EventKind::ActionsWithdrawn { actions: field(event, "actions")? }),
            EventName::ActionsFixed => of_step(EventKind::ActionsFixed { actions: field(event, "actions")? }),
            EventName::CallsShown => of_step(EventKind::CallsShown { actions: field(event, "actions")? }),
            EventName::ActionsAmended => of_step(EventKind::ActionsAmended {
                amendment: super::read(event)?,
                replaced: field(event, "replaced")?,
            }),
            EventName::ApprovalsVoided => of_run(EventKind::ApprovalsVoided),
            EventName::ToolDescribed => of_step(EventKind::ToolDescribed),
            EventName::RefusalExplained => of_step(EventKind::RefusalExplained(super::read(event)?)),
            EventName::ToolRead => of_step(EventKind::ToolRead(super::read(event)?)),
            EventName::TokensUsed => of_step(EventKind::TokensUsed),
            EventName::Commented => of_run(EventKind::Commented(super::read(event)?)),
            EventName::OneOfSeveral => of_step(EventKind::OneOfSeveral { count: field(event, "count")? }),
            EventName::VerdictHidden => of_step(EventKind::VerdictHidden),
            EventName::SampleEnded => of_step(EventKind::SampleEnded),
            EventName::Restored => {
                of_run(EventKind::Restored { summary: field(event, "summary")?, undone: field(event, "undone")? })
            }
            EventName::Confirmed => of_run(EventKind::Confirmed { note: field(event, "note")? }),
            EventName::PauseEnded => of_step(EventKind::PauseEnded),
        }
    }
}

impl<'de> Deserialize<'de> for Event {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        Self::read(&exact_object(json)?).map_err(D::Error::custom)
    }
}
