//! Writes CSV (RFC 4180) that a spreadsheet cannot mistake for formulas.

use agentprocess::json::Value;
use csv::{Terminator, WriterBuilder};

use crate::sentence::is_label;

/// Without it, Excel does not read a file as UTF-8.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";
/// Maximum number of digits in a number. Spreadsheets round longer ones.
const DIGITS_MAX: usize = 15;
const MONTHS: [&str; 12] = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Pass each text of a user through [`csv_cell`] first.
pub fn csv_rows(rows: impl IntoIterator<Item: IntoIterator<Item: AsRef<[u8]>>>) -> String {
    let mut writer = WriterBuilder::new().terminator(Terminator::CRLF).flexible(true).from_writer(Vec::new());
    for row in rows {
        // Writing to memory cannot fail.
        let _ = writer.write_record(row);
    }
    String::from_utf8(writer.into_inner().unwrap_or_default()).unwrap_or_default()
}

/// The value of a field as a cell. A number stays one, unless it is too long, or the name says that it is an id.
pub fn csv_value(name: &str, value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Bool(truth) => truth.to_string(),
        Value::Number(number)
            if !is_label(name) && number.as_str().bytes().filter(u8::is_ascii_digit).count() <= DIGITS_MAX =>
        {
            number.as_str().to_owned()
        }
        Value::String(text) => csv_cell(text),
        Value::Number(_) | Value::Array(_) | Value::Object(_) => csv_cell(&value.to_string()),
    }
}

/// A text as a cell of a CSV file. It gets an apostrophe in front if a spreadsheet could read it as a formula, a number, a date or a truth value.
pub fn csv_cell(text: &str) -> String {
    // A spreadsheet that splits at semicolons, tabs or lines would start a cell after them, in spite of the quotes.
    let mut safe = String::new();
    for part in text.split_inclusive([';', '\t', '\r', '\n']) {
        let lower = part.trim().to_lowercase();
        let is_date = MONTHS.iter().any(|month| lower.starts_with(month)) && lower.contains(char::is_numeric);
        let is_word = lower.is_empty() || lower.starts_with(char::is_alphabetic);
        if !is_word || is_date || matches!(lower.as_str(), "true" | "false") {
            safe.push('\'');
        }
        safe.push_str(part);
    }
    safe
}
