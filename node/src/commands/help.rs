//! Groups the commands in `quorate --help` by who uses them. clap has only one heading for all subcommands.

use std::fmt::Write as _;

use clap::Command;

const GROUPS: [(&str, &[&str]); 7] = [
    ("For a first try", &["dev", "examples", "token"]),
    ("For everybody", &["login", "logout", "work", "runs", "completions"]),
    ("For process owners", &["process", "writes", "schedules", "webhooks"]),
    ("For agent developers", &["gateway", "worker", "call", "actions", "workflow"]),
    ("For auditors", &["audit", "calls"]),
    ("For operators of an organization", &["agent-keys", "auth", "limits", "retention"]),
    (
        "For operators of the cluster",
        &["config", "doctor", "serve", "ready", "cluster", "backup", "restore", "keys", "debug"],
    ),
];

pub(super) fn with_groups(root: Command) -> Command {
    let header = root.get_styles().get_header();
    let literal = root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or_default();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    // Writing to a String cannot fail.
    for (heading, names) in GROUPS {
        _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let about = root.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    _ = write!(template, "\n{header}Options:{header:#}\n{{options}}");
    root.help_template(template)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;
    use crate::commands::Cli;

    #[test]
    fn each_command_is_in_exactly_one_group() {
        let root = Cli::command();
        let mut commands: Vec<_> = root.get_subcommands().map(Command::get_name).collect();
        let mut grouped = GROUPS.map(|(_, names)| names).concat();
        commands.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, commands);
    }

    #[test]
    fn the_help_has_one_short_line_for_each_command() {
        // clap does not wrap the lines of a template.
        const COLUMNS_MAX: usize = 100;
        let help = with_groups(Cli::command()).render_help().to_string();
        assert!(help.contains("For a first try:\n  dev          Start a development server"), "{help}");
        assert!(help.contains("Options:\n  -h, --help"), "{help}");
        assert!(help.lines().all(|line| line.len() <= COLUMNS_MAX), "{help}");
    }
}
