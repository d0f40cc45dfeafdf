//! `quorate runs restored` and `quorate runs confirm`.

use anyhow::ensure;
use clap::{Args, Subcommand};
use quorate_model::admin::{
    ActionsQuery, ConfirmRuns, ConfirmedRuns, RESTORED_RUNS_MAX, RestoredQuery, RestoredRun, RestoredRuns, RunActions,
};
use quorate_model::routes;
use quorate_model::sentence::quantity;
use quorate_model::view::actions;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_service::operations::{Operations, who};

use super::escalations::run_id;
use crate::client::{Client, point_to_checklist};
use crate::output::suggestion::suggest;
use crate::output::terminal::{complete_table, confirm, line};

/// One command reads at most this many pages.
const PAGES_MAX: usize = 1000;

#[derive(Subcommand)]
pub(crate) enum Restored {
    /// List the runs whose writing steps wait after a restore, with what the backup knows of each
    #[command(name = "restored", after_help = who(Operations::restored_runs))]
    Table {
        /// Only runs of this process
        #[arg(long, value_name = "NAME")]
        process: Option<String>,
    },
    /// Let restored runs write again. A step whose call the backup knows still goes to a person
    #[command(after_help = who(Operations::confirm_runs))]
    Confirm(Confirm),
}

#[derive(Args)]
pub(crate) struct Confirm {
    /// Ids from `quorate runs restored`
    #[arg(value_name = "RUN", required_unless_present = "all")]
    runs: Vec<String>,
    /// Confirm all runs of that list
    #[arg(long, conflicts_with = "runs")]
    all: bool,
    /// With --all: only runs of this process
    #[arg(long, value_name = "NAME", conflicts_with = "runs")]
    process: Option<String>,
    /// What you have checked. The records of the runs show it
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    note: Option<String>,
    /// Only say which runs can be confirmed
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

impl Restored {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        match self {
            Self::Table { process } => client.print(&list(client, process.as_deref()).await?, print_table)?,
            Self::Confirm(command) => command.run(client).await?,
        }
        point_to_checklist(client);
        Ok(())
    }
}

pub(crate) async fn list(client: &Client, process: Option<&str>) -> anyhow::Result<RestoredRuns> {
    let mut all = RestoredRuns::default();
    for _ in 0..PAGES_MAX {
        let query = RestoredQuery { process: process.map(str::to_owned), cursor: all.next, limit: None };
        let page = client.send(routes::ListRestoredRuns { query }).await?;
        all.items.extend(page.items);
        all.next = page.next;
        if all.next.is_none() {
            return Ok(all);
        }
    }
    eprintln!("There are more runs. They show once these are confirmed.");
    Ok(all)
}

pub(crate) fn table(runs: &[RestoredRun]) -> String {
    let mut rows = Vec::new();
    for RestoredRun { run, key, steps, backup, unknown_calls, refused } in runs {
        let steps: Vec<_> =
            steps.iter().map(|step| format!("{}{}", step.id, if step.needs_check { " (CHECK)" } else { "" })).collect();
        let name = key.as_ref().or(run.subject.as_ref().map(|subject| &subject.value)).map_or("-", String::as_str);
        let unknown = format!("UNKNOWN OUTCOME: {}", quantity((*unknown_calls).into(), "call"));
        let facts: Vec<_> = (*unknown_calls > 0).then_some(unknown).into_iter().chain(backup.iter().cloned()).collect();
        let first = facts.first().map_or("nothing more", String::as_str);
        rows.push([&*run.id, &run.process, name, &run.started_by, &steps.join(", "), first].map(line));
        rows.extend(facts.iter().skip(1).map(|fact| ["", "", "", "", "", fact].map(line)));
        rows.extend(
            refused.iter().map(|reason| ["", "", "", "", "", &format!("You cannot confirm it. {reason}")].map(line)),
        );
    }
    complete_table(["RUN", "PROCESS", "NAME", "REQUESTER", "STEPS", "THE BACKUP KNOWS"], &rows)
}

fn print_table(found: &RestoredRuns) {
    if found.items.is_empty() {
        return println!("no run waits after a restore");
    }
    println!("{}\n", table(&found.items));
    if found.items.iter().flat_map(|item| &item.steps).any(|step| step.needs_check) {
        println!("A step with CHECK goes to a person even after a confirmation.");
    }
    if found.items.iter().any(|item| item.unknown_calls > 0) {
        println!(
            "A call of unknown outcome may have been executed. No confirmation retries it: {}",
            suggest("runs calls")
        );
    }
    println!("Cancel the runs that must not go on. Confirm the others: {}", suggest("runs confirm RUN --note TEXT"));
}

impl Confirm {
    async fn run(self, client: &Client) -> anyhow::Result<()> {
        let Self { mut runs, all, process, note, dry_run, yes } = self;
        for run in &runs {
            run_id(run)?;
        }
        if all {
            let mut listed = list(client, process.as_deref()).await?.items;
            listed.retain(RestoredRun::is_confirmable);
            if !listed.is_empty() && !yes && !dry_run {
                eprintln!("{}\n", table(&listed));
            }
            runs = listed.into_iter().map(|item| item.run.id).collect();
        }
        if !dry_run && !runs.is_empty() {
            for run in runs.iter().filter(|_| !yes) {
                print_actions(client, run).await;
            }
            let count = quantity(runs.len() as u64, "run");
            confirm(
                &format!("Confirm {count}? Agents then execute their calls, even if a cancellation was lost."),
                yes,
            )?;
        }
        send_confirmations(client, &runs, &note.unwrap_or_default(), dry_run).await
    }
}

pub(crate) async fn send_confirmations(
    client: &Client,
    runs: &[String],
    note: &str,
    dry_run: bool,
) -> anyhow::Result<()> {
    let mut results = ConfirmedRuns { runs: Vec::new(), dry_run };
    for part in runs.chunks(RESTORED_RUNS_MAX) {
        if !results.runs.is_empty() && !client.json {
            eprintln!("Done: {} of {} runs.", results.runs.len(), runs.len());
        }
        let body = ConfirmRuns { runs: part.to_vec(), note: note.to_owned(), dry_run };
        let done = client.send(routes::ConfirmRestoredRuns { body }).await?;
        results.runs.extend(done.runs);
    }
    client.print(&results, print_results)?;
    ensure!(results.runs.iter().all(|result| result.error.is_none()), "some runs cannot be confirmed");
    Ok(())
}

/// The confirmation reports a run that cannot be read.
pub(crate) async fn print_actions(client: &Client, run: &str) {
    let request = routes::ShowRunActions { run: run.to_owned(), query: ActionsQuery::default() };
    let Ok(RunActions(stored)) = client.send(request).await else { return };
    let text = actions::read(&stored).map(|actions| Allowed::of_run(&actions, &in_utc).to_text());
    if let Some(text) = text.ok().filter(|text| !text.is_empty()) {
        eprintln!("{run}\n{text}\n");
    }
}

fn print_results(results: &ConfirmedRuns) {
    for result in &results.runs {
        match &result.error {
            Some(error) => println!("{}: {}", result.run, line(&error.message)),
            None if results.dry_run => println!("{}", result.run),
            None => {}
        }
    }
    let count = results.runs.iter().filter(|result| result.error.is_none()).count();
    if results.dry_run {
        println!("Runs that would be confirmed: {count}. Nothing was changed.");
    } else {
        println!("Runs confirmed: {count}");
    }
}
