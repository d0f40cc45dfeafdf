//! Counts new and changed runs for the figures of processes (`docs/contributors/adr/figures.md`). The leader of each shard does this in small
//! batches. Its progress is in the shard's state, so a new leader continues.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::{FeatureLevels, GroupId};
use quorate_raft::groups::for_each_shard;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::shard::Definitions;

use crate::api::runs::counting::count;

const INTERVAL: Duration = Duration::from_secs(5);
/// Between two batches, so that old runs take only a part of a node's time.
const PAUSE: Duration = Duration::from_millis(20);

/// Counts in all shards that this node leads, until this future is dropped.
pub async fn run(groups: Arc<RaftGroups>) {
    let definitions = Arc::new(Definitions::new());
    for_each_shard(&*groups, |shard| run_shard(&groups, &definitions, shard)).await;
}

async fn run_shard(groups: &RaftGroups, definitions: &Arc<Definitions>, shard: GroupId) {
    let mut has_more = false;
    loop {
        tokio::time::sleep(if has_more { PAUSE } else { INTERVAL }).await;
        has_more = false;
        if groups.leads(shard) && groups.feature_level() >= FeatureLevels::FIGURES {
            // An outdated state does no harm: the shard refuses its batches.
            let Ok(state) = groups.local_state(shard) else { continue };
            match count(groups, definitions, shard, &state).await {
                Ok(more) => has_more = more,
                Err(error) => tracing::warn!(?shard, reason = error.0, "cannot count runs; trying again"),
            }
        }
    }
}
