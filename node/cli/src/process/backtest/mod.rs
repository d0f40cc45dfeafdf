//! `quorate process backtest` (`docs/guides/backtests.md`).
//!
//! `cases` saves the cases in a folder, `attempt` does one again and compares it, and `summary` and `page` report. Cases and results
//! are read and written line by line, so memory does not grow with their number.

mod attempt;
mod cases;
mod page;
mod recording;
mod results;
mod summary;
mod untested;

use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use agentprocess::Process;
use anyhow::{Context, anyhow, ensure};
use clap::{Args, value_parser};
use futures_util::{StreamExt as _, stream};
use quorate_statemachine::shard::backtest::trial::Draft;
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::rows::Definition;
use quorate_worker::{Tester, TesterArgs};
use sha2::{Digest as _, Sha256};

use super::bindings::{read_bindings, read_offline};
use super::file::ProcessFile;
use crate::client::connection::Connection;
use attempt::Attempts;
use cases::{BINDINGS, Cases};
use results::Results;
use summary::{Limits, Summary};

/// The exit status if a limit is exceeded.
const OVER_LIMIT: i32 = 3;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// Do a step of past runs again with a draft, a model or a script, and compare the results
///
/// Changes no run, and calls no tool that may write. Exits with status 3 if a limit is exceeded.
/// After an interruption, the same command continues.
///
///   quorate process backtest expenses --step review --draft ./expenses \
///       --model qwen3 --base-url http://127.0.0.1:11434/v1
///   quorate process backtest expenses --step review --save cases
///   quorate process backtest expenses --step review --cases cases -- ./script
#[derive(Args)]
#[command(verbatim_doc_comment)]
#[expect(clippy::doc_markdown, reason = "the help shows this text as it is")]
pub(super) struct Backtest {
    /// Name of the process
    #[arg(value_name = "NAME")]
    process: String,
    /// Id of a step for agents
    #[arg(long, value_name = "ID")]
    step: String,
    /// A changed PROCESS.md, or its folder, which may have bindings [default: the latest version, or the one in --cases]
    #[arg(long, value_name = "FOLDER|FILE")]
    draft: Option<PathBuf>,
    /// Number of runs, newest first. Each result that an agent submitted in them is a case
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u32).range(1..=100_000))]
    last: u32,
    /// Only save the cases in this folder. They contain the data and files of the runs
    #[arg(long, value_name = "DIR", conflicts_with_all = ["draft", "model", "command"])]
    save: Option<PathBuf>,
    /// Use saved cases, without a server
    #[arg(long, value_name = "DIR", conflicts_with_all = ["save", "last"])]
    cases: Option<PathBuf>,
    /// Folder for report.html, results.jsonl and the fetched cases
    #[arg(long, value_name = "DIR", default_value = "backtest")]
    out: PathBuf,
    /// Do not compare this output field, or `next`, or `calls`; repeat it for several
    #[arg(long, value_name = "FIELD")]
    ignore: Vec<String>,
    /// Do each case this often. The worst result counts
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..=10))]
    repeat: u32,
    /// Start no further case once this many tokens are used
    #[arg(long, value_name = "TOKENS", default_value_t = 5_000_000)]
    budget: u64,
    /// Number of cases at the same time
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = value_parser!(u8).range(1..=100))]
    concurrency: u8,
    #[command(flatten)]
    limits: Limits,
    #[command(flatten)]
    tester: TesterArgs,
}

/// What the cases are tried with.
struct Setup {
    draft: Draft,
    not_tested: Vec<String>,
    /// A fingerprint that is equal for two commands with the same results.
    fingerprint: String,
}

impl Backtest {
    pub(super) async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        let fetch = async |folder: &Path| {
            Cases::fetch(&connection.open()?, folder, (&self.process, &self.step), self.last).await
        };
        if let Some(folder) = &self.save {
            return fetch(folder).await.map(|cases| cases.print_saved(connection.json));
        }
        ensure!(
            self.tester.is_given(),
            "say who does the step: a model with --model and --base-url, or a script after --"
        );
        let tester = Tester::new(&self.tester, connection.ca_file.as_deref()).await?;
        let (results, fetched) = (Results::new(&self.out)?, self.out.join("cases"));
        let continues =
            |cases: &Cases| self.setup(cases, connection.json).is_ok_and(|setup| results.continues(&setup.fingerprint));
        let cases = match &self.cases {
            Some(folder) => {
                connection.ignore_server();
                Cases::open(folder)?
            }
            None => match Cases::open(&fetched).ok().filter(|cases| results.is_unfinished() && continues(cases)) {
                Some(cases) => cases,
                None => fetch(&fetched).await?,
            },
        };
        let setup = self.setup(&cases, connection.json)?;
        let draft = self.draft.as_ref().map(|path| format!("the draft {}", path.display()));
        let draft = draft.unwrap_or_else(|| format!("version {}", cases.index.version));
        let tested_with = format!("{draft} and {}", self.tester.describe());
        let mut summary = Summary::new(&cases, self.repeat, tested_with, setup.not_tested.clone());
        let stopped = tokio::select! {
            stopped = self.try_all((&cases, &setup, &tester), &results, &mut summary) => stopped,
            _ = tokio::signal::ctrl_c() => Err(anyhow!("interrupted")),
        };
        summary.finish(&self.limits, &self.out);
        if summary.done > 0 {
            page::write(&summary, &results)?;
            summary.print(connection.json)?;
        }
        let place = format!("stopped after {} of {} cases", summary.done, summary.cases);
        stopped.with_context(|| format!("{place}; the same command continues"))?;
        ensure!(
            summary.done == summary.cases,
            "{place}: {} tokens are used; raise --budget to continue",
            summary.tokens()
        );
        results.finish()?;
        if !summary.exceeded.is_empty() {
            quorate_worker::stderr::flush();
            std::process::exit(OVER_LIMIT);
        }
        Ok(())
    }

    fn setup(&self, cases: &Cases, json: bool) -> anyhow::Result<Setup> {
        let (name, step, saved) = (&self.process, &self.step, &cases.index);
        ensure!(
            (name, step) == (&saved.process, &saved.step),
            "{} has the cases of the step {} of {}; name those, or save other cases with --save",
            cases.folder.display(),
            saved.step,
            saved.process
        );
        let file = ProcessFile::read(self.draft.as_ref().unwrap_or(&cases.folder.join("PROCESS.md")))?;
        let document = file.document(json)?;
        ensure!(
            document.process.name == *name,
            "the draft is of the process {}, and not of {name}",
            document.process.name
        );
        let own = self.draft.as_ref().map(|folder| folder.join(BINDINGS)).filter(|file| file.is_file());
        let path = own.unwrap_or_else(|| cases.folder.join(BINDINGS));
        let bindings = read_bindings(&path)?;
        let (bound, _) = read_offline(bindings.as_bytes(), &document.process)
            .with_context(|| format!("cannot use {}", path.display()))?;
        cases::check_step(&document.process, step)?;
        let executing = bound.bindings.rules.controls.tools.actions().find(|rule| rule.executed_in == step);
        if let Some(proposer) = executing.and_then(|rule| rule.action.proposed_in.first()) {
            anyhow::bail!(
                "--step {step}: this step only executes the actions that were proposed, so there is nothing to compare; test --step {proposer}"
            );
        }
        self.check_ignored(&document.process)?;
        let mut not_tested = Vec::new();
        if let Some(draft) = &self.draft {
            not_tested.extend(untested::of_process(cases, &file.bytes)?);
            not_tested.extend(untested::of_bindings(cases, draft, &document.process)?);
        }
        not_tested.extend(self.ignore.iter().map(|field| format!("{field}, because of --ignore")));
        let options =
            format!("{:?}", (&self.ignore, self.repeat, self.last, self.tester.fingerprint(), &bindings, saved));
        let fingerprint = hex(&Sha256::new_with_prefix(options).chain_update(&file.bytes).finalize());
        let definition = Definition { process: document.process, body: document.body };
        Ok(Setup {
            draft: Draft::new(definition, bound.bindings.rules.controls, step).context("no such step")?,
            not_tested,
            fingerprint,
        })
    }

    fn check_ignored(&self, process: &Process) -> anyhow::Result<()> {
        let work = process.step_index(&self.step).and_then(|step| process.steps[step].work());
        let fields = work.iter().flat_map(|work| &work.output.declared).map(|field| field.name.as_str());
        let known: Vec<_> = fields.chain(["next", "calls", "actions"]).collect();
        for name in &self.ignore {
            ensure!(
                known.contains(&name.as_str())
                    || name.strip_prefix("output.").is_some_and(|name| known.contains(&name)),
                "--ignore {name}: the step has no such field; choose from: {}",
                known.join(", ")
            );
        }
        Ok(())
    }

    /// Results are written in the order of the cases, so their number says where to continue.
    async fn try_all(
        &self,
        (cases, setup, tester): (&Cases, &Setup, &Tester),
        results: &Results,
        summary: &mut Summary,
    ) -> anyhow::Result<()> {
        let mut file = results.open(&setup.fingerprint, |result| summary.add(result))?;
        if summary.done > 0 {
            eprintln!("Continuing after {} cases. To start again, delete {}.", summary.done, self.out.display());
        }
        let attempts = Attempts { cases, draft: &setup.draft, tester, ignored: &self.ignore, repeats: self.repeat };
        let (tokens, mut shown) = (Cell::new(summary.tokens()), Instant::now());
        let rest = cases.lines()?.skip(usize::try_from(summary.done)?).take_while(|_| tokens.get() < self.budget);
        let attempts = &attempts;
        let mut compared = stream::iter(rest)
            .map(|case| async move { attempts.compare(&case?).await })
            .buffered(self.concurrency.into());
        while let Some(result) = compared.next().await {
            let result = result?;
            file.add(&result)?;
            summary.add(&result);
            tokens.set(summary.tokens());
            if shown.elapsed() >= PROGRESS_INTERVAL {
                eprintln!("{} of {} cases, {} tokens", summary.done, summary.cases, tokens.get());
                shown = Instant::now();
            }
        }
        Ok(())
    }
}
