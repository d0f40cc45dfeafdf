//! `quorate actions`: lets a script list, withdraw and make the actions of its step.

use std::ffi::OsString;

use super::command::ask;
use super::messages::Question;

/// In a script of a worker: list, withdraw or execute the actions of the step
///
/// `quorate call` proposes an action. The exit status is 77 if the command is refused.
#[derive(clap::Args)]
pub struct ActionsArgs {
    #[command(subcommand)]
    command: Command,
}

#[derive(clap::Subcommand)]
#[expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]
enum Command {
    /// Print the actions that the step has proposed, or that it executes, as a JSON list
    List,
    /// Take back a proposal of this attempt
    Withdraw {
        /// The number of the action (default: all)
        #[arg(value_name = "ACTION")]
        action: Option<u32>,
    },
    /// Execute the open actions of the step in their order, and print all with their results as a JSON list
    ///
    /// The worker calls the tools of its --mcp-config itself. For each other action, it runs the program as quorate call does, with the
    /// arguments on its standard input, and with the variables QUORATE_TOOL, QUORATE_IDEMPOTENCY_KEY and QUORATE_RECEIPT. If an action
    /// fails or its outcome is unknown, the script is stopped, and a person gets the step. A test run executes no action.
    ///
    ///   "$QUORATE" actions make -- ./pay
    #[command(verbatim_doc_comment)]
    #[command(name = "make")]
    Execute {
        /// The program that executes one call
        #[arg(last = true, value_name = "PROGRAM")]
        program: Vec<OsString>,
    },
}

/// Exits with the status of the command.
pub async fn actions(ActionsArgs { command }: ActionsArgs) -> anyhow::Result<()> {
    match command {
        Command::List => ask(&Question::List, &[]).await,
        Command::Withdraw { action } => ask(&Question::Withdraw(action), &[]).await,
        Command::Execute { program } => ask(&Question::Execute { has_program: !program.is_empty() }, &program).await,
    }
}
