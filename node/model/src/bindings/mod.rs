//! The file `bindings.yaml` (BINDINGS). One pass reads it and checks it against its process, so all issues are reported at once.
//!
//! Each section has a module that reads it, writes it, says it in sentences, and compares it with another one (`order`). `sections`
//! lists them.

mod access;
mod actions;
mod blind;
mod condition;
mod draft;
mod events;
mod four_eyes;
mod gates;
mod inbound;
mod inputs;
mod order;
mod outbound;
mod protection;
mod reader;
mod receipts;
mod roles;
mod schedules;
mod sections;
pub mod sentences;
mod step_lists;
#[cfg(test)]
mod tests;
mod titles;
mod tools;
mod triggers;
pub mod upgrade;
mod versions;
mod write;
mod writing_tools;

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::{Issue, Process, yaml_file};
use quorate_proto::bindings::Bindings;
use quorate_views::encoding::decode;

pub use self::actions::limit_sentences::usage as limit_usage;
use crate::input::is_invisible;
pub use actions::is_for_pending_calls;
pub use actions::thresholds::{Threshold, set_threshold, thresholds};
pub use condition::typed_value;
pub use draft::read_for_draft;
pub use gates::{map_notes, refuses_new_version, unchecked_routes};
pub use order::{stricter, weaker_rules};
pub use outbound::host_of;
use reader::{Node, Reader};
pub use versions::changed_steps;
pub use writing_tools::{WritingTool, WritingTools, unapproved_writes};

/// A file with all sections but `receipts`.
pub const EXAMPLE: &str = include_str!("example.yaml");
/// The limit of a file as [`BindingsFile::to_yaml`] writes it.
const BYTES_MAX: usize = 64 * 1024;
/// The limit with comments, in any style and encoding.
pub const FILE_BYTES_MAX: usize = 4 * BYTES_MAX;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BindingsFile {
    /// Role name to group id.
    pub roles: BTreeMap<String, String>,
    pub escalations: Option<String>,
    pub bindings: Bindings,
}

/// What a file must fit.
pub struct Context<'a> {
    /// The latest version, or the one that is being published.
    pub process: &'a Process,
    /// The versions before it with their numbers, newest first. Rules may name their steps.
    pub older: &'a [(u32, Process)],
    /// Whether no server has told the older versions.
    pub is_offline: bool,
    pub present: &'a BindingsFile,
    /// Whether each role needs a group. A draft does not.
    pub needs_roles: bool,
    /// Whether `process` is being published without a person who could change the bindings with it.
    pub is_unattended: bool,
    /// Says why a role cannot have this group.
    pub check_group: &'a dyn Fn(&str) -> Result<(), String>,
    /// Says why the process cannot use the secret with this name.
    pub check_secret: &'a dyn Fn(&str) -> Result<(), String>,
}

impl<'a> Context<'a> {
    /// Returns a context for checking without a server, in which each group and each secret passes.
    pub fn offline(process: &'a Process, present: &'a BindingsFile) -> Self {
        Self {
            process,
            older: &[],
            is_offline: true,
            present,
            needs_roles: false,
            is_unattended: false,
            check_group: &|_| Ok(()),
            check_secret: &|_| Ok(()),
        }
    }
}

/// The text of a file, whichever editor has saved it.
pub fn text_of(file: &[u8]) -> Result<String, Issue> {
    if file.len() > FILE_BYTES_MAX {
        return Err(file_issue(None, format!("larger than {FILE_BYTES_MAX} bytes; shorten it")));
    }
    let text = decode(file, None).map_err(|error| file_issue(None, error.to_string()))?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Returns the bindings and the warnings, or all issues. Roles and `escalations` that the file leaves out keep their groups.
pub fn read(file: &[u8], context: &Context<'_>) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>> {
    read_completed(file, context, |_, _| Vec::new())
}

/// Completes the sections of a file from the present bindings before they are checked. Returns warnings.
type CompleteFn = fn(&mut Object, &BindingsFile) -> Vec<Issue>;

fn read_completed(
    file: &[u8],
    context: &Context<'_>,
    complete: CompleteFn,
) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>> {
    let text = text_of(file).map_err(|issue| vec![issue])?;
    match read_text(&text, context, complete) {
        Ok((file, warnings)) => Ok((file, yaml_file::with_lines(warnings, &text))),
        Err(issues) => {
            let message = "has a no-break space or an invisible character; use ordinary spaces in all lines";
            let odd = text.lines().position(|line| line.split('#').next().unwrap_or_default().contains(is_odd));
            let cause = odd.map(|index| file_issue(Some(index + 1), message.to_owned()));
            Err(cause.into_iter().chain(yaml_file::with_lines(issues, &text)).collect())
        }
    }
}

fn read_text(
    text: &str,
    context: &Context<'_>,
    complete: CompleteFn,
) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>> {
    if let Some(index) = text.lines().position(|line| line.starts_with("```")) {
        return Err(vec![file_issue(Some(index + 1), "is Markdown; remove the lines with ```".to_owned())]);
    }
    let (mut value, issues) = yaml_file::read(text)?;
    if value.is_null() && issues.is_empty() {
        return Err(vec![file_issue(None, "is empty; to remove all bindings but the roles, write {}".to_owned())]);
    }
    let mut warnings = if let Value::Object(root) = &mut value { complete(root, context.present) } else { Vec::new() };
    let mut reader = Reader::new(context, issues);
    let file = sections::read(&mut reader, &Node::root(&value));
    warnings.extend(reader.finish()?);
    if file.to_yaml().len() > BYTES_MAX {
        let message = format!("larger than {BYTES_MAX} bytes without comments; shorten it");
        return Err(vec![file_issue(None, message)]);
    }
    Ok((file, warnings))
}

fn file_issue(line: Option<usize>, message: String) -> Issue {
    Issue { path: "file".to_owned(), message, line }
}

/// Web pages and word processors put such characters into copied text.
fn is_odd(c: char) -> bool {
    is_invisible(c) || (c.is_whitespace() && !c.is_ascii())
}

/// Nobody means such a character at the end of a name or a value.
fn is_stray(c: char) -> bool {
    is_odd(c) || c.is_whitespace() || "“”„‘’".contains(c)
}
