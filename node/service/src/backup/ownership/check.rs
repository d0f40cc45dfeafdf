//! One check of one store: it looks for a successor and for lost objects, and adds to the chain what other clusters must know.

use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::anyhow;
use object_store::ObjectStore;
use quorate_env::object_storage::error_text;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::codec::Named;
use quorate_proto::released_texts::REPLACED;
use quorate_proto::stores::{History, StoreChange};
use quorate_proto::{Command, GroupId};
use quorate_raft::blocker::BlockReason;
use quorate_raft::groups::Groups;
use quorate_raft::raft::Replacement;
use tokio::time::Instant;

use super::chain::{Chain, Link, OwnerFile, Store, create_first};
use super::findings::StoreFault;
use super::{StoreRole, Stores};

/// A takeover follows its challenge later than this. So for this long after a node has read the chain, its cluster has no successor.
const LEASE: Duration = Duration::from_secs(5);
/// Maximum number of attempts to append links. A check needs at most four, and each can lose against that of another cluster.
const APPENDS_MAX: usize = 12;

impl Stores {
    /// Returns the fault that it has added to the findings.
    pub(super) async fn check(&self, url: &str, role: StoreRole) -> Option<StoreFault> {
        let mut chain = self.known_chain(url, role);
        let checked = self.check_chain(url, role, &mut chain).await;
        let fault = checked.unwrap_or_else(|error| Some(StoreFault::Fails(error_text(error))));
        self.note(|findings| {
            let found = findings.of(url);
            if fault.is_some() {
                found.opened = None;
                found.owned_until = None;
            } else if found.fault.is_some() {
                found.call_failure = None;
            }
            found.chain = chain;
            found.fault.clone_from(&fault);
        });
        fault
    }

    /// What need not be read again. A store without its mark can be emptied a second time, and nothing would show that. One
    /// without create-only writes can change a link.
    pub(super) fn known_chain(&self, url: &str, role: StoreRole) -> Chain {
        let mut findings = self.findings();
        let found = findings.of(url);
        let can_change = matches!(found.known_fault(), Some(StoreFault::Emptied | StoreFault::NoCreateOnly(_)));
        let known = if can_change { Chain::default() } else { found.chain.clone() };
        Chain { reads_mark: role != StoreRole::Files, ..known }
    }

    /// The part of a check that only reads. It needs no leader, so it also works while the node starts.
    pub(super) async fn look(&self, url: &str, role: StoreRole) -> anyhow::Result<()> {
        let mut chain = self.known_chain(url, role);
        let history = self.findings().history.clone();
        self.read_chain(url, &mut chain, &history).await?;
        self.findings().of(url).chain = chain;
        Ok(())
    }

    /// `history` must be older than this call, since a mark is in the store before it is in the history.
    async fn read_chain(&self, url: &str, chain: &mut Chain, history: &History) -> anyhow::Result<Store> {
        let store = self.open(url).await?;
        chain.update(&*store).await?;
        self.note_successor(url, chain);
        self.note(|findings| findings.of(url).has_answered |= !history.is_emptied(url, chain.mark.as_ref()));
        Ok(store)
    }

    async fn check_chain(&self, url: &str, role: StoreRole, chain: &mut Chain) -> anyhow::Result<Option<StoreFault>> {
        let history = self.findings().history.clone();
        let asked = Instant::now();
        let store = self.read_chain(url, chain, &history).await?;
        let is_emptied = history.is_emptied(url, chain.mark.as_ref());
        if !self.findings().is_in_service() {
            return Ok(is_emptied.then_some(StoreFault::Emptied));
        }
        self.keep(url, role, &*store, chain, &history).await?;
        if role != StoreRole::Files && !is_emptied && history.mark(url).is_none() {
            let mark = chain.ensure_mark(&*store).await?;
            self.remember(url, role, &mark).await?;
        }
        if is_emptied || self.findings().history.is_emptied(url, chain.mark.as_ref()) {
            return Ok(Some(StoreFault::Emptied));
        }
        self.findings().of(url).owned_until = Some(asked + LEASE);
        Ok(None)
    }

    /// Records a successor that the chain names. Returns whether there is one.
    fn note_successor(&self, url: &str, chain: &Chain) -> bool {
        let undone = self.findings().history.undone.clone();
        let Some(successor) = chain.successors_of(&self.cluster).find(|id| !undone.contains(*id)) else { return false };
        let store = self.setting_of(url).unwrap_or(url);
        let problem = if chain.is_undone(&self.cluster) {
            format!("cluster {successor} has taken back the store in {store}, {REPLACED}")
        } else {
            let undo = "if that was a mistake, run: quorate cluster reclaim";
            format!("the restored cluster {successor} has taken over the store in {store} ({undo}), {REPLACED}")
        };
        self.note(|findings| {
            findings.replacement.get_or_insert(Replacement { successor: Some(successor.clone()), problem });
        });
        true
    }

    async fn keep(
        &self,
        url: &str,
        role: StoreRole,
        store: &dyn ObjectStore,
        chain: &mut Chain,
        history: &History,
    ) -> anyhow::Result<()> {
        for _ in 0..APPENDS_MAX {
            let Some(link) = self.missing_link(role, chain, history) else {
                return self.keep_first(store, chain, history).await;
            };
            tracing::info!(url, ?link, "adding to the chain of owners");
            chain.append(store, &link).await?;
            // Each link can lose against a takeover.
            if self.note_successor(url, chain) {
                return Ok(());
            }
        }
        Err(anyhow!("other clusters keep changing its owner"))
    }

    /// What this cluster still has to say in a chain. Until then, it begins no call with an intent record.
    pub(super) fn missing_link(&self, role: StoreRole, chain: &Chain, history: &History) -> Option<Link> {
        let cluster = self.cluster.clone();
        if chain.challenger_of(&cluster).is_some() {
            return Some(Link::Answer { cluster });
        }
        if !history.replaced.iter().all(|old| chain.successors_of(old).next().is_some()) {
            let replaced = history.replaced.iter().cloned().collect();
            return Some(Link::Takeover { cluster, replaced, can_be_undone: false });
        }
        if self.has_acted.load(Ordering::Relaxed) && chain.can_undo(&cluster) {
            return Some(Link::Acted { cluster });
        }
        let url = self.own_url().filter(|_| role == StoreRole::Earlier)?;
        let mark = self.known_mark(&url);
        // Until a node has written there, the URL can be a typo.
        if mark.is_none() && self.findings().of(&url).chain.first.is_none() {
            return None;
        }
        let is_named = chain
            .stores_of(std::slice::from_ref(&cluster))
            .any(|(named, named_mark)| *named == url && (mark.is_none() || named_mark == mark.as_ref()));
        (!is_named).then_some(Link::Uses { cluster, url, mark })
    }

    /// The history lacks the mark of a waived store.
    fn known_mark(&self, url: &str) -> Option<String> {
        let mut findings = self.findings();
        findings.history.mark(url).cloned().or_else(|| findings.of(url).chain.mark.clone())
    }

    /// Call it before a check of an earlier store that must leave the link to `backup.url` there.
    pub(super) async fn ensure_own_mark(&self) -> Result<(), BlockReason> {
        let lacks_mark = |url: &String| self.known_mark(url).is_none() && !self.findings().history.is_waived(url);
        let Some(url) = self.own_url().filter(lacks_mark) else { return Ok(()) };
        self.check(&url, StoreRole::Own).await.map_or(Ok(()), |fault| Err(fault.reason(StoreRole::Own)))
    }

    async fn keep_first(&self, store: &dyn ObjectStore, chain: &Chain, history: &History) -> anyhow::Result<()> {
        if chain.first.is_some() {
            return Ok(());
        }
        let replaced = history.replaced.iter().cloned().collect();
        create_first(store, &OwnerFile { cluster: self.cluster.clone(), replaced }).await
    }

    /// Adds a store to the history. That also ends the waiver of `backup.url`. This store must have passed its test: without
    /// create-only writes, another node could overwrite the mark.
    async fn remember(&self, url: &str, role: StoreRole, mark: &str) -> anyhow::Result<()> {
        let is_wanted = {
            let mut findings = self.findings();
            let is_waived = findings.history.is_waived(url);
            let test = findings.of(url).last_test.as_ref();
            let has_passed = test.is_some_and(|test| test.fault.is_none() && (test.was_waived || !is_waived));
            match role {
                StoreRole::Own if is_waived => has_passed && findings.of(url).any_fault().is_none(),
                StoreRole::Own => has_passed,
                StoreRole::Earlier | StoreRole::Files => findings.history.needed().any(|needed| needed == url),
            }
        };
        if !is_wanted {
            return Ok(());
        }
        let change = Box::new(Named(StoreChange::Use { url: url.to_owned(), mark: mark.to_owned() }));
        let command = Command::Catalog(CatalogCommand::ChangeStores { org: String::new(), by: String::new(), change });
        let unrecorded = |why| anyhow!("the catalog has not recorded it yet: {why}");
        <dyn Groups>::change(&*self.groups, GroupId::Catalog, command).await.map_err(unrecorded)?;
        self.groups.state(GroupId::Catalog).await.map_err(|unavailable| unrecorded(unavailable.0))?;
        self.refresh();
        Ok(())
    }
}
