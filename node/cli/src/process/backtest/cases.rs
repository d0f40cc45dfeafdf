//! A folder of cases, and their export from a server.

use std::fs::{DirBuilder, File};
use std::io::{BufRead as _, BufReader, BufWriter, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use agentprocess::Process;
use agentprocess::json::{self, DEPTH_MAX, Object, Value};
use anyhow::{Context, anyhow, bail, ensure};
use quorate_model::admin::{BindingsFormat, CaseQuery, PageQuery};
use quorate_model::routes;
use quorate_model::sentence::quantity;
use quorate_proto::FileId;
use quorate_proto::views::{BacktestCase, CaseFile};
use quorate_views::Fields as _;
use serde::{Deserialize, Serialize};

use crate::client::Client;

pub(super) const BINDINGS: &str = "bindings.yaml";
const INDEX: &str = "index.json";
const LINES: &str = "cases.jsonl";
const FILES: &str = "files";
const FORMAT: u32 = 1;
/// The number of pages after which progress is shown.
const PAGES_PER_LINE: u32 = 25;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Index {
    format: u32,
    pub(super) process: String,
    pub(super) step: String,
    /// The version of the folder's `PROCESS.md`.
    pub(super) version: u32,
    /// When the export was completed, or `None` until then.
    saved_at: Option<String>,
    /// Reveals a copy that was cut off.
    pub(super) cases: u64,
}

pub(super) struct Cases {
    pub(super) folder: PathBuf,
    pub(super) index: Index,
}

pub(super) fn parse(text: &str) -> anyhow::Result<Object> {
    let value = json::parse(text.as_bytes(), DEPTH_MAX).map_err(|error| anyhow!(error.message))?;
    value.as_object().cloned().context("it is no JSON object")
}

pub(super) fn check_step(process: &Process, step: &str) -> anyhow::Result<()> {
    let known: Vec<_> =
        process.steps.iter().filter(|step| step.kind_name() == "agent").map(|step| step.id.as_str()).collect();
    ensure!(
        known.contains(&step),
        "--step {step}: {} has no such step for agents; choose from: {}",
        process.name,
        known.join(", ")
    );
    Ok(())
}

/// Creates a private folder for run data. Refuses a folder with the user's files, which has no `marker`.
pub(super) fn create_folder(folder: &Path, marker: &str) -> anyhow::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder)
        .with_context(|| format!("cannot create {}", folder.display()))?;
    let is_own = folder.join(marker).is_file() || folder.read_dir()?.next().is_none();
    ensure!(is_own, "{} has other files; choose a new or empty folder", folder.display());
    Ok(())
}

impl Cases {
    pub(super) fn open(folder: &Path) -> anyhow::Result<Self> {
        let unusable = || format!("{} is no folder of cases; create one with --save", folder.display());
        let index: Index = serde_json::from_slice(&std::fs::read(folder.join(INDEX)).with_context(unusable)?)
            .with_context(unusable)?;
        ensure!(index.format == FORMAT, "a newer release has saved {}; upgrade this command", folder.display());
        ensure!(index.saved_at.is_some(), "the export to {} was interrupted; save the cases again", folder.display());
        let cases = Self { folder: folder.to_owned(), index };
        let found = cases.lines()?.try_fold(0, |count, case| case.map(|_| count + 1))?;
        let Index { process, step, cases: saved, .. } = &cases.index;
        ensure!(
            found == *saved,
            "{} has {}, and {saved} were saved; copy it again, or correct `cases` in {INDEX} if you have edited it",
            folder.join(LINES).display(),
            quantity(found, "case")
        );
        ensure!(found > 0, "there is no case: no agent has completed the step {step} in a live run of {process}");
        Ok(cases)
    }

    pub(super) fn lines(&self) -> anyhow::Result<impl Iterator<Item = anyhow::Result<BacktestCase>> + use<>> {
        let path = self.folder.join(LINES);
        let lines =
            BufReader::new(File::open(&path).with_context(|| format!("cannot read {}", path.display()))?).lines();
        let lines = (1u64..).zip(lines).filter(|(_, line)| !line.as_ref().is_ok_and(|line| line.trim().is_empty()));
        Ok(lines.map(move |(number, line)| {
            line.map_err(anyhow::Error::from)
                .and_then(|line| Ok(BacktestCase::read_fields(&parse(&line)?)?))
                .with_context(|| format!("{}, line {number}", path.display()))
        }))
    }

    /// Returns the path of a saved file. `None` for anything but a file id, so that a case cannot name another file of this machine.
    pub(super) fn path_of(folder: &Path, file: &CaseFile) -> Option<PathBuf> {
        Some(folder.join(FILES).join(file.id.parse::<FileId>().ok()?.to_string()))
    }

    /// Replaces the cases in the folder.
    pub(super) async fn fetch(
        client: &Client,
        folder: &Path,
        (process, step): (&str, &str),
        runs_max: u32,
    ) -> anyhow::Result<Self> {
        let latest = routes::ShowProcess { process: process.to_owned(), query: PageQuery::first(1) };
        let version = client.send(latest).await?.latest_version;
        let source = client.send(routes::ShowVersionSource { process: process.to_owned(), version }).await?.0;
        if let Ok((document, _)) = quorate_workflow::read_process(None, source.as_bytes()) {
            check_step(&document.process, step)?;
        }
        let query = BindingsFormat { yaml: true };
        let bindings = client.send(routes::ShowBindings { process: process.to_owned(), query }).await?.0;
        let mut index = Index {
            format: FORMAT,
            process: process.to_owned(),
            step: step.to_owned(),
            version,
            saved_at: None,
            cases: 0,
        };
        create_folder(folder, INDEX)?;
        std::fs::write(folder.join(INDEX), serde_json::to_string(&index)?)?;
        std::fs::write(folder.join("PROCESS.md"), source)?;
        std::fs::write(folder.join(BINDINGS), bindings)?;
        if folder.join(FILES).exists() {
            std::fs::remove_dir_all(folder.join(FILES))?;
        }
        let mut lines = BufWriter::new(File::create(folder.join(LINES))?);
        let (mut cursor, mut runs, mut run) = (None, 0, String::new());
        'pages: for number in 1u32.. {
            let query = CaseQuery { step: step.to_owned(), cursor };
            let page = client.send(routes::ExportCases { process: process.to_owned(), query }).await?;
            for item in &page.items {
                let mut case = parse(item.get())?;
                let of_case = case.get(BacktestCase::RUN_ID).and_then(Value::as_str);
                if of_case != Some(&run) {
                    (runs, run) = (runs + 1, of_case.unwrap_or_default().to_owned());
                }
                if runs > runs_max {
                    break 'pages;
                }
                save_files(client, folder, &mut case).await?;
                writeln!(lines, "{case}")?;
                index.cases += 1;
            }
            let Some(next) = page.next.filter(|_| runs < runs_max) else { break };
            cursor = Some(next);
            if number.is_multiple_of(PAGES_PER_LINE) {
                eprintln!("Fetched the cases of {runs} runs");
            }
        }
        lines.flush()?;
        index.saved_at = Some(quorate_env::clock::system_time().to_string());
        std::fs::write(folder.join(INDEX), serde_json::to_string(&index)?)?;
        Self::open(folder)
    }

    pub(super) fn print_saved(&self, json: bool) {
        if json {
            println!("{}", serde_json::json!({ "cases": self.index.cases, "folder": self.folder }));
        } else {
            let count = quantity(self.index.cases, "case");
            println!(
                "Saved {count} in {}. Erasing a run on the server does not erase this copy.",
                self.folder.display()
            );
        }
    }
}

/// Removes the URLs, which open the files for anybody.
async fn save_files(client: &Client, folder: &Path, case: &mut Object) -> anyhow::Result<()> {
    let Some(Value::Array(files)) = case.get_mut(BacktestCase::FILES) else { return Ok(()) };
    for file in files {
        let Value::Object(fields) = file else { continue };
        let file = CaseFile::read_fields(fields)?;
        fields.remove(CaseFile::URL);
        let Some((url, path)) = file.url.as_ref().zip(Cases::path_of(folder, &file)) else { continue };
        let failed = |why: String| format!("cannot download the file {}: {why}", file.id);
        let broken = |error: reqwest::Error| anyhow!(failed(format!("{:#}", anyhow::Error::new(error.without_url()))));
        let mut response = client.http.get(url).send().await.map_err(broken)?;
        if !response.status().is_success() {
            bail!(failed(format!("the public URL of the server returned {}", response.status())));
        }
        std::fs::create_dir_all(folder.join(FILES))?;
        let mut saved = File::create(path)?;
        while let Some(chunk) = response.chunk().await.map_err(broken)? {
            saved.write_all(&chunk)?;
        }
    }
    Ok(())
}
