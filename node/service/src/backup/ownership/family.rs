//! Finds all stores and clusters that are related to a backup.
//!
//! For example, B is restored from the backup of A in OLD, and has the store NEW. It notes that in the chain of OLD. If A is restored a
//! second time, that note leads to NEW, which has the backup and the announcements of B.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use quorate_proto::limits::Announcement;
use quorate_proto::stores::{History, KnownStore, store_key};

use super::chain::{self, Chain, Store};
use super::failure;
use crate::announce::objects::{self, Announced};
use crate::backup::{Storage, clusters};

pub struct Family {
    /// For the restored cluster.
    pub history: History,
    /// The backups that can know more than the source: those of its successors and their siblings, and its own in a later store.
    pub relatives: Vec<Storage>,
    /// The ids of such clusters of which no readable store has a backup.
    pub without_backup: Vec<String>,
    /// One sentence for each store that fails, or has lost its objects.
    pub unreadable: Vec<String>,
    stores: BTreeMap<String, FoundStore>,
}

struct FoundStore {
    store: Store,
    chain: Chain,
    /// The ids of the clusters with a backup there.
    clusters: Vec<String>,
}

/// Adds the relatives and the stores that a chain names.
pub(super) fn learn(history: &mut History, chain: &Chain) {
    let relatives = chain.relatives(&history.replaced.iter().cloned().collect::<Vec<_>>());
    // The last link about a store has its present mark.
    let named: BTreeMap<_, _> = chain.stores_of(&relatives).collect();
    for (url, mark) in named {
        history.stores.entry(url.clone()).or_insert(KnownStore::Needed { mark: mark.cloned() });
    }
    // A relative that is news can have gone back to a store that this history has left.
    let unknown: Vec<_> = relatives.iter().filter(|id| !history.replaced.contains(*id)).cloned().collect();
    for (url, mark) in chain.stores_of(&unknown).collect::<BTreeMap<_, _>>() {
        if history.mark(url).is_none() {
            history.stores.insert(url.clone(), KnownStore::Needed { mark: mark.cloned() });
        }
    }
    history.replaced.extend(relatives);
}

impl Family {
    /// `known` is the history in the latest catalog of `source`.
    pub async fn find(source: &Storage, known: History) -> Self {
        let mut family = Self {
            history: known.clone(),
            relatives: Vec::new(),
            without_backup: Vec::new(),
            unreadable: Vec::new(),
            stores: BTreeMap::new(),
        };
        family.history.replaced.insert(source.cluster().to_owned());
        family.read_stores(source).await;
        family.find_backups(source, &known).await;
        family
    }

    async fn read_stores(&mut self, source: &Storage) {
        let first = source.url().map(store_key).unwrap_or_default();
        if source.url().is_some() && self.history.mark(&first).is_none() {
            self.history.stores.insert(first.clone(), KnownStore::Needed { mark: None });
        }
        let mut tried = BTreeSet::new();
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
            if let Err(error) = read.await {
                self.add_unreadable(&url, error);
            }
            tried.insert(url);
            next = self.history.needed().find(|url| !tried.contains(*url)).cloned();
        }
    }

    async fn read_store(&mut self, url: &str, store: Store) -> anyhow::Result<()> {
        let mut chain = Chain { reads_mark: true, ..Chain::default() };
        chain.update(&*store).await?;
        let is_emptied = self.history.is_emptied(url, chain.mark.as_ref());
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
             or accept that at the release",
            failure(url, error)
        ));
    }

    async fn find_backups(&mut self, source: &Storage, known: &History) {
        let chains = || self.stores.values().map(|found| &found.chain);
        let is_news = |id: &&String| {
            let is_older = chains().any(|chain| chain.successors_of(id).any(|owner| owner == source.cluster()));
            !is_older && !known.replaced.contains(*id) && chains().any(|chain| chain.was_owned_by(id))
        };
        let mut ids: BTreeSet<_> = self.history.replaced.iter().filter(is_news).cloned().collect();
        ids.insert(source.cluster().to_owned());
        for id in ids {
            let latest = self.latest_backup(source, &id).await;
            if id == source.cluster() {
                let own_url = source.url().map(store_key).unwrap_or_default();
                self.relatives.extend(latest.filter(|latest| latest.url() != Some(&own_url)));
            } else if let Some(latest) = latest {
                self.relatives.push(latest);
            } else {
                self.without_backup.push(id);
            }
        }
        // If their store is back by then, the release objects that this restore has not seen them.
        if !self.unreadable.is_empty() {
            self.history.replaced.retain(|id| !self.without_backup.contains(id));
        }
    }

    /// Of equal backups, that in the source's store is chosen.
    async fn latest_backup(&mut self, source: &Storage, cluster: &String) -> Option<Storage> {
        let with_backup = self.stores.iter().filter(|(_, found)| found.clusters.contains(cluster));
        let backups: Vec<_> = with_backup.map(|(url, found)| source.relative(&found.store, url, cluster)).collect();
        let mut ends = Vec::new();
        for backup in backups {
            let url = backup.url().unwrap_or_default().to_owned();
            let is_beside_source = source.url().map(store_key).unwrap_or_default() == url;
            match backup.progress().await {
                Ok(groups) => ends.push((groups.iter().map(|group| group.through).max(), is_beside_source, backup)),
                Err(error) => self.add_unreadable(&url, error.into()),
            }
        }
        ends.into_iter().max_by_key(|(end, is_beside_source, _)| (*end, *is_beside_source)).map(|(.., backup)| backup)
    }

    /// The last object of a call from the wanted number on, in any readable store.
    pub async fn announcement(&self, wanted: &Announcement) -> anyhow::Result<Option<Announced>> {
        let mut last: Option<Announced> = None;
        // The next object can be in a store that was searched already.
        for _ in 0..self.stores.len() {
            let number = last.as_ref().map_or(wanted.number, |last| last.number + 1);
            let next = Announcement { name: wanted.name.clone(), number };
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
