//! What this node has seen of its stores and its peers, and the blockers that follow from it.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::stores::History;
use quorate_raft::blocker::{Authority, BlockReason, BlockedWork, Blocker};
use quorate_raft::raft::Replacement;
use tokio::time::Instant;

use super::StoreRole;
use super::chain::{Chain, MARK, Store};
use crate::backup::contract::ContractViolation;
use crate::standing::ServiceState;

/// A failed intent record stays in the status for this long. An action that waits tries again sooner.
const CALL_FAILURE_TIME: Duration = Duration::from_secs(70);
/// How long a store must fail before leaders move. They do not move for a single failed request.
const HANDOVER_AFTER: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct OwnershipFindings {
    /// The history of stores, from this node's replica of the catalog, like `standing`.
    pub(super) history: History,
    /// Whether the cluster is held or a copy. `None` until a new node has got the catalog.
    pub(super) standing: Option<ServiceState>,
    pub(super) replacement: Option<Replacement>,
    pub(super) is_confirmed: bool,
    pub(super) has_unblocked_peer: bool,
    /// How many releases this node has tried.
    pub(super) releases: u64,
    /// The number of the last release in which each store failed, by URL.
    pub(super) failed_in_release: BTreeMap<String, u64>,
    blocked_since: Option<Instant>,
    pub(super) stores: BTreeMap<String, StoreFindings>,
}

#[derive(Default)]
pub(super) struct StoreFindings {
    pub(super) opened: Option<Store>,
    pub(super) chain: Chain,
    /// Whether its chain was read since the start, and had the right mark.
    pub(super) has_answered: bool,
    /// The time until which the cluster is known to have no successor in this store.
    pub(super) owned_until: Option<Instant>,
    /// The fault that the last check found.
    pub(super) fault: Option<StoreFault>,
    pub(super) last_test: Option<ContractTestResult>,
    /// The last failure of an intent record. The checks can pass meanwhile, for example while the store throttles some requests.
    pub(super) call_failure: Option<(Instant, String)>,
}

pub(super) struct ContractTestResult {
    pub(super) at: Instant,
    /// Whether the store was waived when the test began. Only such a test can end the waiver.
    pub(super) was_waived: bool,
    pub(super) fault: Option<StoreFault>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StoreFault {
    Fails(String),
    NoCreateOnly(String),
    Emptied,
}

impl StoreFault {
    pub(super) fn of(violation: &ContractViolation) -> Option<Self> {
        if let ContractViolation::CreateOnly(why) = violation {
            return Some(Self::NoCreateOnly(why.clone()));
        }
        violation.reason().map(|_| Self::Fails(violation.to_string()))
    }

    pub(super) fn reason(&self, role: StoreRole) -> BlockReason {
        match self {
            Self::Fails(_) if role == StoreRole::Earlier => BlockReason::EarlierStore,
            Self::Fails(_) => BlockReason::StoreFails,
            Self::NoCreateOnly(_) => BlockReason::NoCreateOnly,
            Self::Emptied => BlockReason::StoreEmptied,
        }
    }

    fn error(&self) -> String {
        match self {
            Self::Fails(error) | Self::NoCreateOnly(error) => error.clone(),
            Self::Emptied => format!("its object {MARK} is missing, or has changed"),
        }
    }
}

impl StoreFindings {
    /// Why no intent record is tried there.
    pub(super) fn known_fault(&self) -> Option<&StoreFault> {
        self.fault.as_ref().or_else(|| self.last_test.as_ref()?.fault.as_ref())
    }

    pub(super) fn any_fault(&self) -> Option<StoreFault> {
        let recent = self.call_failure.as_ref().filter(|(at, _)| at.elapsed() < CALL_FAILURE_TIME);
        self.known_fault().cloned().or_else(|| recent.map(|(_, error)| StoreFault::Fails(error.clone())))
    }
}

impl OwnershipFindings {
    pub(super) fn of(&mut self, url: &str) -> &mut StoreFindings {
        self.stores.entry(url.to_owned()).or_default()
    }

    pub(super) fn is_copy(&self) -> bool {
        self.standing.as_ref().is_some_and(|standing| standing.copy.is_some())
    }

    /// Whether the cluster may write outside its own folder of the backup.
    pub(super) fn is_in_service(&self) -> bool {
        self.replacement.is_none() && self.standing.as_ref().is_some_and(ServiceState::uses_stores)
    }

    pub(super) fn conclude(&mut self, roles: &BTreeMap<String, StoreRole>) -> Authority {
        // A copy owns no store, so no cluster can replace it.
        if self.is_copy() {
            return Authority::default();
        }
        self.replacement.take_if(|found| found.successor.as_ref().is_some_and(|id| self.history.undone.contains(id)));
        if let Some(Replacement { successor, problem }) = self.replacement.clone() {
            let replaced = Blocker { reason: BlockReason::Replaced, store: None, error: Some(problem) };
            return Authority { blockers: vec![replaced], successor, ..Authority::default() };
        }
        let mut authority = Authority::default();
        for (url, role) in roles.iter().filter(|(_, role)| **role != StoreRole::Files) {
            authority.blockers.extend(self.blockers_of(url, *role));
            if *role == StoreRole::Own {
                authority.store = Some(url.clone());
            }
        }
        authority.blockers.sort_by_key(|blocker| blocker.reason);
        self.is_confirmed |= self.standing.is_some() && authority.stops(BlockedWork::Effects).is_none();
        // A node without stores has asked none, so its peers cannot learn from it.
        authority.is_confirmed = self.is_confirmed && authority.store.is_some();
        if authority.stops(BlockedWork::CallsWithIntent).is_some() {
            let since = self.blocked_since.get_or_insert_with(Instant::now);
            authority.has_better_peer = self.has_unblocked_peer && since.elapsed() >= HANDOVER_AFTER;
        } else {
            self.blocked_since = None;
        }
        authority
    }

    fn blockers_of(&mut self, url: &str, role: StoreRole) -> Vec<Blocker> {
        let fault = self.of(url).any_fault();
        let is_unconfirmed = !self.is_confirmed && !self.of(url).has_answered;
        let reasons = match &fault {
            Some(StoreFault::Fails(_)) if self.history.is_waived(url) => vec![BlockReason::StoreWaived],
            _ if self.history.is_waived(url) => Vec::new(),
            Some(StoreFault::Emptied) if is_unconfirmed => vec![BlockReason::Unconfirmed, BlockReason::StoreEmptied],
            _ if is_unconfirmed => vec![BlockReason::Unconfirmed],
            Some(fault) => vec![fault.reason(role)],
            None => Vec::new(),
        };
        let error = fault.as_ref().map(StoreFault::error);
        reasons.into_iter().map(|reason| Blocker::of_store(reason, url, error.clone())).collect()
    }
}
