//! What a cluster remembers of the stores of its backup, and of its relatives.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// What an operator accepts with [`StoreChange::Waive`].
pub const WAIVER_RISK: &str = "A call that another cluster has first announced in this store can be made a second time. So can a call \
    that this cluster makes without an announcement, after a later restore. If a restored cluster has replaced this one, both can \
    make calls, fire schedules and send messages.";

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Each store in which this cluster or a relative has written intent records, by [`store_key`].
    pub stores: BTreeMap<String, KnownStore>,
    /// The ids of the clusters that this one replaces: its ancestors, and their other successors.
    pub replaced: BTreeSet<String>,
    /// The clusters whose takeover an operator has undone.
    pub undone: BTreeSet<String>,
    /// A restored cluster can find that of an ancestor here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_refusal: Option<RefusedRelease>,
}

/// What an operator has learned from a refused release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedRelease {
    pub cluster: String,
    /// The stores that the next release may waive.
    pub failed: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum KnownStore {
    /// No call with an intent record begins unless this store answers. `mark` is a random text among its intent records. A store without that
    /// text has lost them.
    Needed { mark: Option<String> },
    /// Another store has a copy of its intent records.
    Moved,
    /// An operator has decided to go on without it.
    Waived,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum StoreChange {
    /// A needed store keeps its first mark.
    Use {
        url: String,
        mark: String,
    },
    Move {
        url: String,
    },
    Waive {
        url: String,
    },
    Replace {
        clusters: BTreeSet<String>,
    },
    UndoTakeover {
        cluster: String,
    },
    RefuseRelease(RefusedRelease),
}

/// Returns the canonical spelling of a store's URL.
pub fn store_key(url: &str) -> String {
    url.trim_end_matches('/').to_owned()
}

impl History {
    pub fn apply(&mut self, change: &StoreChange) {
        match change.clone() {
            StoreChange::Use { url, .. } if self.mark(&url).is_some() => {}
            StoreChange::Use { url, mark } => _ = self.stores.insert(url, KnownStore::Needed { mark: Some(mark) }),
            StoreChange::Move { url } => _ = self.stores.insert(url, KnownStore::Moved),
            StoreChange::Waive { url } => _ = self.stores.insert(url, KnownStore::Waived),
            StoreChange::Replace { clusters } => self.replaced.extend(clusters),
            StoreChange::UndoTakeover { cluster } => {
                self.replaced.insert(cluster.clone());
                self.undone.insert(cluster);
            }
            StoreChange::RefuseRelease(refusal) => self.last_refusal = Some(refusal),
        }
    }

    /// Adds what only `other` knows.
    pub fn merge(&mut self, other: Self) {
        for (url, store) in other.stores {
            self.stores.entry(url).or_insert(store);
        }
        self.replaced.extend(other.replaced);
        self.undone.extend(other.undone);
    }

    pub fn needed(&self) -> impl Iterator<Item = &String> {
        self.stores.iter().filter(|(_, store)| matches!(store, KnownStore::Needed { .. })).map(|(url, _)| url)
    }

    pub fn mark(&self, url: &str) -> Option<&String> {
        match self.stores.get(url)? {
            KnownStore::Needed { mark } => mark.as_ref(),
            KnownStore::Moved | KnownStore::Waived => None,
        }
    }

    /// Whether a store that has the mark `found` has lost its intent records.
    pub fn is_emptied(&self, url: &str, found: Option<&String>) -> bool {
        self.mark(url).is_some_and(|mark| Some(mark) != found)
    }

    pub fn is_waived(&self, url: &str) -> bool {
        self.stores.get(url) == Some(&KnownStore::Waived)
    }
}
