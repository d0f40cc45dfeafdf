//! Finds the characters that look like spaces, but are none for YAML. Web pages and word processors put them into copied text.

use crate::model::Issue;
use crate::split::FRONTMATTER_LINE;

/// One issue instead of all `issues`, if such characters cause any of them. `read` returns the issues of another frontmatter.
pub(super) fn as_cause(
    frontmatter: &str,
    issues: &[Issue],
    read: impl FnOnce(String) -> Option<Vec<Issue>>,
) -> Option<Issue> {
    let is_odd = |c: char| is_wide(c) || is_invisible(c);
    let first = frontmatter.lines().position(|line| line.contains(is_odd))?;
    let texts = |issues: &[Issue]| issues.iter().map(|issue| with_plain_spaces(&issue.to_string())).collect::<Vec<_>>();
    if texts(&read(with_plain_spaces(frontmatter)).unwrap_or_default()) == texts(issues) {
        return None;
    }
    let lines = frontmatter.lines().filter(|line| line.contains(is_odd)).count();
    let place = if lines == 1 { "this line has".to_owned() } else { format!("{lines} lines from here on have") };
    let message = format!("{place} no-break spaces or other invisible characters; replace them by ordinary spaces");
    Some(Issue { path: "frontmatter".to_owned(), message, line: Some(first + FRONTMATTER_LINE) })
}

/// The space of East Asian keyboards is as wide as two others.
fn with_plain_spaces(text: &str) -> String {
    text.replace(is_invisible, "").replace('\u{3000}', "  ").replace(is_wide, " ")
}

fn is_wide(c: char) -> bool {
    c.is_whitespace() && !c.is_ascii()
}

fn is_invisible(c: char) -> bool {
    matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}')
}
