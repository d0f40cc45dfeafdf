//! The result of each case, and the file that keeps them across an interruption.

use std::fs::{File, OpenOptions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::{Deserialize, Serialize};

use super::cases::create_folder;

const LINES: &str = "results.jsonl";
/// The file that holds the fingerprint of an unfinished command.
const UNFINISHED: &str = "unfinished";

/// What people made of the recorded result.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Decision {
    Approved,
    Rejected,
    #[default]
    Undecided,
}

/// A line of `results.jsonl`. It has the result of the worst repeat, and the refusals of all.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Compared {
    pub(super) run_id: String,
    /// Counts the results of the step in its run.
    pub(super) number: u64,
    pub(super) version: u64,
    pub(super) name: String,
    pub(super) inputs: String,
    pub(super) decision: Decision,
    pub(super) decided_in: Option<String>,
    pub(super) note: Option<String>,
    pub(super) fields: Vec<Field>,
    /// The summaries from before and from now. They are not compared.
    pub(super) summaries: [String; 2],
    pub(super) escalation: Option<String>,
    /// Whether any repeat of the case was escalated.
    pub(super) is_ever_escalated: bool,
    pub(super) gate_refusals: Vec<String>,
    pub(super) tool_refusals: Vec<String>,
    /// Calls whose whole answer the journal does not have.
    pub(super) unanswered_calls: Vec<String>,
    pub(super) missing_files: Vec<String>,
    /// Whether a repeat differs from the first result.
    pub(super) is_unstable: bool,
    pub(super) input_tokens: u64,
    pub(super) output_tokens: u64,
}

/// The values are JSON text.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Field {
    pub(super) name: String,
    pub(super) before: Option<String>,
    pub(super) now: Option<String>,
    pub(super) is_changed: bool,
}

impl Compared {
    pub(super) fn is_changed(&self) -> bool {
        self.escalation.is_some() || self.fields.iter().any(|field| field.is_changed)
    }
}

pub(super) struct Results(PathBuf);

pub(super) struct ResultFile(File);

impl Results {
    pub(super) fn new(folder: &Path) -> anyhow::Result<Self> {
        create_folder(folder, LINES)?;
        let results = Self(folder.to_owned());
        results.file().map(|_| results)
    }

    fn file(&self) -> anyhow::Result<File> {
        let path = self.0.join(LINES);
        OpenOptions::new()
            .create(true)
            .read(true)
            .append(true)
            .open(&path)
            .with_context(|| format!("cannot write {}", path.display()))
    }

    pub(super) fn is_unfinished(&self) -> bool {
        self.0.join(UNFINISHED).exists()
    }

    pub(super) fn continues(&self, fingerprint: &str) -> bool {
        std::fs::read_to_string(self.0.join(UNFINISHED)).is_ok_and(|found| found == fingerprint)
    }

    /// Keeps the whole lines of an interrupted command with this fingerprint, and passes them to `found`.
    pub(super) fn open(&self, fingerprint: &str, mut found: impl FnMut(&Compared)) -> anyhow::Result<ResultFile> {
        let (file, mut kept) = (self.file()?, 0);
        file.try_lock()
            .ok()
            .with_context(|| format!("another backtest uses {}; choose another --out", self.0.display()))?;
        if self.continues(fingerprint) {
            let (mut lines, mut line) = (BufReader::new(&file), Vec::new());
            while lines.read_until(b'\n', &mut line)? > 0 {
                let Some(result) = serde_json::from_slice(&line).ok().filter(|_| line.ends_with(b"\n")) else { break };
                found(&result);
                kept += std::mem::take(&mut line).len() as u64;
            }
        }
        file.set_len(kept)?;
        std::fs::write(self.0.join(UNFINISHED), fingerprint)?;
        Ok(ResultFile(file))
    }

    pub(super) fn all(&self) -> anyhow::Result<impl Iterator<Item = anyhow::Result<Compared>> + use<>> {
        Ok(BufReader::new(self.file()?).lines().map(|line| Ok(serde_json::from_str(&line?)?)))
    }

    pub(super) fn finish(&self) -> anyhow::Result<()> {
        Ok(std::fs::remove_file(self.0.join(UNFINISHED))?)
    }
}

impl ResultFile {
    pub(super) fn add(&mut self, result: &Compared) -> anyhow::Result<()> {
        self.0
            .write_all(format!("{}\n", serde_json::to_string(result)?).as_bytes())
            .context("cannot write the result of a case")
    }
}
