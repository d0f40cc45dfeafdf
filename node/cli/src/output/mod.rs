//! Prints to standard output and standard error, and formats responses of the administration API.
//!
//! The macros of std panic if the reader has closed the pipe, as in `quorate process list | head -1`.
//! These also escape control codes, so that no text of a user or a server can change the terminal.

pub mod suggestion;
pub mod terminal;

use std::collections::BTreeMap;
use std::fmt::Arguments;
use std::io::{ErrorKind, IsTerminal as _, Write};
use std::process::exit;
use std::sync::atomic::{AtomicBool, Ordering};

use quorate_model::admin::{BindingsOfDraft, Draft, DraftPage, ErrorBody, Published, Subject, Version, VersionPage};
use quorate_model::shell::quote;
use quorate_proto::released_texts::ServerRefusal;

use self::suggestion::{complete_suggestion, suggest};
use self::terminal::{escape_controls, line};

#[macro_export]
macro_rules! print {
    ($($text:tt)*) => { $crate::output::print(format_args!($($text)*)) };
}

#[macro_export]
macro_rules! println {
    ($($text:tt)*) => { $crate::print!("{}\n", format_args!($($text)*)) };
}

#[macro_export]
macro_rules! eprintln {
    ($($text:tt)*) => { $crate::output::print_error(format_args!($($text)*)) };
}

static IS_PROGRESS: AtomicBool = AtomicBool::new(false);

/// Prints the output of other commands to standard error, so that standard output has only the result of this one.
pub(crate) async fn as_progress<T>(commands: impl Future<Output = T>) -> T {
    IS_PROGRESS.store(true, Ordering::Relaxed);
    let result = commands.await;
    IS_PROGRESS.store(false, Ordering::Relaxed);
    result
}

pub fn print(text: Arguments<'_>) {
    let text = text.to_string();
    if IS_PROGRESS.load(Ordering::Relaxed) {
        return eprintln!("{}", text.strip_suffix('\n').unwrap_or(&text));
    }
    write(&escape_controls(&text));
}

/// Prints a file's content, unchanged unless it goes to a terminal.
pub(crate) fn print_file(content: &str) {
    if std::io::stdout().is_terminal() { print!("{content}") } else { write(content) }
}

/// Ends the process if the output cannot be written, such as to a full disk. A reader that has seen enough is no error.
fn write(text: &str) {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            eprintln!("quorate: cannot write the output: {error}");
            exit(1);
        }
        Ok(()) | Err(_) => {}
    }
}

pub fn print_error(text: Arguments<'_>) {
    // There is nowhere else to report an error.
    let _ = writeln!(std::io::stderr(), "{}", escape_controls(&text.to_string()));
}

/// Warns of each option that is set but ignored. It is no error, since scripts may pass the same options to all commands.
pub fn warn_of_ignored(options: &[(&str, bool)], reason: &str) {
    for (name, _) in options.iter().filter(|(_, is_set)| *is_set) {
        eprintln!("warning: {name} is ignored; {reason}");
    }
}

/// Prints the issues, or the whole body with `--json`. Returns the error of the command.
pub(crate) fn print_error_body(body: &ErrorBody, json: bool) -> anyhow::Error {
    let error = &body.error;
    if json {
        println!("{}", serde_json::json!(body));
        return anyhow::anyhow!("");
    }
    for issue in &error.issues {
        eprintln!("{issue}");
    }
    // This message is written for agents, and names a tool.
    let message = if ServerRefusal::RunNotFound.is_in(&error.message) {
        "No such run in this organization. Check its id, or list the runs: quorate runs list"
    } else {
        &error.message
    };
    anyhow::anyhow!("{}: {}", error.code, complete_suggestion(message))
}

pub(crate) fn print_drafts(page: &DraftPage) {
    if page.items.is_empty() {
        println!("no drafts");
    }
    for draft in &page.items {
        println!("{} {}", draft.process, draft.hash);
    }
}

pub(crate) fn print_draft(draft: &Draft) {
    println!("Draft of {} with content hash {}", draft.process, draft.hash);
    for warning in &draft.warnings {
        println!("warning: {warning}");
    }
    for issue in &draft.not_offered {
        println!("cannot be published on this server: {issue}");
    }
    for system in &draft.systems {
        println!("requires the system {system}");
    }
    match draft.latest_version {
        Some(version) if draft.identical => println!("identical to version {version}"),
        Some(version) => println!("differs from version {version}"),
        None => println!("not published yet"),
    }
    if let Some(difference) = &draft.difference {
        print!("{difference}");
    }
    draft.bindings.iter().for_each(print_draft_bindings);
    print_unapproved_writes(&draft.unapproved_writes);
    let has_issues = draft.bindings.as_ref().is_some_and(|bindings| !bindings.issues.is_empty());
    if draft.not_offered.is_empty() && !has_issues && !draft.is_published() {
        let roles = draft.roles.iter().map(|role| {
            let group = role.group.as_deref().unwrap_or("GROUP");
            format!(" --role {}", quote(&format!("{}={group}", role.role)))
        });
        let roles: String = roles.collect();
        println!(
            "Next: {}",
            suggest(format!("process publish {} --hash {}{roles}", draft.process, draft.hash_to_publish()))
        );
    }
}

pub(crate) fn print_draft_bindings(bindings: &BindingsOfDraft) {
    let BindingsOfDraft { hash: _, changes, weaker, warnings, issues, text: _ } = bindings;
    println!("Its bindings are published with it:");
    for (kind, lines) in [("", changes), ("weaker: ", weaker), ("warning: ", warnings), ("issue: ", issues)] {
        for line in lines {
            println!("  {kind}{line}");
        }
    }
}

/// Prints notes about writes without approval to standard error, since scripts read standard output.
pub(crate) fn print_unapproved_writes(sentences: &[String]) {
    for sentence in sentences {
        eprintln!("note: {sentence} To have a call approved, add its tool to actions in bindings.yaml.");
    }
}

/// `has_roles`: the command had `--role` options.
pub(crate) fn print_published(published: &Published, has_roles: bool) {
    let version = &published.version;
    if published.created {
        println!("Published version {} of {}", version.version, version.process);
    } else if !published.changes.is_empty() {
        println!("Changed the bindings of {}. Version {} already has these steps", version.process, version.version);
    } else {
        println!("Nothing changed: version {} of {} already has this content", version.version, version.process);
        if has_roles {
            let bind = format!("process bind {} --version {} --role ROLE=GROUP", version.process, version.version);
            println!("To change its roles: {}", suggest(bind));
        }
    }
    print_unapproved_writes(&published.unapproved_writes);
    for warning in &published.warnings {
        println!("warning: {warning}");
    }
    if version.retired {
        let name = &version.process;
        println!("warning: {name} is retired; to restore it: {}", suggest(format!("process restore {name}")));
    }
}

pub(crate) fn print_versions(page: &VersionPage) {
    println!("{}{}", page.process, if page.retired { " (retired)" } else { "" });
    page.items.iter().for_each(print_version);
    print_unapproved_writes(&page.unapproved_writes);
}

pub(crate) fn print_version(version: &Version) {
    let by = version.published_by_name.as_ref().unwrap_or(&version.published_by);
    println!("version {}, published {} by {by}", version.version, version.published_at);
    if version.retired {
        println!("  retired");
    }
    println!("  hash {}", version.hash);
    for (role, group) in &version.roles {
        println!("  role {role} = {group}");
    }
    if let Some(group) = &version.escalations {
        println!("  escalations {group}");
    }
    for system in &version.systems {
        println!("  system {system}");
    }
}

pub(crate) fn subject_text(subject: Option<&Subject>) -> String {
    subject.map_or_default(|subject| subject.value.clone())
}

/// `people` is that of an answer. A group, an agent or an unknown person stays as it is.
pub fn named(people: &BTreeMap<String, String>, who: &str) -> String {
    line(people.get(who).map_or(who, String::as_str))
}
