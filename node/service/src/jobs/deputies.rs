//! Gives the work items of absent people to their deputies (ITEM-REASSIGN).
//!
//! The catalog has the deputies, and a shard cannot read it while it applies an entry. So the leader of each shard compares the two. That
//! also covers items that were open before the absence, and shards that were added or restored since.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_env::clock::Clock;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups};
use quorate_statemachine::catalog::deputies::{absent_at, deputy_at, named_by};
use quorate_statemachine::catalog::names::alias;
use quorate_statemachine::shard::has_items;
use quorate_statemachine::store::Fatal;

use crate::runner::{Job, JobScope, NextRound};

/// How many commands an absent person gets in one round, so that other people need not wait.
const COMMANDS_MAX: usize = 10;

pub struct Deputies<'a> {
    pub groups: &'a dyn Groups,
    pub clock: &'a Clock,
    pub shard: GroupId,
}

impl Job for Deputies<'_> {
    const NAME: &'static str = "deputies";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn round(&mut self) -> Result<NextRound, String> {
        let Self { groups, clock, shard } = *self;
        // Usually there is nothing to do. An outdated state only delays the work until a later round.
        let local = |group| groups.local_state(group).map_err(|e| e.0);
        let due = commands(&local(GroupId::Catalog)?, &local(shard)?, clock.now());
        if !due.map_err(|e| e.0)?.is_empty() {
            hand_over(groups, shard, clock.now()).await?;
        }
        Ok(NextRound::Later)
    }
}

/// Hands the work items of absent people in one shard to their deputies.
pub async fn hand_over(groups: &dyn Groups, shard: GroupId, now: Timestamp) -> Result<(), String> {
    for _ in 0..COMMANDS_MAX {
        let due = {
            let state = groups.state_with_own_writes(shard).await.map_err(|e| e.0)?;
            // A deputy that was removed a moment ago must get nothing.
            let catalog = groups.state(GroupId::Catalog).await.map_err(|e| e.0)?;
            commands(&catalog, &state, now).map_err(|e| e.0)?
        };
        if due.is_empty() {
            break;
        }
        for command in due {
            groups.change(shard, Command::Shard(command)).await?;
        }
    }
    Ok(())
}

/// One command for each absent person who has work in the shard.
fn commands(catalog: &GroupState, shard: &GroupState, now: Timestamp) -> Result<Vec<ShardCommand>, Fatal> {
    let mut commands = Vec::new();
    for row in absent_at(catalog, now)? {
        if let Some(deputy) = deputy_at(catalog, &row.org, &row.person, now)?
            && has_items(shard, &row.org, &row.person, &deputy)?
        {
            let (org, person) = (row.org, row.person);
            let named_by = named_by(catalog, &org, &person, now)?;
            commands.push(match alias(catalog, &org, &deputy)? {
                alias if !named_by.is_empty() => ShardCommand::HandOverNamed { org, person, deputy, alias, named_by },
                Some(alias) => ShardCommand::HandOverWithAlias { org, person, deputy, alias },
                None => ShardCommand::HandOver { org, person, deputy },
            });
        }
    }
    Ok(commands)
}
