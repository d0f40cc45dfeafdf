//! Commands that messages suggest. They must work when somebody copies them into a shell.

use std::sync::OnceLock;

use quorate_model::shell::quote;

/// The options that select the server in suggested commands, such as ` --data /tmp/three`.
static SERVER_OPTIONS: OnceLock<String> = OnceLock::new();

/// Remembers the options with which this command has found its server.
pub(crate) fn set_server_options(options: &[(&str, Option<String>)]) {
    let given = options.iter().filter_map(|(name, value)| Some(format!(" {name} {}", quote(value.as_ref()?))));
    SERVER_OPTIONS.get_or_init(|| given.collect());
}

/// A command for the same server as this one, with the same identity.
pub fn suggest(arguments: impl std::fmt::Display) -> String {
    format!("quorate {arguments}{}", SERVER_OPTIONS.get().map_or("", String::as_str))
}

/// Adds the server options to the command at the end of a server's message.
pub(crate) fn complete_suggestion(message: &str) -> String {
    match message.rsplit_once(": quorate ") {
        Some((text, arguments)) if !arguments.contains(['.', ';']) => format!("{text}: {}", suggest(arguments)),
        Some(_) | None => message.to_owned(),
    }
}
