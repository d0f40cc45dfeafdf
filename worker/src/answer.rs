//! The result of a try, in the same form for scripts, models and workflows.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use quorate_views::claim::ClaimedStep;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::exact;
use crate::log::shorten;
use crate::server::CallError;

const MAX_FILES: usize = 100;

/// Why a try did not complete the step.
#[derive(Debug)]
pub enum Failure {
    /// The result has these issues, which another try gets.
    Retry(Vec<String>),
    /// A service is down or busy, so the step waits. `pause` is the time that the service has asked for.
    Temporary { note: String, pause: Option<Duration> },
    /// No step can succeed on this worker until something is repaired. The text names the cause and the repair.
    Broken(String),
    /// Like `Broken`, because a tool server cannot be reached. The step is never to blame.
    ToolsDown(String),
    /// The step is hopeless. A person gets this note.
    Escalate(String),
    /// The work has hit a limit, and a person gets this note. If many steps do in a row, the worker's options are at fault.
    OverLimit(String),
    /// A script or a workflow has ended because its call has failed. A person gets this note. If many do in a row, the tool may be broken.
    CallFailed(String),
    /// The work failed without saying whether the step or the worker is at fault.
    Crashed(Crash),
    /// The work has succeeded, but the server cannot take its result. Doing the work again would repeat its effects.
    Undeliverable(String),
    /// The claim is gone.
    Lost(CallError),
}

#[derive(Debug)]
pub struct Crash {
    /// One line, by which operators see escalations grouped.
    pub cause: String,
    /// The issue for another try. `None` if the work gets none.
    pub issue: Option<String>,
}

impl Failure {
    pub fn crashed(cause: String) -> Self {
        Self::Crashed(Crash { cause, issue: None })
    }

    /// `ending` says how the work has ended because of the call.
    pub fn call_failed(tool: &str, ending: &str) -> Self {
        Self::CallFailed(format!(
            "A call of {tool} has failed.\nTo make it again, an owner or operator answers “It did not happen” under “Tool calls” \
             on the run's page, or uses `quorate runs settle-call`.\n{ending}"
        ))
    }

    pub fn retry(issue: impl Into<String>) -> Self {
        Self::Retry(vec![issue.into()])
    }

    pub fn temporary(note: impl Into<String>) -> Self {
        Self::Temporary { note: note.into(), pause: None }
    }
}

/// The server reports missing parts, all at once.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct StepResult {
    pub output: Map<String, Value>,
    pub summary: String,
    pub next: Option<String>,
    pub reason: Option<String>,
    pub files: Vec<File>,
    pub links: Vec<String>,
    escalate: Option<String>,
    retry: Option<Value>,
    /// [`Usage::add_reported`](crate::task::Usage::add_reported) reads it, also from a result that is refused.
    #[serde(rename = "usage")]
    _usage: Option<Map<String, Value>>,
}

impl StepResult {
    pub fn with_summary(summary: String) -> Self {
        Self { summary, ..Self::default() }
    }

    pub fn from_json(mut fields: Map<String, Value>) -> Result<Self, Failure> {
        fields.retain(|_, value| !value.is_null());
        let answer = serde_path_to_error::deserialize::<_, Self>(Value::Object(fields));
        let mut answer = answer.map_err(|error| Failure::retry(format!("the result is invalid: {error}")))?;
        if let Some(note) = answer.escalate.take().filter(|note| !note.trim().is_empty()) {
            return Err(Failure::Escalate(note));
        }
        if let Some(retry) = answer.retry.take().filter(|retry| *retry != false) {
            return Err(answer.wait(&retry));
        }
        if answer.files.len() > MAX_FILES {
            return Err(Failure::Undeliverable(format!("files: at most {MAX_FILES} are allowed")));
        }
        // The protocol has no null, but most languages write an absent value so.
        answer.output.retain(|_, value| !value.is_null());
        Ok(answer)
    }

    fn wait(self, retry: &Value) -> Failure {
        let seconds = retry.as_f64().or_else(|| retry.as_str()?.parse().ok());
        let pause = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let pause = pause.or_else(|| humantime::parse_duration(retry.as_str()?).ok());
        if pause.is_none() && *retry != true {
            return Failure::retry("retry: expected a duration such as \"5m\", or a number of seconds");
        }
        if !self.output.is_empty() {
            return Failure::retry("retry: a result has either retry or output");
        }
        let reason = self.reason.unwrap_or(self.summary);
        let note = if reason.trim().is_empty() { "the step asked to be tried later".to_owned() } else { reason };
        Failure::Temporary { note, pause }
    }

    /// The arguments of `submit`, with the ids of the uploaded files.
    pub fn submission(&self, uploads: &[String]) -> Value {
        let files = uploads.iter().map(|id| json!({ "kind": "file", "ref": id }));
        let links = self.links.iter().map(|link| json!({ "kind": "link", "ref": link }));
        let evidence: Vec<_> = files.chain(links).collect();
        let mut submission = json!({ "output": self.output, "summary": self.summary, "evidence": evidence });
        for (name, value) in [("next", &self.next), ("reason", &self.reason)] {
            if let Some(value) = value {
                submission[name] = value.as_str().into();
            }
        }
        submission
    }

    /// Leaves out empty files, such as a log without lines: the protocol has none.
    pub async fn drop_empty_files(&mut self, folder: &Path, step: &Value) -> Result<(), Failure> {
        let cited = std::mem::take(&mut self.files);
        let first = cited.first().map(|file| file.name().to_owned());
        for file in cited {
            if !file.is_empty(folder).await {
                self.files.push(file);
            }
        }
        match first.filter(|_| self.files.is_empty() && needs_evidence(step, "file")) {
            Some(name) => Err(Failure::Undeliverable(format!("files: {name} is empty, and the step needs a file"))),
            None => Ok(()),
        }
    }
}

pub fn needs_evidence(step: &Value, kind: &str) -> bool {
    step[ClaimedStep::EVIDENCE].as_array().is_some_and(|kinds| kinds.iter().any(|needed| needed == kind))
}

/// Numbers keep all their digits: see [`exact`].
pub fn parse_object(text: &str) -> Result<Map<String, Value>, Failure> {
    let text = text.trim();
    if text.is_empty() {
        return Err(Failure::retry("the result is empty; it must be one JSON object"));
    }
    exact::parse(text).map_err(|error| {
        Failure::retry(format!(
            "the result is not one JSON object ({}): {}",
            shorten(&error.to_string(), 200),
            shorten(text, 300)
        ))
    })
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields, rename_all_fields = "camelCase")]
#[serde(expecting = "expected a path, or an object with the strings name and text")]
pub enum File {
    /// A path in the folder of the try.
    Path(String),
    Text {
        name: String,
        text: String,
        content_type: Option<String>,
    },
}

impl File {
    pub fn name(&self) -> &str {
        match self {
            Self::Path(path) => path.rsplit('/').next().unwrap_or(path),
            Self::Text { name, .. } => name,
        }
    }

    pub fn content_type(&self) -> &str {
        let guess = mime_guess::from_path(self.name()).first_raw();
        match self {
            Self::Path(_) => guess.unwrap_or("application/octet-stream"),
            Self::Text { content_type, .. } => content_type.as_deref().or(guess).unwrap_or("text/plain"),
        }
    }

    async fn is_empty(&self, folder: &Path) -> bool {
        match self {
            Self::Path(path) => {
                tokio::fs::metadata(folder.join(path)).await.is_ok_and(|file| file.is_file() && file.len() == 0)
            }
            Self::Text { text, .. } => text.is_empty(),
        }
    }

    pub async fn read(&self, folder: &Path, limit: u64) -> Result<Vec<u8>, Failure> {
        let bytes = match self {
            Self::Path(path) => read_inside(folder, path, limit).await,
            Self::Text { text, .. } => check_size(text.len() as u64, limit).map(|()| text.clone().into_bytes()),
        };
        bytes.map_err(|error| Failure::Undeliverable(format!("files: {}: {error}", self.name())))
    }
}

/// Run data can influence the path, so it must not lead to other files of the worker.
async fn read_inside(folder: &Path, path: &str, limit: u64) -> anyhow::Result<Vec<u8>> {
    let path = tokio::fs::canonicalize(folder.join(path)).await.ok().filter(|path| path.starts_with(folder));
    let path = path.context("not found in the folder of the step; write it to $QUORATE_FILES")?;
    let metadata = tokio::fs::metadata(&path).await?;
    ensure!(metadata.is_file(), "not a regular file");
    check_size(metadata.len(), limit)?;
    Ok(tokio::fs::read(path).await?)
}

fn check_size(size: u64, limit: u64) -> anyhow::Result<()> {
    ensure!((1..=limit).contains(&size), "has {size} bytes, but the server takes 1 to {limit}");
    Ok(())
}
