//! Infers the kind of a value from the tool's schema, the argument's name and the value, in that order.
//!
//! Only the owner and the schema can declare a kind. All else is a guess, whose view has the whole text.

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::showing::ValueKind;
use quorate_proto::titles::words;

use super::View;
use super::diff::{self, Span};
use super::mail::{Mail, has_tags};
use super::place::ArgumentInfo;
use crate::view::visible::visible_lines;

/// Maximum length of an inline text. A longer one gets the whole width.
const INLINE_CHARS_MAX: usize = 120;
/// Maximum length of an argument name from which a kind is guessed.
const NAME_BYTES_MAX: usize = 64;
/// The last word of a name.
const CODE_NAMES: [&str; 6] = ["sql", "script", "command", "cmd", "query", "statement"];
const MAIL_NAMES: [&str; 2] = ["body", "message"];
const PROSE_NAMES: [&str; 7] = ["text", "note", "comment", "description", "reason", "summary", "subject"];
/// The words after “old” and “new” in argument names that mean an edit. `old_path` and `new_path` do not.
const EDIT_NAMES: [&str; 5] = ["text", "string", "str", "content", "code"];
/// The end of the year 9999.
const MILLISECONDS_MAX: i64 = 253_402_300_799_999;

fn words_of(name: &str) -> Vec<String> {
    if name.len() > NAME_BYTES_MAX { Vec::new() } else { words(name).iter().map(|word| word.to_lowercase()).collect() }
}

/// What is known about the kind before the value is read.
#[derive(Clone, Copy)]
pub(super) enum KindHint {
    Declared(ValueKind),
    Named(ValueKind),
    MaybeHtml,
    MaybePatch,
    None,
}

fn of_schema(schema: &Object) -> Option<ValueKind> {
    match schema.get("contentMediaType").or_else(|| schema.get("format"))?.as_str()? {
        "text/html" | "html" => Some(ValueKind::Html),
        "text/x-diff" | "text/x-patch" => Some(ValueKind::Patch),
        "text/plain" | "text/markdown" => Some(ValueKind::Text),
        "date-time" | "unix-time" => Some(ValueKind::Time),
        other => other.contains('/').then_some(ValueKind::Code),
    }
}

impl KindHint {
    pub(super) fn of(place: &ArgumentInfo<'_>) -> Self {
        if let Some(kind) = place.kind.or_else(|| of_schema(place.schema?)) {
            return Self::Declared(kind);
        }
        let words = words_of(place.key);
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        match words[..] {
            ["old", last] if EDIT_NAMES.contains(&last) => Self::Named(ValueKind::OldText),
            ["new", last] if EDIT_NAMES.contains(&last) => Self::Named(ValueKind::NewText),
            [.., last] if CODE_NAMES.contains(&last) => Self::Named(ValueKind::Code),
            [.., last] if MAIL_NAMES.contains(&last) || words.contains(&"html") => Self::MaybeHtml,
            [.., last] if PROSE_NAMES.contains(&last) => Self::Named(ValueKind::Text),
            [.., "patch" | "diff" | "input"] => Self::MaybePatch,
            _ => Self::None,
        }
    }

    pub(super) fn kind(self, value: &Value) -> Option<ValueKind> {
        let text = value.as_str().unwrap_or_default();
        match self {
            Self::Declared(kind) | Self::Named(kind) => Some(kind),
            Self::MaybeHtml => Some(if has_tags(text) { ValueKind::Html } else { ValueKind::Text }),
            Self::MaybePatch if text.lines().any(|line| line.starts_with("@@")) => Some(ValueKind::Patch),
            // Code is shown from left to right, letter by letter.
            Self::MaybePatch | Self::None if is_mostly_right_to_left(text) => None,
            Self::MaybePatch | Self::None if text.contains('\n') => Some(ValueKind::Code),
            Self::MaybePatch | Self::None => Timestamp::parse(text).map(|_| ValueKind::Time),
        }
    }
}

/// Whether most letters are from a right-to-left script, such as Hebrew or Arabic.
fn is_mostly_right_to_left(text: &str) -> bool {
    let own = text
        .matches(|c| matches!(c, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}'))
        .count();
    2 * own > text.matches(char::is_alphabetic).count()
}

/// The milliseconds in one unit of a time that is a number.
pub(super) fn time_unit(kind: Option<ValueKind>) -> Option<i64> {
    (kind == Some(ValueKind::Time)).then_some(1000).or((kind == Some(ValueKind::TimeMs)).then_some(1))
}

pub(super) fn time(kind: Option<ValueKind>, value: &Value) -> Option<Timestamp> {
    let unit = time_unit(kind)?;
    value.as_str().and_then(Timestamp::parse).or_else(|| {
        let count = value.as_u64().or_else(|| value.as_str()?.parse().ok())?;
        i64::try_from(count).ok()?.checked_mul(unit).filter(|at| *at <= MILLISECONDS_MAX).map(Timestamp)
    })
}

pub(super) fn view_of_text(kind: Option<ValueKind>, is_declared: bool, text: &str) -> View {
    match kind {
        None if text.len() <= INLINE_CHARS_MAX && !text.contains('\n') => View::Plain,
        _ if text.trim().is_empty() && !text.contains('\n') => View::Plain,
        Some(ValueKind::Code | ValueKind::OldText | ValueKind::NewText) => View::Code(diff::code(&visible_lines(text))),
        Some(ValueKind::Patch) => View::Diff(diff::patch(&visible_lines(text))),
        Some(ValueKind::Html) if is_declared => View::Mail(Mail::of(text)),
        Some(ValueKind::Html) => View::Mail(Mail::guessed(text)),
        Some(ValueKind::List) => {
            View::List(visible_lines(text).split([',', ';', '\n']).map(|item| item.trim().to_owned()).collect())
        }
        _ if text.contains('\n') || text.chars().nth(INLINE_CHARS_MAX).is_some() => {
            View::Prose(vec![Span::same(&visible_lines(text))])
        }
        Some(_) | None => View::Plain,
    }
}
