//! Compares the settings of this node with those of the others (`docs/contributors/adr/membership.md`).
//!
//! Each node reports digests of its settings to the catalog, and the id that it reads in each of its stores. So a node also knows
//! of reloaded settings, and of nodes that are down. A few settings are in the hello of each connection, too: that works with every
//! release, and before the first leader is elected.

mod store_id;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use quorate_env::live::Live;
use quorate_env::object_storage::OpenStore;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::settings::SettingsReport;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::catalog::read;
use quorate_statemachine::store::Fatal;

use crate::runner::{Job, JobScope, NextRound};
use crate::standing::ServiceState;

pub const BACKUP: &str = "backup.url";
pub const ARCHIVE: &str = "retention.archive";
pub const UPLOAD_STORE: &str = "upload_store";

/// What must be equal on all nodes, as this node uses it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ComparedSettings {
    /// The digest of each setting, by name. A name that only one of two nodes has is not compared.
    pub digests: BTreeMap<String, [u8; 32]>,
    /// The URLs of the stores that all nodes must share, by [`BACKUP`], [`ARCHIVE`] or [`UPLOAD_STORE`].
    pub stores: BTreeMap<String, String>,
}

/// The names of unequal settings, each with the nodes that have another value.
pub type Differences = BTreeMap<String, Vec<u64>>;

pub struct SettingsWatch {
    groups: Arc<RaftGroups>,
    own: Live<ComparedSettings>,
    build: String,
    open_store: OpenStore,
    /// Compares the hellos of the connected peers.
    unequal_hellos: Box<dyn Fn() -> Differences + Send + Sync>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The last id of each store, or why there was none yet. `None` until all were tried.
    stores: Option<BTreeMap<String, Result<String, String>>>,
    /// The settings that differ between nodes, according to the catalog.
    differences: Differences,
}

pub struct CompareSettings<'a>(pub &'a SettingsWatch);

impl Job for CompareSettings<'_> {
    const NAME: &'static str = "settings";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.compare().await.map(|()| NextRound::Later)
    }
}

/// Reads the ids of the stores: every minute, or more often while one is in doubt.
pub struct IdentifyStores<'a>(pub &'a SettingsWatch);

impl Job for IdentifyStores<'_> {
    const NAME: &'static str = "stores";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.identify_stores().await.map(|()| NextRound::Later)
    }

    async fn wait(&mut self, _: Option<Duration>) {
        if self.0.state().stores.is_none() {
            return tokio::time::sleep(CompareSettings::INTERVAL).await;
        }
        for _ in 0..12 {
            tokio::time::sleep(Self::INTERVAL).await;
            if self.0.doubts_a_store() {
                break;
            }
        }
    }
}

impl SettingsWatch {
    pub fn new(
        groups: Arc<RaftGroups>,
        own: Live<ComparedSettings>,
        build: String,
        open_store: OpenStore,
        unequal_hellos: Box<dyn Fn() -> Differences + Send + Sync>,
    ) -> Self {
        Self { groups, own, build, open_store, unequal_hellos, state: Mutex::default() }
    }

    /// Describes the settings that differ between nodes, for operators.
    pub fn problems(&self) -> Vec<String> {
        let unequal = self.differences().into_iter().map(|(name, nodes)| {
            let advice = match name.as_str() {
                ARCHIVE => "use the same store on all nodes, and check its mount. Until then, expired runs may be kept",
                BACKUP | UPLOAD_STORE => "use the same store on all nodes, and check its mount",
                _ => "use the same value on all nodes",
            };
            format!("its setting {name} differs from that of the nodes {nodes:?}; {advice}")
        });
        let stores = self.state().stores.clone().unwrap_or_default().into_iter();
        let unreadable = stores
            .filter_map(|(name, id)| Some(format!("it cannot use the store in its setting {name}: {}", id.err()?)));
        unequal.chain(unreadable).collect()
    }

    /// Whether this node may delete something that depends on a store. It may not if another node has the store and this one has
    /// none, or another one.
    pub fn shares_store(&self, name: &str) -> bool {
        let (Some(own), Ok(others)) = (self.report(), self.other_reports()) else { return false };
        let has_store = own.stores.contains_key(name);
        let has_another = |other: &SettingsReport| other.stores.contains_key(name) && stores_differ(&own, other, name);
        (has_store || !(self.unequal_hellos)().contains_key(name)) && !others.values().any(has_another)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn differences(&self) -> Differences {
        let mut all = (self.unequal_hellos)();
        for (name, nodes) in &self.state().differences {
            let known = all.entry(name.clone()).or_default();
            *known = known.iter().chain(nodes).copied().collect::<BTreeSet<_>>().into_iter().collect();
        }
        all
    }

    fn doubts_a_store(&self) -> bool {
        let state = self.state();
        state.stores.iter().flatten().any(|(name, id)| id.is_err() || state.differences.contains_key(name))
    }

    /// A store that is down keeps its id.
    async fn identify_stores(&self) -> Result<(), String> {
        let may_write = ServiceState::read(&*self.groups)?.copy.is_none();
        let mut result = Ok(());
        let mut stores = self.state().stores.clone().unwrap_or_default();
        for (name, url) in self.own.get().stores.clone() {
            let id = store_id::identify(&self.open_store, &url, may_write).await;
            if let Err(why) = &id {
                result = Err(format!("cannot use the store in the setting {name}: {why}"));
            }
            if id.is_ok() || stores.get(&name).is_none_or(Result::is_err) {
                stores.insert(name, id);
            }
        }
        self.state().stores = Some(stores);
        result
    }

    fn report(&self) -> Option<SettingsReport> {
        let stores = self.state().stores.clone()?.into_iter().map(|(name, id)| (name, id.ok())).collect();
        Some(SettingsReport { build: self.build.clone(), digests: self.own.get().digests.clone(), stores })
    }

    /// Returns the settings reports of the other members, from this node's replica of the catalog.
    fn other_reports(&self) -> Result<BTreeMap<u64, SettingsReport>, Fatal> {
        let catalog = self.groups.local_state(GroupId::Catalog).map_err(|unavailable| Fatal(unavailable.0))?;
        let mut reports = BTreeMap::new();
        for (node, row) in read::nodes(&catalog)? {
            if !row.removed && node != self.groups.node() {
                reports.extend(read::settings_report(&catalog, node)?.map(|report| (node, report)));
            }
        }
        Ok(reports)
    }

    async fn compare(&self) -> Result<(), String> {
        let Some(report) = self.report() else { return Ok(()) };
        if self.groups.is_refused() {
            self.state().differences.clear();
            return Ok(());
        }
        let differences = differences(&report, &self.other_reports().map_err(|fatal| fatal.0)?);
        self.state().differences = differences;
        let node = self.groups.node();
        let reported = {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|unavailable| unavailable.0)?;
            read::settings_report(&catalog, node).map_err(|fatal| fatal.0)?
        };
        if reported.as_ref() != Some(&report) {
            let command = Command::Catalog(CatalogCommand::ReportSettings { node, report });
            <dyn Groups>::change(&*self.groups, GroupId::Catalog, command).await?;
        }
        Ok(())
    }
}

fn differences(own: &SettingsReport, others: &BTreeMap<u64, SettingsReport>) -> Differences {
    let mut differences = Differences::new();
    for (node, other) in others {
        let differs = |name: &&String| {
            own.build == other.build && other.digests.get(*name).is_some_and(|digest| *digest != own.digests[*name])
        };
        let stores = own.stores.keys().chain(other.stores.keys()).filter(|name| stores_differ(own, other, name));
        for name in own.digests.keys().filter(differs).chain(stores).collect::<BTreeSet<_>>() {
            differences.entry(name.clone()).or_default().push(*node);
        }
    }
    differences
}

/// An unknown id is no difference.
fn stores_differ(one: &SettingsReport, other: &SettingsReport, name: &str) -> bool {
    match (one.stores.get(name), other.stores.get(name)) {
        (Some(Some(one)), Some(Some(other))) => one != other,
        (one, other) => one.is_some() != other.is_some(),
    }
}
