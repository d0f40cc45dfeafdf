//! What to write instead of an invalid name, type, duration or key.

use crate::model::FieldType;

/// Maximum length of a text that gets a suggestion.
const TEXT_BYTES_MAX: usize = 200;

/// What to write, and what other languages and form builders call it.
const TYPES: [(&str, &[&str]); 10] = [
    ("string", &["text", "str", "textarea", "varchar", "url", "link", "phone"]),
    ("number", &["integer", "int", "float", "double", "decimal", "numeric", "money", "currency", "amount"]),
    ("boolean", &["bool", "checkbox", "yes/no", "flag"]),
    ("date", &["day"]),
    ("datetime", &["timestamp", "time", "date-time", "date_time"]),
    ("list", &["array", "table"]),
    ("object", &["map", "dict", "json", "record"]),
    ("person", &["email", "e-mail", "mail", "user", "employee"]),
    ("{ type: string, one_of: [first, second] }", &["enum", "choice", "select", "dropdown"]),
    ("evidence: [file] in a step, because a field cannot hold a file", &["file", "attachment", "upload", "pdf"]),
];

const KEYS: [(&str, &[&str]); 5] = [
    ("one_of", &["enum", "options", "choices", "values"]),
    ("person", &["assignee", "approver", "owner", "role", "group"]),
    ("due", &["deadline", "sla"]),
    ("next", &["then", "goto"]),
    ("when", &["if", "condition"]),
];

const UNITS: [((u64, char), &[&str]); 4] = [
    ((1, 'm'), &["m", "min", "mins", "minute", "minutes"]),
    ((1, 'h'), &["h", "hr", "hrs", "hour", "hours"]),
    ((1, 'd'), &["d", "day", "days"]),
    ((7, 'd'), &["w", "week", "weeks"]),
];

const ACCENTS: [(&str, &str); 8] = [
    ("a", "àáâãäå"),
    ("c", "ç"),
    ("e", "èéêë"),
    ("i", "ìíîï"),
    ("n", "ñ"),
    ("o", "òóôõöø"),
    ("u", "ùúûü"),
    ("ss", "ß"),
];

pub(super) fn with_repair(rule: &str, repair: Option<String>) -> String {
    repair.map_or_else(|| rule.to_owned(), |repair| format!("{rule}; write {repair}"))
}

fn look_up<T: Copy>(table: &[(T, &[&str])], word: &str) -> Option<T> {
    table.iter().find(|(_, words)| words.iter().any(|known| known.eq_ignore_ascii_case(word))).map(|(meant, _)| *meant)
}

/// `parental-leave` for `Parental Leave` or `parentalLeave`. `None` if a letter has no ASCII form.
pub(super) fn name(text: &str, separator: &str) -> Option<String> {
    if text.len() > TEXT_BYTES_MAX {
        return None;
    }
    let mut words = String::new();
    let mut follows_lower_case = false;
    for c in text.chars() {
        if !c.is_alphanumeric() || (c.is_uppercase() && follows_lower_case) {
            words.push(' ');
        }
        follows_lower_case = c.is_lowercase();
        for letter in c.to_lowercase().filter(|letter| letter.is_alphanumeric()) {
            if letter.is_ascii() {
                words.push(letter);
            } else {
                words.push_str(ACCENTS.iter().find(|(_, letters)| letters.contains(letter))?.0);
            }
        }
    }
    Some(words.split_whitespace().collect::<Vec<_>>().join(separator))
}

pub(super) fn field_type(name: &str) -> Option<String> {
    let is_type = |name: &&str| FieldType::from_name(name).is_some();
    if let Some(item) = name.strip_suffix("[]").filter(is_type) {
        return Some(format!("{{ type: list, items: {item} }}"));
    }
    if let Some(kind) = name.strip_suffix('?').filter(is_type) {
        return Some(format!("{{ type: {kind}, optional: true }}"));
    }
    let in_lower_case = FieldType::ALL.iter().map(|(known, _)| *known).find(|known| known.eq_ignore_ascii_case(name));
    in_lower_case.or_else(|| look_up(&TYPES, name)).map(str::to_owned)
}

/// `14d` for `2 weeks`. Months and working days have no fixed length, and `M` may mean months.
pub(super) fn duration(text: &str) -> Option<String> {
    let (count, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    let (factor, letter) = look_up(&UNITS, unit.trim()).filter(|_| unit.trim() != "M")?;
    Some(format!("{}{letter}", count.parse::<u64>().ok()?.checked_mul(factor)?))
}

pub(super) fn key(unknown: &str) -> Option<&'static str> {
    look_up(&KEYS, unknown)
}
