//! Moves request ids to their new home shards after shards were added (`docs/contributors/adr/request-ids.md`).
//!
//! The *home* of a request id is the shard that makes sure that the id is used only once. The *layout* assigns a home to each id,
//! and depends on the number of shards. When that number grows, some ids get a new home, and the leader of the catalog moves them.
//!
//! For example, a cluster grows from two shards to three:
//!
//! 1. The leader records in the catalog that a move from layout 2 to layout 3 has started, and announces it to all three shards.
//! 2. It asks shard 0 for the ids whose home is now shard 2, and copies them there in batches. Then it records that shard 0 is done.
//! 3. It does the same for shard 1.
//! 4. It announces to all shards that the move has ended, and records that in the catalog.
//!
//! The catalog and the shards store the progress, and every step is idempotent. So a new leader continues an interrupted move, and
//! late commands of a former leader do no harm.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::admin::RequestIdMove;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::homes::{HomeMove, HomesCommand, LeavingIds, MovedId, ShardHomes};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Reply};
use quorate_raft::groups::Groups;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::catalog::restore::total_shards;

use crate::api::Api;
use crate::runner::{Job, JobScope, NextRound};

const INTERVAL: Duration = Duration::from_millis(300);
const UNREADABLE: &str = "cannot read the replica of the catalog";

/// Returns the progress of the running or next move, according to this node's replica of the catalog.
pub fn status(groups: &dyn Groups) -> Option<RequestIdMove> {
    let pending = read(groups)?.1?;
    let old_shards = pending.sources(groups.shards().initial);
    Some(RequestIdMove { shards: pending.to, old_shards, old_shards_done: pending.done })
}

/// Reads this node's replica of the catalog. Returns the recorded progress, and the move that must be started or continued, if any.
fn read(groups: &dyn Groups) -> Option<(HomeMove, Option<HomeMove>)> {
    let state = groups.local_state(GroupId::Catalog).ok()?;
    let (row, shards) = (catalog::home_move(&state).ok()?, total_shards(&state, groups.shards().initial).ok()?);
    Some((row, row.pending(shards)))
}

/// Tells the tools about the progress, so that they send each request id straight to its current home.
pub struct FollowHomes<'a>(pub &'a Api);

impl Job for FollowHomes<'_> {
    const NAME: &'static str = "routing";
    const SCOPE: JobScope = JobScope::Node;
    const INTERVAL: Duration = INTERVAL;

    async fn round(&mut self) -> Result<NextRound, String> {
        self.0.learn_homes(read(&**self.0.groups()).ok_or(UNREADABLE)?.0);
        Ok(NextRound::Later)
    }
}

pub struct MoveHomes<'a> {
    pub groups: &'a dyn Groups,
    pub has_announced: bool,
}

impl Job for MoveHomes<'_> {
    const NAME: &'static str = "homes";
    const SCOPE: JobScope = JobScope::LedCatalog;
    const INTERVAL: Duration = INTERVAL;

    fn round_limit(&self) -> Duration {
        crate::runner::LONG_ROUND_LIMIT
    }

    async fn round(&mut self) -> Result<NextRound, String> {
        let (row, pending) = read(self.groups).ok_or(UNREADABLE)?;
        let has_announced = std::mem::replace(&mut self.has_announced, true);
        match pending {
            Some(pending) => move_homes(self.groups, row, pending).await?,
            // After a recovery, a shard can have its state from before the last move. So announce the current layout once.
            None if !has_announced => announce(self.groups, row).await?,
            None => {}
        }
        Ok(NextRound::Later)
    }
}

/// Starts or continues the move `pending`, and returns when it has ended. `row` is the progress that the catalog has recorded.
pub async fn move_homes(groups: &dyn Groups, row: HomeMove, mut pending: HomeMove) -> Result<(), String> {
    if row != pending {
        record(groups, row, pending).await?;
    }
    announce(groups, pending).await?;
    while pending.done < pending.sources(groups.shards().initial) {
        hand_over(groups, pending.done, pending.to).await?;
        let before = pending;
        pending.done += 1;
        record(groups, before, pending).await?;
    }
    let settled = HomeMove::settled(pending.to);
    announce(groups, settled).await?;
    record(groups, pending, settled).await?;
    tracing::info!(shards = settled.to, "request ids are spread over all shards");
    Ok(())
}

/// Tells all shards the old and the new layout. If both are the same, the move has ended.
async fn announce(groups: &dyn Groups, HomeMove { from, to, .. }: HomeMove) -> Result<(), String> {
    let (initial, mut proposals) = (groups.shards().initial, Vec::new());
    for shard in 0..to {
        proposals.push(propose_to_shard(groups, shard, HomesCommand::Set(ShardHomes { shard, initial, from, to })));
    }
    join_all(proposals).await.into_iter().try_for_each(|reply| reply.map(drop))
}

/// Copies the ids that leave the shard `source` to their new homes, in batches. Each request for a batch confirms the previous one.
async fn hand_over(groups: &dyn Groups, source: u16, to: u16) -> Result<(), String> {
    let mut received = None;
    loop {
        let reply = propose_to_shard(groups, source, HomesCommand::Send { to, received }).await?;
        let Reply::Leaving(LeavingIds { ids, until }) = reply else { return Ok(()) };
        let mut by_home: BTreeMap<u16, Vec<MovedId>> = BTreeMap::new();
        for (home, id) in ids {
            by_home.entry(home).or_default().push(id);
        }
        let mut proposals = Vec::new();
        for (home, ids) in by_home {
            proposals.push(propose_to_shard(groups, home, HomesCommand::Receive(ids)));
        }
        for reply in join_all(proposals).await {
            reply?;
        }
        received = Some(until);
    }
}

/// Stores the progress in the catalog.
async fn record(groups: &dyn Groups, before: HomeMove, after: HomeMove) -> Result<(), String> {
    groups.change(GroupId::Catalog, Command::Catalog(CatalogCommand::MoveHomes { before, after })).await.map(drop)
}

async fn propose_to_shard(groups: &dyn Groups, shard: u16, command: HomesCommand) -> Result<Reply, String> {
    groups.change(GroupId::Shard(shard), Command::Shard(ShardCommand::Homes(command))).await
}
