//! `quorate cluster finish-restore`: works through the server's checklist with the single commands.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use clap::Args;
use quorate_audit::reconcile::{Kind as FindingKind, Report};
use quorate_model::admin::{ChecklistScope, RestoreChecklist, RestoreTask, RestoreTaskKind as Kind};
use quorate_model::routes;
use quorate_model::sentence::quantity;
use quorate_statemachine::undone::UndoneKind;

use super::undone;
use crate::audit::{compare_with_server, reconcile_calls};
use crate::client::Client;
use crate::output::as_progress;
use crate::output::suggestion::suggest;
use crate::output::terminal::{ask, confirm, is_interactive, line};
use crate::process::action_limits::Limits;
use crate::runs::restored;

/// The tasks that this command can do, in their order.
const KINDS: [Kind; 5] =
    [Kind::SkipRepeats, Kind::Release, Kind::ReconcileCalls, Kind::ConfirmLimits, Kind::ConfirmRuns];

/// Lead through all that is left after a restore or a recovery. Exits with status 0 only if nothing is left
///
/// At a terminal, it asks before each task. In a script, or with an option that names a task, it does only the named tasks, and
/// asks nothing. Repeat it as often as you like.
///
///   quorate cluster finish-restore
///   quorate cluster finish-restore --skip-repeats --release
///   quorate cluster finish-restore --statement bank.csv --confirm-limits --confirm-runs "Asked the requesters"
#[derive(Args)]
#[command(verbatim_doc_comment)]
#[expect(clippy::struct_excessive_bools, reason = "each is an option")]
pub struct FinishRestore {
    /// Skip all messages and times of schedules that would be duplicated when maintenance mode ends
    #[arg(long)]
    skip_repeats: bool,
    /// End maintenance mode
    #[arg(long)]
    release: bool,
    #[command(flatten)]
    consent: undone::Consent,
    /// Reconcile the log with this bank statement, and record that the calls in it happened: CSV, CAMT.053 or MT940. A difference stops the command. Can be repeated
    #[arg(long = "statement", value_name = "FILE")]
    statements: Vec<PathBuf>,
    /// Accept the counters of limits, in each process whose calls are reconciled
    #[arg(long)]
    confirm_limits: bool,
    /// Confirm the waiting runs, in each process whose limits are confirmed. The note says what you have checked
    #[arg(long, value_name = "NOTE")]
    confirm_runs: Option<String>,
    /// Only show what is left, and which tasks the options name
    #[arg(long)]
    dry_run: bool,
}

impl FinishRestore {
    pub(super) async fn run(self, client: Client) -> anyhow::Result<()> {
        // A mistake must show before the first change.
        for file in &self.statements {
            std::fs::metadata(file).with_context(|| format!("cannot read {}", file.display()))?;
        }
        let has_empty_note = self.confirm_runs.as_ref().is_some_and(|note| note.trim().is_empty());
        ensure!(!has_empty_note, "--confirm-runs needs a note that says what you have checked");
        let mut list = checklist(&client).await?;
        ensure!(list.restore.is_some(), "this cluster knows of no restore or recovery");

        let json = client.json;
        let asks = is_interactive() && !json && !self.dry_run && !KINDS.into_iter().any(|kind| self.names(kind));
        let guide = Guide { options: &self, client: Client { json: false, ..client }, asks };
        if !json {
            guide.introduce(&list).await?;
        }
        let worked = as_progress(guide.work_through(&mut list)).await;
        // “Nothing is left to do” must not stand above an error.
        if json || worked.is_ok() || !list.tasks.is_empty() {
            Client { json, ..guide.client }.print(&list, print_tasks)?;
        }
        worked?;
        ensure!(list.tasks.is_empty(), "the restore is not finished");
        Ok(())
    }

    fn names(&self, kind: Kind) -> bool {
        match kind {
            Kind::SkipRepeats => self.skip_repeats,
            Kind::Release => self.release,
            Kind::ReconcileCalls => !self.statements.is_empty(),
            Kind::ConfirmLimits => self.confirm_limits,
            Kind::ConfirmRuns => self.confirm_runs.is_some(),
            Kind::CheckSteps | Kind::ApplyProcess | Kind::OtherOrganizations | Kind::Unknown => false,
        }
    }
}

async fn checklist(client: &Client) -> anyhow::Result<RestoreChecklist> {
    client.send(routes::ShowRestoreChecklist {}).await
}

struct Guide<'a> {
    options: &'a FinishRestore,
    client: Client,
    /// Whether the user is asked. Otherwise the options decide.
    asks: bool,
}

impl Guide<'_> {
    /// Prints the introduction of the checklist. Before the release, the server's operators also see what was undone.
    async fn introduce(&self, list: &RestoreChecklist) -> anyhow::Result<()> {
        if list.scope == ChecklistScope::Server && list.tasks.iter().any(|task| task.kind == Kind::Release) {
            let mut status = self.client.send(routes::ShowRestore {}).await?;
            // The tasks and the warnings have both.
            status.counts.remove(UndoneKind::Step.name());
            status.problems.clear();
            println!("{}", undone::undone_text(&status));
        } else {
            println!("{}", list.restore.as_deref().unwrap_or_default());
        }
        for warning in &list.warnings {
            println!("WARNING: {}", line(warning));
        }
        Ok(())
    }

    /// Stops at the first failure. `list` is then up to date, too.
    async fn work_through(&self, list: &mut RestoreChecklist) -> anyhow::Result<()> {
        for kind in KINDS.into_iter().filter(|kind| self.asks || self.options.names(*kind)) {
            let of_kind = || list.tasks.iter().filter(|task| task.kind == kind);
            let ready: Vec<_> = of_kind().filter(|task| task.obstacle.is_none() && task.waits_for.is_none()).collect();
            // Even if no call can be reconciled, the statement can have a payment that the restore has lost.
            if kind == Kind::ReconcileCalls && !self.asks && (ready.is_empty() || self.options.dry_run) {
                ensure_agreement(&compare_with_server(&self.client, &self.options.statements).await?)?;
            }
            if self.options.dry_run {
                of_kind().for_each(|task| println!("Without --dry-run, it tries in its turn: {}.", task.title()));
                continue;
            }
            // The release cannot be taken back, and would send what the caller wants to skip.
            let cannot_skip = kind == Kind::SkipRepeats && of_kind().any(|task| task.obstacle.is_some());
            ensure!(self.asks || !cannot_skip, "cannot skip the duplicates, so nothing was changed");
            if !ready.is_empty() {
                let done = self.do_tasks(&ready).await;
                *list = checklist(&self.client).await?;
                done?;
            }
        }
        Ok(())
    }

    /// Guides the user through tasks that all have the same kind.
    async fn do_tasks(&self, tasks: &[&RestoreTask]) -> anyhow::Result<()> {
        for (number, task) in (1..).zip(tasks) {
            println!("\n== {} ==\n{}", task.title(), task.reason());
            let process = task.process.as_deref().unwrap_or_default();
            match task.kind {
                Kind::SkipRepeats => self.skip_repeats().await?,
                Kind::Release => undone::release(&self.client, !self.asks, &self.options.consent).await?,
                // One statement is for all processes.
                Kind::ReconcileCalls if number == tasks.len() => self.reconcile_calls().await?,
                Kind::ConfirmLimits => self.confirm_limits(process).await?,
                Kind::ConfirmRuns => self.confirm_runs(process).await?,
                Kind::ReconcileCalls
                | Kind::CheckSteps
                | Kind::ApplyProcess
                | Kind::OtherOrganizations
                | Kind::Unknown => {}
            }
        }
        Ok(())
    }

    fn agrees(&self, question: &str) -> bool {
        confirm(question, !self.asks).is_ok()
    }

    async fn skip_repeats(&self) -> anyhow::Result<()> {
        if self.agrees("Skip all of them?") {
            return undone::skip(&self.client, Vec::new()).await;
        }
        println!("To skip only some, before maintenance mode ends: {}", suggest("cluster skip ITEM"));
        Ok(())
    }

    async fn reconcile_calls(&self) -> anyhow::Result<()> {
        let mut statements = self.options.statements.clone();
        if self.asks {
            let file = ask("File of the bank's statement (or Enter, to do this later):")?;
            if file.is_empty() {
                return Ok(());
            }
            statements.push(file.into());
        }
        let report = compare_with_server(&self.client, &statements).await?;
        reconcile_calls(&self.client, &report, !self.asks).await?;
        ensure_agreement(&report)
    }

    async fn confirm_limits(&self, process: &str) -> anyhow::Result<()> {
        if self.asks {
            Limits { name: process.to_owned(), confirm: false }.send(&self.client).await?;
        }
        if self.agrees("Accept these counters?") {
            Limits { name: process.to_owned(), confirm: true }.send(&self.client).await?;
        }
        Ok(())
    }

    async fn confirm_runs(&self, process: &str) -> anyhow::Result<()> {
        let mut listed = restored::list(&self.client, Some(process)).await?.items;
        listed.retain(|item| item.is_confirmable() && item.refused.is_none());
        let runs: Vec<_> = listed.iter().map(|item| item.run.id.clone()).collect();
        if let Some(note) = &self.options.confirm_runs {
            return restored::send_confirmations(&self.client, &runs, note, false).await;
        }
        for run in &runs {
            restored::print_actions(&self.client, run).await;
        }
        println!("{}\n", restored::table(&listed));
        println!("If one must not go on, answer no, and cancel it: {}", suggest("runs cancel RUN --reason TEXT"));
        if self.agrees("Confirm all of them?") {
            let note = ask("What have you checked?")?;
            restored::send_confirmations(&self.client, &runs, &note, false).await?;
        }
        Ok(())
    }
}

/// A confirmed run can repeat any payment that the log lacks. So a line without a call counts even if it is pending, or is dated tomorrow.
fn ensure_agreement(report: &Report) -> anyhow::Result<()> {
    let unexplained = report.findings.iter().filter(|it| it.kind == FindingKind::NotCompared && it.call.is_none());
    let count = report.differences + unexplained.count();
    ensure!(
        count == 0,
        "the statement and the log have {}; check each, cancel the runs that would pay again, and go on without --statement",
        quantity(count as u64, "difference")
    );
    Ok(())
}

fn print_tasks(list: &RestoreChecklist) {
    println!("\n{}", list.verdict());
    for (number, task) in (1..).zip(&list.tasks) {
        let mut lines = vec![task.title(), task.reason().to_owned()];
        lines.extend(task.obstacle.as_deref().map(line));
        lines.extend(list.order_text(task));
        lines.extend(task.commands().into_iter().map(suggest));
        println!("\n{number}. {}", lines.join("\n   "));
    }
}
