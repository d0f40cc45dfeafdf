//! The changes of a run, as its signed record and its story have them.

use agentprocess::json::{Object, Value};
use quorate_views::input_file::InputFile;
use quorate_views::record::{Record, Verdict};
use quorate_views::report::Report;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::work_item::Assignee;
use quorate_views::{OrderedMap, Raw, View};

use super::{Amendment, AnswerRules, CallEvent, HeldRule};
use crate::question::{Answer, QuestionKind};
use crate::{Assigned, ClientInfo};

/// One write with its consequences, or timers that fired together.
#[derive(Clone, Debug, Default, View)]
#[view(lenient, keys)]
pub struct Change {
    #[view(default)]
    pub revision: u64,
    pub at: String,
    /// The identity id of who made the change, or `server`.
    pub by: String,
    #[view(optional)]
    pub request_id: String,
    /// For a decision: the hash of the run data that the person saw.
    #[view(optional)]
    pub snapshot: Option<String>,
    #[view(optional)]
    pub from: Option<Origin>,
    pub events: Vec<Event>,
}

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Event {
    /// The tag of `kind`, also if this release does not know it.
    pub what: String,
    /// The step's id, or `None` if the event is about the whole run.
    #[view(optional)]
    pub step: Option<String>,
    #[view(flatten)]
    pub kind: EventKind,
}

/// The story of a run matches on all of these. So a new event does not compile until it has its place in the story.
#[derive(Clone, Debug, View)]
#[view(tag = "what", lenient)]
pub enum EventKind {
    Started(Started),
    #[view(optional)]
    Reached {
        due: Option<String>,
        fires: Option<String>,
    },
    WorkItemOpened {
        assigned_to: Assignee,
    },
    #[view(default)]
    Claimed {
        expires_at: String,
    },
    #[view(optional)]
    Renewed {
        expires_at: String,
        progress: Option<String>,
    },
    LeaseEnded,
    Refused {
        issues: Vec<String>,
    },
    Escalated(Box<Escalated>),
    /// The events around it tell what the answer has done.
    Answered(Box<Answered>),
    CheckStarted,
    CheckEnded,
    CheckFailed {
        #[view(default)]
        issues: Vec<String>,
        check: Raw<Verdict>,
    },
    CheckEscalated {
        #[view(default)]
        issues: Vec<String>,
        check: Raw<Verdict>,
        group: String,
        #[view(flatten)]
        work: Box<Completed>,
    },
    Returned {
        note: String,
    },
    Completed(Box<Completed>),
    Passed,
    Joined,
    Rewound {
        steps: Vec<String>,
    },
    EventHeld(SentEvent),
    Overdue,
    Ended {
        outcome: String,
        #[view(optional)]
        note: Option<String>,
    },
    #[view(optional)]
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
        assigned_before: Assignee,
        assigned_to: Assignee,
        reason: String,
    },
    StopRequested {
        reason: String,
    },
    StopDeclined {
        reason: String,
    },
    #[view(optional)]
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
    Reported {
        report: Report,
    },
    Blocked {
        lacking: Vec<String>,
    },
    #[view(default)]
    RuleHeld {
        rule: Raw<HeldRule>,
    },
    ReaderRemoved {
        reader: String,
        #[view(default)]
        reason: String,
    },
    CallBegun(Box<CallEvent>),
    #[view(rename = "call_made_by_hand")]
    CallExecutedByHand(Box<CallEvent>),
    CallEnded(Box<CallEvent>),
    CallRefused(Box<CallEvent>),
    CallFreed(Box<CallEvent>),
    CallRepeated(Box<CallEvent>),
    #[view(rename = "call_settled")]
    CallReconciled(Box<CallEvent>),
    CallOmitted {
        tool: String,
    },
    ReceiptIssued {
        expires_at: String,
    },
    #[view(default)]
    ActionProposed {
        action: u64,
        #[view(flatten)]
        call: Box<CallEvent>,
        copy: u32,
        #[view(rename = "madeIn")]
        executed_in: String,
        schema: Option<String>,
    },
    #[view(default)]
    ActionSkipped {
        action: u64,
        tool: String,
        note: String,
    },
    ActionsWithdrawn {
        actions: Vec<u64>,
    },
    ActionsFixed {
        actions: Vec<u64>,
    },
    /// The rules are by step id, and those of `tools` then by tool.
    #[view(default)]
    CallsShown {
        item: u32,
        #[view(required)]
        actions: Vec<u64>,
        tools: Raw<OrderedMap<OrderedMap<ToolRuleView>>>,
        receipts: OrderedMap<Value>,
    },
    /// A person changed the actions. The event's change has the person, the time, and a proposal for each replacement.
    ActionsAmended(Box<Amendment>),
    #[view(default)]
    ApprovalsVoided {
        steps: Vec<String>,
        branches: Vec<String>,
    },
    #[view(default, keys)]
    ToolDescribed {
        tool: String,
        definition: Object,
    },
    /// The stored fields of an [`Objection`](super::Objection). It follows the refused call.
    RefusalExplained(Object),
    ToolRead(Box<CallEvent>),
    #[view(default)]
    TokensUsed {
        input_tokens: u64,
        output_tokens: u64,
        cost_millionths: Option<u64>,
    },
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
    /// An event of a newer release.
    #[view(other)]
    Other,
}

#[derive(Clone, Debug, View)]
#[view(default, lenient, keys)]
pub struct Started {
    pub process: String,
    pub version: u32,
    #[view(required)]
    pub hash: String,
    pub mode: String,
    pub inputs: Object,
    /// The input files, by input name.
    #[view(optional)]
    pub input_files: OrderedMap<InputFile>,
}

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct Completed {
    pub record: Record,
}

#[derive(Clone, Debug, View)]
#[view(lenient, keys)]
pub struct SentEvent {
    pub name: String,
    #[view(default)]
    pub data: Object,
}

/// An escalation by an agent or an operator, or a question of the server.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Escalated {
    /// A question has its group before its note, so it sets both this field and `group`.
    #[view(rename = "group")]
    pub asked_group: Option<String>,
    #[view(required)]
    pub note: String,
    #[view(required)]
    pub group: String,
    /// Missing below feature level 6.
    pub question: Raw<Vec<QuestionKind>>,
    /// The action that the server has stopped before its call.
    pub action: Option<u64>,
    /// The first of two people who must allow that call, once she has.
    pub first_person: Option<String>,
}

/// A person's answer to a question about calls.
#[derive(Clone, Debug, View)]
#[view(optional, lenient, keys)]
pub struct Answered {
    /// The rules for answering. Only the record of a run has them.
    pub rules: Raw<AnswerRules>,
    /// The names of [`QuestionKind`]s.
    pub question: Raw<Vec<String>>,
    pub answer: Raw<Answer>,
    /// An erasure removes the note.
    pub note: Option<String>,
    #[view(required)]
    pub needs_second_person: bool,
    #[view(default)]
    pub by_requester: bool,
    pub waives_no_limit: bool,
    /// The id of the work item.
    pub item: Option<String>,
    pub call: Option<u64>,
}

#[derive(Clone, Debug, View)]
#[view(optional, lenient)]
pub struct Comment {
    #[view(required)]
    pub text: String,
    /// The person who is asked, and the work item that the question is about.
    pub to: Option<String>,
    pub item: Option<String>,
    pub file: Option<InputFile>,
}

/// The IP address and the OAuth client of a call.
#[derive(Clone, Debug, View)]
#[view(optional)]
pub struct Origin {
    pub address: Option<String>,
    pub client: Option<String>,
}

/// How a work item was closed.
#[derive(Clone, Debug, View)]
pub struct ClosedItem {
    pub at: String,
    pub by: String,
    pub what: Closing,
    pub step: String,
    #[view(optional)]
    pub note: Option<String>,
}

/// What has closed a work item. The names are those of the audit log, and of the answers to questions.
#[derive(Clone, Debug, PartialEq, Eq, View)]
pub enum Closing {
    Approved,
    Rejected,
    Returned,
    Failed,
    Cancelled,
    /// A check holds the completed work.
    Submitted,
    /// The answer waits for a second person.
    Answered,
    Skipped,
    #[view(rename = "made_by_hand")]
    ExecutedByHand,
    Corrected,
    LeftOut,
    /// Nobody has decided.
    Withdrawn,
    /// Any other act, such as `completed`.
    #[view(other)]
    Other(String),
}

impl Change {
    /// The events in the JSON of a change, with all their fields.
    pub fn event_objects(change: &Object) -> impl Iterator<Item = &Object> {
        change.get(Self::EVENTS).and_then(Value::as_array).unwrap_or_default().iter().filter_map(Value::as_object)
    }

    pub fn kinds(&self) -> impl Iterator<Item = &EventKind> {
        self.events.iter().map(|event| &event.kind)
    }

    /// Who has acted, or has got or lost a work item.
    pub fn people(&self) -> Vec<&str> {
        let mut people = vec![self.by.as_str()];
        for kind in self.kinds() {
            if let EventKind::WorkItemOpened { assigned_to } = kind {
                people.push(assigned_to.name());
            } else if let EventKind::Reassigned { assigned_before, assigned_to, .. } = kind {
                people.extend([assigned_before.name(), assigned_to.name()]);
            } else if let EventKind::Commented(comment) = kind {
                people.extend(comment.to.as_deref());
            }
        }
        people
    }

    /// The ids of the files that it cites.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        let evidence = self.kinds().filter_map(|kind| {
            let (EventKind::Completed(work) | EventKind::CheckEscalated { work, .. }) = kind else { return None };
            Some(work.record.evidence())
        });
        let commented = self.comment().and_then(|comment| Some(comment.file.as_ref()?.id.as_str()));
        evidence.flatten().filter(|item| item.is_file()).map(|item| item.reference.as_str()).chain(commented)
    }

    pub fn comment(&self) -> Option<&Comment> {
        if let EventKind::Commented(comment) = self.kinds().next()? { Some(comment) } else { None }
    }
}

impl Event {
    pub fn new(step: Option<&str>, kind: EventKind) -> Self {
        Self { what: kind.tag().to_owned(), step: step.map(str::to_owned), kind }
    }
}

impl From<&Assigned> for Assignee {
    fn from(assigned: &Assigned) -> Self {
        match assigned.clone() {
            Assigned::Group(group) => Self { group: Some(group), person: None },
            Assigned::Person(person) | Assigned::Identity(person) => Self { group: None, person: Some(person) },
        }
    }
}

impl Origin {
    /// Returns a client's address and id, or `None` if neither is known.
    pub fn of(ClientInfo { address, id, .. }: &ClientInfo) -> Option<Self> {
        (address.is_some() || id.is_some()).then(|| Self { address: address.clone(), client: id.clone() })
    }
}
