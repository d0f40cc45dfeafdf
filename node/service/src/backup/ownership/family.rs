//! Finds all stores and clusters that are related to a backup.
//!
//! For example, B is restored from the backup of A in OLD, and has the store NEW. It notes that in the chain of OLD. If A is restored a
//! second time, that note leads to NEW, which has the backup and the intent records of B.
//!
//! A held cluster writes to no chain. So each other backup in these stores can be that of a relative, and only its catalog tells.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use anyhow::{Context as _, ensure};
use quorate_proto::limits::IntentRecord;
use quorate_proto::stores::{History, KnownStore, store_key};

use super::chain::{self, Chain, Store};
use super::failure;
use crate::backup::{GroupProgress, Storage, clusters, is_in_future};
use crate::intents::objects::{self, IntentObject};

/// What a restore knows before it reads other backups.
#[derive(Default)]
pub struct BackupSearch {
    /// The history of stores from the source's latest catalog.
    pub history: History,
    /// When the source was itself restored. That restore has read the backups that had ended by then.
    pub restored_at: Option<Timestamp>,
    /// A held source has not replaced the clusters in its history yet.
    pub is_held: bool,
    /// The setting of the new cluster. An earlier attempt has stored its backup there.
    pub backup_url: Option<String>,
    pub now: Timestamp,
}

#[derive(Default)]
pub struct RelatedBackups {
    /// The history of stores for the restored cluster.
    pub history: History,
    /// The backups that can know more than the source. If the history lacks the cluster of one, it can also be unrelated.
    pub backups: Vec<Storage>,
    /// One of them, if the source has gone on in another store.
    pub later_backup: Option<FoundBackup>,
    /// The ids of relatives of which no readable store has a backup.
    pub without_backup: Vec<String>,
    /// One sentence for each store of the history that fails, or has lost its objects.
    pub unreadable: Vec<String>,
    /// One sentence for each store or backup that cannot be read, and may be unrelated.
    pub unchecked: Vec<String>,
    stores: BTreeMap<String, FoundStore>,
}

/// The backup of one cluster in one store.
#[derive(Clone)]
pub struct FoundBackup {
    pub url: String,
    /// The progress of each group, even if the backup has another key.
    pub progress: Vec<GroupProgress>,
    storage: Storage,
}

impl FoundBackup {
    pub fn end(&self) -> Option<Timestamp> {
        self.progress.iter().map(|group| group.through).max()
    }

    /// Whether it has later writes than another backup of the same cluster. An idle cluster has a later time without any.
    fn is_later_than(&self, other: &[GroupProgress], now: Timestamp) -> bool {
        self.progress.iter().filter(|own| !is_in_future(own.through, now)).any(|own| {
            let other = other.iter().find(|other| other.group == own.group);
            other.is_none_or(|other| other.index != own.index && other.through < own.through)
        })
    }
}

struct FoundStore {
    store: Store,
    chain: Chain,
    /// The ids of the clusters with a backup there.
    clusters: Vec<String>,
}

/// Adds the relatives that a chain names, and the stores that it names with their marks.
pub(super) fn learn(history: &mut History, chain: &Chain) {
    // The last link about a store has its present mark.
    let stores_of = |ids: &[String]| -> BTreeMap<String, KnownStore> {
        let marked = chain.stores_of(ids).filter(|(_, mark)| mark.is_some());
        marked.map(|(url, mark)| (url.clone(), KnownStore::Needed { mark: mark.cloned() })).collect()
    };
    let relatives = chain.relatives(&history.replaced.iter().cloned().collect::<Vec<_>>());
    for (url, store) in stores_of(&relatives) {
        history.stores.entry(url).or_insert(store);
    }
    // A relative that is news can have gone back to a store that this history has left.
    let unknown: Vec<_> = relatives.iter().filter(|id| !history.replaced.contains(*id)).cloned().collect();
    for (url, store) in stores_of(&unknown) {
        if history.mark(&url).is_none() {
            history.stores.insert(url, store);
        }
    }
    history.replaced.extend(relatives);
}

impl RelatedBackups {
    pub async fn find(source: &Storage, search: &BackupSearch) -> Self {
        let mut family = Self { history: search.history.clone(), ..Self::default() };
        family.history.replaced.insert(source.cluster().to_owned());
        family.read_stores(source, search).await;
        family.find_other_clusters(source, search).await;
        family.find_later_backup(source, search.now).await;
        family
    }

    async fn read_stores(&mut self, source: &Storage, search: &BackupSearch) {
        let first = source.url().map_or_default(store_key);
        if source.url().is_some() && self.history.mark(&first).is_none() {
            self.history.stores.insert(first.clone(), KnownStore::Needed { mark: None });
        }
        let mut results = BTreeMap::new();
        let mut next = Some(first.clone());
        while let Some(url) = next {
            let read = async {
                let store = if url == first {
                    source.store()
                } else {
                    chain::open(source.opener().context("this command opens no other store")?, &url).await?
                };
                self.read_store(&url, store).await
            };
            let result = read.await;
            results.insert(url, result);
            let mut urls = self.history.needed().cloned().chain(self.named_stores());
            next = urls.find(|url| !results.contains_key(url));
            next = next.or(search.backup_url.as_deref().map(store_key).filter(|url| !results.contains_key(url)));
        }
        for (url, result) in results {
            let Err(error) = result else { continue };
            if url == first || self.history.needed().any(|needed| *needed == url) {
                self.add_unreadable(&url, error);
            } else if !self.history.stores.contains_key(&url) {
                self.add_unchecked(&url, error);
            }
        }
    }

    /// Each `backup.url` that a chain names for the family, also without a mark, or if the history has left it.
    fn named_stores(&self) -> Vec<String> {
        let ids: Vec<_> = self.history.replaced.iter().cloned().collect();
        self.chains().flat_map(|chain| chain.stores_of(&ids)).map(|(url, _)| url.clone()).collect()
    }

    fn chains(&self) -> impl Iterator<Item = &Chain> {
        self.stores.values().map(|found| &found.chain)
    }

    async fn read_store(&mut self, url: &str, store: Store) -> anyhow::Result<()> {
        let mut chain = Chain { reads_mark: true, ..Chain::default() };
        chain.update(&*store).await?;
        let is_emptied = self.history.is_emptied(url, chain.mark.as_ref());
        // The store has got its mark after the link.
        if chain.mark.is_some() && self.named_stores().iter().any(|named| named == url) {
            self.history.stores.entry(url.to_owned()).or_insert(KnownStore::Needed { mark: None });
        }
        if let Some(KnownStore::Needed { mark: mark @ None }) = self.history.stores.get_mut(url) {
            mark.clone_from(&chain.mark);
        }
        learn(&mut self.history, &chain);
        let clusters = clusters(&*store).await?;
        self.stores.insert(url.to_owned(), FoundStore { store, chain, clusters });
        ensure!(!is_emptied, "it was emptied or exchanged");
        Ok(())
    }

    fn add_unreadable(&mut self, url: &str, error: anyhow::Error) {
        self.unreadable.push(format!(
            "calls and protections may be unknown, since a store of this cluster's history fails ({}). Repair it and restore again, \
             or accept that when you end maintenance mode",
            failure(url, error)
        ));
    }

    fn add_unchecked(&mut self, url: &str, error: anyhow::Error) {
        let failure = failure(url, error);
        self.unchecked
            .push(format!("{failure}. That matters only if this cluster or a related one has a backup there"));
    }

    async fn find_other_clusters(&mut self, source: &Storage, search: &BackupSearch) {
        let with_backup = self.stores.values().flat_map(|found| &found.clusters);
        let mut ids: BTreeSet<_> = with_backup.chain(&self.history.replaced).cloned().collect();
        ids.remove(source.cluster());
        for id in ids {
            let was_known = search.history.replaced.contains(&id);
            let is_over =
                |chain: &Chain| chain.is_undone(&id) || chain.successors_of(&id).any(|owner| owner == source.cluster());
            if (was_known && !search.is_held) || self.chains().any(is_over) {
                continue;
            }
            let is_new_owner =
                !was_known && self.history.replaced.contains(&id) && self.chains().any(|chain| chain.was_owned_by(&id));
            let latest = self.backups_of(source, &id).await.into_iter().max_by_key(FoundBackup::end);
            let was_read =
                |backup: &FoundBackup| backup.end().zip(search.restored_at).is_some_and(|(end, at)| end <= at);
            match latest {
                Some(backup) if is_new_owner || !was_read(&backup) => self.backups.push(backup.storage),
                None if is_new_owner => self.without_backup.push(id),
                Some(_) | None => {}
            }
        }
        // If their store is back by then, the release objects that this restore has not seen them.
        if !self.unreadable.is_empty() {
            self.history.replaced.retain(|id| !self.without_backup.contains(id));
        }
    }

    async fn find_later_backup(&mut self, source: &Storage, now: Timestamp) {
        let mut backups = self.backups_of(source, source.cluster()).await;
        // Read last, since the cluster can still run, and two URLs can lead to one store.
        let own = match source.progress_with_any_key().await {
            Ok(own) => own,
            Err(error) => return self.add_unreadable(source.url().unwrap_or_default(), error.into()),
        };
        backups.retain(|backup| backup.is_later_than(&own, now));
        let Some(later) = backups.into_iter().max_by_key(FoundBackup::end) else { return };
        // The cluster can have gone back to a store that this history has left.
        if self.history.mark(&later.url).is_none() {
            let mark = self.stores[&later.url].chain.mark.clone();
            self.history.stores.insert(later.url.clone(), KnownStore::Needed { mark });
        }
        self.backups.push(later.storage.clone());
        self.later_backup = Some(later);
    }

    async fn backups_of(&mut self, source: &Storage, cluster: &str) -> Vec<FoundBackup> {
        let with_backup = self.stores.iter().filter(|(_, found)| found.clusters.iter().any(|id| id == cluster));
        let storages: Vec<_> = with_backup.map(|(url, found)| source.relative(&found.store, url, cluster)).collect();
        let mut backups = Vec::new();
        for storage in storages {
            let url = storage.url().unwrap_or_default().to_owned();
            match storage.progress_with_any_key().await {
                Ok(progress) => backups.push(FoundBackup { url, progress, storage }),
                Err(error) if self.history.replaced.contains(cluster) => self.add_unreadable(&url, error.into()),
                Err(error) => self.add_unchecked(&format!("{url}/{cluster}"), error.into()),
            }
        }
        backups
    }

    /// The last object of a call from the wanted number on, in any readable store.
    pub async fn intent_record(&self, wanted: &IntentRecord) -> anyhow::Result<Option<IntentObject>> {
        let mut last: Option<IntentObject> = None;
        // The next object can be in a store that was searched already.
        for _ in 0..self.stores.len() {
            let number = last.as_ref().map_or(wanted.number, |last| last.number + 1);
            let next = IntentRecord { name: wanted.name.clone(), number };
            let mut found = Vec::new();
            for (url, FoundStore { store, .. }) in &self.stores {
                found.extend(objects::find(&**store, &next).await.with_context(|| url.clone())?);
            }
            let Some(later) = found.into_iter().max_by_key(|object| object.number) else { break };
            last = Some(later);
        }
        Ok(last)
    }
}
