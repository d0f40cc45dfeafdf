//! Finds keys that are indented too far, and so have become a part of the text above them:
//!
//! ```yaml
//! approve: |
//!   Approve if the budget allows it.
//!   due: 2d
//! ```

use saphyr_parser::{Event, Parser, ScalarStyle};

use super::TEXT_KEYS;
use super::lines::LineFinder;
use crate::issue_list::truncate_for_issue;
use crate::issues::{Issues, MISSING, child_path};
use crate::model::Issue;

/// Each warning has the path that the key should have. `first_line` is the number of the first line of `text` in the file.
pub(crate) fn warn_of_indented_keys(text: &str, first_line: usize, warnings: &mut Issues) {
    let lines: Vec<&str> = text.lines().collect();
    let mut finder = LineFinder::default();
    let mut parser = Parser::new_from_str(text);
    let mut previous_line = 0;
    while let Some(Ok((event, span))) = parser.next_event() {
        finder.handle(&event, 0);
        let key_line = std::mem::replace(&mut previous_line, span.start.line());
        if !matches!(event, Event::Scalar(_, ScalarStyle::Literal | ScalarStyle::Folded, ..)) {
            continue;
        }
        let path = finder.path();
        let (parent, text_key) = path.rsplit_once('.').unwrap_or(("", path));
        if !TEXT_KEYS.contains(&text_key) || parent.contains("].workflow") {
            continue;
        }
        // The parser counts lines from 1, and a block ends at the start of the line after it.
        let block = lines.get(key_line..span.end.line().saturating_sub(1)).unwrap_or_default();
        for (number, line) in (key_line + first_line..).zip(block) {
            if warnings.is_full() {
                return;
            }
            if let Some(key) = key_in(line.trim(), text_key) {
                let line = truncate_for_issue(line.trim());
                let message = format!("“{line}” is a part of the text of {text_key}; to make it a key, indent it less");
                warnings.add_in_line(number, child_path(parent, key), message);
            }
        }
    }
}

/// An invalid file has no warnings. So the issue about a missing key says where that key went.
pub(crate) fn explain_missing_keys(issues: &mut [Issue], text: &str, first_line: usize) {
    let mut indented = Issues::default();
    if issues.iter().any(|issue| issue.message == MISSING) {
        warn_of_indented_keys(text, first_line, &mut indented);
    }
    for cause in indented.into_vec() {
        if let Some(issue) = issues.iter_mut().find(|issue| issue.message == MISSING && issue.path == cause.path) {
            issue.message = format!("{MISSING}; {}", cause.message);
            issue.line = cause.line;
        }
    }
}

/// The key of a line that could stand beside `text_key`. A sentence such as `next: call the customer` has none.
fn key_in<'a>(line: &'a str, text_key: &str) -> Option<&'a str> {
    let (key, rest) = line.split_once(':')?;
    let value = rest.split(" #").next()?.trim();
    let is_word = !value.is_empty() && !value.contains(' ') && !value.ends_with(['.', ',', ';']);
    let is_collection = value.is_empty() || value.starts_with(['[', '{']);
    let is_key = match (text_key, key) {
        ("description", "inputs" | "requires" | "steps" | "one_of") => is_collection,
        ("description", "type" | "optional") | ("when", "to") => is_word,
        ("ask", "pass" | "fail" | "unsure" | "confidence" | "levels" | "one_of") => is_word || is_collection,
        ("agent" | "task" | "approve" | "check", _) => match key {
            "due" => value.starts_with(|c: char| c.is_ascii_digit()),
            "- id" | "person" | "on_reject" | "advisory" => is_word,
            "next" | "evidence" => is_word || is_collection,
            "output" | "workflow" => is_collection,
            "check" => is_collection || value.starts_with(char::is_uppercase),
            _ => false,
        },
        _ => false,
    };
    is_key.then(|| key.trim_start_matches("- "))
}
