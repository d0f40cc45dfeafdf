//! Finds the backup that a command reads.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use clap::Args;
use quorate_adapters::object_storage;
use quorate_service::backup::{GroupProgress, Seal, Storage, clusters};

use super::{config, terminal};
use crate::config::Config;

/// The backup to read.
#[derive(Args)]
pub(super) struct Source {
    #[command(flatten)]
    pub(super) file: config::File,
    /// URL of the backup: file:///folder, or s3://, az:// or gs://bucket/prefix. Default: the setting backup.url
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Id of the cluster. If the store has backups of several, the command asks for it, or fails without a terminal
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
}

/// The backup of a cluster.
pub(super) struct FoundCluster {
    storage: Storage,
    /// Empty if it is not complete yet, or has another key.
    progress: Vec<GroupProgress>,
}

impl FoundCluster {
    fn row(&self) -> [String; 5] {
        let (id, groups) = (self.storage.cluster().to_owned(), self.progress.iter());
        let (since, through) = (groups.clone().map(|group| group.since), groups.clone().map(|group| group.through));
        let Some((since, through)) = since.max().zip(through.min()) else {
            return [id, "- (not complete, or another key)".to_owned(), String::new(), String::new(), String::new()];
        };
        let sum = |value: fn(&GroupProgress) -> Option<u64>| {
            groups.clone().map(value).sum::<Option<u64>>().map_or_else(|| "unknown".to_owned(), |sum| sum.to_string())
        };
        [id, since.to_string(), through.to_string(), sum(|group| group.open_runs), sum(|group| group.stored_bytes)]
    }
}

pub(super) fn print_clusters(clusters: &[FoundCluster]) {
    let rows: Vec<_> = clusters.iter().map(FoundCluster::row).collect();
    let header = ["CLUSTER", "RESTORABLE FROM", "TO", "OPEN RUNS", "BYTES OF ALL RUNS AND FILES"];
    println!("{}", terminal::complete_table(header, &rows));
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
            found.push(FoundCluster { progress: storage.progress().await?, storage });
        }
        ensure!(!found.is_empty(), "there is no backup in {url}");
        found.sort_by_key(|cluster| cluster.progress.iter().map(|group| group.through).min());
        Ok(found)
    }

    /// Never guesses: the latest cluster can be an empty start or an earlier restore, whose backup looks as good as the right one.
    pub(super) async fn open(&self, config: &Config) -> anyhow::Result<Storage> {
        let found = self.clusters(config).await?;
        let id = match (&self.cluster, found.as_slice()) {
            (Some(id), _) => id.clone(),
            (None, [only]) => only.storage.cluster().to_owned(),
            (None, _) => {
                print_clusters(&found);
                let several = format!("the store has backups of {} clusters", found.len());
                ensure!(terminal::is_interactive(), "{several}; choose one with --cluster ID");
                terminal::ask("\nEach restore and each empty start creates a cluster. Id of the one to read:")?
            }
        };
        let Some(chosen) = found.iter().find(|found| found.storage.cluster() == id) else {
            print_clusters(&found);
            bail!("the store has no backup of cluster {id:?}; choose one of these");
        };
        print_clusters(std::slice::from_ref(chosen));
        Ok(chosen.storage.clone())
    }
}
