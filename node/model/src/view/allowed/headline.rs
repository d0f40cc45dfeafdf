//! The one sentence that says what will happen.
//!
//! Its frame comes from the owner's template, or from the tool. A text from the agent always stands between “ and ”, on one line and
//! without quotation marks of its own. So `x” to “DE02` cannot add a recipient, not even in the subject of a mail.

use std::collections::BTreeMap;
use std::fmt;

use agentprocess::json::Value;
use quorate_proto::actions::Reference;
use quorate_proto::currency;
use quorate_proto::showing::{self, Part, ValueKind};
use quorate_statemachine::shard::actions::secrets::overlaps;

use super::row::ArgumentOrigin;
use super::sums::Sum;
use super::{Allowed, AllowedCall, Argument, Subject, Sums, View};
use crate::sentence::quantity;
use crate::view::visible::visible;

/// Maximum number of tools or currencies that a headline lists. Beyond it, the headline counts them.
const LISTED_MAX: usize = 3;
/// Maximum number of arguments in a headline without a template, besides the amounts.
const ARGUMENTS_MAX: usize = 2;
const VALUE_CHARS_MAX: usize = 48;
const QUOTATION_MARKS: &str = "\"'`´‘’‚‛“”„‟′″‴‵‶‷«»ʹʺʻʼʽˮ˝˵˶״❛❜❝❞〃〝〞〟＂＇⹂🙶🙷🙸\u{30b}\u{30e}\u{30f}";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Headline {
    pub parts: Vec<Phrase>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Phrase {
    pub text: String,
    /// Whether it comes from the arguments.
    pub is_value: bool,
}

impl fmt::Display for Headline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|part| f.write_str(&part.text))
    }
}

impl Headline {
    pub fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    fn fixed(text: impl Into<String>) -> Self {
        Self { parts: vec![Phrase { text: text.into(), is_value: false }] }
    }

    pub(super) fn of(call: &AllowedCall) -> Self {
        let parts = call.template.as_deref().filter(|_| call.has_rows()).and_then(showing::parts);
        parts.map_or_else(|| Self::inferred(call), |parts| Self::filled(call, &parts))
    }

    pub(super) fn filled(call: &AllowedCall, template: &[Part<'_>]) -> Self {
        let phrase = |part: &Part<'_>| match part {
            Part::Text(text) => Phrase { text: visible(text), is_value: false },
            Part::Pointer(pointer) => Phrase { text: call.brief(pointer), is_value: true },
        };
        Self { parts: template.iter().map(phrase).collect() }
    }

    /// Builds a headline for a call without a template, such as “Refund: €48.00, account “DE02””.
    fn inferred(call: &AllowedCall) -> Self {
        let mut headline = Self::fixed(&call.title);
        let mut add = |label: &str, value: String| {
            let separator = if headline.parts.len() == 1 { ":" } else { "," };
            let text = if label.is_empty() { format!("{separator} ") } else { format!("{separator} {label} ") };
            headline.parts.extend([Phrase { text, is_value: false }, Phrase { text: value, is_value: true }]);
        };
        for amount in amounts(&call.sums, &call.tool) {
            add("", amount);
        }
        // The agent chooses the order of the arguments, and the names of those that nobody has declared.
        let mut rows: Vec<_> = call.arguments.iter().filter(|row| call.action.is_some() && row.identifies()).collect();
        if call.arguments.iter().any(|row| matches!(row.declared, ArgumentOrigin::InSchema(_))) {
            rows.retain(|row| row.declared != ArgumentOrigin::Nowhere);
        }
        rows.sort_by_key(|row| (row.declared, &row.pointer));
        for row in rows.into_iter().take(ARGUMENTS_MAX) {
            add(
                &if row.declared == ArgumentOrigin::Nowhere { String::new() } else { in_sentence(&row.label) },
                row.brief(),
            );
        }
        for caveat in &call.caveats {
            add("", caveat.clone());
        }
        headline
    }
}

impl Allowed {
    /// Each amount in it is a whole sum.
    pub fn headline(&self) -> Headline {
        if let Some(count) = self.too_large {
            let text = if count == 0 { "Calls with large values".to_owned() } else { quantity(count, "action") };
            return Headline::fixed(text);
        }
        let calls: Vec<_> =
            self.calls.iter().filter(|call| self.subject == Subject::Run || !call.is_finished()).collect();
        match calls[..] {
            [] if self.is_empty() => Headline::default(),
            [] if self.calls.is_empty() => Headline::fixed("No action is proposed"),
            [] => Headline::fixed("No new action"),
            [call] => Headline::of(call),
            _ => Headline::fixed(self.count(&calls)),
        }
    }

    pub fn summary(&self) -> String {
        self.headline().to_string()
    }

    fn count(&self, calls: &[&AllowedCall]) -> String {
        let noun = if calls.iter().all(|call| call.action.is_some()) { "action" } else { "call" };
        let count = quantity(calls.len() as u64, noun);
        let mut tools = BTreeMap::<&str, Vec<&AllowedCall>>::new();
        for call in calls {
            tools.entry(&call.tool).or_default().push(call);
        }
        let with_amounts =
            |start: String, call: &AllowedCall| [vec![start], amounts(&self.sums, &call.tool)].concat().join(", ");
        let of_tool = |calls: &Vec<&AllowedCall>| {
            let count = if calls.len() == 1 { String::new() } else { format!("{} × ", calls.len()) };
            with_amounts(format!("{count}{}", calls[0].title), calls[0])
        };
        let line = match tools.len() {
            1 => with_amounts(format!("{}: {count}", calls[0].title), calls[0]),
            2..=LISTED_MAX => format!("{count}: {}", tools.values().map(of_tool).collect::<Vec<_>>().join("; ")),
            tools => format!("{count} of {tools} tools"),
        };
        let is_open = calls.iter().any(|call| !call.caveats.is_empty());
        if is_open { format!("{line}; the agent has further choices") } else { line }
    }
}

impl AllowedCall {
    /// The values at a pointer, which can have `*`, for a sentence.
    pub(super) fn brief(&self, pointer: &str) -> String {
        if let Some(sum) = self.sums.all.iter().find(|sum| sum.key == pointer) {
            return total(&self.sums, sum);
        }
        let rows: Vec<_> = self.arguments.iter().filter(|row| overlaps(pointer, &row.pointer)).collect();
        match rows[..] {
            [] => "(not given)".to_owned(),
            [row] => row.item(pointer).unwrap_or_else(|| row.brief()),
            _ => format!("{} and {} more", rows[0].brief(), rows.len() - 1),
        }
    }
}

impl Argument {
    /// Whether it can say what the call is about. Prose cannot: the agent could argue in it.
    fn identifies(&self) -> bool {
        let is_name = |value: &Value| match value.as_str() {
            Some(text) => {
                let is_prose = text.split_whitespace().filter(|word| !word.contains(char::is_numeric)).count() > 1;
                let is_currency =
                    currency::is_argument_name(&self.name) || (currency::is_code(text) && currency::is_iso(text));
                !is_prose && !is_currency && !text.is_empty()
            }
            None => value.as_number().is_some() && self.declared != ArgumentOrigin::Nowhere,
        };
        let first = self.raw.as_ref().and_then(|raw| raw.as_array().map_or(Some(raw), <[Value]>::first));
        let is_excluded = self.is_block() || self.view == View::Secret || self.declared == ArgumentOrigin::AsMoney;
        !is_excluded && self.kind != Some(ValueKind::Text) && (self.named.is_some() || first.is_some_and(is_name))
    }

    /// Returns the text of one item of this list, or `None` unless the pointer leads to one.
    fn item(&self, pointer: &str) -> Option<String> {
        let index: usize = pointer.strip_prefix(&self.pointer)?.strip_prefix('/')?.parse().ok()?;
        Some(self.raw.as_ref()?.as_array()?.get(index).map_or_else(|| "(not given)".to_owned(), brief))
    }

    pub(super) fn brief(&self) -> String {
        match (&self.view, &self.named, &self.raw) {
            (View::Secret, ..) | (_, _, None) => "(hidden)".to_owned(),
            (View::Money | View::Time, ..) => self.value.clone(),
            (View::Code(lines) | View::Diff(lines), ..) if lines.len() > 1 || self.is_cut() => {
                format!("({})", quantity(lines.len() as u64, "line"))
            }
            (View::Prose(_) | View::Mail(_), ..) => "(a long text)".to_owned(),
            (View::List(items), _, Some(Value::String(_))) if items.len() > 1 => {
                format!("{} and {} more", quoted(&items[0]), items.len() - 1)
            }
            (_, Some(name), _) => quoted(&name.text),
            (_, None, Some(value)) => brief(value),
        }
    }

    fn is_cut(&self) -> bool {
        self.raw_text().is_none_or(|text| text.chars().count() > VALUE_CHARS_MAX)
    }
}

pub(super) fn brief(value: &Value) -> String {
    match value {
        Value::String(text) => quoted(text),
        Value::Null | Value::Bool(_) | Value::Number(_) => shortened(&value.to_string()),
        Value::Array(items) => match &items[..] {
            [] => "(empty list)".to_owned(),
            [item] => brief(item),
            [first, rest @ ..] => format!("{} and {} more", brief(first), rest.len()),
        },
        Value::Object(_) => Reference::of(value)
            .map_or_else(|| "(an object)".to_owned(), |it| format!("the result of action {}", it.action)),
    }
}

pub(super) fn quoted(text: &str) -> String {
    let shown = visible(&shortened(text));
    let plain = |c: char| match c {
        _ if c.is_ascii_alphanumeric() => c,
        _ if QUOTATION_MARKS.contains(c) => '\'',
        _ if c.is_whitespace() => ' ',
        _ => c,
    };
    let mut letters: Vec<_> = shown.chars().map(plain).collect();
    // Two apostrophes look like a quotation mark.
    letters.dedup_by(|next, last| next == last && matches!(last, '\'' | ' '));
    format!("“{}”", String::from_iter(letters))
}

/// Cuts the middle, since the end of an address or a path matters as much as its start.
fn shortened(text: &str) -> String {
    const HALF: usize = VALUE_CHARS_MAX / 2;
    match text.chars().count() {
        ..=VALUE_CHARS_MAX => text.to_owned(),
        count => text.chars().take(HALF - 1).chain(['…']).chain(text.chars().skip(count - HALF)).collect(),
    }
}

/// Lowers the first letter of a text, unless it starts with an abbreviation.
pub(super) fn in_sentence(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !letters.as_str().starts_with(char::is_uppercase) => {
            first.to_lowercase().chain(letters).collect()
        }
        Some(_) | None => text.to_owned(),
    }
}

/// The sum of each argument of the tool that is an amount. If there are several, each has its label.
fn amounts(sums: &Sums, tool: &str) -> Vec<String> {
    let of_tool: Vec<_> = sums.all.iter().filter(|sum| sum.tool == tool).collect();
    match of_tool[..] {
        [sum] => vec![total(sums, sum)],
        _ => of_tool.iter().map(|sum| format!("{} {}", sum.label, total(sums, sum))).collect(),
    }
}

fn total(sums: &Sums, sum: &Sum) -> String {
    if sum.totals.len() > LISTED_MAX { "amounts in several currencies".to_owned() } else { sums.text(sum) }
}
