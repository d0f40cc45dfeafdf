//! `quorate process check-upgrade`. It uses only routes that the previous release has, too.

use agentprocess::Process;
use agentprocess::json::{self, Object};
use anyhow::{anyhow, ensure};
use quorate_model::admin::{BindingsFormat, PageQuery};
use quorate_model::bindings::upgrade::{Change, changes};
use quorate_model::routes;
use quorate_proto::FeatureLevels;
use serde::Serialize;

use super::all_processes;
use crate::client::Client;
use crate::output::terminal::line;

const DEPTH_MAX: usize = 64;
/// The sections whose effect depends on the steps of the versions.
const ABOUT_STEPS: [&str; 4] = ["actions", "tools", "receipts", "four_eyes"];

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Report {
    is_upgraded: bool,
    items: Vec<ChangedProcess>,
}

#[derive(Serialize)]
struct ChangedProcess {
    process: String,
    changes: Vec<Change>,
}

pub(super) async fn run(client: &Client) -> anyhow::Result<()> {
    // Only the operators of the server may see its level.
    let level = client.try_send(routes::ShowCluster {}).await?.ok().and_then(|status| status.feature_level);
    let is_upgraded = level.is_some_and(|level| level.level >= FeatureLevels::SERVED.newest);
    let mut report = Report { is_upgraded, ..Report::default() };
    let processes = if is_upgraded { Vec::new() } else { all_processes(client).await?.items };
    for process in processes.into_iter().map(|item| item.process) {
        let changes = changes_of(client, &process).await?;
        report.items.extend((!changes.is_empty()).then_some(ChangedProcess { process, changes }));
    }
    client.print(&report, print)?;
    let waiting = report.items.iter().filter(|item| item.changes.iter().any(|change| change.is_required)).count();
    ensure!(waiting == 0, "processes that need a line before the upgrade: {waiting}");
    Ok(())
}

async fn changes_of(client: &Client, process: &str) -> anyhow::Result<Vec<Change>> {
    let query = BindingsFormat { yaml: false };
    let export = client.send(routes::ShowBindings { process: process.to_owned(), query }).await?.0;
    let export =
        json::parse(export.as_bytes(), DEPTH_MAX).map_err(|_| anyhow!("cannot read the bindings of {process}"))?;
    let mut sections = export.as_object().into_iter().flat_map(Object::iter);
    let needs_versions = sections.any(|(name, _)| ABOUT_STEPS.contains(&name));
    let versions = if needs_versions { versions(client, process).await? } else { Vec::new() };
    Ok(changes(&export, &versions))
}

/// The latest versions with their numbers, newest first. Retired ones can still have runs.
async fn versions(client: &Client, process: &str) -> anyhow::Result<Vec<(u32, Process)>> {
    let page = client.send(routes::ShowProcess { process: process.to_owned(), query: PageQuery::first(100) }).await?;
    let mut all = Vec::new();
    for version in page.items.iter().map(|item| item.version) {
        let source = client.send(routes::ShowVersionSource { process: process.to_owned(), version }).await?.0;
        let (document, _) = quorate_workflow::read_process(None, source.as_bytes())
            .map_err(|_| anyhow!("cannot read version {version} of {process}"))?;
        all.push((version, document.process));
    }
    Ok(all)
}

fn print(report: &Report) {
    if report.is_upgraded {
        return println!("The cluster already uses the rules of this release.");
    }
    if report.items.is_empty() {
        return println!("No process acts differently after the upgrade.");
    }
    for ChangedProcess { process, changes } in &report.items {
        println!("{process}");
        for change in changes {
            println!("  {}: {}", line(&change.path), line(&change.effect));
            if change.is_required {
                println!("    add: {}", change.line);
            } else if !change.line.is_empty() {
                println!("    to allow more, add: {}", line(&change.line));
            }
        }
    }
}
