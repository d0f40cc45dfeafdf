//! Counts new and changed runs for the figures of processes (`docs/contributors/adr/figures.md`). The leader of each shard does this in small
//! batches. Its progress is in the shard's state, so a new leader continues.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::shard::{Definitions, figures, usage};

use crate::api::runs::counting::count;
use crate::organization::Organization;
use crate::runner::{Job, JobScope, NextRound};

/// The pause between two batches, so that old runs take only a part of a node's time.
const PAUSE: Duration = Duration::from_millis(20);

pub struct Figures<'a> {
    pub groups: &'a dyn Groups,
    pub definitions: &'a Arc<Definitions>,
    pub shard: GroupId,
    pub clock: &'a Clock,
    pub organizations: &'a Live<BTreeMap<String, Organization>>,
}

impl Figures<'_> {
    /// Brings the time zones of the settings into the shard.
    async fn set_days(&self, state: &GroupState) -> Result<(), String> {
        let (organizations, now) = (self.organizations.get(), self.clock.now());
        let with_runs = usage::all(state).map_err(|e| e.0)?.into_iter().map(|(org, _)| org);
        for org in with_runs.chain(organizations.keys().cloned()).collect::<BTreeSet<_>>() {
            let days = organizations.get(&org).map_or_default(|settings| settings.days(now));
            if figures::days_with(state, &org, &days, now).map_err(|e| e.0)?
                != figures::days(state, &org).map_err(|e| e.0)?
            {
                let command = Command::Shard(ShardCommand::SetDays { org, days });
                self.groups.propose(self.shard, command).await.map_err(|e| e.0)?.map_err(|refusal| refusal.message)?;
            }
        }
        Ok(())
    }
}

impl Job for Figures<'_> {
    const NAME: &'static str = "figures";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(5);

    async fn round(&mut self) -> Result<NextRound, String> {
        // An outdated state does no harm: the shard refuses its batches.
        let state = self.groups.local_state(self.shard).map_err(|e| e.0)?;
        self.set_days(&state).await?;
        let has_more = count(self.groups, self.definitions, self.shard, &state).await.map_err(|e| e.0)?;
        drop(state);
        if has_more {
            tokio::time::sleep(PAUSE).await;
        }
        Ok(NextRound::now_if(has_more))
    }
}
