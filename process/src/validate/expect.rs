//! Reads values of an expected type, and reports an issue if a value has another type.

use super::repairs;
use crate::issues::{Issues, MISSING, child_path};
use crate::json::{Object, Value};

/// Reports a missing key. Always returns `None`, so that the caller can return the result.
pub(crate) fn report_missing<T>(path: &str, issues: &mut Issues) -> Option<T> {
    issues.add(path, MISSING);
    None
}

/// Reports a value of the wrong type. Always returns `None`, so that the caller can return the result.
pub(crate) fn report_expected<T>(expected: &str, value: &Value, path: &str, issues: &mut Issues) -> Option<T> {
    // FM-ROOT
    let advice = if value.is_null() {
        ", not null: remove the key or give a value"
    } else if expected == "text" {
        "; if this is one text, put it in quotes"
    } else {
        ""
    };
    issues.add(path, format!("expected {expected}{advice}"));
    None
}

/// Reads the value of a key that must exist. `path` is that of the mapping.
pub(crate) fn required<'a>(mapping: &'a Object, path: &str, key: &str, issues: &mut Issues) -> Option<&'a Value> {
    mapping.get(key).or_else(|| report_missing(&child_path(path, key), issues))
}

/// Reads the text of a key that must exist. `path` is that of the mapping.
pub(crate) fn required_text<'a>(mapping: &'a Object, path: &str, key: &str, issues: &mut Issues) -> Option<&'a str> {
    expect_text(required(mapping, path, key, issues)?, &child_path(path, key), issues)
}

/// Reads text that has at least one character other than white space (TEXT-BLANK).
pub(crate) fn expect_text<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<&'a str> {
    let Some(text) = value.as_str() else { return report_expected("text", value, path, issues) };
    if text.chars().all(char::is_whitespace) {
        issues.add(path, "must not be blank");
        return None;
    }
    Some(text)
}

pub(crate) fn expect_mapping<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<&'a Object> {
    value.as_object().or_else(|| report_expected("a mapping", value, path, issues))
}

pub(crate) fn expect_list<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<&'a [Value]> {
    value.as_array().or_else(|| report_expected("a list", value, path, issues))
}

pub(crate) fn expect_boolean(value: &Value, path: &str, issues: &mut Issues) -> Option<bool> {
    value.as_bool().or_else(|| report_expected("true or false", value, path, issues))
}

pub(crate) fn refuse_unknown_keys(object: &Object, path: &str, known: &[&str], issues: &mut Issues) {
    for (key, value) in object.iter().filter(|(key, _)| !known.contains(key)) {
        report_unknown_key(key, value, &child_path(path, key), known, issues);
    }
}

/// Reports an unknown key. `path` is the key's own path.
pub(super) fn report_unknown_key(key: &str, value: &Value, path: &str, known: &[&str], issues: &mut Issues) {
    if let Some(meant) = repairs::key(key).filter(|meant| known.contains(meant)) {
        issues.add(path, format!("unknown key; write {meant}"));
    } else if value.is_null() && key.contains(' ') {
        issues.add(path, "unknown key; a comma ends a text between { and }, so put such a text in quotes");
    } else {
        issues.add_unknown(path, format!("unknown key; known here: {}", known.join(", ")), key, known.iter().copied());
    }
}
