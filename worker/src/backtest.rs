//! Does the work of a past claim again, for `quorate process backtest`. A [`Replay`] stands in for the tools and the server.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::value_parser;
use prometheus_client::metrics::counter::Counter;
use sha2::{Digest, Sha256};
use tokio::time::{sleep, timeout};

use crate::answer::{Crash, Failure, StepResult};
use crate::args::{ModelArgs, duration};
use crate::child::Children;
use crate::executor::Executor;
use crate::folder::{StepFolder, WorkDir};
use crate::model::{Conversation, Model};
use crate::script::Script;
use crate::task::{Claim, EarlierFile, Progress, ReadyStep, Task, Usage};
use crate::tools::{Caller, Replay, Toolbox};
use crate::worker::DEFAULT_UPLOAD_BYTES;
use crate::{exact, transport};

const OUTPUT_BYTES_MAX: u64 = 16 << 20;
/// A case waits this often for a service, for twice as long each time.
const WAITS_MAX: u32 = 5;
const LONGEST_WAIT: Duration = Duration::from_mins(1);
/// Maximum size of a file that is hashed. Larger ones are taken for programs that nobody edits.
const HASHED_BYTES_MAX: u64 = 1 << 20;

/// Who does the step.
#[derive(clap::Args, Debug)]
pub struct TesterArgs {
    /// Script and its arguments, as for a worker. It gets the mode `test`, and must then cause no effect
    #[arg(last = true, value_name = "PROGRAM", conflicts_with = "model")]
    command: Vec<OsString>,
    /// Time limit for each attempt
    #[arg(long, value_name = "SPAN", default_value = "30m", value_parser = duration)]
    timeout: Duration,
    /// Count a case as escalated after this many failed attempts or refused results
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = value_parser!(u32).range(1..=100))]
    tries: u32,
    #[command(flatten)]
    model: ModelArgs,
}

impl TesterArgs {
    pub fn is_given(&self) -> bool {
        self.model.name.is_some() || !self.command.is_empty()
    }

    pub fn describe(&self) -> String {
        let script = || format!("the script {}", self.command.join(" ".as_ref()).to_string_lossy());
        self.model.name.as_ref().map_or_else(script, |name| format!("the model {name}"))
    }

    /// Changes with the options, and with the files that they name.
    pub fn fingerprint(&self) -> String {
        let mut hash = Sha256::new_with_prefix(format!("{self:?}"));
        let paths = self.command.iter().map(Path::new).chain(self.model.mcp_config.as_deref());
        for path in
            paths.filter(|path| path.metadata().is_ok_and(|file| file.is_file() && file.len() <= HASHED_BYTES_MAX))
        {
            hash.update(std::fs::read(path).unwrap_or_default());
        }
        agentprocess::hex(&hash.finalize())
    }
}

/// A step as a worker once got it.
pub struct OldStep {
    pub run: String,
    pub step: String,
    pub process: String,
    pub version: u64,
    /// The result of `claim` as JSON, with any `token`.
    pub claim: String,
    pub files: Vec<EarlierFile>,
}

pub struct TrialResult {
    /// The accepted arguments of `submit` as JSON, or the note of the escalation.
    pub result: Result<String, String>,
    pub input_tokens: u64,
    pub output_tokens: u64,
}

pub struct Tester {
    script: Option<Script>,
    model: Option<Model>,
    toolbox: Arc<Toolbox>,
    work_dir: WorkDir,
    timeout: Duration,
    tries: u32,
}

impl Tester {
    pub async fn new(args: &TesterArgs, ca_file: Option<&Path>) -> anyhow::Result<Self> {
        let script = Script::new(&args.command, OUTPUT_BYTES_MAX)?;
        let toolbox = Arc::new(Box::pin(Toolbox::new(&args.model, ca_file)).await?);
        Ok(Self {
            script,
            model: Box::pin(Model::new(&args.model, &transport::http(ca_file)?, toolbox.clone(), Counter::default()))
                .await?,
            toolbox,
            work_dir: WorkDir::open(None)?,
            timeout: args.timeout,
            tries: args.tries,
        })
    }

    /// Fails if the cause is not in the case, such as a model that is down.
    pub async fn run(&self, old: &OldStep, replay: &dyn Replay) -> anyhow::Result<TrialResult> {
        let claim: Claim = serde_json::from_str(&old.claim).context("the claim of the case is invalid")?;
        let (run_id, step_id, process) = (old.run.clone(), old.step.clone(), old.process.clone());
        let mut task =
            Task::new(ReadyStep { run_id, step_id, process, version: old.version, mode: String::new() }, claim);
        task.files.clone_from(&old.files);
        let mut executor = if let Some(model) = &self.model {
            Executor::Model(Box::new(Conversation::new(model)))
        } else {
            // Nothing but its mode keeps a script from acting.
            (task.claim.mode, task.key) = ("test".to_owned(), format!("backtest-{}", task.key));
            Executor::Script(self.script.as_ref().context("name a model with --model, or a script after --")?)
        };
        let (folder, children) = (self.work_dir.temporary()?, Children::new(Progress::quiet(), OUTPUT_BYTES_MAX));
        let mut usage = Usage::default();
        let result = Box::pin(self.settle(&mut task, &mut executor, (&folder, &children, replay), &mut usage)).await;
        let Usage { input_tokens, output_tokens, .. } = executor.usage().unwrap_or(usage);
        drop(executor);
        children.wait().await;
        folder.remove().await;
        Ok(TrialResult { result: result?, input_tokens, output_tokens })
    }

    async fn settle(
        &self,
        task: &mut Task,
        executor: &mut Executor<'_>,
        (folder, children, replay): (&StepFolder, &Children, &dyn Replay),
        usage: &mut Usage,
    ) -> anyhow::Result<Result<String, String>> {
        let caller = Caller::replaying(replay, task, &self.toolbox);
        let mut waits = 0;
        loop {
            task.folder = folder.for_try(task.try_number, false).await?;
            if self.model.is_none() {
                replay.begin_script();
            }
            let mut text = String::new();
            let work =
                async { submit(executor.execute(task, children, &caller, &mut text).await?, task, replay).await };
            let Ok(result) = timeout(self.timeout, Box::pin(work)).await else {
                return Ok(Err("The work did not finish within --timeout.".to_owned()));
            };
            usage.add_reported(&text);
            task.issues = match result {
                Ok(submission) => return Ok(Ok(submission)),
                Err(Failure::Retry(issues)) => issues,
                Err(Failure::Undeliverable(issue)) if self.model.is_some() => vec![issue],
                Err(Failure::Crashed(Crash { issue: Some(issue), .. })) => vec![issue],
                Err(
                    Failure::Escalate(note)
                    | Failure::OverLimit(note)
                    | Failure::CallFailed(note)
                    | Failure::Undeliverable(note)
                    | Failure::Crashed(Crash { cause: note, .. }),
                ) => return Ok(Err(note)),
                Err(Failure::Temporary { pause, .. }) if waits < WAITS_MAX => {
                    sleep(pause.unwrap_or(Duration::from_secs(1 << waits)).min(LONGEST_WAIT)).await;
                    waits += 1;
                    continue;
                }
                Err(Failure::Temporary { note, .. } | Failure::Broken(note) | Failure::ToolsDown(note)) => bail!(note),
                Err(Failure::Lost(error)) => bail!(error),
            };
            if task.try_number >= self.tries {
                return Ok(Err(format!("Gave up after attempt {}: {}", task.try_number, task.issues.join("; "))));
            }
            task.try_number += 1;
        }
    }
}

async fn submit(mut answer: StepResult, task: &Task, replay: &dyn Replay) -> Result<String, Failure> {
    answer.drop_empty_files(&task.folder, &task.step()).await?;
    let mut names = Vec::new();
    for file in &answer.files {
        file.read(&task.folder, DEFAULT_UPLOAD_BYTES).await?;
        names.push(file.name().to_owned());
    }
    let submission = exact::to_string(&answer.submission(&names));
    let issues = replay.issues(&submission);
    if issues.is_empty() { Ok(submission) } else { Err(Failure::Retry(issues)) }
}
