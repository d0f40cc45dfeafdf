//! The command line, and the commands that need the settings or the files of a server. `quorate_cli` has the commands of clients.

mod auth;
mod backup;
mod backup_source;
mod cluster;
mod completions;
mod config;
mod debug;
mod doctor;
mod drill;
mod environment;
mod gateway;
mod help;
mod recover;
#[cfg(test)]
mod reference;
mod reload;
mod restore;
mod serve;
mod setup;

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use quorate_cli::ClientCommand;
use tokio::runtime::{Builder, Runtime};

use crate::dev;

/// Process server for agents and people. Agents connect over MCP (Agent Process protocol core-2).
///
/// To try it out:
///   quorate dev
///   quorate process list
///
/// To let people approve the tool calls of any agent:
///   quorate gateway --help
///
/// To see a failover on this machine:
///   quorate cluster drill --local
///
/// To work with a server:
///   quorate login https://quorate.example.com
///   quorate work list
///
/// For production, write the settings, check them, and start each node:
///   quorate config init --help
///   quorate config check --config quorate.yaml
///   quorate serve --config quorate.yaml
#[derive(Parser)]
#[command(version = crate::version::VERSION_AND_COMMIT, verbatim_doc_comment)]
#[expect(clippy::doc_markdown, reason = "the help shows this text as it is")]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    Dev(dev::Dev),
    Examples(dev::examples::Examples),
    Serve(serve::Serve),
    Token(dev::token::Token),
    #[command(flatten)]
    Client(ClientCommand),
    Worker(Box<quorate_worker::Args>),
    Gateway(gateway::GatewayCommand),
    Call(quorate_worker::CallArgs),
    Actions(quorate_worker::ActionsArgs),
    Cluster(cluster::Cluster),
    Backup(backup::Backup),
    Restore(restore::Restore),
    Config(config::Config),
    Doctor(doctor::Doctor),
    Debug(debug::Debug),
    Auth(auth::Auth),
    Completions(completions::Completions),
    // Shells would complete a hidden command.
    #[command(skip)]
    DrillChild(drill::DrillChild),
}

/// How long a process that ends waits for blocking calls. One in a mount that hangs never returns.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the command of this process. Exits with status 0 on success, 1 on an error, and 2 on wrong usage.
pub fn main() -> ExitCode {
    let command = parse_command();
    // A worker starts this program again for each step, and one thread starts fastest.
    let runtime = if matches!(command, Command::Worker(_)) {
        Builder::new_current_thread().enable_all().build()
    } else {
        Runtime::new()
    };
    let result = runtime.context("cannot start threads").and_then(|runtime| {
        let result = runtime.block_on(run(command));
        runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
        result
    });
    let has_reader = quorate_worker::stderr::flush();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let text = format!("{error:#}");
            // Commands that print their errors themselves return an empty one.
            if has_reader && !text.is_empty() {
                eprintln!("quorate: {text}");
            }
            ExitCode::FAILURE
        }
    }
}

/// A worker starts a supervisor for each step. Building the parsers of all other commands would take a fifth of its time.
fn parse_command() -> Command {
    #[derive(Parser)]
    enum Supervisor {
        Worker(Box<quorate_worker::Args>),
    }
    if std::env::args_os().skip(1).take(2).eq(["worker", "--supervise"]) {
        let Supervisor::Worker(args) = Supervisor::parse();
        return Command::Worker(args);
    }
    if std::env::args_os().nth(1).is_some_and(|name| name == drill::DrillChild::NAME) {
        return Command::DrillChild(drill::DrillChild::parse_from(std::env::args_os().skip(1)));
    }
    // The path in `$QUORATE` does not end with the program's name.
    let mut root = help::with_groups(Cli::command()).bin_name("quorate");
    let parsed = Cli::from_arg_matches_mut(&mut root.get_matches_mut());
    parsed.unwrap_or_else(|error| error.format(&mut root).exit()).command
}

async fn run(command: Command) -> anyhow::Result<()> {
    if matches!(
        command,
        Command::Dev(_) | Command::Serve(_) | Command::Backup(_) | Command::Restore(_) | Command::Doctor(_)
    ) {
        quorate_adapters::http_client::check_proxies()?;
    }
    match command {
        Command::Dev(dev) => Box::pin(dev.run()).await,
        Command::Examples(examples) => examples.run(),
        Command::Serve(serve) => Box::pin(serve.run()).await,
        Command::Token(token) => token.run(),
        Command::Client(command) => command.run().await,
        Command::Worker(args) => quorate_worker::run(*args).await,
        Command::Gateway(gateway) => Box::pin(gateway.run()).await,
        Command::Call(args) => quorate_worker::call(args).await,
        Command::Actions(args) => quorate_worker::actions(args).await,
        Command::Cluster(cluster) => Box::pin(cluster.run()).await,
        Command::Backup(backup) => backup.run().await,
        Command::Restore(restore) => restore.run().await,
        Command::Config(config) => Box::pin(config.run()).await,
        Command::Doctor(doctor) => Box::pin(doctor.run()).await,
        Command::Debug(debug) => debug.run().await,
        Command::Auth(auth) => auth.run().await,
        Command::DrillChild(child) => child.run().await,
        Command::Completions(completions) => {
            completions.run();
            Ok(())
        }
    }
}
