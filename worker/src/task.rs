//! A step as the server hands it out, and as a script, model or workflow gets it.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use quorate_views::claim::{ClaimAnswer, Extensions, StepActions, StepTools};
use quorate_views::record::{Evidence, Record};
use quorate_views::run::{Data, StepEntry};
use quorate_views::work_item::{Handoff, Note, ReadyItem};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use crate::log::{log, shorten};
use crate::views::{self, RawFields};

const PROGRESS_CHARS: usize = 500;
const LOGGED_LINES: usize = 1000;
// The server's limits for a report.
const NAME_CHARS: usize = 200;
const REPORTED_TOOLS: usize = 200;
const COUNT_MAX: u64 = 1_000_000_000_000;

/// The step of a [`ReadyItem`], as a task names it.
#[derive(Clone, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", try_from = "RawFields")]
pub struct ReadyStep {
    pub run_id: String,
    pub step_id: String,
    pub process: String,
    pub version: u64,
    /// A task has the mode of its claim.
    #[serde(skip)]
    pub mode: String,
}

impl TryFrom<RawFields> for ReadyStep {
    type Error = serde_json::Error;

    fn try_from(item: RawFields) -> serde_json::Result<Self> {
        Ok(Self {
            run_id: item.required(ReadyItem::RUN_ID)?,
            step_id: item.required(ReadyItem::STEP_ID)?,
            process: item.required(ReadyItem::PROCESS)?,
            version: item.required(ReadyItem::VERSION)?,
            mode: item.or_default(ReadyItem::MODE)?,
        })
    }
}

impl ReadyStep {
    /// Identifies the step across runs.
    pub fn definition(&self) -> (String, u64, String) {
        (self.process.clone(), self.version, self.step_id.clone())
    }
}

impl fmt::Display for ReadyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} {}", self.process, self.run_id, self.step_id)
    }
}

/// The parts of a [`ClaimAnswer`] that a task passes on.
#[derive(Deserialize, Serialize)]
#[serde(try_from = "RawFields")]
pub struct Claim {
    #[serde(skip_serializing)]
    pub token: String,
    pub mode: String,
    pub step: Box<RawValue>,
    pub handoff: Value,
    pub body: String,
    /// Raw, so that numbers keep all digits.
    pub data: Box<RawValue>,
    #[serde(skip_serializing_if = "Value::is_null", serialize_with = "without_definitions")]
    pub extensions: Value,
    #[serde(skip)]
    pub known_extensions: Box<Extensions>,
}

impl TryFrom<RawFields> for Claim {
    type Error = serde_json::Error;

    fn try_from(answer: RawFields) -> serde_json::Result<Self> {
        let extensions = answer.or_default(ClaimAnswer::EXTENSIONS)?;
        Ok(Self {
            token: answer.required(ClaimAnswer::TOKEN)?,
            mode: answer.required(ClaimAnswer::MODE)?,
            step: answer.required(ClaimAnswer::STEP)?,
            handoff: answer.or_default(ClaimAnswer::HANDOFF)?,
            body: answer.required(ClaimAnswer::BODY)?,
            data: answer.required(ClaimAnswer::DATA)?,
            known_extensions: views::lenient(&extensions),
            extensions,
        })
    }
}

/// Serializes extensions without tool definitions. Only the worker needs those, they are long, and another agent may have written them.
fn without_definitions<S: Serializer>(extensions: &Value, serializer: S) -> Result<S::Ok, S::Error> {
    let mut extensions = extensions.clone();
    if let Some(Value::Object(actions)) =
        extensions.get_mut(Extensions::TOOLS).and_then(|tools| tools.get_mut(StepTools::ACTIONS))
    {
        actions.shift_remove(StepActions::DEFINITIONS);
        actions.shift_remove(StepActions::BINDS_DESTINATIONS);
    }
    extensions.serialize(serializer)
}

/// The input of one try.
#[derive(Serialize)]
pub struct Task {
    #[serde(flatten)]
    pub ready: ReadyStep,
    #[serde(flatten)]
    pub claim: Claim,
    /// The idempotency key for outside effects. It is equal for all tries, claims and workers, until the step completes.
    pub key: String,
    /// Starts at 1 for each claim.
    #[serde(rename = "try")]
    pub try_number: u32,
    /// Why the previous try failed.
    pub issues: Vec<String>,
    /// In a step that makes actions: all of them with their results, once they are made. Raw, so that numbers keep all digits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actions: Option<Box<RawValue>>,
    /// The private folder of this try.
    #[serde(skip)]
    pub folder: PathBuf,
    #[serde(skip)]
    pub files: Vec<EarlierFile>,
}

/// A file of the run, which the worker has downloaded.
#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct EarlierFile {
    /// The file's id, as the run's data cites it.
    pub id: String,
    /// The step that cites the file, or `None` for an input of the run.
    pub step: Option<String>,
    pub name: String,
    pub content_type: String,
    pub bytes: u64,
    pub path: PathBuf,
}

/// What a model or a script has used for one claim.
#[derive(Clone, Default)]
pub struct Usage {
    pub model: String,
    /// The number of calls of each tool, as `SERVER/TOOL`.
    pub tools: BTreeMap<String, u32>,
    pub turns: u32,
    pub input_tokens: u64,
    pub output_tokens: u64,
}

impl Usage {
    /// Adds `usage` of a script's result. It can also have the names that the APIs of models use.
    pub fn add_reported(&mut self, result: &str) {
        #[derive(Deserialize)]
        struct Reported {
            usage: Value,
        }
        let Ok(Reported { usage }) = serde_json::from_str(result) else { return };
        let count =
            |names: &[&str]| names.iter().find_map(|name| usage[name].as_u64()).map(|count| count.min(COUNT_MAX));
        if let Some(model) = usage["model"].as_str() {
            model.clone_into(&mut self.model);
        }
        let turns = count(&["turns"]).unwrap_or(usage.is_object().into());
        self.turns = self.turns.saturating_add(u32::try_from(turns).unwrap_or(u32::MAX));
        self.input_tokens += count(&["inputTokens", "input_tokens", "prompt_tokens"]).unwrap_or(0);
        // Anthropic's `input_tokens` leave out the cache. The other names include it.
        if usage["input_tokens"].is_u64() {
            let cached = ["cache_creation_input_tokens", "cache_read_input_tokens"];
            self.input_tokens += cached.into_iter().filter_map(|name| count(&[name])).sum::<u64>();
        }
        self.output_tokens += count(&["outputTokens", "output_tokens", "completion_tokens"]).unwrap_or(0);
    }

    /// The arguments of `quorate_report`.
    pub fn report(&self) -> Value {
        let tools = self.tools.iter().take(REPORTED_TOOLS);
        let tools: Vec<_> =
            tools.map(|(name, calls)| json!({ "name": shorten(name, NAME_CHARS), "calls": calls })).collect();
        json!({
            "model": shorten(&self.model, NAME_CHARS), "tools": tools, "turns": self.turns,
            "inputTokens": self.input_tokens.min(COUNT_MAX), "outputTokens": self.output_tokens.min(COUNT_MAX),
        })
    }
}

impl Task {
    pub fn new(ready: ReadyStep, claim: Claim) -> Self {
        let completions = records(&claim.data).get(&ready.step_id).map_or(0, Completions::count);
        let key = format!("{}-{}-{}", ready.run_id, ready.step_id, completions + 1);
        Self {
            ready,
            claim,
            key,
            try_number: 1,
            issues: Vec::new(),
            actions: None,
            folder: PathBuf::new(),
            files: Vec::new(),
        }
    }

    /// An unknown mode gets no live tools either.
    pub fn is_test(&self) -> bool {
        self.claim.mode != "live"
    }

    /// What the step declares.
    pub fn step(&self) -> Value {
        serde_json::from_str(self.claim.step.get()).unwrap_or_default()
    }

    /// When a person last returned the step.
    pub fn returned_at(&self) -> Option<&str> {
        self.claim.handoff[Handoff::RETURNED][Note::AT].as_str()
    }

    /// Differs between two claims of a step if the work of the first is of no use for the second.
    pub fn round(&self) -> String {
        format!("{}{}", self.key, self.returned_at().unwrap_or_default())
    }
}

/// What the worker needs of a [`StepEntry`]. The outputs can be large, so they are not parsed.
#[derive(Deserialize)]
#[serde(try_from = "RawFields")]
pub struct Completions {
    earlier: usize,
    /// The time of the present record.
    pub at: Option<String>,
    pub evidence: Vec<Evidence>,
}

impl TryFrom<RawFields> for Completions {
    type Error = serde_json::Error;

    fn try_from(entry: RawFields) -> serde_json::Result<Self> {
        Ok(Self {
            earlier: entry.or_default::<Vec<IgnoredAny>>(StepEntry::HISTORY)?.len(),
            at: entry.or_default(Record::AT)?,
            evidence: entry.view(Record::EVIDENCE).unwrap_or_default(),
        })
    }
}

impl Completions {
    /// A server can keep the latest completion outside `history` during rework.
    fn count(&self) -> usize {
        self.earlier + usize::from(self.at.is_some())
    }
}

pub fn records(data: &RawValue) -> BTreeMap<String, Completions> {
    serde_json::from_str::<RawFields>(data.get()).and_then(|data| data.required(Data::STEPS)).unwrap_or_default()
}

/// Logs progress, and keeps the latest line for the next renewal.
pub struct Progress {
    label: String,
    latest: Mutex<String>,
    lines: AtomicUsize,
}

impl Progress {
    pub fn new(label: String, earlier: &str) -> Arc<Self> {
        Arc::new(Self { label, latest: shorten(earlier, PROGRESS_CHARS).into(), lines: AtomicUsize::new(0) })
    }

    /// Returns a progress reporter that logs nothing.
    pub fn quiet() -> Arc<Self> {
        Arc::new(Self { label: String::new(), latest: Mutex::default(), lines: AtomicUsize::new(LOGGED_LINES + 1) })
    }

    pub fn report(&self, line: &str) {
        self.log(line);
        self.set(line);
    }

    /// Sets the latest progress without writing to the log.
    pub fn set(&self, line: &str) {
        *self.latest.lock().unwrap_or_else(PoisonError::into_inner) = shorten(line, PROGRESS_CHARS);
    }

    pub fn log(&self, line: &str) {
        match self.lines.fetch_add(1, Ordering::Relaxed) {
            ..LOGGED_LINES => log!("{}: | {line}", self.label),
            LOGGED_LINES => log!("{}: further progress is not logged", self.label),
            _ => (),
        }
    }

    pub fn latest(&self) -> String {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The end of an escalation note.
    pub fn for_note(&self) -> String {
        let latest = self.latest();
        if latest.is_empty() { latest } else { format!(" Last progress: {latest}") }
    }
}
