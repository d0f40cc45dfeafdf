//! The rows of the inbox: what each item asks, and how soon.

use std::collections::BTreeMap;

use agentprocess::{Step, StepKind};
use quorate_model::bindings::is_for_pending_calls;
use quorate_proto::InboxItem;
use quorate_service::api::Names;

use super::cases::Cases;
use super::filter::Filter;
use super::order::Order;
use crate::actions::HeadlineHtml;
use crate::lists::{Number, Versions};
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
    pub(super) fn of(item: &InboxItem, versions: &Versions) -> Self {
        match (&item.escalation, versions.step((&item.process, item.version), &item.step)) {
            (Some(_), _) => Self::Escalation,
            (None, Some(Step { kind: StepKind::Approve { .. }, .. })) => Self::Approval,
            (None, _) => Self::Task,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Approval => "Approval",
            Self::Task => "Task",
            Self::Escalation => "From an agent",
        }
    }

    pub(super) fn icon(self) -> &'static str {
        match self {
            Self::Approval => "i-undecided",
            Self::Task => "i-task",
            Self::Escalation => "i-escalation",
        }
    }
}

/// A section of the page.
pub(super) struct Part {
    pub(super) title: &'static str,
    pub(super) note: String,
    pub(super) rows: Vec<Row>,
}

pub(super) struct Row {
    pub(super) address: String,
    pub(super) kind: Kind,
    pub(super) is_test: bool,
    pub(super) has_failed_check: bool,
    pub(super) name: String,
    /// What its actions do. It takes the place of the name.
    pub(super) headline: Option<HeadlineHtml>,
    /// Whether a gateway holds the call. The name of its run only repeats the call then.
    pub(super) is_held: bool,
    /// The step's title, with its process.
    pub(super) step: String,
    /// Why an agent or a check gave the step to people.
    pub(super) reason: Option<String>,
    /// What approving does, if it makes no action. It takes the place of the numbers.
    pub(super) allows: Option<String>,
    /// A short warning about a limit, such as “Paid before”.
    pub(super) limit_mark: Option<&'static str>,
    pub(super) numbers: Vec<Number>,
    pub(super) requester: Option<String>,
    /// Who may decide. `None`: only the person.
    pub(super) group: Option<String>,
    pub(super) due: Option<Due>,
}

pub(super) struct Due {
    pub(super) moment: Moment,
    pub(super) distance: String,
    pub(super) is_past: bool,
}

/// What rows need besides their items.
pub(super) struct Context<'a> {
    pub(super) versions: &'a Versions,
    pub(super) cases: &'a Cases,
    pub(super) names: &'a Names,
    pub(super) clock: &'a Clock,
    /// Who is asked, by the id of the work item.
    pub(super) waiting: &'a BTreeMap<String, String>,
    pub(super) filter: &'a Filter,
}

impl Context<'_> {
    /// `items` must be in this order.
    pub(super) fn parts(&self, items: &[&InboxItem]) -> Vec<Part> {
        let order = self.filter.order;
        let (waiting, items): (Vec<&InboxItem>, Vec<_>) =
            items.iter().partition(|item| self.waiting.contains_key(&item.id.to_string()));
        let rows: Vec<_> = waiting.into_iter().map(|item| self.row(item)).collect();
        let note = "Each returns to the list with its answer".to_owned();
        let waiting = (!rows.is_empty()).then_some(Part { title: "Waiting for an answer", note, rows });
        let urgency = |item: &InboxItem| (order == Order::Due).then(|| Urgency::of(item, self.clock));
        let part = |items: &[&InboxItem]| {
            let urgency = urgency(items.first()?);
            Some(Part {
                title: urgency.map_or(order.name(), Urgency::title),
                note: urgency.map_or_default(|urgency| urgency.note(self.clock)),
                rows: items.iter().map(|item| self.row(item)).collect(),
            })
        };
        items.chunk_by(|a, b| urgency(a) == urgency(b)).filter_map(part).chain(waiting).collect()
    }

    fn row(&self, item: &InboxItem) -> Row {
        let case = self.cases.of(item);
        let titles = self.names.titles(&item.process);
        let asked = self.waiting.get(&item.id.to_string()).map(|who| format!("Asked: {}", self.names.of(who)));
        let again = if item.is_again { " (again)" } else { "" };
        let group_name = |group| self.versions.group_name((&item.process, item.version), &titles, &item.step, group);
        let headline = self.cases.headline(item);
        Row {
            address: self.filter.add_to(&address(item), ""),
            kind: Kind::of(item, self.versions),
            is_test: item.is_test,
            has_failed_check: self.cases.has_failed_check(item),
            name: name(item, &titles),
            allows: self.cases.summary(item).filter(|_| headline.is_none()),
            headline,
            is_held: self
                .versions
                .get((&item.process, item.version))
                .is_some_and(|row| is_for_pending_calls(&row.process)),
            step: format!("{}{again} · {}", titles.step(&item.step), titles.process(&item.process)),
            reason: asked.or(item.escalation.as_ref().map(|escalation| {
                let why = if escalation.by_check { "A check was unsure" } else { "An agent cannot go on" };
                if escalation.note.is_empty() { why.to_owned() } else { format!("{why}: “{}”", escalation.note) }
            })),
            limit_mark: self.cases.limit_mark(item),
            numbers: self.cases.numbers(item, &titles, self.clock.locale),
            requester: case.map(|case| self.names.of(&case.started_by)),
            group: item.group.as_deref().map(group_name),
            due: item.due.map(|due| Due {
                moment: self.clock.moment(due),
                distance: self.clock.distance(due),
                is_past: self.clock.is_past(due),
            }),
        }
    }
}
