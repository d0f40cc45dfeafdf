//! Validates workflow documents of agentd 1.21, alone or as a part of a process (profile `workflow-1`).
//!
//! Nothing here executes a workflow. A document is valid if agentd would load it, given the servers and models that it names.

mod claim;
mod combinations;
mod document;
mod expressions;
mod fields;
mod formats;
mod graph;
mod kinds;
mod place;
mod profile;
mod rule;
mod schema;
mod warnings;

use std::collections::BTreeMap;

use crate::issues::{Issues, error_in_line, single_issue};
use crate::json::Object;
use crate::model::Issue;
use crate::yaml_file::{self, parse};
use crate::{FILE_BYTES_MAX, split, yaml};
use place::Place;

pub use profile::{BYTES_MAX, profile_issues};
pub(crate) use profile::{check_process, workflows_in};

/// The workflows of a process by step id, as written.
pub type Workflows = BTreeMap<String, Object>;

/// Parses a CEL expression, and says what is wrong with it. The caller brings the parser, since it is a large dependency.
pub type CelSyntax = fn(&str) -> Result<(), String>;

/// The workflows of a `PROCESS.md` that was validated earlier. Checks nothing, so that a published version keeps its
/// workflows when the rules change.
pub fn workflows_of(source: &str) -> Workflows {
    let parts = split::split(source.as_bytes()).ok();
    let loaded = parts.and_then(|parts| yaml::load(&parts.frontmatter, split::FRONTMATTER_LINE).ok());
    loaded.map_or_default(|(frontmatter, _)| workflows_in(&frontmatter))
}

/// A valid workflow document.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Workflow {
    /// The document as written.
    pub content: Object,
    /// Parts that agentd loads, but that are probably wrong.
    pub warnings: Vec<Issue>,
}

impl Workflow {
    /// Parses and validates a file in JSON or YAML 1.2. The error has all issues, unless there is a syntax error.
    pub fn read(file: &[u8], cel: CelSyntax) -> Result<Self, Vec<Issue>> {
        let text = decode(file).map_err(|issues| with_lines(issues, ""))?;
        Self::read_text(text, cel).map_err(|issues| {
            let read = |plain: String| Self::read_text(&plain, cel).err().unwrap_or_default();
            yaml_file::odd_spaces(text, &issues, read).map_or(issues, |cause| vec![cause])
        })
    }

    fn read_text(text: &str, cel: CelSyntax) -> Result<Self, Vec<Issue>> {
        let (root, mut issues) = parse(text).map_err(|issues| with_lines(issues, text))?;
        let (mut invalid, mut warnings) = (Issues::default(), Issues::default());
        document::check(&Place::root(&root), cel, &mut invalid);
        issues.add_consequences(invalid);
        let content = root.as_object().filter(|_| issues.is_empty()).ok_or_else(|| with_lines(issues, text))?;
        warnings::add(&Place::root(&root), cel, &mut warnings);
        Ok(Self { content: content.clone(), warnings: with_lines(warnings, text) })
    }
}

fn decode(file: &[u8]) -> Result<&str, Issues> {
    if file.len() > FILE_BYTES_MAX {
        return Err(single_issue("file", format!("larger than {FILE_BYTES_MAX} bytes")));
    }
    let text = str::from_utf8(file).map_err(|error| {
        error_in_line(
            file[..error.valid_up_to()].split(|byte| *byte == b'\n').count(),
            "not UTF-8; save the file as UTF-8",
        )
    })?;
    Ok(text.trim_start_matches('\u{feff}'))
}

fn with_lines(issues: Issues, text: &str) -> Vec<Issue> {
    yaml_file::with_lines(issues.into_vec(), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_break_spaces_are_named_as_the_cause() {
        for line in ["\u{a0}\u{a0}a: { kind: finish }", "  a:\u{a0}{ kind: finish }", "  a: { kind\u{a0}: finish }"] {
            let file = format!("name: a\nsteps:\n{line}\n");
            let issues = Workflow::read(file.as_bytes(), |_| Ok(())).err().unwrap_or_default();
            assert!(
                matches!(&issues[..], [issue] if issue.line == Some(3) && issue.message.contains("no-break")),
                "{issues:?}"
            );
        }
    }
}
