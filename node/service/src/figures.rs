//! Counts new and changed runs for the figures of processes (`docs/contributors/adr/figures.md`). The leader of each shard does this in small
//! batches. Its progress is in the shard's state, so a new leader continues.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FeatureLevels, GroupId, RunId};
use quorate_raft::groups::{GroupState, Groups, Unavailable, for_each_shard, run_blocking};
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::shard::figures::batch::{self, Pending};
use quorate_statemachine::shard::{Definitions, usage};
use quorate_statemachine::store::Fatal;

const INTERVAL: Duration = Duration::from_secs(5);
/// Between two batches, so that old runs take only a part of a node's time.
const PAUSE: Duration = Duration::from_millis(20);
/// How many batches a deletion proposes at most.
const BATCHES_MAX: usize = 8;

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

/// Proposes one batch for each organization with uncounted runs. Returns whether more are left.
pub async fn count(
    groups: &dyn Groups,
    definitions: &Arc<Definitions>,
    shard: GroupId,
    state: &GroupState,
) -> Result<bool, Unavailable> {
    let mut has_more = false;
    for (org, _) in usage::all(state).map_err(unreadable)? {
        let (state, definitions) = (state.clone(), Arc::clone(definitions));
        let pending = run_blocking(move || batch::next(&state, &definitions, &org)).await?.map_err(unreadable)?;
        has_more |= pending.has_more;
        if !pending.is_empty() {
            propose(groups, shard, pending).await?;
        }
    }
    Ok(has_more)
}

/// Counts the last changes of ended runs. Until then, the shard does not delete them.
pub async fn count_before_deletion(
    groups: &dyn Groups,
    shard: GroupId,
    org: &str,
    runs: &[RunId],
) -> Result<(), Unavailable> {
    for _ in 0..BATCHES_MAX {
        let (state, org, runs) = (groups.state(shard).await?, org.to_owned(), runs.to_vec());
        let read = move || batch::before_deletion(&state, &Definitions::new(), &org, &runs);
        let pending = run_blocking(read).await?.map_err(unreadable)?;
        if pending.is_empty() {
            return Ok(());
        }
        propose(groups, shard, pending).await?;
    }
    Err(Unavailable("the runs are not counted for the figures yet".to_owned()))
}

/// The runs of a refused batch are in the next one.
async fn propose(groups: &dyn Groups, shard: GroupId, pending: Pending) -> Result<(), Unavailable> {
    groups.propose(shard, Command::Shard(ShardCommand::CountRuns(Box::new(pending.batch)))).await.map(drop)
}

fn unreadable(fatal: Fatal) -> Unavailable {
    Unavailable(fatal.0)
}
