//! Asks about unusual years. The date control of a browser sends `0027` if somebody types `27`.

use std::ops::Range;

use agentprocess::time::is_date;

use super::{InputError, Interpretation};

/// The plausible years. Others are typing errors, or belong to other calendars, such as 1405 in Iran and 2570 in Thailand.
const USUAL: Range<i16> = 1600..2400;
/// Many programs write this year for “no end”.
const NO_END: i16 = 9999;
/// Starts an expanded year of ISO 8601, such as `+000027`, which nobody types by mistake.
const EXPANDED: &str = "+00";

pub(super) fn is_usual(year: i16) -> bool {
    USUAL.contains(&year) || year == NO_END
}

/// Whether the text starts with a date such as `0027-03-01`.
pub(super) fn is_unusual(text: &str) -> bool {
    text.get(..10).is_some_and(|date| is_date(date) && !date[..4].parse().is_ok_and(is_usual))
}

/// A spelling of a date or a time that [`checked`] does not ask about.
pub(super) fn confirmed(text: &str) -> String {
    format!("{EXPANDED}{text}")
}

/// The result of `read`, unless the year is unusual.
pub(super) fn checked(text: &str, read: &dyn Fn(&str) -> Result<String, InputError>) -> Result<String, InputError> {
    if !is_unusual(text) {
        return read(text.strip_prefix(EXPANDED).unwrap_or(text));
    }
    let (year, rest) = text.split_at(4);
    let guesses = year.strip_prefix("00").into_iter().flat_map(|end| [format!("20{end}"), format!("19{end}")]);
    let guesses = guesses.filter_map(|year| {
        Some(Interpretation { text: read(&format!("{year}{rest}")).ok()?, label: format!("the year {year}") })
    });
    let typed =
        read(text).map(|text| Interpretation { text: confirmed(&text), label: format!("the year {year}, as typed") });
    let readings: Vec<_> = guesses.chain(typed).collect();
    let repair = if readings.is_empty() { "; correct it" } else { "" };
    Err(InputError { message: format!("the year {year} is unusual{repair}"), readings })
}
