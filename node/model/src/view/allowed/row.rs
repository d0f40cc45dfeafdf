//! One argument of a call, and the view of its kind.

use agentprocess::json::{Number, Value};
use agentprocess::time::Timestamp;
use quorate_proto::showing::ValueKind;

use super::correction::{Corrected, Input};
use super::diff::{Change, Line, Span};
use super::mail::Mail;
use crate::sentence::quantity;
use crate::view::actions;
use crate::view::shown::AnyFormat;
use crate::view::visible::visible;

/// The length beyond which pages fold a value.
const CHARS_MAX: usize = 16_000;
const LINES_MAX: usize = 200;
/// The text that is shown in place of a secret.
pub(super) const HIDDEN: &str = "Hidden";
pub(super) const EMPTY: &str = "empty ";
pub(super) const NOT_GIVEN: &str = "not given";
pub(super) const THE_RESULT: &str = "the result ";
pub(super) const THE_FIELD: &str = "the field ";
/// The words for values that are no texts start like this.
const RESERVED: [&str; 9] = ["true", "false", "null", EMPTY, NOT_GIVEN, THE_RESULT, THE_FIELD, HIDDEN, "“"];

/// One text, number, boolean, null or reference, a list of those, an empty list or object, or the two texts of an edit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Argument {
    /// The argument's JSON pointer, such as `/lines/0/amount`.
    pub pointer: String,
    /// The argument's path, such as `lines[0].amount`.
    pub name: String,
    /// Show it beside the name, never in its place.
    pub title: Option<String>,
    /// The row's label, such as “Lines 1, Amount”. It is unique in the call, so it can stand alone.
    pub label: String,
    /// The formatted value, which can have line feeds. Only a text has quotation marks.
    pub value: String,
    pub view: View,
    pub is_amount: bool,
    /// Whether it is so long that pages fold it.
    pub is_folded: bool,
    /// What the tool gets, if `value` is a time, or an amount with other digits or from a text.
    pub sent_as: Option<String>,
    /// The value before a rework, if it was another and the view does not mark the changes.
    pub before: Option<String>,
    pub named: Option<Name>,
    /// The input control, set if the rule lets this approval correct the value.
    pub input: Option<Input>,
    pub corrected: Option<Corrected>,
    pub(super) raw: Option<Value>,
    pub(super) kind: Option<ValueKind>,
    /// Whether the owner or the schema declares the kind of the value.
    pub(super) is_kind_declared: bool,
    pub(super) declared: ArgumentOrigin,
    /// Sentences about changes that a diff cannot show, such as those of line ends.
    pub(super) remarks: Vec<String>,
}

/// Who has named an argument, the most important first. An agent can invent further arguments, with any name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ArgumentOrigin {
    AsMoney,
    InRule,
    /// The argument is in the tool's schema, at this position among its properties.
    InSchema(usize),
    #[default]
    Nowhere,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum View {
    #[default]
    Plain,
    Money,
    Time,
    Secret,
    List(Vec<String>),
    Code(Vec<Line>),
    /// An edit, a patch, or code after a rework.
    Diff(Vec<Line>),
    Prose(Vec<Span>),
    Mail(Mail),
}

/// What an id stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Name {
    pub text: String,
    /// Where the name comes from, such as “the inputs of the run”.
    pub source: String,
}

/// Whether pages fold this value.
pub fn is_long(text: &str) -> bool {
    text.len() > LINES_MAX && (text.chars().nth(CHARS_MAX).is_some() || text.lines().nth(LINES_MAX).is_some())
}

/// A text keeps its quotation marks if it could pass for another value.
fn unquoted(value: &str) -> &str {
    let is_clear = |text: &&str| {
        let is_number = text.starts_with(|c: char| c == '-' || c.is_ascii_digit())
            && Number::parse(&text.replace(char::is_whitespace, "").replace(',', ".")).is_some();
        text.trim() == *text && !is_number && !RESERVED.iter().any(|word| text.starts_with(word))
    };
    value.strip_prefix('“').and_then(|rest| rest.strip_suffix('”')).filter(is_clear).unwrap_or(value)
}

impl Argument {
    /// The value for a place that sets it apart, such as the cell of a table.
    pub fn text(&self) -> &str {
        let is_one_text = self.raw_text().is_some() && self.declared != ArgumentOrigin::AsMoney;
        if is_one_text { unquoted(&self.value) } else { &self.value }
    }

    pub(super) fn raw_text(&self) -> Option<&str> {
        self.raw.as_ref()?.as_str()
    }

    /// Whether it needs the whole width, under its label.
    pub fn is_block(&self) -> bool {
        matches!(self.view, View::Code(_) | View::Diff(_) | View::Prose(_) | View::Mail(_))
    }

    /// Describes the size of the value, such as “All 9 lines”. It can be empty.
    pub fn extent(&self) -> String {
        let size = match &self.view {
            View::Code(lines) if lines.len() > 1 => Some(format!("All {} lines", lines.len())),
            View::Diff(lines) => {
                let count = |change| lines.iter().filter(|line| line.change == change).count() as u64;
                Some(format!("{} removed, {} added", quantity(count(Change::Removed), "line"), count(Change::Added)))
            }
            View::Prose(spans) | View::Mail(Mail { text: spans, .. }) => {
                let count = spans.split(|span| span.change == Change::Same).filter(|run| !run.is_empty()).count();
                (count > 0).then(|| format!("{} since it was sent back", quantity(count as u64, "change")))
            }
            View::Plain | View::Money | View::Time | View::Secret | View::List(_) | View::Code(_) => None,
        };
        let remarks = self.remarks.iter().map(|remark| remark.trim_end_matches('.'));
        size.as_deref().into_iter().chain(remarks).collect::<Vec<_>>().join(". ")
    }
}

impl Name {
    pub(super) fn of(name: &actions::Name, format: AnyFormat<'_>) -> Self {
        let origin = match name.from.strip_prefix("steps.") {
            _ if name.from.contains('/') => format!("the answer of {}", name.from),
            Some(step) => format!("the result of the step “{}”", format.titles().step(step)),
            None => "the inputs of the run".to_owned(),
        };
        let when = Timestamp::parse(&name.at).map_or_default(|at| format!(", {}", format.time(at)));
        Self { text: visible(&name.text), source: visible(&format!("{origin}{when}")) }
    }
}

impl View {
    /// How many elements a page needs for it.
    pub(super) fn elements(&self) -> usize {
        match self {
            Self::Plain | Self::Money | Self::Time | Self::Secret => 0,
            Self::List(items) => items.len(),
            Self::Code(lines) | Self::Diff(lines) => lines.iter().map(|line| line.spans.len().max(1)).sum(),
            Self::Prose(spans) => spans.len(),
            Self::Mail(mail) => mail.text.len() + mail.links.iter().map(|link| 4 + link.hints.len()).sum::<usize>(),
        }
    }
}
