//! Gives the work items of absent people to their deputies (ITEM-REASSIGN).
//!
//! The catalog has the deputies, and a shard cannot read it while it applies an entry. So the leader of each shard compares the two. That
//! also covers items that were open before the absence, and shards that were added or restored since.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FeatureLevels, GroupId};
use quorate_raft::groups::{GroupState, Groups, for_each_shard};
use quorate_statemachine::catalog::deputies::{absent_at, deputy_at};
use quorate_statemachine::shard::has_items;
use quorate_statemachine::store::Fatal;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many commands an absent person gets in one round, so that other people need not wait.
const COMMANDS_MAX: usize = 10;

/// Works on all shards that this node leads. Never returns.
pub async fn run<G: Groups>(groups: &G, clock: &Clock, leads: impl Fn(GroupId) -> bool + Send + Sync) {
    let all = for_each_shard(groups, async |shard| {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if leads(shard)
                && let Err(error) = hand_over(groups, shard, clock.now()).await
            {
                tracing::warn!(?shard, error, "cannot give work to deputies");
            }
        }
    });
    all.await;
}

/// One round for a shard.
pub async fn hand_over<G: Groups>(groups: &G, shard: GroupId, now: Timestamp) -> Result<(), String> {
    if groups.feature_level() < FeatureLevels::REPAIRS {
        return Ok(());
    }
    // Usually there is nothing to do, and that needs no message to other nodes.
    let catalog = groups.state_with_own_writes(GroupId::Catalog).await.map_err(|e| e.0)?;
    if commands(groups, catalog, shard, now).await?.is_empty() {
        return Ok(());
    }
    for _ in 0..COMMANDS_MAX {
        // A deputy that was removed a moment ago must get nothing.
        let catalog = groups.state(GroupId::Catalog).await.map_err(|e| e.0)?;
        let due = commands(groups, catalog, shard, now).await?;
        if due.is_empty() {
            break;
        }
        for command in due {
            let outcome = groups.propose(shard, Command::Shard(command)).await;
            outcome.map_err(|e| e.0)?.map_err(|refusal| refusal.message)?;
        }
    }
    Ok(())
}

/// One command for each absent person who has work in the shard.
async fn commands<G: Groups>(
    groups: &G,
    catalog: GroupState,
    shard: GroupId,
    now: Timestamp,
) -> Result<Vec<ShardCommand>, String> {
    let text = |fatal: Fatal| fatal.0;
    let (absent, mut commands) = (absent_at(&catalog, now).map_err(text)?, Vec::new());
    if absent.is_empty() {
        return Ok(commands);
    }
    let state = groups.state_with_own_writes(shard).await.map_err(|e| e.0)?;
    for row in absent {
        if has_items(&state, &row.org, &row.person).map_err(text)?
            && let Some(deputy) = deputy_at(&catalog, &row.org, &row.person, now).map_err(text)?
        {
            commands.push(ShardCommand::HandOver { org: row.org, person: row.person, deputy });
        }
    }
    Ok(commands)
}
