//! The rows of the inbox: what each item asks, and how soon.

use agentprocess::{Assignee, Process, Step, StepIndex, StepKind};
use quorate_model::sentence::{after, title};
use quorate_proto::{InboxEscalation, InboxItem};

use super::{Processes, Requesters};
use crate::next_item::{address, name};
use crate::time::{Clock, Moment};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Urgency {
    Overdue,
    Today,
    Week,
    Later,
}

/// The last day of “This week”, counted from today.
const WEEK_DAYS: i64 = 6;

impl Urgency {
    pub(super) fn of(item: &InboxItem, clock: &Clock) -> Self {
        match item.due {
            None => Self::Later,
            Some(due) if clock.is_past(due) => Self::Overdue,
            Some(due) => match clock.days_until(due) {
                ..=0 => Self::Today,
                1..=WEEK_DAYS => Self::Week,
                _ => Self::Later,
            },
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Overdue => "Overdue",
            Self::Today => "Today",
            Self::Week => "This week",
            Self::Later => "Later",
        }
    }

    fn note(self, clock: &Clock) -> String {
        match self {
            Self::Overdue => String::new(),
            Self::Today => clock.today(),
            Self::Week => format!("until {}", clock.weekday(WEEK_DAYS)),
            Self::Later => "or without a due time".to_owned(),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Approval,
    Task,
    /// An agent or a check gave the step to people.
    Escalation,
}

impl Kind {
    pub(super) fn of(item: &InboxItem, processes: &Processes) -> Self {
        match (&item.escalation, definition(item, processes)) {
            (Some(_), _) => Self::Escalation,
            (None, Some((_, _, Step { kind: StepKind::Approve { .. }, .. }))) => Self::Approval,
            (None, _) => Self::Task,
        }
    }

    fn icon(self) -> &'static str {
        match self {
            Self::Approval => "i-approve",
            Self::Task => "i-task",
            Self::Escalation => "i-escalation",
        }
    }
}

fn definition<'a>(item: &InboxItem, processes: &'a Processes) -> Option<(&'a Process, StepIndex, &'a Step)> {
    let process = processes.get(&(item.process.clone(), item.version))?;
    let step = process.step_index(&item.step)?;
    Some((process, step, &process.steps[step]))
}

/// A section of the page.
pub(super) struct Part {
    pub(super) title: &'static str,
    pub(super) note: String,
    pub(super) rows: Vec<Row>,
}

pub(super) struct Row {
    pub(super) address: String,
    pub(super) icon: &'static str,
    pub(super) is_from_agent: bool,
    pub(super) is_test: bool,
    pub(super) name: String,
    pub(super) sentence: Vec<Phrase>,
    pub(super) process: String,
    pub(super) requester: Option<String>,
    /// Who may decide. `None`: only the person.
    pub(super) group: Option<String>,
    pub(super) due: Option<Due>,
}

/// A part of a sentence. Names are emphasized.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Phrase {
    Text(String),
    Name(String),
}

pub(super) struct Due {
    pub(super) moment: Moment,
    pub(super) distance: String,
    pub(super) is_past: bool,
}

/// `items` must be sorted by urgency.
pub(super) fn parts(
    items: &[&InboxItem],
    (processes, requesters): (&Processes, &Requesters),
    clock: &Clock,
) -> Vec<Part> {
    let sections = items.chunk_by(|a, b| Urgency::of(a, clock) == Urgency::of(b, clock));
    let part = |items: &[&InboxItem]| {
        let urgency = Urgency::of(items.first()?, clock);
        let rows = items.iter().map(|item| row(item, (processes, requesters), clock)).collect();
        Some(Part { title: urgency.title(), note: urgency.note(clock), rows })
    };
    sections.filter_map(part).collect()
}

fn row(item: &InboxItem, (processes, requesters): (&Processes, &Requesters), clock: &Clock) -> Row {
    let kind = Kind::of(item, processes);
    Row {
        address: address(item),
        icon: kind.icon(),
        is_from_agent: kind == Kind::Escalation,
        is_test: item.is_test,
        name: name(item),
        sentence: sentence(item, processes),
        process: title(&item.process),
        requester: requesters.get(&item.id.run).cloned(),
        group: item.group.as_ref().map(|group| role(item, processes).unwrap_or_else(|| group.clone())),
        due: item.due.map(|due| Due {
            moment: clock.moment(due),
            distance: clock.distance(due),
            is_past: clock.is_past(due),
        }),
    }
}

/// The role says more than the id of its group.
fn role(item: &InboxItem, processes: &Processes) -> Option<String> {
    let (_, _, step) = definition(item, processes).filter(|_| item.escalation.is_none())?;
    if let Some(Assignee::Role(role)) = step.person() { Some(title(role)) } else { None }
}

pub(super) fn sentence(item: &InboxItem, processes: &Processes) -> Vec<Phrase> {
    let (text, step) = (|text: &str| Phrase::Text(text.to_owned()), Phrase::Name(title(&item.step)));
    if let Some(InboxEscalation { note, by_check }) = &item.escalation {
        let why = if *by_check { "A check was unsure of " } else { "An agent cannot go on with " };
        let note = if note.is_empty() { String::new() } else { format!(": “{note}”") };
        return vec![text(why), step, Phrase::Text(note)];
    }
    let Some((process, index, definition)) = definition(item, processes) else { return vec![step] };
    let again = if item.is_again { " again" } else { "" };
    let is_approval = matches!(definition.kind, StepKind::Approve { .. });
    let next = after(process, index, if is_approval { "approved" } else { "completed" });
    let mut phrases = if is_approval {
        vec![Phrase::Text(format!("Approve{again}, and "))]
    } else {
        vec![text("Do "), step, Phrase::Text(format!("{again}, then "))]
    };
    match next {
        Some(next) if next.name.is_empty() => phrases.push(Phrase::Text(next.text)),
        Some(next) => phrases.extend([Phrase::Text(format!("{} ", next.text)), Phrase::Name(next.name)]),
        None => phrases.push(text("choose what comes next")),
    }
    phrases
}
