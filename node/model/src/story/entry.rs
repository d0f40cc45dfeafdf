//! One act in a run with its facts, and the words for it.

use agentprocess::json::Object;
use quorate_proto::titles::Titles;

use crate::sentence::capital;
use crate::view::{Evidence, Record, StepDecision, Verdict};

/// The label of a call that may write.
pub(super) const CALL: &str = "Call";

#[derive(Clone, Debug)]
pub struct Entry {
    /// The entry's time. For a try it is the end, or the start while the try is open.
    pub at: String,
    /// The step's id, or `None` if the entry is about the whole run.
    pub step: Option<String>,
    pub step_title: Option<String>,
    pub act: Act,
    /// Who acted, or `None` for the server.
    pub by: Option<Actor>,
    pub facts: Vec<Fact>,
    /// For an approval or a rejection: its actions, its assignee, and whether the actions were executed.
    pub decision_lines: Vec<String>,
    /// The numbers of the actions that an approval has approved.
    pub(super) approved_actions: Vec<u64>,
    /// Whether a rejection or an amendment has made this result or approval void.
    pub is_superseded: bool,
}

#[derive(Clone, Debug)]
pub struct Actor {
    pub id: String,
    pub name: String,
    pub is_agent: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    Started,
    /// A try that has not ended.
    Claimed,
    TimedOut,
    /// The holder gave the claim back.
    GivenBack,
    /// A try that somebody else has ended.
    Interrupted,
    /// The work of a person was refused.
    NotAccepted,
    Escalated,
    /// A check has passed the work to people.
    Submitted,
    /// A person gave an escalated step back.
    Returned,
    Done,
    Approved,
    Rejected,
    Failed,
    ClaimEnded,
    Reassigned,
    /// A member took the work item of a group.
    Taken,
    Released,
    Overdue,
    Blocked,
    /// An event with this name was sent.
    EventSent(String),
    /// The run ended with this outcome.
    Ended(String),
    Cancelled,
    HoldSet,
    HoldReleased,
    StopRequested,
    StopDeclined,
    ReaderRemoved,
    /// A restore or a recovery has affected the run, or a lost run that it may repeat.
    Restored,
    Confirmed,
    /// The outcome of a tool call has come after its try.
    CallEnded,
    CallFreed,
    CallReconciled,
    ActionSkipped,
    ActionCorrected,
    ActionsLeftOut,
    ExecutedByHand,
    /// Another cluster may have made a call.
    IntentFound,
    /// The first of two people has allowed a call that the server had stopped.
    AllowedFirst,
    /// A person wants a second effect of a call that is done.
    SecondEffect,
    Asked,
    Commented,
    /// An event with this name from a newer release.
    Unknown(String),
}

#[derive(Clone, Debug)]
pub enum Fact {
    /// A text in the actor's own words. Agents write Markdown.
    Said {
        label: String,
        text: String,
    },
    /// Plain text, such as “Route: Refused”.
    Line {
        label: &'static str,
        text: String,
        kind: LineKind,
    },
    /// A text that the reader must not miss.
    Warning {
        label: &'static str,
        text: String,
    },
    /// A hash, which is shown for auditors.
    Hash {
        label: &'static str,
        hash: String,
    },
    Values(Object),
    Evidence(Vec<Evidence>),
    Check(Verdict),
}

/// Decides which pages fold a line away.
#[derive(Clone, Debug)]
pub enum LineKind {
    /// No page folds it away.
    Main,
    /// The timeline folds it away.
    Detail,
    /// The timeline and the page of a decision fold it away.
    Bookkeeping,
    /// A proposed action, with its plain words if its rule has a `headline`. The timeline shows those instead.
    Proposal(Option<String>),
    /// An executed action, with its plain words, such as “Executed: Refund €48.00”.
    Execution(String),
}

impl Act {
    pub(super) fn of(record: &Record) -> Self {
        match record.decision.get() {
            Some(StepDecision::Approved) => Self::Approved,
            Some(StepDecision::Rejected) => Self::Rejected,
            Some(StepDecision::Failed) => Self::Failed,
            None => Self::Done,
        }
    }

    pub fn is_comment(&self) -> bool {
        matches!(self, Self::Asked | Self::Commented)
    }

    pub fn is_unfinished_try(&self) -> bool {
        matches!(self, Self::TimedOut | Self::GivenBack | Self::Interrupted)
    }

    /// Whether a person has decided about a step, a call or the run.
    pub fn is_decision(&self) -> bool {
        matches!(self, Self::Approved | Self::Rejected | Self::Failed | Self::Returned | Self::Cancelled)
            || matches!(self, Self::ActionCorrected | Self::ActionsLeftOut | Self::ActionSkipped | Self::ExecutedByHand)
            || matches!(self, Self::AllowedFirst | Self::CallReconciled | Self::CallFreed | Self::SecondEffect)
    }

    pub(super) fn completes_step(&self) -> bool {
        matches!(self, Self::Done | Self::Approved | Self::Rejected | Self::Failed)
    }
}

impl Entry {
    /// What stands between the step and the actor: “approved” in “Manager ok: approved by Kim”.
    pub fn act_text(&self) -> String {
        let text = match &self.act {
            Act::Started => "started",
            Act::Claimed => "claimed",
            Act::TimedOut => "not completed in time",
            Act::GivenBack => "claim released",
            Act::Returned => "returned",
            Act::Interrupted | Act::NotAccepted => "not completed",
            Act::Escalated => "escalated",
            Act::Submitted => "submitted",
            Act::Done => "done",
            Act::Approved => "approved",
            Act::Rejected => "rejected",
            Act::Failed => "ended as failed",
            Act::ClaimEnded => "claim ended",
            Act::Reassigned => "reassigned",
            Act::Taken => "taken",
            Act::Released => "released",
            Act::Overdue => "overdue",
            Act::Blocked => "blocked",
            Act::EventSent(name) => &format!("event “{name}” sent"),
            Act::Ended(outcome) => &format!("outcome: {outcome}"),
            Act::Cancelled => "cancelled",
            Act::HoldSet => "legal hold set",
            Act::HoldReleased => "legal hold released",
            Act::StopRequested => "stop requested",
            Act::ReaderRemoved => "reader removed",
            Act::Restored => "affected by a restore",
            Act::Confirmed => "confirmed after a restore",
            Act::CallEnded => "outcome of a call reported",
            Act::CallFreed => "call freed",
            Act::CallReconciled => "call reconciled",
            Act::ActionSkipped => "action skipped",
            Act::ActionCorrected => "action corrected",
            Act::ActionsLeftOut => "actions left out",
            Act::IntentFound => "possible call of another cluster found",
            Act::ExecutedByHand => "action executed by hand",
            Act::AllowedFirst => "call allowed, as the first of two people,",
            Act::SecondEffect => "second effect requested",
            Act::Asked => "question",
            Act::Commented => "comment",
            Act::StopDeclined => "stop declined",
            Act::Unknown(name) => &name.replace('_', " "),
        };
        if self.step.is_some() { text.to_owned() } else { capital(text) }
    }

    /// Returns the entry's headline, such as “Manager ok: approved by Kim”.
    pub fn headline(&self) -> String {
        let step = self.step_title.as_deref().map_or_default(|step| format!("{step}: "));
        let by = self.by.as_ref().map_or_default(|by| format!(" by {}", by.name));
        format!("{step}{}{by}", self.act_text())
    }

    /// Whether it has called a tool that may write.
    pub(super) fn has_call(&self) -> bool {
        self.facts.iter().any(|fact| matches!(fact, Fact::Line { label: CALL, .. }))
    }

    pub fn is_by_agent(&self) -> bool {
        self.by.as_ref().is_some_and(|by| by.is_agent)
    }

    pub fn evidence(&self) -> impl Iterator<Item = &Evidence> {
        self.facts.iter().filter_map(|fact| if let Fact::Evidence(items) = fact { Some(items) } else { None }).flatten()
    }

    pub(super) fn said(&mut self, label: &str, text: Option<&str>) -> &mut Self {
        let text = text.filter(|text| !text.trim().is_empty());
        self.facts.extend(text.map(|text| Fact::Said { label: label.to_owned(), text: text.to_owned() }));
        self
    }

    pub(super) fn line(&mut self, label: &'static str, text: String) -> &mut Self {
        self.line_of(LineKind::Main, label, text)
    }

    pub(super) fn line_of(&mut self, kind: LineKind, label: &'static str, text: String) -> &mut Self {
        self.facts.extend((!text.is_empty()).then_some(Fact::Line { label, text, kind }));
        self
    }

    pub(super) fn restore(&mut self, summary: &str, undone: &[String]) {
        self.line("Restore", summary.to_owned());
        self.facts.extend(undone.iter().map(|text| Fact::Warning { label: "Undone", text: text.clone() }));
    }

    pub(super) fn values(&mut self, values: &Object) -> &mut Self {
        self.facts.extend((!values.is_empty()).then(|| Fact::Values(values.clone())));
        self
    }

    pub(super) fn check(&mut self, verdict: Option<Verdict>) -> &mut Self {
        self.facts.extend(verdict.map(Fact::Check));
        self
    }

    pub(super) fn record(&mut self, record: &Record, titles: &Titles) -> &mut Self {
        // Without `..`, so that a new field needs its place here.
        let Record { by: _, at: _, decision: _, output, evidence, summary, next, reason, check, note } = record;
        self.said("Summary", summary.as_deref())
            .said("Note", note.as_deref())
            .values(&output.clone().unwrap_or_default())
            .check(check.get());
        self.facts.extend(evidence.clone().filter(|items| !items.is_empty()).map(Fact::Evidence));
        self.line("Route", next.as_deref().map_or_default(|step| titles.step(step))).said("Reason", reason.as_deref())
    }
}
