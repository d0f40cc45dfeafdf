//! Proposes the batches that count runs for the figures of processes (`docs/contributors/adr/figures.md`).

use std::sync::Arc;

use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, RunId};
use quorate_raft::groups::{GroupState, Groups, Unavailable, run_blocking};
use quorate_statemachine::shard::figures::batch::{self, PendingBatch};
use quorate_statemachine::shard::{Definitions, usage};
use quorate_statemachine::store::Fatal;

/// How many batches a deletion proposes at most.
const BATCHES_MAX: usize = 8;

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
    Err(Unavailable("the runs are not counted for the analytics yet".to_owned()))
}

/// The runs of a refused batch are in the next one.
async fn propose(groups: &dyn Groups, shard: GroupId, pending: PendingBatch) -> Result<(), Unavailable> {
    groups.propose(shard, Command::Shard(ShardCommand::CountRuns(Box::new(pending.batch)))).await.map(drop)
}

fn unreadable(fatal: Fatal) -> Unavailable {
    Unavailable(fatal.0)
}
