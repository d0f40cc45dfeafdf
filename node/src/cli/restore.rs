//! `quorate restore`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use agentprocess::time::Timestamp;
use anyhow::{Context, ensure};
use clap::Args;
use quorate_adapters::data_folder::{DataFolder, RESTORING};
use quorate_adapters::object_storage;
use quorate_service::backup::restore::{GroupReport, Report};
use quorate_service::backup::{RestoredNode, Seal, Storage, clusters, folder};

use super::config;
use crate::config::Config;

/// File systems of their own have this folder.
const LOST_AND_FOUND: &str = "lost+found";

/// Restore a cluster from its backup, as a new cluster of one node
///
/// Writes to the empty data folder in the settings. Then start the node, and let other nodes join as usual.
///
///   quorate restore --config quorate.yaml
///   quorate restore --config quorate.yaml --at 2026-12-24T18:00:00Z
///   quorate restore --config quorate.yaml --from file:///mnt/backup
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Restore {
    #[command(flatten)]
    source: Source,
    /// Restore the state as of this time (RFC 3339). Default: the latest state
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    at: Option<Timestamp>,
}

/// The backup to read.
#[derive(Args)]
pub(super) struct Source {
    #[command(flatten)]
    pub(super) file: config::File,
    /// URL of the backup: file:///folder or s3://bucket/prefix. Default: the setting backup.url
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Id of the cluster, if the store has backups of several. Default: the one with the latest data
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
}

fn parse_time(text: &str) -> Result<Timestamp, String> {
    Timestamp::parse(text).ok_or_else(|| "must be a time like 2026-12-24T18:00:00Z".to_owned())
}

/// The backup of a cluster, and from when to when it can be restored. `None`: it is not complete yet, or has another key.
pub(super) struct FoundCluster {
    pub(super) storage: Storage,
    pub(super) restorable: Option<(Timestamp, Timestamp)>,
}

impl Source {
    /// All clusters in the store. The one with the latest data is the last.
    pub(super) async fn clusters(&self, config: &Config) -> anyhow::Result<Vec<FoundCluster>> {
        let options = config.backup.as_ref().map(|backup| backup.options(|name| std::env::var(name).ok()));
        let url = self.from.as_ref().or(options.as_ref().map(|options| &options.url));
        let url = url.context("the settings have no backup.url; set it, or name the backup with --from")?;
        let seal = options.as_ref().map_or_else(|| Arc::new(Seal::new(None)), |options| Arc::clone(&options.seal));
        let store = object_storage::open(url)?;
        let mut found = Vec::new();
        for cluster in clusters(store.as_ref()).await.with_context(|| format!("cannot read {url}"))? {
            let storage = Storage::new(Arc::clone(&store), Arc::clone(&seal), cluster);
            let progress = storage.progress().await?;
            let since = progress.iter().map(|group| group.since).max();
            let restorable = since.zip(progress.iter().map(|group| group.through).min());
            found.push(FoundCluster { storage, restorable });
        }
        ensure!(!found.is_empty(), "there is no backup in {url}");
        found.sort_by_key(|cluster| cluster.restorable.map(|(_, to)| to));
        Ok(found)
    }

    pub(super) async fn open(&self, config: &Config) -> anyhow::Result<Storage> {
        let mut found = self.clusters(config).await?;
        let count = found.len();
        let chosen = match &self.cluster {
            Some(cluster) => found.into_iter().find(|found| found.storage.cluster() == cluster),
            None => found.pop(),
        };
        let storage = chosen.context("the store has no backup of this cluster; see quorate backup list")?.storage;
        println!("Backup of cluster {}", storage.cluster());
        if count > 1 && self.cluster.is_none() {
            println!("It has the latest data of {count} clusters in the store. To choose another: --cluster ID");
        }
        Ok(storage)
    }
}

impl Restore {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let (config, start) = (self.source.file.read()?, Instant::now());
        let folder = DataFolder::prepare(config.data_dir.clone())?;
        check_empty(&config.data_dir)?;
        let storage = self.source.open(&config).await?;
        let node = match config.cluster {
            Some(cluster) => RestoredNode::Member {
                address: cluster.address(),
                zone: cluster.zone,
                replication_factor: cluster.replication_factor,
            },
            None => RestoredNode::Single { shards: config.shards },
        };
        let report = restore_to(&folder, &storage, self.at, node).await?;
        print_report(&report);
        println!(
            "\nRestored in {:.1} s. Start this node, and let other nodes join (quorate cluster join-token). Never start a node with a \
             data folder of the old cluster.",
            start.elapsed().as_secs_f64()
        );
        Ok(())
    }
}

fn check_empty(data: &Path) -> anyhow::Result<()> {
    for file in std::fs::read_dir(data)? {
        let name = file?.file_name();
        ensure!(
            name == RESTORING || name == LOST_AND_FOUND,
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
    at: Option<Timestamp>,
    node: RestoredNode,
) -> anyhow::Result<Report> {
    println!("\nGROUP      LAST ENTRY  COMPLETE UP TO");
    node.restore(folder, storage, at, print_group).await
}

fn print_group(group: &GroupReport) {
    println!("{:<10} {:>10}  {}", folder(group.group), group.index, group.through);
}

pub(super) fn print_report(report: &Report) {
    println!("\nEvery write that was answered before {} is there.", report.through());
    for problem in &report.problems {
        println!("PROBLEM: {problem}");
    }
    if !report.lost.is_empty() {
        let lost: Vec<_> = report.lost.iter().map(u16::to_string).collect();
        println!("These shards have no backup, and are empty now: {}.", lost.join(", "));
    }
}
