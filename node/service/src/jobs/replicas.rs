//! The jobs that look after the replicas of this node. Their work is in `node/cluster` and `node/raft`.

use std::collections::VecDeque;
use std::time::Duration;

use quorate_cluster::cluster::control::{ControlLoop, LOOP_INTERVAL};
use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::RaftGroups;
use tokio::time::sleep;

use crate::runner::{Job, JobScope, NextRound};

impl Job for ControlLoop {
    const NAME: &'static str = "control";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = LOOP_INTERVAL;

    async fn round(&mut self) -> Result<NextRound, String> {
        self.iterate().await;
        Ok(NextRound::Later)
    }
}

/// Raises the groups whose feature level is behind, also idle ones.
pub struct RaiseGroups<'a>(pub &'a RaftGroups);

impl Job for RaiseGroups<'_> {
    const NAME: &'static str = "feature_level";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_millis(500);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.raise_groups().await.map_err(|e| e.0)?;
        Ok(NextRound::Later)
    }
}

/// Lets the replicas of each group that this node leads compute a digest, once in each interval.
pub struct CheckConsistency<'a> {
    groups: &'a RaftGroups,
    interval: Duration,
    /// The groups that are left in this interval. Each round checks one, except the first round.
    due: VecDeque<GroupId>,
}

impl<'a> CheckConsistency<'a> {
    pub fn new(groups: &'a RaftGroups, interval: Duration) -> Self {
        Self { groups, interval, due: VecDeque::new() }
    }
}

impl Job for CheckConsistency<'_> {
    const NAME: &'static str = "consistency";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_millis(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        if let Some(group) = self.due.pop_front() {
            self.groups.check_consistency(group).await;
        }
        if self.due.is_empty() {
            self.due = std::iter::once(GroupId::Catalog).chain(self.groups.shards().groups()).collect();
        }
        Ok(NextRound::Later)
    }

    /// A round must not sleep. After a long pause of its machine, it would count as hanging.
    async fn wait(&mut self, _: Option<Duration>) {
        sleep(self.interval / (u32::from(self.groups.shards().total) + 1)).await;
    }
}

pub struct SendDigests<'a>(pub &'a RaftGroups);

impl Job for SendDigests<'_> {
    const NAME: &'static str = "digests";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_millis(200);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.send_due_digests().await;
        Ok(NextRound::Later)
    }
}

/// Spares the starts of runs a round trip to the leader of the catalog, if that is far away.
pub struct RenewCatalogLease<'a> {
    pub groups: &'a RaftGroups,
    pub is_due: bool,
}

impl Job for RenewCatalogLease<'_> {
    const NAME: &'static str = "lease";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        if std::mem::take(&mut self.is_due) {
            // Without a lease, a start asks the leader itself, and reports the error.
            drop(self.groups.renew_catalog_lease().await);
        }
        Ok(NextRound::Later)
    }

    async fn wait(&mut self, _: Option<Duration>) {
        self.groups.catalog_lease_is_due().await;
        self.is_due = true;
    }
}

pub struct Scrub<'a> {
    pub groups: &'a RaftGroups,
    pub interval: Duration,
}

impl Job for Scrub<'_> {
    const NAME: &'static str = "scrub";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(1);

    fn round_limit(&self) -> Duration {
        // A round may rewrite the whole store.
        Duration::from_hours(24)
    }

    async fn round(&mut self) -> Result<NextRound, String> {
        self.groups.scrub(self.interval).await.map(|()| NextRound::Later)
    }

    async fn wait(&mut self, _: Option<Duration>) {
        sleep(RaftGroups::scrub_pause(self.interval)).await;
    }
}
