//! Collects the issues of a document with their paths.

use std::collections::BTreeSet;

use crate::issue_list::ISSUES_MAX;
use crate::model::Issue;
use crate::similar::most_similar;

/// Maximum length of a path or message. Both can contain names from the file, which can be very long.
const TEXT_BYTES_MAX: usize = 1000;

/// The whole message of an issue about a missing key, as the protocol words it.
pub(crate) const MISSING: &str = "missing";

/// Maximum number of issues that get suggestions, because each takes time.
const SUGGESTIONS_MAX: usize = 50;

/// Issues in the order found, at most [`ISSUES_MAX`].
#[derive(Default)]
pub(crate) struct Issues(Vec<Issue>);

impl Issues {
    pub(crate) fn add(&mut self, path: impl Into<String>, message: impl Into<String>) {
        if !self.is_full() {
            self.0.push(Issue { path: truncate(path.into()), message: truncate(message.into()), line: None });
        }
    }

    pub(crate) fn add_in_line(&mut self, line: usize, path: String, message: String) {
        if !self.is_full() {
            self.0.push(Issue { path: truncate(path), message: truncate(message), line: Some(line) });
        }
    }

    /// Adds an issue about an unknown name. If one of the `known` names is similar, the message ends with it.
    pub(crate) fn add_unknown<'a>(
        &mut self,
        path: impl Into<String>,
        message: impl Into<String>,
        name: &str,
        known: impl IntoIterator<Item = &'a str>,
    ) {
        let similar = if self.0.len() < SUGGESTIONS_MAX { most_similar(name, known) } else { None };
        let message = message.into();
        self.add(path, similar.map_or_else(|| message.clone(), |name| format!("{message}; did you mean {name}?")));
    }

    /// Whether `add` drops further issues.
    pub(crate) fn is_full(&self) -> bool {
        self.0.len() >= ISSUES_MAX
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds `others`, except for paths that already have an issue, because that issue is the cause.
    pub(crate) fn add_consequences(&mut self, others: Self) {
        let causes: BTreeSet<String> = self.0.iter().map(|issue| issue.path.clone()).collect();
        self.0.extend(others.0.into_iter().filter(|issue| !causes.contains(&issue.path)));
        self.0.truncate(ISSUES_MAX);
    }

    pub(crate) fn into_vec(self) -> Vec<Issue> {
        self.0
    }
}

fn truncate(mut text: String) -> String {
    if text.len() > TEXT_BYTES_MAX {
        text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
        text.push('…');
    }
    text
}

/// An error that prevents reading the rest of the frontmatter.
pub(crate) fn error_in_line(line: usize, message: impl Into<String>) -> Issues {
    let mut issues = Issues::default();
    issues.add_in_line(line, "frontmatter".to_owned(), message.into());
    issues
}

pub(crate) fn single_issue(path: &str, message: impl Into<String>) -> Issues {
    let mut issues = Issues::default();
    issues.add(path, message);
    issues
}

/// The path of `key` in the mapping at `path`. The path of the root mapping is empty.
pub(crate) fn child_path(path: &str, key: &str) -> String {
    if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") }
}
