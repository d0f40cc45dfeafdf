//! Explains syntax errors to authors who do not know YAML.

use saphyr_parser::Parser;

use super::TEXT_KEYS;

/// The characters with which a YAML text without quotes cannot start.
const INDICATORS: &str = "*&!@`%[]{}>|\"'-?,";

/// A part of the parser's message, and the repair.
const REPAIRS: [(&str, &str); 9] = [
    ("mapping values are not allowed", "if a text has a colon, put it in quotes, and otherwise check the indentation"),
    ("escape character", "write \\\\ for a backslash, or use single quotes"),
    ("tabs disallowed", "indent with spaces"),
    ("a tab", "indent with spaces"),
    ("expected key", "indent the keys of a step or field equally"),
    ("expected '-'", "start each item of the list with -, and indent its keys equally"),
    ("simple key", "write a colon and a space after a key, or indent this line if it continues a text"),
    ("flow", "close each [ and {, and put a text between them in quotes"),
    ("quoted scalar", "check that each quote is closed"),
];

/// `error` is the parser's message about the line `index` of `text`, counted from 0.
pub(super) fn explain(error: &str, text: &str, index: usize) -> String {
    // The parser can notice these one line late.
    if let Some(repair) = text.lines().take(index + 1).skip(index.saturating_sub(1)).find_map(lookalike) {
        return format!("YAML: {error}; {repair}");
    }
    let line = text.lines().nth(index).unwrap_or_default();
    let indicator = if error.contains("unknown anchor") { Some('*') } else { leading_indicator(line) };
    if let Some(indicator) = indicator.filter(|_| !error.contains("escape character")) {
        return format!(
            "YAML gives {indicator} a meaning at the start of a value; put the whole text in quotes, or write it on its own lines after |"
        );
    }
    let repair = REPAIRS.iter().find(|(part, _)| error.contains(part));
    repair.map_or_else(|| format!("YAML: {error}"), |(_, repair)| format!("YAML: {error}; {repair}"))
}

/// The first character of the line's sentence, if that character causes the error.
fn leading_indicator(line: &str) -> Option<char> {
    let line = line.trim_start_matches([' ', '-']);
    let (key, value) = line.split_once(": ").filter(|(key, _)| TEXT_KEYS.contains(key))?;
    let first = value.trim_start().chars().next().filter(|first| INDICATORS.contains(*first))?;
    // `check` can be a list, and `description` can be the name of a field.
    let may_be_collection = matches!((key, first), ("check", '[') | ("description", '{'));
    // A line that is valid on its own has another mistake, such as its indentation.
    (!may_be_collection && Parser::new_from_str(line).any(|event| event.is_err())).then_some(first)
}

/// Word processors and input methods replace hyphens and colons.
fn lookalike(line: &str) -> Option<String> {
    let line = line.trim_start_matches([' ', '-']);
    if let Some((bullet @ ("–" | "—" | "•" | "*"), _)) = line.split_once(" id:") {
        return Some(format!("start a step with - instead of {bullet}"));
    }
    let (key, _) = line.split_once('：')?;
    crate::validate::is_valid_id(key).then(|| format!("after {key}, write : and a space instead of ："))
}
