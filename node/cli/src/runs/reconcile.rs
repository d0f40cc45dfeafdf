//! The commands of `quorate runs` that list and reconcile tool calls.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use quorate_model::admin::{
    CallAnswer, ErrorDetails, ReconcileCallRequest, ReconcileResult, ReconciledCall, RecordedCall, RunCalls,
    UnreconciledCalls, UnreconciledQuery,
};
use quorate_model::routes;
use quorate_model::sentence::quantity;
use quorate_proto::RunId;
use quorate_service::operations::{Operations, who};
use quorate_worker::read_text;
use serde::Serialize;

use super::escalations::run_id;
use crate::client::{Client, Connection};
use crate::output::suggestion::suggest;
use crate::output::terminal::{confirm, line};

/// Maximum number of calls in a list, and in a file of answers.
const CALLS_MAX: usize = 10_000;
const WARNING_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Subcommand)]
pub(crate) enum Reconcile {
    /// List the tool calls that wait for a person, or all calls of one run
    #[command(after_help = who(Operations::unreconciled_calls))]
    Calls {
        /// Id of a run
        run: Option<String>,
        /// Only the calls of this process
        #[arg(long, value_name = "NAME", conflicts_with = "run")]
        process: Option<String>,
    },
    /// Say whether a tool call happened, skip an action, or ask for a second effect
    #[command(name = "settle-call", after_help = who(Operations::reconcile_call))]
    One {
        /// Id of the run
        run: String,
        /// Id of the step
        step: String,
        /// Number of the call, from `quorate runs calls`
        call: u32,
        /// `happened`, `not-happened`, `skip` to go on without an action that did not happen, or `again` for a second effect of a call that is done
        #[arg(value_parser = read_answer)]
        answer: CallAnswer,
        /// The reference of a call that happened, or else the reason. `not-happened` and `skip` need none
        #[arg(long, value_name = "TEXT")]
        note: Option<String>,
        #[command(flatten)]
        options: AnswerOptions,
    },
    /// Reconcile several tool calls, for example after an outage
    #[command(name = "settle-calls", after_help = who(Operations::reconcile_call))]
    Several {
        /// A file with one line for each call: RUN STEP CALL ANSWER NOTE, as for `settle-call`
        file: PathBuf,
        #[command(flatten)]
        options: AnswerOptions,
    },
}

#[derive(Args)]
pub(crate) struct AnswerOptions {
    /// Only show each call, and check that its answer fits
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,
}

pub(crate) struct CallDecision {
    pub(crate) run: RunId,
    pub(crate) request: ReconcileCallRequest,
}

#[derive(Default, Serialize)]
struct Results {
    #[serde(rename = "settled")]
    reconciled: Vec<ReconciledCall>,
    failed: Vec<NotReconciled>,
}

#[derive(Serialize)]
struct NotReconciled {
    run: String,
    step: String,
    call: u32,
    error: ErrorDetails,
}

impl Reconcile {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        match self {
            Self::Calls { run: Some(run), .. } => {
                client.run(routes::ListRunCalls { run: run_id(&run)?.to_string() }, print_run_calls).await
            }
            Self::Calls { run: None, process } => {
                client.print(&unreconciled(client, process).await?, print_unreconciled)
            }
            Self::One { run, step, call, answer, note, options } => {
                let request =
                    ReconcileCallRequest { step, call, answer, note: note.unwrap_or_default(), dry_run: false };
                reconcile_one(client, &CallDecision { run: run_id(&run)?, request }, &options).await
            }
            Self::Several { file, options } => reconcile_several(client, &read_answers(&file)?, &options).await,
        }
    }
}

pub(crate) async fn unreconciled(client: &Client, process: Option<String>) -> anyhow::Result<UnreconciledCalls> {
    let mut all = UnreconciledCalls::default();
    loop {
        let query = UnreconciledQuery { process: process.clone(), cursor: all.next, limit: None };
        let page = client.send(routes::ListUnreconciledCalls { query }).await?;
        all.items.extend(page.items);
        all.next = page.next;
        if all.next.is_none() || all.items.len() >= CALLS_MAX {
            return Ok(all);
        }
    }
}

/// The first line begins as that of its answer does.
fn describe(call: &RecordedCall) -> String {
    let RecordedCall { run, step, call: number, tool, process, at, key, result, .. } = call;
    let mut lines =
        vec![format!("{run} {step} {number}: {tool} in {process}"), format!("Began at {at}, with the key {key}")];
    lines.extend(call.argument_texts().iter().map(|(name, value)| format!("{name} = {value}")));
    lines.push(call.outcome_text().to_owned());
    lines.extend((!result.is_empty()).then(|| format!("Result: {result}")));
    lines.iter().map(|text| line(text)).collect::<Vec<_>>().join("\n  ")
}

fn print_unreconciled(found: &UnreconciledCalls) {
    if found.items.is_empty() {
        return println!("no call waits for a person");
    }
    for call in &found.items {
        println!("{}\n", describe(call));
    }
    if found.next.is_some() {
        println!("There are more. They show once these are reconciled.");
    }
    println!("If a call happened: {}", suggest("runs settle-call RUN STEP CALL happened --note REFERENCE"));
    println!("If it did not: {}", suggest("runs settle-call RUN STEP CALL not-happened"));
    if found.items.iter().any(|call| call.answers.contains(&CallAnswer::Skip)) {
        println!("To go on without an action that did not happen: {}", suggest("runs settle-call RUN STEP CALL skip"));
    }
}

fn print_run_calls(found: &RunCalls) {
    if found.calls.is_empty() {
        println!("the run has executed no call that may write");
    }
    for call in &found.calls {
        println!("{}\n  After a later return or a rework: {}", describe(call), call.repeat_text());
    }
    if found.omitted > 0 {
        println!("Not shown: {}", quantity(found.omitted, "earlier call"));
    }
}

/// Says what a return or a rejection at `step` does with the calls so far. It says nothing to a person who cannot list them, since she
/// may decide without the administration API.
pub(crate) async fn warn_of_repeats(connection: &Connection, run: &str, step: &str) {
    let Ok(client) = connection.open() else { return };
    let calls = client.send(routes::ListRunCalls { run: run.to_owned() });
    let Ok(Ok(found)) = tokio::time::timeout(WARNING_TIMEOUT, calls).await else { return };
    for call in found.calls.iter().filter(|call| call.can_come_again(step)) {
        eprintln!("{}\n  If an agent asks for this call again: {}", describe(call), call.repeat_text());
        if call.unreconciled {
            let command = format!("runs settle-call {run} {} {} ANSWER", call.step, call.call);
            eprintln!("  Reconcile it first: {}", suggest(command));
        }
    }
}

impl CallDecision {
    fn route(&self, dry_run: bool) -> routes::ReconcileCall {
        routes::ReconcileCall {
            run: self.run.to_string(),
            body: ReconcileCallRequest { dry_run, ..self.request.clone() },
        }
    }
}

fn print_reconciled(ReconciledCall { run, step, call, result, found }: &ReconciledCall) {
    match found {
        Some(found) => println!("{}\n  The answer fits. {}", describe(found), result.text()),
        None => println!("{run} {step} {call}: {}", result.text()),
    }
}

async fn reconcile_one(client: &Client, answer: &CallDecision, options: &AnswerOptions) -> anyhow::Result<()> {
    if !options.dry_run && !options.yes {
        let tried = client.send(answer.route(true)).await?;
        let question = match answer.request.answer {
            CallAnswer::Happened => "Record that it happened? It is then not retried.",
            CallAnswer::NotHappened => "Record that it did not happen? An open step then retries it.",
            CallAnswer::Again => "Allow a second effect?",
            CallAnswer::Skip => "Record that it did not happen, and skip it? The later actions then go on.",
        };
        confirm(&format!("{}\n{question}", tried.found.as_ref().map_or_default(describe)), false)?;
    }
    let print = |reconciled: &ReconciledCall| {
        print_reconciled(reconciled);
        if answer.request.answer == CallAnswer::Skip && reconciled.result == ReconcileResult::Recorded {
            println!("To see what the step still needs: {}", suggest(format!("runs show {}", reconciled.run)));
        }
    };
    client.run(answer.route(options.dry_run), print).await
}

pub(crate) async fn reconcile_several(
    client: &Client,
    answers: &[CallDecision],
    options: &AnswerOptions,
) -> anyhow::Result<()> {
    let is_repeated =
        |answer: &&CallDecision| matches!(answer.request.answer, CallAnswer::NotHappened | CallAnswer::Again);
    let repeated = answers.iter().filter(is_repeated).count();
    let question =
        format!("Reconcile {}? {repeated} of them can then be retried.", quantity(answers.len() as u64, "call"));
    confirm(&question, options.yes || options.dry_run)?;
    let mut results = Results::default();
    let sent = send_all(client, answers, options.dry_run, &mut results).await;
    client.print(&results, |results| {
        results.reconciled.iter().for_each(print_reconciled);
        for NotReconciled { run, step, call, error } in &results.failed {
            println!("{run} {} {call}: {}", line(step), line(&error.message));
        }
    })?;
    sent.context("the other calls may not be reconciled; retry the command")?;
    // The same file can be sent again after an interruption.
    let refused = results.failed.iter().filter(|failed| failed.error.issues != ["already_settled"]).count();
    ensure!(refused == 0, "the server has refused {}", quantity(refused as u64, "answer"));
    Ok(())
}

async fn send_all(
    client: &Client,
    answers: &[CallDecision],
    dry_run: bool,
    results: &mut Results,
) -> anyhow::Result<()> {
    for answer in answers {
        match client.try_send(answer.route(dry_run)).await? {
            Ok(reconciled) => results.reconciled.push(reconciled),
            Err(refusal) if refusal.error.code == "retry" => bail!("{}", refusal.error.message),
            Err(refusal) => {
                let ReconcileCallRequest { step, call, .. } = answer.request.clone();
                results.failed.push(NotReconciled { run: answer.run.to_string(), step, call, error: refusal.error });
            }
        }
    }
    Ok(())
}

fn read_answer(text: &str) -> anyhow::Result<CallAnswer> {
    match text {
        "happened" => Ok(CallAnswer::Happened),
        "not-happened" | "not_happened" => Ok(CallAnswer::NotHappened),
        "again" => Ok(CallAnswer::Again),
        "skip" => Ok(CallAnswer::Skip),
        _ => bail!("the answer must be happened, not-happened, skip or again"),
    }
}

/// Reads the whole file before anything is sent.
fn read_answers(file: &Path) -> anyhow::Result<Vec<CallDecision>> {
    let text = read_text(file).with_context(|| format!("cannot read {}", file.display()))?;
    let mut answers = Vec::new();
    let mut seen = BTreeSet::new();
    for (number, text) in (1..).zip(text.lines().map(str::trim)) {
        if text.is_empty() || text.starts_with('#') {
            continue;
        }
        let place = format!("{}, line {number}", file.display());
        let answer = read_line(text).context(place.clone())?;
        let is_new = seen.insert((answer.run, answer.request.step.clone(), answer.request.call));
        ensure!(is_new, "{place}: an earlier line names the same call");
        answers.push(answer);
    }
    ensure!((1..=CALLS_MAX).contains(&answers.len()), "{} must have 1 to {CALLS_MAX} answers", file.display());
    Ok(answers)
}

fn read_line(text: &str) -> anyhow::Result<CallDecision> {
    let words: Vec<_> = text.split_whitespace().collect();
    let [run, step, call, answer, note @ ..] = words.as_slice() else { bail!("expected RUN STEP CALL ANSWER NOTE") };
    let request = ReconcileCallRequest {
        step: (*step).to_owned(),
        call: call.parse().context("CALL must be a number")?,
        answer: read_answer(answer)?,
        note: note.join(" "),
        dry_run: false,
    };
    Ok(CallDecision { run: run_id(run)?, request })
}
