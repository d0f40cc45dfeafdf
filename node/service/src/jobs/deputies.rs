//! Gives the work items of absent people to their deputies (ITEM-REASSIGN).
//!
//! The catalog has the deputies, and a shard cannot read it while it applies an entry. So the leader of each shard compares the two. That
//! also covers items that were open before the absence, and shards that were added or restored since.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FeatureLevels, GroupId};
use quorate_raft::groups::{GroupState, Groups, Unavailable, for_each_shard};
use quorate_statemachine::catalog::deputies::{absent_at, deputy_at};
use quorate_statemachine::catalog::names::alias;
use quorate_statemachine::shard::has_items;
use quorate_statemachine::store::Fatal;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many commands an absent person gets in one round, so that other people need not wait.
const COMMANDS_MAX: usize = 10;

/// Works on all shards that this node leads. Never returns. `local` returns the state of a replica without a message to other nodes.
pub async fn run(
    groups: &dyn Groups,
    clock: &Clock,
    leads: impl Fn(GroupId) -> bool + Send + Sync,
    local: impl Fn(GroupId) -> Result<GroupState, Unavailable> + Send + Sync,
) {
    // Usually there is nothing to do. An outdated state only delays the work until a later round.
    let is_idle = |shard: GroupId| {
        let (Ok(catalog), Ok(state)) = (local(GroupId::Catalog), local(shard)) else { return true };
        commands(&catalog, &state, groups.feature_level(), clock.now()).is_ok_and(|due| due.is_empty())
    };
    let all = for_each_shard(groups, async |shard| {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if leads(shard)
                && !is_idle(shard)
                && let Err(error) = hand_over(groups, shard, clock.now()).await
            {
                tracing::warn!(?shard, error, "cannot give work to deputies");
            }
        }
    });
    all.await;
}

/// One round for a shard.
pub async fn hand_over(groups: &dyn Groups, shard: GroupId, now: Timestamp) -> Result<(), String> {
    if groups.feature_level() < FeatureLevels::REPAIRS {
        return Ok(());
    }
    for _ in 0..COMMANDS_MAX {
        let due = {
            let state = groups.state_with_own_writes(shard).await.map_err(|e| e.0)?;
            // A deputy that was removed a moment ago must get nothing.
            let catalog = groups.state(GroupId::Catalog).await.map_err(|e| e.0)?;
            commands(&catalog, &state, groups.feature_level(), now).map_err(|e| e.0)?
        };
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
fn commands(catalog: &GroupState, shard: &GroupState, level: u32, now: Timestamp) -> Result<Vec<ShardCommand>, Fatal> {
    let mut commands = Vec::new();
    for row in absent_at(catalog, now)? {
        if let Some(deputy) = deputy_at(catalog, &row.org, &row.person, now)?
            && has_items(shard, &row.org, &row.person, &deputy)?
        {
            let (org, person) = (row.org, row.person);
            commands.push(match alias(catalog, &org, &deputy)?.filter(|_| level >= FeatureLevels::BINDINGS) {
                Some(alias) => ShardCommand::HandOverWithAlias { org, person, deputy, alias },
                None => ShardCommand::HandOver { org, person, deputy },
            });
        }
    }
    Ok(commands)
}
