//! `quorate runs`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

pub(crate) mod actions;
pub(crate) mod calls;
mod choice;
pub(crate) mod escalations;
mod event;
pub(crate) mod reconcile;
mod repair;
pub(crate) mod restored;
pub(crate) mod story;
pub(crate) mod view;
mod watch;

use agentprocess::json::Object;
use clap::{Args, Subcommand, ValueEnum};
use quorate_model::admin::{EraseRunRequest, ErasedRun, EscalateRequest, EscalatedStep, HoldRequest, LegalHold};
use quorate_model::routes;
use quorate_model::view::{AsView, RunView};
use quorate_service::operations::{Operations, who};
use quorate_views::run::ListedRun;
use reqwest::Method;

use self::choice::RunChoice;
use self::escalations::GiveBack;
use self::event::Event;
use self::reconcile::Reconcile;
use self::repair::Repair;
use self::restored::Restored;
use self::story::journal;
use self::view::{context, run_text, state_text};
use self::watch::watch;
use crate::client::Connection;
use crate::client::fields::{
    FieldArgument, ask_for_missing, inputs_of, inputs_of_version, parse_value, show, values, warn_of_unknown_process,
};
use crate::client::mcp::{Mcp, read};
use crate::client::upload::{file_inputs, upload_inputs};
use crate::output::suggestion::suggest;
use crate::output::terminal::{confirm, is_interactive, relative, table};

/// Start, find, watch, cancel and erase runs
///
///   quorate runs start supplier-onboarding vendorName="Acme Ltd" amount=48000
///   quorate runs list --state waiting
///   quorate runs show r_0a1b…
///   quorate runs watch r_0a1b…
///   quorate runs event pay --key 4711 payment_received
///   quorate runs cancel r_0a1b… --reason "Ordered twice"
///   quorate runs hold r_0a1b… --reason "Case 4711"
///   quorate runs erase r_0a1b… --reason "Request 815"
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Runs {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: RunsCommand,
}

#[derive(Subcommand)]
enum RunsCommand {
    /// List runs, newest first
    List(List),
    /// Show a run: its steps, who has to act, and its data
    Show(RunChoice),
    /// Show the actions of a run: each proposed call with its arguments, and what has become of it
    Actions {
        /// Id of the run
        run: String,
    },
    /// Start a run. Asks for the inputs if there are none and you are at a terminal
    Start(Start),
    /// Show each change of a run until it ends. Exits with status 1 if it was cancelled or has failed
    Watch {
        /// Id of the run
        run: String,
    },
    /// Send an event to a run
    Event(Event),
    /// Cancel a run. This undoes nothing outside of the server
    Cancel {
        /// Id of the run
        run: String,
        /// Why. The record of the run shows it
        #[arg(long, value_name = "TEXT")]
        reason: String,
        /// Do not ask
        #[arg(long)]
        yes: bool,
    },
    /// Give an agent step to people, for example one that crashes its agents
    #[command(after_help = who(Operations::escalate_step))]
    Escalate(Escalate),
    /// Set a legal hold: the run is not deleted, however long ago it ended
    #[command(after_help = who(Operations::hold_run))]
    Hold(Hold),
    /// Release a legal hold
    #[command(after_help = who(Operations::release_run))]
    Release(Hold),
    /// Delete an ended run with its files now. Refused if it has a legal hold
    #[command(after_help = who(Operations::erase_run))]
    Erase(Erase),
    #[command(flatten)]
    Repair(Repair),
    #[command(flatten)]
    GiveBack(GiveBack),
    #[command(flatten)]
    Restored(Restored),
    #[command(flatten)]
    Reconcile(Reconcile),
}

#[derive(Args)]
struct List {
    /// Only runs of this process
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Only runs in this state
    #[arg(long)]
    state: Option<State>,
    /// Only runs with this input. Can be repeated
    #[arg(long = "input", value_name = "NAME=VALUE", value_parser = parse_value, requires = "process")]
    inputs: Vec<FieldArgument>,
    /// How many at most
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    limit: u64,
}

#[derive(Clone, Copy, ValueEnum)]
enum State {
    Active,
    Waiting,
    Ended,
    Cancelled,
}

#[derive(Args)]
struct Start {
    /// Name of the process
    process: String,
    /// Inputs. Lists and objects are JSON, such as 'tags=[1, 2]'. A file is @PATH, such as pdf=@invoice.pdf
    #[arg(value_name = "NAME=VALUE", value_parser = parse_value)]
    inputs: Vec<FieldArgument>,
    /// Version of the process (default: the latest)
    #[arg(long, value_name = "N")]
    version: Option<u32>,
    /// Start a test run, which must have no effect outside
    #[arg(long)]
    test: bool,
}

#[derive(Args)]
struct Escalate {
    /// Id of the run
    run: String,
    /// Id of the step
    step: String,
    /// Why. The people who get the step read it, and the run's record shows it
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

#[derive(Args)]
struct Hold {
    /// Id of the run
    run: String,
    /// The audit log and the run's record show it
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

#[derive(Args)]
struct Erase {
    /// Id of the run
    run: String,
    /// Why. The audit log keeps it for ever, so leave out personal data
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    reason: Option<String>,
    /// Only check that the run can be erased
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

impl Runs {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let tools = || self.connection.tools();
        match self.command {
            RunsCommand::List(list) => list.run(&tools().await?).await,
            RunsCommand::Show(choice) => show_run(&tools().await?, &choice).await,
            RunsCommand::Actions { run } => self::actions::show(&tools().await?, &run).await,
            RunsCommand::Event(event) => event.run(&tools().await?).await,
            RunsCommand::Start(start) => start.run(&tools().await?).await,
            RunsCommand::Watch { run } => watch(&tools().await?, &run).await,
            RunsCommand::Cancel { run, reason, yes } => cancel(&tools().await?, &run, &reason, yes).await,
            RunsCommand::Escalate(escalate) => escalate.run(&self.connection).await,
            RunsCommand::Hold(hold) => hold.run(&self.connection, true).await,
            RunsCommand::Release(hold) => hold.run(&self.connection, false).await,
            RunsCommand::Erase(erase) => erase.run(&self.connection).await,
            RunsCommand::Repair(repair) => repair.run(&self.connection.open()?).await,
            RunsCommand::Reconcile(command) => command.run(&self.connection.open()?).await,
            RunsCommand::GiveBack(command) => command.run(&self.connection.open()?).await,
            RunsCommand::Restored(command) => command.run(&self.connection.open()?).await,
        }
    }
}

pub(crate) async fn get_run(mcp: &Mcp, run: &str) -> anyhow::Result<Box<serde_json::value::RawValue>> {
    let mut arguments = Object::new();
    arguments.set("runId", run);
    mcp.call("get_run", arguments).await
}

async fn show_run(mcp: &Mcp, choice: &RunChoice) -> anyhow::Result<()> {
    let data = if choice.key.is_some() {
        choice.call_by_key(mcp, Method::GET, &[], String::new()).await?
    } else {
        get_run(mcp, &choice.run).await?
    };
    if mcp.json {
        println!("{data}");
    } else {
        let view: RunView = read(&data)?;
        let (context, journal) = tokio::join!(context(mcp, &view.run.id), journal(mcp, &view.run.id));
        println!("{}", run_text(&view, &context, &journal));
    }
    Ok(())
}

impl List {
    async fn run(self, mcp: &Mcp) -> anyhow::Result<()> {
        let mut filter = Object::new();
        if let Some(process) = &self.process {
            filter.set("process", process.as_str());
            if !self.inputs.is_empty() {
                filter.set("inputs", values(&inputs_of(mcp, process).await?, &self.inputs)?);
            }
        }
        if let Some(state) = self.state.and_then(|state| state.to_possible_value()) {
            filter.set("state", state.get_name());
        }
        let page = mcp.list("list_runs", &filter, self.limit).await?;
        warn_of_unknown_process(mcp, &page, self.process.as_deref()).await;
        page.print(mcp.json, |items: Vec<AsView<ListedRun>>| {
            let rows = items.into_iter().map(|AsView(item)| {
                let inputs = item.inputs.iter().flat_map(Object::iter);
                let inputs: Vec<_> = inputs.map(|(name, value)| format!("{name}={}", show(value))).collect();
                let state = item.outcome.map_or(item.state, |outcome| format!("ended as {outcome}"));
                [item.id, item.process, state, relative(&item.started_at), inputs.join(" ")]
            });
            let rows: Vec<_> = rows.collect();
            if rows.is_empty() {
                return "no runs".to_owned();
            }
            table(["RUN", "PROCESS", "STATE", "STARTED", "INPUTS"], &rows)
        })
    }
}

impl Start {
    async fn run(self, mcp: &Mcp) -> anyhow::Result<()> {
        let declared = inputs_of_version(mcp, &self.process, self.version).await?;
        let mut inputs = values(&declared, &self.inputs)?;
        if self.inputs.is_empty() && is_interactive() {
            for name in file_inputs(mcp, &self.process).await? {
                eprintln!("{} takes a file: answer with @PATH.", crate::output::terminal::line(&name));
            }
            ask_for_missing(&declared, &mut inputs)?;
        }
        upload_inputs(mcp, &self.process, &mut inputs).await?;
        let mut arguments = Object::new();
        arguments.set("process", self.process).set("inputs", inputs);
        if let Some(version) = self.version {
            arguments.set("version", u64::from(version));
        }
        if self.test {
            arguments.set("mode", "test");
        }
        let started = mcp.change(None, "start_run", arguments).await?;
        mcp.print(&started, |view: &RunView| {
            let run = &view.run;
            let watch = suggest(format!("runs watch {}", run.id));
            println!("Run {} of {} has started. To follow it: {watch}", run.id, run.process);
        })
    }
}

async fn cancel(mcp: &Mcp, run: &str, reason: &str, yes: bool) -> anyhow::Result<()> {
    let view: RunView = read(&get_run(mcp, run).await?)?;
    let question = format!("Cancel run {run} of {}? Nobody can continue it.", view.run.process);
    // The server refuses to cancel a run that has ended, so that there is nothing to ask.
    confirm(&question, yes || view.run.has_ended())?;
    let mut arguments = Object::new();
    arguments.set("runId", run).set("reason", reason);
    let cancelled = mcp.change(Some(run), "cancel", arguments).await?;
    let context = context(mcp, run).await;
    mcp.print(&cancelled, |view: &RunView| println!("Run {} is {}.", view.run.id, state_text(&view.run, &context)))
}

impl Escalate {
    async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let Self { run, step, reason } = self;
        let body = EscalateRequest { step, reason };
        let print_result =
            |done: &EscalatedStep| println!("Step {} of run {} now waits for a person.", done.step, done.run);
        connection.open()?.run(routes::EscalateStep { run, body }, print_result).await
    }
}

impl Hold {
    /// Sets or releases a legal hold. `path` is `hold` or `release`.
    async fn run(self, connection: &Connection, held: bool) -> anyhow::Result<()> {
        let run = self.run;
        let body = HoldRequest { reason: self.reason };
        let print_result = |hold: &LegalHold| {
            if hold.held {
                println!("Run {} is kept until its legal hold is released.", hold.run);
            } else {
                println!("Run {} has no legal hold any more.", hold.run);
            }
        };
        let client = connection.open()?;
        if held {
            client.run(routes::HoldRun { run, body }, print_result).await
        } else {
            client.run(routes::ReleaseRun { run, body }, print_result).await
        }
    }
}

impl Erase {
    async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let Self { run, reason, dry_run, yes } = self;
        let client = connection.open()?;
        let reason = reason.unwrap_or_default();
        let request =
            |dry_run| routes::EraseRun { run: run.clone(), body: EraseRunRequest { reason: reason.clone(), dry_run } };
        let checked = client.send(request(true)).await?;
        if dry_run {
            return client.print(&checked, |_| println!("Run {run} can be erased. Nothing was changed."));
        }
        confirm(&format!("Erase run {run} with its files? This cannot be undone."), yes)?;
        let print_result = |_: &ErasedRun| println!("Run {run} is erased. Backups keep it until they expire.");
        client.run(request(false), print_result).await
    }
}
