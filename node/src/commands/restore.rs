//! `quorate restore`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::path::Path;
use std::time::Instant;

use agentprocess::time::Timestamp;
use anyhow::ensure;
use clap::Args;
use quorate_adapters::data_folder::{DataFolder, LATEST, RESTORING, STORE};
use quorate_env::clock::system_time;
use quorate_service::backup::restore::{GroupReport, Report};
use quorate_service::backup::{RestoreOptions, RestoredNode, Storage, folder};
use quorate_service::standing::{CHAT, MAIL, NOTIFICATIONS};

use super::backup_source::Source;

/// A folder that exists at the root of an otherwise empty file system.
const LOST_AND_FOUND: &str = "lost+found";

/// Restore a cluster from its backup, as a new cluster of one node
///
/// Writes to the empty data folder in the settings. Then start the node, and let other nodes join as usual. The new cluster is
/// in maintenance mode until `quorate cluster finish-restore` ends it: schedules, messages, deletion and steps with writing tools wait.
/// Exits with status 1 and restores nothing if the backup has a gap, ends before --at, or continues in another store.
///
///   quorate restore --config quorate.yaml
///   quorate restore --config quorate.yaml --at 2026-12-24T18:00:00Z
///   quorate restore --config quorate.yaml --from file:///mnt/quorate/backup
///   quorate restore --config staging.yaml --copy
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Restore {
    #[command(flatten)]
    source: Source,
    /// Restore the state as of this time (RFC 3339). Default: the latest state
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Timestamp>,
    /// Restore although the backup has a gap, ends before --at or continues in another store, or that of a related cluster is not readable. The missing writes are lost
    #[arg(long)]
    accept_data_loss: bool,
    /// Do not apply the cancellations, retirements, revocations, legal holds, erasures, stricter bindings and pauses after --at
    /// again, nor those of related clusters. For the case that one of them was the accident
    #[arg(long)]
    without_protections: bool,
    /// Make a copy for staging or a rehearsal. It has its own keys, writes to no store, and sends nothing
    #[arg(long)]
    copy: bool,
    /// Let the copy send to webhooks at or below this URL, or use its settings for `mail`, `chat` or `notifications`. Can be repeated
    #[arg(long, value_name = "WHERE", requires = "copy", value_parser = parse_destination)]
    send_to: Vec<String>,
}

fn parse_time(text: &str) -> Result<Timestamp, String> {
    Timestamp::parse(text).ok_or_else(|| "must be a time like 2026-12-24T18:00:00Z".to_owned())
}

fn parse_destination(text: &str) -> Result<String, String> {
    let is_url = reqwest::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"));
    let is_valid = is_url || [MAIL, CHAT, NOTIFICATIONS].contains(&text);
    is_valid
        .then(|| text.to_owned())
        .ok_or_else(|| format!("must be an http(s) URL, {MAIL}, {CHAT} or {NOTIFICATIONS}"))
}

impl Restore {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let (config, start) = (self.source.file.read()?, Instant::now());
        let folder = DataFolder::prepare(config.data_dir.clone())?;
        check_empty(&config.data_dir)?;
        let storage = self.source.open(&config, false).await?;
        let node = match config.cluster {
            Some(cluster) => RestoredNode::Member {
                address: cluster.address(),
                zone: cluster.zone,
                replication_factor: cluster.replication_factor,
            },
            None => RestoredNode::Single { shards: config.shards },
        };
        let options = RestoreOptions {
            at: self.at,
            accept_data_loss: self.accept_data_loss,
            now: system_time(),
            keeps_protections: !self.without_protections,
            copy: self.copy.then(|| self.send_to.into_iter().collect()),
            // Opening a folder can create it, and a copy changes no store.
            backup_url: config.backup.filter(|_| !self.copy).map(|backup| backup.url),
        };
        let report = restore_to(&folder, &storage, options, node).await?;
        print_report(&report);
        println!(
            "\nRestored in {:.1} s. Start this node, and let other nodes join with the secret or a join token. Never start a node with a \
             data folder of the old cluster.",
            start.elapsed().as_secs_f64()
        );
        if self.copy {
            println!("This is a copy: it has its own keys, writes to no store, and sends only where --send-to says.");
        }
        quorate_cli::cluster::undone::print_summary(&report.undone);
        Ok(())
    }
}

/// The restore itself checks that a store has no data.
fn check_empty(data: &Path) -> anyhow::Result<()> {
    for file in std::fs::read_dir(data)? {
        let name = file?.file_name();
        ensure!(
            [STORE, RESTORING, LATEST, LOST_AND_FOUND].iter().any(|known| name == *known),
            "{} is not empty: it has {}. Choose another data_dir, or move its files away",
            data.display(),
            name.display()
        );
    }
    Ok(())
}

/// Restores, and prints each group when it is done.
pub(super) async fn restore_to(
    folder: &DataFolder,
    storage: &Storage,
    options: RestoreOptions,
    node: RestoredNode,
) -> anyhow::Result<Report> {
    println!("\nGROUP      LAST ENTRY  COMPLETE UP TO");
    node.restore(folder, storage, options, print_group).await
}

fn print_group(group: &GroupReport) {
    println!("{:<10} {:>10}  {}", folder(group.group), group.index, group.through);
}

pub(super) fn print_report(report: &Report) {
    let exception = if report.gaps.is_empty() { "" } else { ", unless its shard has no backup" };
    println!("\nEvery write that was answered before {} is there{exception}.", report.through());
    for run in &report.cancelled {
        println!("A restore cancels run {run}: the backup lacks its end, but has a newer run with its key.");
    }
    for cluster in &report.relatives {
        println!("Compared with another backup, of cluster {cluster}.");
    }
    for problem in report.gaps.iter().chain(&report.problems) {
        println!("PROBLEM: {problem}");
    }
    if let Some(later) = &report.later_backup {
        println!("NOTE: {later}");
    }
    for unchecked in &report.unchecked {
        println!("NOT CHECKED: {unchecked}");
    }
}
