//! Finds the lines of issues in the frontmatter.
//!
//! This reads the text again, so that values need no positions.

use std::fmt::Write as _;

use saphyr_parser::{Event, Parser};

use crate::model::Issue;

/// Maximum length of an issue's path.
const PATH_BYTES_MAX: usize = 1000;

/// Sets the line of each issue: that of the value at its path, or else of the list or mapping that should contain it.
/// `first_line` is the number of the first line of `text` in the file.
pub(crate) fn add_lines(issues: &mut [Issue], text: &str, first_line: usize) {
    let mut open: Vec<&mut Issue> = issues.iter_mut().filter(|issue| issue.line.is_none()).collect();
    if open.is_empty() {
        return;
    }
    open.sort_by(|a, b| a.path.cmp(&b.path));
    let found = vec![0; open.len()];
    let mut finder = LineFinder { issues: open, found, path: String::new(), collections: Vec::new() };
    let mut parser = Parser::new_from_str(text);
    while let Some(Ok((event, span))) = parser.next_event() {
        finder.handle(&event, span.start.line() + first_line - 1);
    }
}

/// A list or mapping that the parser has not finished yet.
struct Collection {
    /// The length of its path.
    path: usize,
    next: NextNode,
}

/// What the next node in a collection is.
enum NextNode {
    Item(usize),
    Key,
    Value,
}

#[derive(Default)]
pub(super) struct LineFinder<'i> {
    /// Sorted by path.
    issues: Vec<&'i mut Issue>,
    /// The length of the path that gave each issue its line.
    found: Vec<usize>,
    /// The path of the node that the parser reads.
    path: String,
    collections: Vec<Collection>,
}

impl LineFinder<'_> {
    /// The path of the latest node.
    pub(super) fn path(&self) -> &str {
        &self.path
    }

    pub(super) fn handle(&mut self, event: &Event<'_>, line: usize) {
        match event {
            Event::Scalar(text, ..) => self.enter(Some(text.as_ref()), line),
            Event::Alias(_) => self.enter(None, line),
            Event::SequenceStart(..) => {
                self.enter(None, line);
                self.collections.push(Collection { path: self.path.len(), next: NextNode::Item(0) });
            }
            Event::MappingStart(..) => {
                self.enter(None, line);
                self.collections.push(Collection { path: self.path.len(), next: NextNode::Key });
            }
            Event::SequenceEnd | Event::MappingEnd => {
                self.collections.pop();
            }
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentStart(_) | Event::DocumentEnd => {}
        }
    }

    /// Sets the path of a node. `text` is that of a scalar.
    fn enter(&mut self, text: Option<&str>, line: usize) {
        let Some(parent) = self.collections.last_mut() else { return };
        match parent.next {
            // The line of the key counts.
            NextNode::Value => {
                parent.next = NextNode::Key;
                return;
            }
            NextNode::Item(index) => {
                parent.next = NextNode::Item(index + 1);
                self.path.truncate(parent.path);
                // Writing to a String cannot fail.
                let _ = write!(self.path, "[{index}]");
            }
            NextNode::Key => {
                parent.next = NextNode::Value;
                self.path.truncate(parent.path);
                if !self.path.is_empty() {
                    self.path.push('.');
                }
                self.path.push_str(text.unwrap_or_default());
            }
        }
        self.set_line(line);
    }

    /// Sets the line of the issues at the present path or inside of it.
    fn set_line(&mut self, line: usize) {
        let path = self.path.as_str();
        if path.len() > PATH_BYTES_MAX {
            return;
        }
        let first = self.issues.partition_point(|issue| issue.path.as_str() < path);
        for (issue, found) in self.issues[first..].iter_mut().zip(&mut self.found[first..]) {
            let Some(rest) = issue.path.strip_prefix(path) else { break };
            if *found <= path.len() && (rest.is_empty() || rest.starts_with(['.', '['])) {
                (issue.line, *found) = (Some(line), path.len());
            }
        }
    }
}
