//! The command line.

// First, because its macros replace those of std in the other modules.
#[macro_use]
mod output;

mod action_limits;
mod actions;
mod agent_keys;
mod amend;
mod audit;
mod auth;
mod backtest;
mod backup;
mod backup_source;
mod bind;
mod bindings;
mod calls;
mod client;
mod cluster;
mod cluster_wait;
mod completions;
mod config;
mod conformance;
mod connection;
mod debug;
mod decide;
mod deputy;
mod dev;
mod dev_gateway;
mod dev_secrets;
pub(crate) mod devcluster;
mod devfile;
mod doctor;
mod drill;
mod environment;
mod escalations;
mod event;
mod examples;
mod fields;
mod figures;
mod finish_restore;
mod gateway;
mod gateway_server;
mod help;
mod keys;
mod limits;
mod log;
mod login;
mod mcp;
mod process;
mod process_file;
mod ready;
mod reassign;
mod recover;
#[cfg(test)]
mod reference;
mod rehearse;
mod reload;
mod repair;
mod restore;
mod restored_runs;
mod retention;
mod run_choice;
mod run_view;
mod runs;
mod sample;
mod schedules;
mod serve;
mod settle;
mod setup;
mod signal;
mod stores;
mod story;
mod suggestion;
mod terminal;
mod token;
mod tour_agent;
mod undone;
mod upload;
mod watch;
mod webhooks;
mod webhooks_try;
mod work;
mod workflow;
mod writes;

use std::process::ExitCode;

use anyhow::Context;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use quorate_service::operations::{Operations, who};
use tokio::runtime::{Builder, Runtime};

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
    Examples(examples::Examples),
    Serve(serve::Serve),
    Ready(ready::Ready),
    Token(token::Token),
    Process(process::Process),
    Schedules(schedules::Schedules),
    Writes(writes::Writes),
    Worker(Box<quorate_worker::Args>),
    Gateway(gateway::GatewayCommand),
    Workflow(workflow::Workflow),
    Call(quorate_worker::CallArgs),
    Actions(quorate_worker::ActionsArgs),
    Cluster(cluster::Cluster),
    Backup(backup::Backup),
    Restore(restore::Restore),
    #[command(after_help = who(Operations::limits))]
    Limits(limits::Limits),
    AgentKeys(agent_keys::AgentKeys),
    Keys(keys::Keys),
    Config(config::Config),
    Doctor(doctor::Doctor),
    Debug(debug::Debug),
    Auth(auth::Auth),
    Audit(audit::Audit),
    Retention(retention::Retention),
    Runs(runs::Runs),
    Calls(calls::Calls),
    Work(work::Work),
    Webhooks(webhooks::Webhooks),
    Login(login::Login),
    Logout(login::Logout),
    Completions(completions::Completions),
    // Shells would complete a hidden command.
    #[command(skip)]
    DrillChild(drill::DrillChild),
}

/// Runs the command of this process. Exits with status 0 on success, 1 on an error, and 2 on wrong usage.
pub fn main() -> ExitCode {
    let command = parse_command();
    // A worker starts this program again for each step, and one thread starts fastest.
    let runtime = if matches!(command, Command::Worker(_)) {
        Builder::new_current_thread().enable_all().build()
    } else {
        Runtime::new()
    };
    let runtime = runtime.context("cannot start threads");
    match runtime.and_then(|runtime| runtime.block_on(run(command))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let text = format!("{error:#}");
            // Commands that print their errors themselves return an empty one.
            if !text.is_empty() {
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
    let mut root = help::with_groups(Cli::command());
    let parsed = Cli::from_arg_matches_mut(&mut root.get_matches_mut());
    parsed.unwrap_or_else(|error| error.format(&mut root).exit()).command
}

async fn run(command: Command) -> anyhow::Result<()> {
    match command {
        Command::Dev(dev) => Box::pin(dev.run()).await,
        Command::Examples(examples) => examples.run(),
        Command::Serve(serve) => Box::pin(serve.run()).await,
        Command::Ready(ready) => ready.run().await,
        Command::Token(token) => token.run(),
        Command::Process(process) => process.run().await,
        Command::Schedules(schedules) => schedules.run().await,
        Command::Writes(writes) => writes.run().await,
        Command::Worker(args) => quorate_worker::run(*args).await,
        Command::Gateway(gateway) => Box::pin(gateway.run()).await,
        Command::Workflow(workflow) => workflow.run(),
        Command::Call(args) => quorate_worker::call(args).await,
        Command::Actions(args) => quorate_worker::actions(args).await,
        Command::Cluster(cluster) => Box::pin(cluster.run()).await,
        Command::Backup(backup) => backup.run().await,
        Command::Restore(restore) => restore.run().await,
        Command::Limits(limits) => limits.run().await,
        Command::AgentKeys(keys) => keys.run().await,
        Command::Keys(keys) => keys.run().await,
        Command::Config(config) => Box::pin(config.run()).await,
        Command::Doctor(doctor) => Box::pin(doctor.run()).await,
        Command::Debug(debug) => debug.run().await,
        Command::Auth(auth) => auth.run().await,
        Command::Audit(audit) => audit.run().await,
        Command::Retention(retention) => retention.run().await,
        Command::Runs(runs) => Box::pin(runs.run()).await,
        Command::Calls(calls) => calls.run().await,
        Command::Work(work) => Box::pin(work.run()).await,
        Command::Webhooks(webhooks) => webhooks.run().await,
        Command::Login(login) => login.run().await,
        Command::Logout(logout) => logout.run().await,
        Command::DrillChild(child) => child.run().await,
        Command::Completions(completions) => {
            completions.run();
            Ok(())
        }
    }
}
