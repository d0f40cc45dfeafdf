//! `--sample`: runs a script once on a claim from a file, and checks its result as far as that needs no server.

use std::io::Write;
use std::path::{Path, PathBuf};

use agentprocess::json::DEPTH_MAX;
use agentprocess::{Document, IssueList};
use anyhow::{Context, anyhow, bail, ensure};
use quorate_views::View as _;
use quorate_views::claim::{ClaimAnswer, ClaimedStep};
use quorate_views::run::Data;
use quorate_views::work_item::Route;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use uuid::Uuid;

use crate::answer::{Failure, StepResult, needs_evidence};
use crate::args::Args;
use crate::child::Children;
use crate::dispatch::StopSignals;
use crate::exact;
use crate::folder::WorkDir;
use crate::log::log;
use crate::script::Script;
use crate::task::{Claim, EarlierFile, Progress, ReadyStep, Task};
use crate::tools::{Caller, Journal, Toolbox};
use crate::views;
use crate::worker::DEFAULT_UPLOAD_BYTES;

/// The input of a script, or the result of `claim`. Each field may be missing.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct Sample {
    run_id: Option<String>,
    step_id: Option<String>,
    process: Option<String>,
    version: Option<u64>,
    mode: Option<String>,
    step: Value,
    handoff: Value,
    body: String,
    data: Option<Box<RawValue>>,
    extensions: Value,
    key: Option<String>,
    #[serde(rename = "try")]
    try_number: Option<u32>,
    issues: Vec<String>,
    actions: Option<Box<RawValue>>,
    files: Vec<SampleFile>,
    #[serde(rename = "token")]
    _token: Value,
    #[serde(rename = "expiresAt")]
    _expires_at: Value,
}

// A saved result of `claim` is a valid sample. So a new or renamed field of it must break this pattern, until `Sample` accepts it.
const _: fn(ClaimAnswer) =
    |ClaimAnswer { token: _, expires_at: _, mode: _, step: _, handoff: _, body: _, data: _, extensions: _ }| ();

#[derive(Deserialize)]
struct SampleFile {
    step: Option<String>,
    name: Option<String>,
    /// The file's path, relative to the sample.
    path: PathBuf,
}

/// Prints the result, and fails unless it would be submitted and has all that the sample's step declares.
pub async fn run(file: &Path, args: &Args, signals: &mut StopSignals) -> anyhow::Result<()> {
    let mut task = read(file).with_context(|| format!("cannot use --sample {}", file.display()))?;
    let script = Script::new(&args.command, args.limits.max_output)?.context("--sample needs a program after --")?;
    let toolbox = Box::pin(Toolbox::new(&args.model, args.connection.ca_file.as_deref())).await?;
    let folder = WorkDir::open(args.work_dir.as_deref())?.temporary()?;
    task.folder = folder.for_try(task.try_number, false).await?;
    let (children, mut result) =
        (Children::new(Progress::new("sample".into(), ""), args.limits.max_output), String::new());
    let caller = Caller::new(Journal::absent(), &task, &toolbox);
    let work = async { check(script.execute(&task, &children, &caller, &mut result).await?, &task).await };
    let checked = tokio::select! {
        checked = tokio::time::timeout(args.limits.timeout, Box::pin(work)) => {
            checked.map_err(|_| anyhow!("the program did not finish within --timeout"))
        }
        () = signals.next() => Err(anyhow!("the program was stopped")),
    };
    children.wait().await;
    folder.remove().await;
    if !result.is_empty() {
        writeln!(std::io::stdout(), "{result}")?;
    }
    checked?.map_err(|failure| anyhow!(explain(failure)))?;
    log!(
        "the result is valid{}",
        if task.step().is_null() { "; add step to the sample to check its fields" } else { "" }
    );
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<Task> {
    let text = crate::read_text(file)?;
    let sample: Sample = serde_json::from_str(&text)?;
    let named = |name: Option<String>| name.unwrap_or_else(|| "sample".to_owned());
    let mode = sample.mode.unwrap_or_else(|| "test".to_owned());
    let ready = ReadyStep {
        // A new id gives a new key, so that a service does not answer from its memory.
        run_id: sample.run_id.unwrap_or_else(|| format!("sample_{}", Uuid::new_v4().simple())),
        step_id: named(sample.step_id.or_else(|| Some(sample.step[ClaimedStep::ID].as_str()?.to_owned()))),
        process: named(sample.process),
        version: sample.version.unwrap_or(1),
        mode: mode.clone(),
    };
    let data = sample.data.map_or_else(|| RawValue::from_string(Data::default().into_json().to_string()), Ok)?;
    let Sample { step, handoff, body, extensions, .. } = sample;
    let step = serde_json::value::to_raw_value(&step)?;
    let known_extensions = views::lenient(&extensions);
    let mut task =
        Task::new(ready, Claim { token: String::new(), mode, step, handoff, body, data, extensions, known_extensions });
    task.key = sample.key.unwrap_or(task.key);
    task.try_number = sample.try_number.unwrap_or(1);
    task.issues = sample.issues;
    task.actions = sample.actions;
    for (index, given) in sample.files.into_iter().enumerate() {
        let path = file.with_file_name("").join(&given.path);
        let metadata = path.metadata().with_context(|| format!("files[{index}].path: {}", path.display()))?;
        ensure!(metadata.is_file(), "files[{index}].path: {} is not a file", path.display());
        let name = given.name.unwrap_or_else(|| path.file_name().unwrap_or_default().to_string_lossy().into_owned());
        let content_type = mime_guess::from_path(&name).first_or_octet_stream().to_string();
        let id = format!("f_{index}");
        task.files.push(EarlierFile { id, step: given.step, name, content_type, bytes: metadata.len(), path });
    }
    declared(&task.step())?;
    Ok(task)
}

/// A process with the step's `output`, which the library can check values against.
fn declared(step: &Value) -> anyhow::Result<Document> {
    let mut work = json!({ "id": "work", "agent": "Work." });
    if !step[ClaimedStep::OUTPUT].is_null() {
        work["output"] = step[ClaimedStep::OUTPUT].clone();
    }
    let steps = json!([work, { "id": "done", "finish": "done" }]);
    match Document::read(format!("---\nname: sample\ndescription: A sample.\nsteps: {steps}\n---\n").as_bytes()) {
        Ok(document) => Ok(document),
        Err(issues) => {
            let issues =
                issues.iter().map(|issue| format!("{}: {}", issue.path.replace("steps[0]", "step"), issue.message));
            bail!(issues.collect::<Vec<_>>().join("\n"))
        }
    }
}

async fn check(mut answer: StepResult, task: &Task) -> Result<(), Failure> {
    let (step, mut issues) = (&task.step(), IssueList::default());
    answer.drop_empty_files(&task.folder, step).await?;
    for file in &answer.files {
        let bytes = file.read(&task.folder, DEFAULT_UPLOAD_BYTES).await?;
        log!("file {}: {} bytes of {}", file.name(), bytes.len(), file.content_type());
    }
    let output = agentprocess::json::parse(exact::to_string(&answer.output).as_bytes(), DEPTH_MAX);
    let output = output.map_err(|error| Failure::retry(format!("output: {}", error.message)))?;
    let document = declared(step).ok().filter(|_| step.get(ClaimedStep::OUTPUT).is_some());
    if let Some(work) = document.as_ref().and_then(|document| document.process.steps.first()?.work()) {
        work.output.validate("output", &output.as_object().cloned().unwrap_or_default(), &mut issues);
    }
    let routes = step[ClaimedStep::NEXT].as_array().into_iter().flatten();
    let targets: Vec<_> = routes.filter_map(|route| route[Route::TO].as_str().or(route.as_str())).collect();
    let has_routes = !targets.is_empty();
    let is_blank = |text: Option<&str>| text.is_none_or(|text| text.trim().is_empty());
    let wrong_route = format!("next: expected one of {}", targets.join(", "));
    for (is_wrong, issue) in [
        (is_blank(Some(&answer.summary)), "summary: missing"),
        (has_routes && !answer.next.as_deref().is_some_and(|next| targets.contains(&next)), &wrong_route),
        (has_routes && is_blank(answer.reason.as_deref()), "reason: missing"),
        (!has_routes && step.get(ClaimedStep::NEXT).is_some() && answer.next.is_some(), "next: the step has no routes"),
        (needs_evidence(step, "file") && answer.files.is_empty(), "files: the step needs a file"),
        (needs_evidence(step, "link") && answer.links.is_empty(), "links: the step needs a link"),
    ] {
        if is_wrong {
            issues.add(issue);
        }
    }
    if issues.is_empty() { Ok(()) } else { Err(Failure::Retry(issues.into_vec())) }
}

fn explain(failure: Failure) -> String {
    match failure {
        Failure::Retry(issues) => format!("the result would be refused:\n{}", issues.join("\n")),
        Failure::Temporary { note, .. } => format!("the step would wait for a later attempt: {note}"),
        Failure::Escalate(note)
        | Failure::OverLimit(note)
        | Failure::CallFailed(note)
        | Failure::Undeliverable(note) => {
            format!("the step would be escalated: {note}")
        }
        Failure::Crashed(crash) => crash.issue.unwrap_or(crash.cause),
        Failure::Broken(reason) | Failure::ToolsDown(reason) => reason,
        Failure::Lost(error) => error.to_string(),
    }
}
