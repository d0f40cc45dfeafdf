//! Checks all stores, tests that of the backup, and asks the peers. Each has its own task, so that a silent store delays no other.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_env::object_storage::error_text;
use quorate_env::task::AbortOnDropHandle;
use quorate_raft::blocker::BlockedWork;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::Replacement;
use tokio::time::{Instant, timeout};

use super::findings::{ContractTestResult, StoreFault};
use super::{StoreRole, Stores};
use crate::backup::contract;
use crate::runner::{Job, JobScope, NextRound};

/// A store that is down delays the start of a node by this much.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const TEST_INTERVAL: Duration = Duration::from_mins(1);
/// The interval of tests while the store lacks create-only writes. After other faults, the next round tests it again.
const RETEST_INTERVAL: Duration = Duration::from_secs(10);
/// After this time in service, people have worked with a restored cluster, even if it has made no call.
const UNDO_TIME: Duration = Duration::from_hours(1);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Check(String),
    Test,
    AskPeers,
}

pub struct KeepStores {
    stores: Arc<Stores>,
    running: BTreeMap<Task, AbortOnDropHandle<()>>,
    in_service_since: Option<Instant>,
}

impl Stores {
    /// Checks who owns the stores, before the node serves or starts a job.
    pub async fn ask_at_start(&self) -> anyhow::Result<()> {
        self.findings().replacement = self.groups.stored_replacement(&self.cluster)?;
        let watched = self.watched();
        let reads: Vec<_> = watched.iter().map(|(url, role)| self.look(url, *role)).collect();
        drop(timeout(START_TIMEOUT, join_all(reads)).await);
        Ok(())
    }

    pub fn job(self: &Arc<Self>) -> KeepStores {
        KeepStores { stores: Arc::clone(self), running: BTreeMap::new(), in_service_since: None }
    }

    fn watched(&self) -> BTreeMap<String, StoreRole> {
        let roles = self.roles(&self.refresh());
        let mut findings = self.findings();
        findings.stores.retain(|url, _| roles.contains_key(url));
        if findings.is_copy() || findings.replacement.is_some() { BTreeMap::new() } else { roles }
    }

    fn is_test_due(&self, url: &str) -> bool {
        let mut findings = self.findings();
        // Until a new node has got the catalog, it can belong to a copy.
        if findings.standing.is_none() {
            return false;
        }
        let is_waived = findings.history.is_waived(url);
        let found = findings.of(url);
        let last = found.last_test.as_ref().filter(|test| test.was_waived == is_waived);
        let Some(ContractTestResult { at, fault, .. }) = last else { return true };
        match fault {
            Some(StoreFault::NoCreateOnly(_)) => {
                at.elapsed() >= if is_waived { TEST_INTERVAL } else { RETEST_INTERVAL }
            }
            Some(StoreFault::Fails(_) | StoreFault::Emptied) => true,
            None => at.elapsed() >= TEST_INTERVAL || found.call_failure.as_ref().is_some_and(|(failed, _)| failed > at),
        }
    }

    /// A held cluster writes only to its own folder.
    async fn test(self: Arc<Self>, url: String) {
        let was_waived = self.findings().history.is_waived(&url);
        let tester = format!("{}-{}", self.cluster, self.groups.node());
        let is_in_service = self.findings().is_in_service();
        let probe = if is_in_service {
            contract::probe_among_calls(&tester)
        } else {
            contract::probe_in(&self.cluster, &tester)
        };
        let fault = match self.open(&url).await {
            Ok(store) => contract::test(&*store, &probe).await.iter().find_map(StoreFault::of),
            Err(error) => Some(StoreFault::Fails(error_text(error))),
        };
        self.note(|findings| {
            // The next call then waits for a check, which adds the store to the history.
            if findings.history.mark(&url).is_none() {
                findings.of(&url).owned_until = None;
            }
            let found = findings.of(&url);
            // The test has the same news, and also shows the repair.
            if fault.is_some() {
                found.call_failure = None;
            }
            found.last_test = Some(ContractTestResult { at: Instant::now(), was_waived, fault });
        });
    }

    /// Asks the other nodes about the stores, on a node that cannot use a store itself.
    async fn ask_peers(self: Arc<Self>) {
        let peers = self.groups.authorities_of_peers().await;
        let replacement = peers.values().find_map(|peer| {
            Some(Replacement { successor: peer.successor.clone(), problem: peer.replacement()?.to_string() })
        });
        self.note(|findings| {
            findings.replacement = findings.replacement.take().or(replacement);
            findings.is_confirmed |= peers.values().any(|peer| peer.is_confirmed);
            findings.has_unblocked_peer =
                peers.values().any(|peer| peer.is_confirmed && peer.stops(BlockedWork::CallsWithIntent).is_none());
        });
    }

    /// A replaced cluster stays so after a restart, even if the store is gone by then.
    async fn store_replacement(&self) -> anyhow::Result<()> {
        let replacement = self.findings().replacement.clone();
        if self.groups.stored_replacement(&self.cluster)? != replacement {
            self.groups.store_replacement(&self.cluster, replacement.as_ref()).await?;
        }
        Ok(())
    }
}

impl KeepStores {
    /// Does nothing if the task still runs.
    fn start(&mut self, task: Task, work: impl Future<Output = ()> + Send + 'static) {
        self.running.entry(task).or_insert_with(|| AbortOnDropHandle::new(tokio::spawn(work)));
    }
}

impl Job for KeepStores {
    const NAME: &'static str = "owners";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(2);

    /// A failed check is no error, since a back-off would miss a challenge.
    async fn round(&mut self) -> Result<NextRound, String> {
        self.running.retain(|_, task| !task.is_finished());
        let stores = Arc::clone(&self.stores);
        let watched = stores.watched();
        let has_fault = watched.keys().any(|url| stores.findings().of(url).any_fault().is_some());
        if has_fault || (!watched.is_empty() && !stores.groups.authority().blockers.is_empty()) {
            self.start(Task::AskPeers, Arc::clone(&stores).ask_peers());
        }
        for (url, role) in watched {
            let stores = Arc::clone(&stores);
            if role == StoreRole::Own && stores.is_test_due(&url) {
                self.start(Task::Test, Arc::clone(&stores).test(url.clone()));
            }
            self.start(Task::Check(url.clone()), async move { drop(stores.check(&url, role).await) });
        }
        let is_in_service = stores.findings().is_in_service();
        if is_in_service && self.in_service_since.get_or_insert_with(Instant::now).elapsed() >= UNDO_TIME {
            stores.has_acted.store(true, Ordering::Relaxed);
        }
        stores.store_replacement().await.map_err(|error| error.to_string())?;
        Ok(NextRound::Later)
    }
}
