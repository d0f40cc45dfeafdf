//! Lines of files: differences between two files, and a file with its issues.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::line_ends;
use similar::{ChangeTag, TextDiff};

const LINES_MAX: usize = 3000;
/// Maximum number of lines of a file that is shown whole. Longer ones are shown only around their issues.
const WHOLE_FILE_LINES_MAX: usize = 500;
/// The number of equal lines that are shown around a difference or an issue.
const AROUND: usize = 3;
/// Time limit for computing a diff. After it, the diff may be longer than necessary.
const TIMEOUT: Duration = Duration::from_millis(200);

/// A line for `lines.html`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Line {
    /// `add`, `del`, `gap`, `has-issue` or nothing.
    pub(super) class: &'static str,
    pub(super) number: Option<usize>,
    pub(super) text: String,
    /// Numbers and texts of the issues in this line.
    pub(super) issues: Vec<(usize, String)>,
}

impl Line {
    fn gap(text: String) -> Self {
        Self { class: "gap", text, ..Self::default() }
    }
}

/// The lines that differ, with some around them. Empty if the files are equal.
pub(super) fn difference(old: &str, new: &str) -> Vec<Line> {
    let invisible = line_ends::changes(old, new).into_iter().map(Line::gap);
    invisible.chain(changed_lines(&line_ends::normalize(old), &line_ends::normalize(new))).collect()
}

fn changed_lines(old: &str, new: &str) -> Vec<Line> {
    let diff = TextDiff::configure().timeout(TIMEOUT).diff_lines(old, new);
    let (mut lines, mut next) = (Vec::new(), 0);
    for group in diff.grouped_ops(AROUND) {
        let start = group.first().map_or(next, |op| op.new_range().start);
        if start > next {
            lines.push(equal(start - next));
        }
        for change in group.iter().flat_map(|op| diff.iter_changes(op)) {
            if lines.len() >= LINES_MAX {
                lines.push(Line::gap("The rest is not shown.".to_owned()));
                return lines;
            }
            let class = match change.tag() {
                ChangeTag::Equal => "",
                ChangeTag::Insert => "add",
                ChangeTag::Delete => "del",
            };
            let number = change.new_index().map(|index| index + 1);
            let text = change.value().trim_end_matches(['\r', '\n']).to_owned();
            lines.push(Line { class, number, text, issues: Vec::new() });
        }
        next = group.last().map_or(next, |op| op.new_range().end);
    }
    if !lines.is_empty() && diff.new_len() > next {
        lines.push(equal(diff.new_len() - next));
    }
    lines
}

fn equal(count: usize) -> Line {
    Line::gap(format!("{count} equal line{}", if count == 1 { "" } else { "s" }))
}

/// An issue of an imported file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Issue {
    /// The line number, or `None` if the issue belongs to no single line.
    pub(super) line: Option<usize>,
    pub(super) text: String,
}

/// Reads the line number of an issue such as `line 12: steps[0].next: …`.
pub(super) fn issue(text: &str) -> Issue {
    if let Some((line, rest)) = agentprocess::Issue::split_line(text) {
        return Issue { line: Some(line), text: rest.to_owned() };
    }
    let inner =
        text.match_indices(": ").find_map(|(at, colon)| agentprocess::Issue::split_line(&text[at + colon.len()..]));
    Issue { line: inner.map(|(line, _)| line), text: text.to_owned() }
}

pub(super) fn with_issues(file: &str, issues: &[Issue]) -> Vec<Line> {
    let mut by_line: BTreeMap<usize, Vec<(usize, String)>> = BTreeMap::new();
    for (number, issue) in issues.iter().enumerate() {
        by_line.entry(issue.line.unwrap_or_default()).or_default().push((number + 1, issue.text.clone()));
    }
    let count = file.lines().count();
    let is_near = |line: usize| {
        count <= WHOLE_FILE_LINES_MAX
            || by_line.range(line.saturating_sub(AROUND).max(1)..=line + AROUND).next().is_some()
    };
    let (mut lines, mut skipped) = (Vec::new(), 0);
    for (number, text) in (1..).zip(file.lines()) {
        if !is_near(number) || lines.len() >= LINES_MAX {
            skipped += 1;
            continue;
        }
        if skipped > 0 {
            lines.push(Line::gap(format!("{skipped} lines without issues")));
            skipped = 0;
        }
        let issues = by_line.get(&number).cloned().unwrap_or_default();
        let class = if issues.is_empty() { "" } else { "has-issue" };
        lines.push(Line { class, number: Some(number), text: text.to_owned(), issues });
    }
    if skipped > 0 {
        lines.push(Line::gap(format!("{skipped} more lines")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(lines: &[Line]) -> Vec<String> {
        let number = |line: &Line| line.number.map_or_default(|number| number.to_string());
        lines.iter().map(|line| format!("{}{}|{}", line.class, number(line), line.text)).collect()
    }

    #[test]
    fn differences_have_the_lines_around_them() {
        let old = (1..=20).map(|n| format!("line {n}\n")).collect::<Vec<_>>().concat();
        let new = old.replace("line 10\n", "ten\nand more\n");
        assert_eq!(
            shown(&difference(&old, &new)),
            [
                "gap|6 equal lines",
                "7|line 7",
                "8|line 8",
                "9|line 9",
                "del|line 10",
                "add10|ten",
                "add11|and more",
                "12|line 11",
                "13|line 12",
                "14|line 13",
                "gap|7 equal lines",
            ]
        );
        assert_eq!(difference(&old, &old), []);
    }

    #[test]
    fn line_ends_are_named_once() {
        for (old, new, change) in [
            ("a\nb\n", "a\r\nb\r\n", "The line ends changed from LF to CRLF."),
            ("a\r\nb", "a\nb", "The line ends changed from CRLF to LF."),
            ("a\nb\n", "a\r\nb\n", "The line ends changed from LF to a mix of LF and CRLF."),
            ("a\nb\r\n", "a\r\nb\n", "Some line ends changed."),
            ("a\n", "\u{feff}a\n", "A byte order mark was added."),
            ("\u{feff}a\n", "a\n", "A byte order mark was removed."),
            ("a\nb\n", "a\nb", "The line end after the last line was removed."),
            ("a\r\nb", "a\r\nb\r\n", "The line end after the last line was added."),
        ] {
            assert_eq!(difference(old, new), [Line::gap(change.to_owned())]);
        }
        assert_eq!(shown(&difference("a\nb\n", "a\r\nc\r\n"))[1..], ["1|a", "del|b", "add2|c"]);
    }

    #[test]
    fn very_different_files_take_little_time() {
        let file = |seed: usize| (0..200_000).map(|n| format!("{}\n", (n * seed) % 997)).collect::<Vec<_>>().concat();
        let lines = difference(&file(7), &file(13));
        assert_eq!(lines.len(), LINES_MAX + 1);
    }

    #[test]
    fn issues_say_their_line() {
        for (text, line, rest) in [
            ("line 12: steps[0].next: no step", Some(12), "steps[0].next: no step"),
            ("frontmatter: line 3: more than one document", Some(3), "frontmatter: line 3: more than one document"),
            ("name: missing", None, "name: missing"),
            ("line x: y", None, "line x: y"),
        ] {
            assert_eq!(issue(text), Issue { line, text: rest.to_owned() });
        }
    }

    #[test]
    fn a_long_file_is_shown_around_its_issues() {
        let file = (1..=1000).map(|n| format!("{n}\n")).collect::<Vec<_>>().concat();
        let issue = Issue { line: Some(500), text: "wrong".to_owned() };
        let lines = with_issues(&file, &[issue]);
        assert_eq!(shown(&lines)[..3], ["gap|496 lines without issues", "497|497", "498|498"]);
        assert_eq!(lines[4].issues, [(1, "wrong".to_owned())]);
        assert_eq!(lines.len(), 9);
    }
}
