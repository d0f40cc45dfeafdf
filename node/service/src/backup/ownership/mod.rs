//! The right to act belongs to the cluster that owns the stores (`docs/contributors/adr/right-to-act.md`).
//!
//! Each store has a [`chain`] of its owners, and the catalog has the [`History`] of the stores that the cluster and its relatives have
//! used. The release of a restored cluster adds to each chain ([`takeover`]). Each node [`check`]s each store every two seconds
//! ([`job`]). [`findings`] turns what it has seen into the blockers that all other code reads.

mod calls;
mod chain;
mod check;
mod family;
mod findings;
mod job;
mod reclaim;
mod takeover;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use object_store::ObjectStore;
use quorate_env::object_storage::{OpenStore, error_text};
use quorate_env::other_cluster::AskCluster;
use quorate_proto::GroupId;
use quorate_proto::stores::{History, store_key};
use quorate_raft::blocker::Blocker;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::catalog::stores;

use super::BackupCipher;
use crate::jobs::settings::BACKUP;
use crate::standing::{ServiceState, is_copy};
use chain::{Chain, Store};
pub use family::{BackupSearch, FoundBackup, RelatedBackups};
use findings::OwnershipFindings;
pub use takeover::{Takeover, TakeoverConsent};

/// The id of the cluster that owns a store.
pub async fn owner(store: &dyn ObjectStore) -> Option<String> {
    let mut chain = Chain::default();
    chain.update(store).await.ok()?;
    chain.owner().cloned()
}

/// What each node reads in a store before it acts. It includes objects that do not exist, which a policy can answer with a refusal.
pub async fn read_owners(store: &dyn ObjectStore, has_intent_records: bool) -> Result<(), String> {
    Chain { reads_mark: has_intent_records, ..Chain::default() }.update(store).await.map_err(error_text)
}

/// What a store is to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreRole {
    /// The cluster's own `backup.url`.
    Own,
    /// Another store with intent records that the history needs.
    Earlier,
    /// The store of uploads, or the archive.
    Files,
}

/// The stores in the settings of this node, and in the history of its cluster.
pub struct Stores {
    groups: Arc<RaftGroups>,
    open_store: OpenStore,
    ask_cluster: AskCluster,
    /// The URLs of the stores, by the name of their setting.
    pub urls: BTreeMap<String, String>,
    cluster: String,
    /// The keys for reading the backups of related clusters.
    seal: Arc<BackupCipher>,
    findings: Mutex<OwnershipFindings>,
    /// Whether this node has begun a call, or signed a receipt.
    has_acted: AtomicBool,
}

impl Stores {
    pub fn new(
        groups: Arc<RaftGroups>,
        open_store: OpenStore,
        ask_cluster: AskCluster,
        urls: BTreeMap<String, String>,
        cluster: String,
        seal: Option<Arc<BackupCipher>>,
    ) -> Self {
        let seal = seal.unwrap_or_else(|| Arc::new(BackupCipher::new(None)));
        let findings = Mutex::default();
        Self { groups, open_store, ask_cluster, urls, cluster, seal, findings, has_acted: AtomicBool::new(false) }
    }

    pub fn own_url(&self) -> Option<String> {
        self.urls.get(BACKUP).map(|url| store_key(url))
    }

    /// The other stores whose intent records count.
    pub fn earlier_urls(&self) -> Vec<String> {
        let roles = self.roles(&self.findings().history);
        roles.into_iter().filter(|(_, role)| *role == StoreRole::Earlier).map(|(url, _)| url).collect()
    }

    fn roles(&self, history: &History) -> BTreeMap<String, StoreRole> {
        let mut roles: BTreeMap<_, _> = self.urls.values().map(|url| (store_key(url), StoreRole::Files)).collect();
        roles.extend(history.needed().map(|url| (url.clone(), StoreRole::Earlier)));
        roles.extend(self.own_url().map(|url| (url, StoreRole::Own)));
        roles
    }

    fn setting_of(&self, url: &str) -> Option<&str> {
        self.urls.iter().find(|(_, own)| store_key(own) == url).map(|(setting, _)| setting.as_str())
    }

    fn findings(&self) -> MutexGuard<'_, OwnershipFindings> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads this node's replica of the catalog again, so that a decision of an operator counts at once.
    pub fn refresh(&self) -> History {
        // Under the lock, so that an older state never replaces a newer one.
        self.note(|findings| {
            let catalog = self.groups.local_state(GroupId::Catalog).ok();
            if let Some(history) = catalog.and_then(|catalog| stores::history(&catalog).ok()) {
                findings.history = history;
                findings.standing = ServiceState::of_catalog(&*self.groups).ok();
            }
            findings.history.clone()
        })
    }

    /// Changes the findings, and publishes the blockers that follow from them.
    fn note<T>(&self, change: impl FnOnce(&mut OwnershipFindings) -> T) -> T {
        let mut findings = self.findings();
        let result = change(&mut findings);
        let roles = self.roles(&findings.history);
        let after = findings.conclude(&roles);
        let before = self.groups.authority();
        if *before != after {
            log_changes(&before.blockers, &after.blockers);
            self.groups.set_authority(after);
        }
        result
    }

    /// Keeps the connections of an object store. A folder is opened each time, so that a missing mount is noticed.
    async fn open(&self, url: &str) -> anyhow::Result<Store> {
        let opened = self.findings().of(url).opened.clone();
        if let Some(store) = opened.filter(|_| !url.starts_with("file:")) {
            return Ok(store);
        }
        let store = chain::open(&self.open_store, url).await?;
        self.findings().of(url).opened = Some(Arc::clone(&store));
        Ok(store)
    }

    /// Whether deletion may go on, as far as it depends on the store in this setting. A copy deletes only its own rows.
    pub fn allows_deletion(&self, setting: &str) -> bool {
        let has_answered = self.urls.get(setting).is_none_or(|url| self.findings().of(&store_key(url)).has_answered);
        (has_answered || is_copy(&*self.groups)) && self.groups.authority().replacement().is_none()
    }
}

/// Says what has failed, and in which store.
fn failure(url: &str, error: impl Into<anyhow::Error>) -> String {
    format!("{url}: {}", error_text(error))
}

fn log_changes(before: &[Blocker], after: &[Blocker]) {
    let lacks =
        |all: &[Blocker], one: &Blocker| all.iter().all(|other| other.reason != one.reason || other.store != one.store);
    for blocker in after.iter().filter(|blocker| lacks(before, blocker)) {
        let reason = blocker.reason.name();
        // Each start is unconfirmed for a moment.
        if blocker.error.is_some() {
            tracing::warn!(reason, why = %blocker, "this node is blocked");
        }
    }
    for blocker in before.iter().filter(|blocker| blocker.error.is_some() && lacks(after, blocker)) {
        tracing::info!(reason = blocker.reason.name(), "this reason no longer blocks this node");
    }
}
