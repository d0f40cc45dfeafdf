//! Finds the backup that a command reads.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::sync::Arc;
use std::time::{Duration, Instant};

use agentprocess::time::Timestamp;
use anyhow::{Context, bail, ensure};
use clap::Args;
use object_store::ObjectStore;
use quorate_adapters::object_storage;
use quorate_cli::output::terminal;
use quorate_service::backup::{BackupCipher, GroupProgress, Storage, clusters, owner};
use tokio::time::sleep;

use super::config;
use crate::config::Config;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// A new cluster names itself in its store within this time.
const OWNER_WAIT: Duration = Duration::from_secs(10);
const FIRST_BACKUP_WAIT: Duration = Duration::from_mins(2);

/// The backup to read.
#[derive(Args)]
pub(super) struct Source {
    #[command(flatten)]
    pub(super) file: config::File,
    /// URL of the backup: file:///folder, or s3://, az:// or gs://bucket/prefix. Default: the setting backup.url
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Id of the cluster. If the store has backups of several, the command asks for it, or fails without a terminal. A drill takes the
    /// cluster that owns the store
    #[arg(long, value_name = "ID")]
    cluster: Option<String>,
}

/// The backup of a cluster.
pub(super) struct FoundCluster {
    storage: Storage,
    /// The progress of each group. Empty if the backup is not complete yet, or has another key.
    progress: Vec<GroupProgress>,
    /// Since when the store really has bases. The progress only says what the nodes have stored.
    restorable_since: Option<Timestamp>,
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
        let since =
            self.restorable_since.map_or_else(|| "- (a base is missing)".to_owned(), |at| at.max(since).to_string());
        [id, since, through.to_string(), sum(|group| group.open_runs), sum(|group| group.stored_bytes)]
    }
}

pub(super) fn print_clusters(clusters: &[FoundCluster]) {
    let rows: Vec<_> = clusters.iter().map(FoundCluster::row).collect();
    let header = ["CLUSTER", "RESTORABLE FROM", "TO", "OPEN RUNS", "BYTES OF ALL RUNS AND FILES"];
    println!("{}", terminal::complete_table(header, &rows));
}

/// The URL of the backup, and its keys.
pub(super) fn locate(config: &Config, from: Option<&str>) -> anyhow::Result<(String, Arc<BackupCipher>)> {
    let options = config.backup.as_ref().map(|backup| backup.options(|name| std::env::var(name).ok()));
    let url = from.or(options.as_ref().map(|options| options.url.as_str()));
    let url = url.context("the settings have no backup.url; set it, or name the backup with --from")?.to_owned();
    Ok((url, options.map_or_else(|| Arc::new(BackupCipher::new(None)), |options| options.seal)))
}

impl Source {
    /// All clusters in the store. The one with the latest data is the last.
    pub(super) async fn clusters(&self, config: &Config) -> anyhow::Result<Vec<FoundCluster>> {
        let (url, seal) = locate(config, self.from.as_deref())?;
        let store = object_storage::open(&url)?;
        let mut found = Vec::new();
        for cluster in clusters(store.as_ref()).await.with_context(|| format!("cannot read {url}"))? {
            let storage = Storage::new(Arc::clone(&store), Arc::clone(&seal), cluster)
                .with_url(&url)
                .with_opener(object_storage::opener());
            let restorable_since = storage.restorable_since().await?;
            found.push(FoundCluster { progress: storage.progress().await?, restorable_since, storage });
        }
        ensure!(!found.is_empty(), "there is no backup in {url}");
        if let Some(owner) = owner(&*store).await.filter(|_| found.len() > 1) {
            eprintln!("Cluster {owner} owns the store: it is the first one, or the last that was released.");
        }
        found.sort_by_key(|cluster| cluster.progress.iter().map(|group| group.through).min());
        Ok(found)
    }

    fn store(&self, config: &Config) -> anyhow::Result<Arc<dyn ObjectStore>> {
        object_storage::open(&locate(config, self.from.as_deref())?.0)
    }

    /// Waits while a cluster is storing its first backup.
    pub(super) async fn wait_for_first_backup(&self, config: &Config) -> anyhow::Result<()> {
        let (store, (_, seal), start) = (self.store(config)?, locate(config, self.from.as_deref())?, Instant::now());
        let id = loop {
            match self.cluster.clone().or(owner(&*store).await) {
                Some(id) => break id,
                None if start.elapsed() < OWNER_WAIT && clusters(&*store).await?.is_empty() => {
                    sleep(POLL_INTERVAL).await;
                }
                None => return Ok(()),
            }
        };
        let (storage, mut has_said) = (Storage::new(store, seal, id), false);
        while start.elapsed() < FIRST_BACKUP_WAIT && storage.is_starting().await? {
            if !std::mem::replace(&mut has_said, true) {
                eprintln!("Waiting up to two minutes for the first backup of cluster {}.", storage.cluster());
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Opens a backup, but never guesses: the latest cluster can be an empty start or an earlier restore, whose backup looks as good.
    /// A drill `takes_owner`, since it tests the cluster that is in service.
    pub(super) async fn open(&self, config: &Config, takes_owner: bool) -> anyhow::Result<Storage> {
        let found = self.clusters(config).await?;
        let owner = if takes_owner { owner(&*self.store(config)?).await } else { None };
        let owner = owner.filter(|id| found.iter().any(|found| found.storage.cluster() == id));
        let id = match (self.cluster.clone().or(owner), found.as_slice()) {
            (Some(id), _) => id,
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
