//! The commands of `quorate runs` that find runs in trouble, and stop them.

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_model::admin::{
    AssignedTo, CancelRuns, CancelledRuns, HeldEvent, OpenStep, RemoveReaderRequest, RunPage, RunQuery, StopReason,
    StuckRuns,
};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use super::escalations::run_id;
use crate::client::{Client, PAGES_MAX};
use crate::output::terminal::{confirm, line, relative, table};
use crate::output::{named, subject_text};

/// The administration API lists and cancels at most this many runs at once.
const RUNS_PER_REQUEST: usize = 100;

#[derive(Subcommand)]
pub(super) enum Repair {
    /// Find runs by words, process, version or state, newest first
    #[command(after_help = who(Operations::search_runs))]
    Find(Find),
    /// List the steps that do not go on without help, and who is to act
    #[command(after_help = who(Operations::stuck_runs))]
    Stuck,
    /// Cancel all open runs of one version. This undoes nothing outside of the server
    #[command(after_help = who(Operations::cancel_runs))]
    CancelVersion(CancelVersion),
    /// Ask the owners and operators to cancel a run that you have started
    RequestStop(Stop),
    /// Decline the request to stop a run
    #[command(after_help = who(Operations::decline_stop))]
    DeclineStop(Stop),
    /// Take away the right to read a restricted run that earlier work has given
    #[command(after_help = who(Operations::remove_reader))]
    RemoveReader {
        #[command(flatten)]
        stop: Stop,
        /// As `quorate auth review` lists it: an e-mail address, id:ID, agent:ID or group:ID
        reader: String,
    },
}

#[derive(Args)]
pub(super) struct Find {
    /// Words of the inputs
    words: Vec<String>,
    /// Only runs of this process
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Only runs of this version
    #[arg(long, value_name = "N", requires = "process")]
    version: Option<u32>,
    /// Only runs in this state
    #[arg(long, value_parser = ["open", "active", "waiting", "ended", "cancelled"])]
    state: Option<String>,
    /// Only runs in which a tool call or a proposal was refused
    #[arg(long)]
    refused_call: bool,
    /// How many at most
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
}

#[derive(Args)]
pub(super) struct CancelVersion {
    /// Name of the process
    process: String,
    /// Number of the version
    #[arg(long, value_name = "N")]
    version: u32,
    /// Why. The records of the runs show it
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    reason: Option<String>,
    /// Only list the runs
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

#[derive(Args)]
pub(super) struct Stop {
    /// Id of the run
    run: String,
    /// Why. Everybody who sees the run can read it
    #[arg(long, value_name = "TEXT")]
    reason: String,
}

impl Repair {
    pub(super) async fn run(self, client: &Client) -> anyhow::Result<()> {
        match self {
            Self::Find(Find { words, process, version, state, refused_call, limit }) => {
                let version = version.map(|version| version.to_string());
                let q = Some(words.join(" "));
                let query = RunQuery { q, process, version, state, refused_call, ..RunQuery::default() };
                client.print(&find(client, query, limit.into()).await?, print_runs)
            }
            Self::Stuck => client.run(routes::ListStuckRuns {}, print_stuck).await,
            Self::CancelVersion(cancel) => cancel.run(client).await,
            Self::RequestStop(Stop { run, reason }) => {
                let request = routes::RequestStop { run: run_id(&run)?.to_string(), body: StopReason { reason } };
                client
                    .run(request, |_| println!("The operators are asked. The run continues until one cancels it."))
                    .await
            }
            Self::DeclineStop(Stop { run, reason }) => {
                let request = routes::DeclineStop { run: run_id(&run)?.to_string(), body: StopReason { reason } };
                client.run(request, |_| println!("The request is declined.")).await
            }
            Self::RemoveReader { stop: Stop { run, reason }, reader } => {
                let done = format!("{} has no part in this run any more.", line(&reader));
                let body = RemoveReaderRequest { reader, reason };
                client.run(routes::RemoveReader { run, body }, |_| println!("{done}")).await
            }
        }
    }
}

/// Finds at most `limit` runs. `next` is set if there may be more.
async fn find(client: &Client, query: RunQuery, limit: usize) -> anyhow::Result<RunPage> {
    let mut all = RunPage::default();
    for _ in 0..PAGES_MAX {
        let count = (limit - all.items.len()).min(RUNS_PER_REQUEST);
        let query = RunQuery { cursor: all.next, limit: Some(count), ..query.clone() };
        let page = client.send(routes::SearchRuns { query }).await?;
        all.items.extend(page.items);
        all.people.extend(page.people);
        all.next = page.next;
        if all.next.is_none() || all.items.len() >= limit {
            break;
        }
    }
    Ok(all)
}

fn waits_for(step: &OpenStep) -> &str {
    step.assigned_to.as_ref().map(AssignedTo::name).or(step.claimed_by.as_deref()).unwrap_or(&step.kind)
}

fn print_runs(page: &RunPage) {
    let rows = page.items.iter().map(|run| {
        let who = run.open.iter().map(|step| named(&page.people, waits_for(step))).collect::<Vec<_>>().join(", ");
        let (process, name) = (format!("{} {}", run.process, run.version), subject_text(run.subject.as_ref()));
        let state = if run.refused_call { format!("{}, refused call", run.state) } else { run.state.clone() };
        [run.id.clone(), process, state, relative(&run.started_at), who, name]
    });
    match rows.collect::<Vec<_>>().as_slice() {
        [] => println!("no runs"),
        rows => println!("{}", table(["RUN", "PROCESS", "STATE", "STARTED", "WAITS FOR", "NAME"], rows)),
    }
    if page.next.is_some() {
        println!("There may be more.");
    }
}

fn print_stuck(stuck: &StuckRuns) {
    let mut rows = Vec::new();
    for cause in &stuck.causes {
        for step in &cause.steps {
            let (run, name) = (&step.run, cause.cause.clone());
            let open = run.open.iter().find(|open| open.id == step.step_id);
            rows.push(if let Some(request) = run.stop_request.as_ref().filter(|_| name == "stop_requested") {
                [
                    name,
                    run.id.clone(),
                    String::new(),
                    "operators".to_owned(),
                    relative(&request.at),
                    format!("{}: {}", named(&stuck.people, &run.started_by), request.reason),
                ]
            } else if !step.calls.is_empty() {
                [
                    name,
                    run.id.clone(),
                    step.step_id.clone(),
                    "owners".to_owned(),
                    relative(&step.since),
                    step.calls_text(),
                ]
            } else {
                let (who, subject) =
                    (named(&stuck.people, open.map_or_default(waits_for)), subject_text(run.subject.as_ref()));
                let about = step.event.as_ref().map_or(subject, HeldEvent::outlook);
                [name, run.id.clone(), step.step_id.clone(), who, relative(&step.since), about]
            });
        }
    }
    match rows.as_slice() {
        [] => println!("no run is stuck"),
        rows => println!("{}", table(["CAUSE", "RUN", "STEP", "WAITS FOR", "SINCE", "ABOUT"], rows)),
    }
    if stuck.causes.iter().any(|cause| cause.has_more) {
        println!("There are more. They show once these are solved.");
    }
}

impl CancelVersion {
    async fn run(self, client: &Client) -> anyhow::Result<()> {
        let Self { process, version, reason, dry_run, yes } = self;
        // A mistyped name or number has no runs either.
        client.send(routes::ShowVersion { process: process.clone(), version }).await?;
        let search = RunQuery {
            process: Some(process.clone()),
            version: Some(version.to_string()),
            state: Some("open".to_owned()),
            ..RunQuery::default()
        };
        let found = find(client, search, usize::MAX).await?;
        if dry_run {
            return client.print(&found, |found| {
                print_runs(found);
                println!("Runs that would be cancelled: {}. Nothing was changed.", found.items.len());
            });
        }
        let count = found.items.len();
        let question =
            format!("Cancel the open runs of version {version} of {process} ({count})? Nobody can continue them.");
        confirm(&question, yes || count == 0)?;
        let (mut all, reason) = (CancelledRuns { runs: Vec::new(), dry_run }, reason.unwrap_or_default());
        for part in found.items.chunks(RUNS_PER_REQUEST) {
            let body =
                CancelRuns { runs: part.iter().map(|run| run.id.clone()).collect(), reason: reason.clone(), dry_run };
            let done = client.send(routes::CancelManyRuns { body }).await?;
            all.runs.extend(done.runs);
            if count > RUNS_PER_REQUEST {
                eprintln!("{} of {count} runs", all.runs.len());
            }
        }
        let failed: Vec<_> = all.runs.iter().filter_map(|run| Some((&run.run, run.error.as_ref()?))).collect();
        client.print(&all, |_| {
            for (run, error) in &failed {
                println!("{run}: {}", line(&error.message));
            }
            println!("Runs cancelled: {}", count - failed.len());
        })?;
        // A run that has ended meanwhile is not open either.
        let is_complete = found.next.is_none() && failed.iter().all(|(_, error)| error.issues == ["run_ended"]);
        ensure!(is_complete, "some runs may still be open; retry the command");
        Ok(())
    }
}
