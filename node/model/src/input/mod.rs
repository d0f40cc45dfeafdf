//! Values as people type and paste them, in a form or on the command line, and back.
//!
//! A text with one reading is converted. A text with several is never guessed, not even by the person's language: people
//! paste from documents in other languages.

mod address;
mod column;
mod declared;
mod list;
mod number;
mod object;
mod saved;
#[cfg(test)]
mod tests;
mod time;
mod year;

use std::fmt;

use agentprocess::FieldType;
use agentprocess::json::{Number, Value};
use jiff::tz::TimeZone;

pub use column::{DateOrder, date_in_order, number_with_mark, plain_cell};
pub use declared::{Column, FieldSpec};
pub use list::{elements, pasted_rows, read_list};
pub use object::object;
pub use saved::token;
pub(crate) use time::with_own_zone;

/// Why a text has no value yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InputError {
    /// The cause. Without readings, also the repair.
    pub message: String,
    /// What the person can choose from.
    pub readings: Vec<Interpretation>,
}

/// One of several meanings of a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interpretation {
    /// A text that has only this meaning.
    pub text: String,
    /// The value as people read it, such as `1 February 2027`.
    pub label: String,
}

impl InputError {
    fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), readings: Vec::new() }
    }

    fn between(typed: &str, readings: Vec<Interpretation>) -> Self {
        Self {
            message: format!("“{}” has more than one meaning", agentprocess::truncate_for_issue(typed)), readings
        }
    }
}

/// The cause and the repair, for those who cannot be asked.
impl fmt::Display for InputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        for (index, Interpretation { text, label }) in self.readings.iter().enumerate() {
            write!(f, "{} {text}", if index == 0 { "; write" } else { ", or" })?;
            if label != text {
                write!(f, " for {label}")?;
            }
        }
        Ok(())
    }
}

/// The value of a text. A time without a zone is in `zone`. A list is JSON or else text, like an element without a type: see
/// [`read_list`] for a whole list.
pub fn read(declared: &FieldSpec, typed: &str, zone: &TimeZone) -> Result<Value, InputError> {
    let FieldSpec { kind, choices, .. } = declared;
    if choices.iter().any(|choice| choice == typed) {
        return Ok(value(*kind, typed));
    }
    let found = match kind {
        FieldType::String => typed.into(),
        FieldType::Number => number::read(&plain(typed))?,
        FieldType::Boolean => boolean(&plain(typed)).ok_or_else(|| InputError::new("choose yes or no"))?.into(),
        FieldType::Date => year::checked(&plain(typed), &time::read_date)?.into(),
        FieldType::Datetime => year::checked(&plain(typed), &|text| time::read_datetime(text, zone))?.into(),
        FieldType::Person => address::read(typed)?.into(),
        FieldType::Object => object::read(typed.trim().trim_start_matches(is_invisible))?.into(),
        FieldType::List => object::read_any(typed.trim()),
    };
    if choices.is_empty() || choices.iter().any(|choice| value(*kind, choice) == found) {
        return Ok(found);
    }
    let lower = typed.trim().to_lowercase();
    let similar: Vec<_> = choices.iter().filter(|choice| choice.to_lowercase() == lower).collect();
    match similar[..] {
        [choice] => Ok(value(*kind, choice)),
        _ => Err(InputError::new(format!("choose one of {}", choices.join(", ")))),
    }
}

/// Returns the address in a text such as `Mira Lee <mira@example.com>;`, or else the text, which can be an identity id.
pub fn person(typed: &str) -> String {
    address::read(typed).unwrap_or_else(|_| typed.trim().to_owned())
}

/// What to send for a text without a value: the tool refuses it, together with all other issues of the call.
pub fn unreadable(kind: FieldType, typed: &str) -> Value {
    let text = Value::from(typed.trim());
    // The tools take more for an address than mail does, and the choices of a text are checked by the tool.
    if kind != FieldType::String && kind.matches(&text) { Value::Null } else { text }
}

/// The value of a text in the notation of the protocol, such as a choice of `one_of`. Other text stays text.
pub fn value(kind: FieldType, written: &str) -> Value {
    let text = written.trim();
    let value = match kind {
        FieldType::String => Some(written.into()),
        FieldType::Number => Number::parse(text).map(Value::from),
        FieldType::Boolean => boolean(text).map(Value::from),
        FieldType::Object => object::read(text).ok().map(Value::from),
        FieldType::List => Some(object::read_any(text)),
        FieldType::Date | FieldType::Datetime | FieldType::Person => None,
    };
    value.unwrap_or_else(|| text.into())
}

/// A text from which [`read`] gets this value without a question.
pub fn text(declared: &FieldSpec, value: &Value, zone: &TimeZone) -> String {
    if let Some(choice) = declared.choices.iter().find(|choice| self::value(declared.kind, choice) == *value) {
        return choice.clone();
    }
    match (declared.kind, value) {
        (FieldType::List, _) => object::write_any(value),
        (FieldType::Object, Value::Object(members)) => object::write(members),
        (FieldType::Date | FieldType::Datetime, Value::String(text)) if year::is_unusual(text) => year::confirmed(text),
        (FieldType::Datetime, Value::String(text)) => time::local(text, zone).unwrap_or_else(|| text.clone()),
        (_, Value::String(text)) => text.clone(),
        (_, Value::Number(value)) => number::write(value),
        (_, other) => other.to_string(),
    }
}

/// Spreadsheets write these in the language of their user.
fn boolean(text: &str) -> Option<bool> {
    match text.to_lowercase().as_str() {
        "true" | "yes" | "y" | "1" | "ja" | "wahr" | "oui" | "vrai" | "sí" | "verdadero" => Some(true),
        "false" | "no" | "n" | "0" | "nein" | "falsch" | "non" | "faux" | "falso" => Some(false),
        _ => None,
    }
}

/// Characters that come along when people copy text: soft hyphens, spaces without width, and marks of direction.
pub(crate) fn is_invisible(c: char) -> bool {
    matches!(
        c,
        '\u{ad}' | '\u{61c}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2060}'..='\u{2069}' | '\u{feff}'
    )
}

/// The ASCII character for a wide one, as East Asian keyboards type them.
fn narrow(c: char) -> char {
    if matches!(c, '\u{ff01}'..='\u{ff5e}') { char::from_u32(u32::from(c) - 0xfee0).unwrap_or(c) } else { c }
}

/// The text with ASCII for digits, dashes and spaces.
fn plain(typed: &str) -> String {
    // Arabic, Persian, Devanagari, Bengali and Thai.
    const ZEROS: [u32; 5] = [0x660, 0x6f0, 0x966, 0x9e6, 0xe50];
    let ascii = |c: char| match c {
        '\u{2010}'..='\u{2013}' | '\u{2212}' => '-',
        '\u{2019}' | '\u{66c}' => '\'',
        // These separate values. They never group the digits of one.
        '\t' | '\n' | '\r' => c,
        _ if c.is_whitespace() => ' ',
        _ => ZEROS.iter().find_map(|zero| char::from_digit(u32::from(c).checked_sub(*zero)?, 10)).unwrap_or(narrow(c)),
    };
    typed.chars().filter(|c| !is_invisible(*c)).map(ascii).collect::<String>().trim().to_owned()
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}
