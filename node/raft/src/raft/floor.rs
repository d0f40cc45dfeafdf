//! The one gate on feature levels: no group serves below the **floor**, the level of the previous release.
//!
//! For example, all nodes of a 0.4.0 cluster are stopped, and start with this release. Their groups have level 5. Each read is
//! refused with `retry`, and [`RaftGroups::raise_groups`] proposes an entry in each group, the catalog first. No entry of this release is
//! below the floor, so that entry raises the group and starts its backfills. All other code can assume the rules of the floor.
//!
//! A node that was upgraded alone by mistake finds no majority of the catalog. So it raises nothing, and can go back.

use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_statemachine::{catalog, shard};

use super::group::Group;
use super::groups::RaftGroups;
use super::type_config::name;
use crate::groups::{GroupState, Groups as _, Unavailable};

impl RaftGroups {
    fn floor(&self) -> u32 {
        self.release.levels.oldest
    }

    /// The feature level of new log entries.
    pub(super) fn entry_level(&self) -> u32 {
        self.feature_level().max(self.floor())
    }

    pub(super) fn uses_newest_level(&self) -> bool {
        self.feature_level() >= self.release.levels.newest
    }

    /// Returns the state, unless it is below the floor.
    pub(super) fn served(&self, group: &Group, state: GroupState) -> Result<GroupState, Unavailable> {
        if group.is_below(self.floor(), || Ok(state.clone()))? { Err(self.awaits_raise(group.id)) } else { Ok(state) }
    }

    /// Fails while the local replica is below the floor.
    pub fn check_floor(&self, id: GroupId) -> Result<(), Unavailable> {
        if self.is_replica_below(id, self.floor())? { Err(self.awaits_raise(id)) } else { Ok(()) }
    }

    /// Raises each group with a local replica to the floor. Raises those that this node leads to the level of the cluster, since an
    /// idle shard would not learn of it otherwise.
    pub async fn raise_groups(&self) -> Result<(), Unavailable> {
        self.raise(GroupId::Catalog, Command::Catalog(CatalogCommand::ReserveChange)).await?;
        let raise = |shard| self.raise(shard, Command::Shard(ShardCommand::Tick { run: None }));
        join_all(self.shards().groups().map(raise)).await.into_iter().collect()
    }

    async fn raise(&self, id: GroupId, any_command: Command) -> Result<(), Unavailable> {
        let level = if self.leads(id) { self.entry_level() } else { self.floor() };
        if self.is_replica_below(id, level)? {
            // A refused command raises the group, too.
            self.propose(id, any_command).await?.ok();
            tracing::info!(group = %name(id), level, "raised a group to a feature level");
            // The local replica may still apply old entries, but each read waits for this one.
            self.group(id)?.known_level.fetch_max(self.floor(), Ordering::Relaxed);
        }
        Ok(())
    }

    fn is_replica_below(&self, id: GroupId, level: u32) -> Result<bool, Unavailable> {
        self.group(id)?.is_below(level, || self.local_state(id))
    }

    fn awaits_raise(&self, id: GroupId) -> Unavailable {
        Unavailable(format!(
            "{} has the data of an earlier release, and is not yet raised to feature level {}",
            name(id),
            self.floor()
        ))
    }
}

impl Group {
    /// A state without entries has no level, and nothing to raise.
    fn is_below(
        &self,
        level: u32,
        state: impl FnOnce() -> Result<GroupState, Unavailable>,
    ) -> Result<bool, Unavailable> {
        if self.known_level.load(Ordering::Relaxed) >= level {
            return Ok(false);
        }
        let stored = match self.id {
            GroupId::Catalog => catalog::read::feature_level(&state()?),
            GroupId::Shard(_) => shard::read::feature_level(&state()?),
        };
        let stored = stored.map_err(|fatal| Unavailable(fatal.0))?;
        self.known_level.fetch_max(stored, Ordering::Relaxed);
        Ok((1..level).contains(&stored))
    }
}
