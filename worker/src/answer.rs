//! The result of a try, in the same form for scripts, models and workflows.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::log::shorten;
use crate::server::CallError;

const MAX_FILES: usize = 100;
/// A double keeps no more significant digits.
const DOUBLE_DIGITS: usize = 17;

/// Why a try did not complete the step.
#[derive(Debug)]
pub enum Failure {
    /// Another try gets these issues.
    Retry(Vec<String>),
    /// A service is down or busy, so the step waits. `pause` is the time that the service has asked for.
    Temporary { note: String, pause: Option<Duration> },
    /// No step can succeed on this worker until something is repaired. The text names the cause and the repair.
    Broken(String),
    /// The step is hopeless. A person gets this note.
    Escalate(String),
    /// The claim is gone.
    Lost(CallError),
}

impl Failure {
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
pub struct Answer {
    pub output: Map<String, Value>,
    pub summary: String,
    pub next: Option<String>,
    pub reason: Option<String>,
    pub files: Vec<File>,
    pub links: Vec<String>,
    escalate: Option<String>,
}

impl Answer {
    pub fn from_json(mut fields: Map<String, Value>) -> Result<Self, Failure> {
        fields.retain(|_, value| !value.is_null());
        let answer = serde_path_to_error::deserialize::<_, Self>(Value::Object(fields));
        let mut answer = answer.map_err(|error| Failure::retry(format!("the result is invalid: {error}")))?;
        if let Some(note) = answer.escalate.take().filter(|note| !note.trim().is_empty()) {
            return Err(Failure::Escalate(note));
        }
        if answer.files.len() > MAX_FILES {
            return Err(Failure::retry(format!("files: at most {MAX_FILES} are allowed")));
        }
        // The protocol has no null, but most languages write an absent value so.
        answer.output.retain(|_, value| !value.is_null());
        Ok(answer)
    }
}

pub fn parse_object(text: &str) -> Result<Map<String, Value>, Failure> {
    let text = text.trim_start_matches('\u{feff}').trim();
    if text.is_empty() {
        return Err(Failure::retry("the result is empty; it must be one JSON object"));
    }
    let object = serde_json::from_str(text).map_err(|error| {
        Failure::retry(format!(
            "the result is not one JSON object ({}): {}",
            shorten(&error.to_string(), 200),
            shorten(text, 300)
        ))
    })?;
    match rounded_number(text) {
        None => Ok(object),
        Some(number) => Err(Failure::retry(format!(
            "the number {} would be rounded; use at most {DOUBLE_DIGITS} digits, or a string",
            shorten(number, 60)
        ))),
    }
}

/// rmcp sends numbers as 64-bit integers or doubles. Finds one in valid JSON that fits neither.
fn rounded_number(json: &str) -> Option<&str> {
    let (mut in_string, mut escaped) = (false, false);
    let mut literals = json.split(move |c: char| {
        in_string ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        in_string || !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E')
    });
    literals.find(|literal| {
        let mantissa = literal.split(['e', 'E']).next().unwrap_or_default().trim_matches(['-', '0', '.']);
        let is_long = mantissa.bytes().filter(u8::is_ascii_digit).count() > DOUBLE_DIGITS;
        is_long && literal.parse::<i64>().is_err() && literal.parse::<u64>().is_err()
    })
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields, rename_all_fields = "camelCase")]
#[serde(expecting = "expected a path, or an object with the strings name and text")]
pub enum File {
    /// In the folder of the try.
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

    pub async fn read(&self, folder: &Path, limit: u64) -> Result<Vec<u8>, Failure> {
        let bytes = match self {
            Self::Path(path) => read_inside(folder, path, limit).await,
            Self::Text { text, .. } => check_size(text.len() as u64, limit).map(|()| text.clone().into_bytes()),
        };
        bytes.map_err(|error| Failure::retry(format!("files: {}: {error}", self.name())))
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
