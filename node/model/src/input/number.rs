//! Numbers with any decimal mark and any grouping of digits.

use agentprocess::json::{Number, Value};

use super::{InputError, Interpretation, is_digits};

const DECIMAL_MARKS: [char; 3] = [',', '.', '\u{66b}'];
const GROUP_MARKS: [char; 4] = [',', '.', ' ', '\''];

pub(super) fn read(text: &str) -> Result<Value, InputError> {
    // Prices without cents, such as `12,-`.
    let price = text.strip_suffix('-').filter(|whole| whole.len() > 1 && whole.ends_with([',', '.']));
    let text = &price.map_or_else(|| text.to_owned(), |whole| format!("{whole}00"));
    match readings(text).as_slice() {
        [] => Err(InputError::new("a number is needed, such as 4250.00, without a unit")),
        [number] => Ok(number.clone().into()),
        several => Err(InputError::between(text, several.iter().map(describe).collect())),
    }
}

/// `1.125` gets a further zero, so that nobody can take it for 1125.
pub(super) fn write(number: &Number) -> String {
    let text = number.as_str();
    if is_ambiguous(text) { format!("{text}0") } else { text.to_owned() }
}

pub(super) fn is_ambiguous(text: &str) -> bool {
    readings(text).len() > 1
}

fn describe(number: &Number) -> Interpretation {
    let text = number.canonical();
    let Some((whole, _)) = text.split_once('.') else { return Interpretation { label: text.clone(), text } };
    let label = format!("{text} ({whole} and a fraction)");
    Interpretation { text: if is_ambiguous(&text) { format!("{text}0") } else { text }, label }
}

fn readings(text: &str) -> Vec<Number> {
    let (sign, digits) = match text.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    };
    // A number with an exponent has no groups.
    if digits.contains(['e', 'E']) && !digits.starts_with('-') {
        return Number::parse(&format!("{sign}{}", digits.replace(',', "."))).into_iter().collect();
    }
    let mut found: Vec<Number> = Vec::new();
    for mark in DECIMAL_MARKS {
        let number = with_decimal_mark(digits, mark).and_then(|digits| Number::parse(&format!("{sign}{digits}")));
        if let Some(number) = number.filter(|number| !found.contains(number)) {
            found.push(number);
        }
    }
    found
}

/// The number as JSON, if it can have this decimal mark.
pub(super) fn with_decimal_mark(text: &str, mark: char) -> Option<String> {
    let Some((whole, fraction)) = text.split_once(mark) else { return without_groups(text) };
    let whole = if whole.is_empty() { "0".to_owned() } else { without_groups(whole)? };
    is_digits(fraction).then(|| format!("{whole}.{fraction}"))
}

fn without_groups(whole: &str) -> Option<String> {
    if is_digits(whole) {
        let digits = whole.trim_start_matches('0');
        return Some(if digits.is_empty() { "0" } else { digits }.to_owned());
    }
    let mark = whole.chars().find(|c| GROUP_MARKS.contains(c))?;
    let groups: Vec<&str> = whole.split(mark).collect();
    let [first, middle @ .., last] = groups.as_slice() else { return None };
    let has_groups_of = |length: usize| first.len() <= length && middle.iter().all(|group| group.len() == length);
    // India writes 12,50,000.
    let is_grouped = has_groups_of(3) || (mark == ',' && has_groups_of(2));
    let is_valid = groups.iter().copied().all(is_digits) && !first.starts_with('0') && last.len() == 3;
    (is_grouped && is_valid).then(|| groups.concat())
}
