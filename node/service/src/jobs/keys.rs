//! The jobs that keep the keys in the memory of a node and in the catalog up to date.

use std::time::Duration;

use quorate_proto::GroupId;
use quorate_raft::raft::RaftGroups;

use crate::api::Api;
use crate::runner::{Job, JobScope, NextRound};

/// Tells the tools about changes of the signing keys.
pub struct FollowKeyRing<'a> {
    pub api: &'a Api,
    pub groups: &'a RaftGroups,
    /// The last applied entry of the catalog when the keys were read.
    pub read_at: Option<u64>,
}

impl Job for FollowKeyRing<'_> {
    const NAME: &'static str = "signing_keys";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_millis(300);

    async fn round(&mut self) -> Result<NextRound, String> {
        let applied = self.groups.all_stats().first().map(|catalog| catalog.applied);
        if applied != self.read_at {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|e| e.0)?;
            self.api.update_keys(&catalog).map_err(|error| error.to_string())?;
            self.read_at = applied;
        }
        Ok(NextRound::Later)
    }
}

pub struct RecordKeyUse<'a>(pub &'a Api);

impl Job for RecordKeyUse<'_> {
    const NAME: &'static str = "agent_keys";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.record_key_use().await.map(|()| NextRound::Later)
    }
}
