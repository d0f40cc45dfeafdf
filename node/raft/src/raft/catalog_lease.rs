//! Lets runs start without a message to the catalog's leader.
//!
//! After a confirmed read, a node has a *lease*: it uses its own replica of the catalog for a second. In return, a change that starts depend on
//! is answered only when every node has applied it, or when all earlier leases have ended.
//!
//! For example, node 3 confirms a read at 0.0 s, and then loses its connection to node 1. At 0.4 s, node 1 retires a process. Node 3 does not
//! answer, so the operator waits until 1.5 s. Since 1.0 s, node 3 has needed a new confirmation, which includes the change.
//!
//! Across regions, a confirmation takes as long as the write itself. So a node that has had to wait for one renews its lease ahead of time, for
//! as long as runs start there.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::future::join_all;
use quorate_env::clock::Clock;
use quorate_proto::GroupId;
use quorate_proto::catalog::CatalogCommand;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::group::Group;
use super::groups::RaftGroups;
use super::message::{Request, Response};
use super::transport::call_peer;
use super::type_config::LogId;
use crate::groups::{GroupState, Groups as _, Unavailable};

pub(super) const LEASE: Duration = Duration::from_secs(1);
/// How long a change waits for a silent node. That node's clock may run almost a tenth slower.
pub(super) const LEASE_WAIT: Duration = Duration::from_millis(1_100);

/// A faster confirmation is not worth the messages of renewals.
const SLOW_CONFIRMATION: Duration = Duration::from_millis(10);
/// Renewals end this long after the last start.
pub(super) const RENEWED_FOR: Duration = Duration::from_mins(5);

#[derive(Default)]
pub(super) struct CatalogLease {
    state: Mutex<LeaseState>,
    confirmed_slowly: Notify,
}

#[derive(Default)]
struct LeaseState {
    start: Option<LeaseStart>,
    used_at: Option<Instant>,
    is_confirmation_slow: bool,
}

/// When the confirmed read began. The steady clock can stand still while a machine is suspended, and the system clock can be set. So
/// either of them ends the lease.
#[derive(Clone, Copy)]
struct LeaseStart {
    steady: Instant,
    system: Timestamp,
}

impl CatalogLease {
    fn lock(&self) -> MutexGuard<'_, LeaseState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a start, and returns whether the lease is valid.
    fn try_use(&self, clock: &Clock) -> bool {
        let mut state = self.lock();
        state.used_at = Some(Instant::now());
        let Some(start) = state.start else { return false };
        let system_age = Duration::from_millis(clock.system_now().0.abs_diff(start.system.0));
        start.steady.elapsed().max(system_age) < LEASE
    }

    fn renew(&self, start: LeaseStart) {
        let mut state = self.lock();
        state.start = Some(start);
        state.is_confirmation_slow = start.steady.elapsed() >= SLOW_CONFIRMATION;
        if state.is_confirmation_slow {
            self.confirmed_slowly.notify_one();
        }
    }

    fn needs_renewals(&self) -> bool {
        let state = self.lock();
        state.is_confirmation_slow && state.used_at.is_some_and(|at| at.elapsed() < RENEWED_FOR)
    }
}

/// Whether a command changes the version or the bindings of the next run. Pauses need no waiting: their operation sends them to all shards.
pub(super) fn affects_starts(command: &CatalogCommand) -> bool {
    if let CatalogCommand::Once { command, .. } = command {
        return affects_starts(command);
    }
    matches!(
        command,
        CatalogCommand::Publish { .. }
            | CatalogCommand::MapRoles { .. }
            | CatalogCommand::Retire { .. }
            | CatalogCommand::RetireVersion { .. }
            | CatalogCommand::SetBindings(_)
            | CatalogCommand::ProposeBindings { .. }
            | CatalogCommand::AdoptRules(_)
    )
}

impl RaftGroups {
    pub(super) async fn leased_catalog(&self) -> Result<GroupState, Unavailable> {
        if self.catalog_lease.try_use(&self.clock) {
            return self.local_state(GroupId::Catalog);
        }
        self.renew_catalog_lease().await
    }

    /// Waits until the lease should be renewed ahead of time. Only one task may call this.
    pub async fn catalog_lease_is_due(&self) {
        while !self.catalog_lease.needs_renewals() {
            self.catalog_lease.confirmed_slowly.notified().await;
        }
        sleep(LEASE / 3).await;
    }

    /// Returns the confirmed state of the catalog.
    pub async fn renew_catalog_lease(&self) -> Result<GroupState, Unavailable> {
        let start = LeaseStart { steady: Instant::now(), system: self.clock.system_now() };
        let state = self.state(GroupId::Catalog).await?;
        self.catalog_lease.renew(start);
        Ok(state)
    }

    /// Returns once no node can read a leased catalog without this committed entry.
    pub(super) async fn wait_for_leaseholders(&self, catalog: &Group, log_id: LogId) {
        let leases_end = Instant::now() + LEASE_WAIT;
        if timeout(LEASE_WAIT, self.have_leaseholders_applied(catalog, log_id)).await != Ok(true) {
            sleep_until(leases_end).await;
        }
    }

    async fn have_leaseholders_applied(&self, catalog: &Group, log_id: LogId) -> bool {
        // This node first. It then knows the members as of the entry.
        if catalog.view_with(self.context.engine.as_ref(), log_id).await.is_err() {
            return false;
        }
        let request = Request::AwaitApplied(log_id.into());
        let others = catalog.members().into_iter().filter(|node| *node != self.context.node);
        let calls = others.map(|node| call_peer(self.context.transport.as_ref(), node, catalog.id, &request));
        join_all(calls).await.iter().all(|response| matches!(response, Ok(Response::Done)))
    }

    pub(super) async fn answer_when_applied(&self, group: &Group, log_id: LogId) -> Response {
        match timeout(LEASE_WAIT, group.view_with(self.context.engine.as_ref(), log_id)).await {
            Ok(Ok(_)) => Response::Done,
            Ok(Err(why)) => Response::Failed(why),
            Err(_) => Response::Failed(format!("this node has not applied entry {} yet", log_id.index())),
        }
    }
}
