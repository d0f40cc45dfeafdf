//! Calls with their arguments on one sheet. The model chooses the view of each value, and these templates draw it.

use askama::Template;
use quorate_model::view::allowed::{
    AllowedCall, Argument, CANNOT_BE_UNDONE, CHANGED_TAG, Change, Headline, Line, NEW_TAG, Span, View,
};

use super::controls::{ActionCheckbox, Controls, Correction};

/// A sheet with more calls scrolls, so that the rest of its page stays near.
const CALLS_MAX: usize = 20;

#[derive(Template)]
#[template(path = "sheet.html")]
pub(super) struct CallTable<'a> {
    pub(super) calls: &'a [AllowedCall],
    /// The column names, set if the calls are alike and form a table.
    pub(super) columns: Option<Vec<&'a str>>,
    /// The form controls, or `None` for calls that only explain the past.
    pub(super) controls: Option<&'a Controls>,
    /// Whether the page has the headline of these calls above the sheet.
    pub(super) has_headline: bool,
}

#[derive(Template)]
#[template(path = "argument.html")]
struct ArgumentValue<'a> {
    argument: &'a Argument,
}

/// Each value is isolated, so that its direction cannot reorder the words around it.
#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for part in headline.parts %}{% if part.is_value %}<bdi>{{ part.text }}</bdi>{% else %}{{ part.text }}{% endif %}{% endfor %}"
)]
pub(crate) struct HeadlineHtml {
    pub(crate) headline: Headline,
}

#[derive(Template)]
#[template(
    ext = "html",
    source = "{% for span in spans %}{% match span.change %}{% when Change::Same %}{{ span.text }}\
              {% when Change::Removed %}<del>{{ span.text }}</del>{% when Change::Added %}<ins>{{ span.text }}</ins>{% endmatch %}{% endfor %}"
)]
struct Words<'a> {
    spans: &'a [Span],
}

impl CallTable<'_> {
    fn is_list(&self) -> bool {
        self.calls.len() > 1
    }

    fn scrolls(&self) -> bool {
        self.calls.len() > CALLS_MAX
    }

    /// The first amount of a page's only call stands out.
    fn is_key(&self, call: &AllowedCall, argument: &Argument) -> bool {
        let is_first = || call.arguments.iter().find(|row| row.is_amount).is_some_and(|row| row.name == argument.name);
        self.has_headline && !self.is_list() && argument.is_amount && is_first()
    }

    fn tick(&self, call: &AllowedCall) -> Option<ActionCheckbox> {
        self.controls?.tick(call)
    }

    fn correction<'a>(&'a self, call: &AllowedCall, argument: &'a Argument) -> Option<Correction<'a>> {
        self.controls?.correction(call, argument, self.is_list())
    }

    /// The sums of a single call stand above its sheet.
    fn own_sums(&self, call: &AllowedCall) -> Vec<(String, String)> {
        if self.is_list() || self.controls.is_none() { call.sums.lines() } else { Vec::new() }
    }

    /// The first call of each tool.
    fn tools(&self) -> Vec<&AllowedCall> {
        let mut seen = std::collections::BTreeSet::new();
        self.calls.iter().filter(|call| seen.insert(&call.tool)).collect()
    }
}

fn value(argument: &Argument) -> ArgumentValue<'_> {
    ArgumentValue { argument }
}

fn words(spans: &[Span]) -> Words<'_> {
    Words { spans }
}

/// The class of a changed line, and its prefix for screen readers.
fn line_mark(line: &Line) -> Option<(&'static str, &'static str)> {
    match line.change {
        Change::Same => None,
        Change::Removed => Some(("del", "Removed: ")),
        Change::Added => Some(("add", "Added: ")),
    }
}

fn has_rows(call: &AllowedCall) -> bool {
    call.arguments.iter().any(|argument| !argument.is_block())
}

fn has_remarks(call: &AllowedCall) -> bool {
    let is_plain =
        call.needs.is_empty() && call.warnings.is_empty() && call.notes.is_empty() && call.dropped.is_empty();
    !is_plain || call.result.is_some()
}

fn tag_class(call: &AllowedCall) -> &'static str {
    match (call.state.as_str(), call.tag) {
        ("done", _) => "now",
        ("failed" | "unknown", _) => "late",
        ("running", _) | (_, Some(NEW_TAG | CHANGED_TAG)) => "wait",
        _ => "off",
    }
}
