//! The embedded examples: `quorate dev` publishes the processes, and `quorate examples` writes all files to a folder.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use agentprocess::Document;
use anyhow::{Context, anyhow, bail};
use clap::Args;
use include_dir::Dir;
use quorate_cli::client::dev_file::OPERATOR;
use quorate_cli::process::bindings::read_offline;
use quorate_model::bindings::BindingsFile;
use quorate_model::shell::quote;
use quorate_proto::bindings::Bindings;
use quorate_proto::catalog::{CatalogCommand, ImportDraft, SetBindings};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{Groups, Unavailable};
use quorate_statemachine::catalog::read;
use quorate_web::EXAMPLES;

/// Time limit for the catalog group to elect a leader after a start.
const LEADER_TIMEOUT: Duration = Duration::from_mins(1);

/// Write the example processes and scripts to a folder
///
/// Keeps files that already exist. The script walk completes one run on a running quorate dev, with curl and jq.
///
///   quorate examples
///   examples/walk
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Examples {
    /// Folder for the examples
    #[arg(value_name = "DIR", default_value = "examples")]
    folder: PathBuf,
}

impl Examples {
    pub(crate) fn run(&self) -> anyhow::Result<()> {
        extract(&EXAMPLES, &self.folder)?;
        println!("The examples are in {}.", self.folder.display());
        println!(
            "Next, while quorate dev runs in the current folder: {}",
            quote(&self.folder.join("walk").to_string_lossy())
        );
        Ok(())
    }
}

fn extract(embedded: &Dir<'_>, root: &Path) -> anyhow::Result<()> {
    let error = |path: &Path| format!("cannot write {} (for another folder: quorate examples DIR)", path.display());
    let folder = root.join(embedded.path());
    std::fs::create_dir_all(&folder).with_context(|| error(&folder))?;
    for file in embedded.files() {
        let path = root.join(file.path());
        write_new(&path, file.contents()).with_context(|| error(&path))?;
    }
    embedded.dirs().try_for_each(|child| extract(child, root))
}

fn write_new(path: &Path, contents: &[u8]) -> io::Result<()> {
    // Embedded files have no mode.
    let mode = if contents.starts_with(b"#!") { 0o755 } else { 0o644 };
    match std::fs::File::options().write(true).create_new(true).mode(mode).open(path) {
        // The next attempt would keep a partly written file.
        Ok(mut file) => file.write_all(contents).inspect_err(|_| drop(std::fs::remove_file(path))),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            if std::fs::read(path)? != contents {
                println!("Kept {}, which differs from the example.", path.display());
            }
            Ok(())
        }
        Err(error) => Err(error),
    }
}

/// Skips examples whose name is taken, so that the user's own changes stay.
pub(crate) async fn publish(groups: &dyn Groups, org: &str) -> anyhow::Result<()> {
    let bindings = EXAMPLES.get_file("bindings.json").context("examples/bindings.json")?.contents();
    let bindings: BTreeMap<String, BTreeMap<String, String>> = serde_json::from_slice(bindings)?;
    let catalog = retry(|| groups.state(GroupId::Catalog)).await?;
    for (name, roles) in bindings {
        if read::head(&catalog, org, &name)?.is_some() {
            continue;
        }
        let file = EXAMPLES.get_file(format!("{name}/PROCESS.md")).with_context(|| format!("example {name}"))?;
        let rules = rules_of(org, &name, file.contents()).with_context(|| format!("bindings of {name}"))?;
        let Some(set) = rules else {
            publish_file(groups, org, file.contents(), roles).await.with_context(|| format!("example {name}"))?;
            continue;
        };
        bind(groups, SetBindings { roles, ..set }).await.with_context(|| format!("example {name}"))?;
    }
    Ok(())
}

/// Publishes the example with its rules in one step. Webhooks need secrets, so an example with them gets only its gates.
fn rules_of(org: &str, name: &str, source: &[u8]) -> anyhow::Result<Option<SetBindings>> {
    let Some(file) = EXAMPLES.get_file(format!("{name}/bindings.yaml")) else { return Ok(None) };
    let (document, _) = quorate_workflow::read_process(None, source).map_err(|issues| anyhow!("{issues:?}"))?;
    let mut set = SetBindings {
        org: org.to_owned(),
        process: name.to_owned(),
        by: OPERATOR.to_owned(),
        ..SetBindings::default()
    };
    let Bindings { rules, inbound, .. } = read_offline(file.contents(), &document.process)?.0.bindings;
    if inbound.is_empty() {
        set.bindings.rules = rules;
    } else {
        set.bindings.rules.controls.gates = rules.controls.gates;
    }
    set.publish = Some(document.hash.clone());
    set.import = Some(draft(org, source, document));
    Ok(Some(set))
}

fn draft(org: &str, file: &[u8], document: Document) -> ImportDraft {
    let Document { process, body, hash, .. } = document;
    let source = String::from_utf8_lossy(file).into_owned();
    ImportDraft { org: org.to_owned(), source, process, body, hash, by: OPERATOR.to_owned() }
}

pub(crate) async fn publish_file(
    groups: &dyn Groups,
    org: &str,
    file: &[u8],
    roles: BTreeMap<String, String>,
) -> anyhow::Result<()> {
    let (document, _) = quorate_workflow::read_process(None, file).map_err(|issues| anyhow!("{issues:?}"))?;
    let process = document.process.name.clone();
    change(groups, CatalogCommand::ImportDraft(Box::new(draft(org, file, document)))).await?;
    let (org, by) = (org.to_owned(), OPERATOR.to_owned());
    change(groups, CatalogCommand::Publish { org, process, roles, escalations: None, by, hash: None }).await
}

/// Sets the first bindings of a process. Without `changes`, the audit log would get no entry.
pub(crate) async fn bind(groups: &dyn Groups, mut set: SetBindings) -> anyhow::Result<()> {
    let file = BindingsFile { bindings: set.bindings.clone(), ..BindingsFile::default() };
    set.changes = file.changes_since(&BindingsFile::default());
    change(groups, CatalogCommand::SetBindings(Box::new(set))).await
}

async fn change(groups: &dyn Groups, command: CatalogCommand) -> anyhow::Result<()> {
    let outcome = retry(|| groups.propose(GroupId::Catalog, Command::Catalog(command.clone()))).await?;
    outcome.map(drop).map_err(|refusal| anyhow!("{} {}", refusal.message, refusal.issues.join("; ")))
}

/// Repeats a request until the catalog has a leader.
pub(crate) async fn retry<T>(request: impl AsyncFn() -> Result<T, Unavailable>) -> anyhow::Result<T> {
    let start = Instant::now();
    loop {
        match request().await {
            Ok(response) => return Ok(response),
            Err(Unavailable(reason)) if start.elapsed() > LEADER_TIMEOUT => {
                bail!("the catalog is unavailable: {reason}")
            }
            Err(Unavailable(reason)) => {
                tracing::info!(reason, "waiting for the catalog");
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    }
}
