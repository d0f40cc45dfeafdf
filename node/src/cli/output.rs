//! Prints to standard output and standard error, and formats responses of the administration API.
//!
//! The macros of std panic if the reader has closed the pipe, as in `quorate process list | head -1`.

use std::fmt::Arguments;
use std::io::{ErrorKind, Write};
use std::process::exit;

use quorate_model::admin::{Draft, DraftPage, ErrorBody, Published, Version, VersionPage};

macro_rules! print {
    ($($text:tt)*) => { $crate::cli::output::print(format_args!($($text)*)) };
}

macro_rules! println {
    ($($text:tt)*) => { print!("{}\n", format_args!($($text)*)) };
}

macro_rules! eprintln {
    ($($text:tt)*) => { $crate::cli::output::print_error(format_args!($($text)*)) };
}

/// Ends the process if the output cannot be written, such as to a full disk. A reader that has seen enough is no error.
pub(super) fn print(text: Arguments<'_>) {
    match std::io::stdout().write_fmt(text) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            eprintln!("quorate: cannot write the output: {error}");
            exit(1);
        }
        Ok(()) | Err(_) => {}
    }
}

pub(super) fn print_error(text: Arguments<'_>) {
    // There is nowhere else to report an error.
    let _ = writeln!(std::io::stderr(), "{text}");
}

/// `options`: names, and whether they are set. It is no error, since scripts may pass the same options to all commands.
pub(super) fn warn_of_ignored(options: &[(&str, bool)], reason: &str) {
    for (name, _) in options.iter().filter(|(_, is_set)| *is_set) {
        eprintln!("warning: {name} is ignored; {reason}");
    }
}

/// Prints the issues, or the whole body with `--json`. Returns the error of the command.
pub(super) fn print_error_body(body: &ErrorBody, json: bool) -> anyhow::Error {
    let error = &body.error;
    if json {
        println!("{}", serde_json::json!(body));
        return anyhow::anyhow!("");
    }
    for issue in &error.issues {
        eprintln!("{issue}");
    }
    anyhow::anyhow!("{}: {}", error.code, error.message)
}

pub(super) fn print_drafts(page: &DraftPage) {
    if page.items.is_empty() {
        println!("no drafts");
    }
    for draft in &page.items {
        println!("{} {}", draft.process, draft.hash);
    }
}

pub(super) fn print_draft(draft: &Draft) {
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
    if draft.not_offered.is_empty() && !draft.identical {
        let roles = draft.roles.iter().map(|role| {
            let group = role.group.as_deref().unwrap_or("GROUP");
            format!(" --role {}={group}", role.role)
        });
        println!("Next: quorate process publish {} --hash {}{}", draft.process, draft.hash, roles.collect::<String>());
    }
}

/// `has_roles`: the command had `--role` options.
pub(super) fn print_published(published: &Published, has_roles: bool) {
    let version = &published.version;
    if published.created {
        println!("Published version {} of {}", version.version, version.process);
    } else {
        println!("Nothing changed: version {} of {} already has this content", version.version, version.process);
        if has_roles {
            println!(
                "To change its roles: quorate process bind {} --version {} --role ROLE=GROUP",
                version.process, version.version
            );
        }
    }
    for warning in &published.warnings {
        println!("warning: {warning}");
    }
    if version.retired {
        println!("warning: {0} is retired; to restore it: quorate process restore {0}", version.process);
    }
}

pub(super) fn print_versions(page: &VersionPage) {
    println!("{}{}", page.process, if page.retired { " (retired)" } else { "" });
    page.items.iter().for_each(print_version);
}

pub(super) fn print_version(version: &Version) {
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
