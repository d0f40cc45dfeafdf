//! Keeps the rules of processes in each shard equal to those in the catalog (BINDINGS).
//!
//! A change of bindings sends them to the shards itself. This job covers a change that was interrupted, a shard that was down or is
//! new, and a catalog that has lost entries in a recovery.

use std::time::Duration;

use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, FeatureLevels, GroupId};
use quorate_raft::groups::{GroupState, Groups, Unavailable, for_each_shard};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::catalog::restore::missing_rules;
use quorate_statemachine::shard::rules;
use quorate_statemachine::store::Fatal;

const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Works on all shards that this node leads. Never returns. `local` returns the state of a replica without a message to other nodes.
pub async fn run(
    groups: &dyn Groups,
    leads: impl Fn(GroupId) -> bool + Send + Sync,
    local: impl Fn(GroupId) -> Result<GroupState, Unavailable> + Send + Sync,
) {
    let changes = || bindings::changes(&local(GroupId::Catalog).ok()?).ok();
    let all = for_each_shard(groups, async |shard| {
        let mut compared = None;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if !leads(shard) || groups.feature_level() < FeatureLevels::BINDINGS {
                compared = None;
                continue;
            }
            let changes = changes();
            if changes != compared {
                match repair(groups, shard).await {
                    Ok(()) => compared = changes,
                    Err(Unavailable(error)) => tracing::info!(?shard, error, "cannot compare the bindings yet"),
                }
            }
        }
    });
    all.await;
}

/// One round for a shard with a replica on this node.
pub async fn repair(groups: &dyn Groups, shard: GroupId) -> Result<(), Unavailable> {
    let due = {
        // The shard first, or a change between the two reads would look like a loss in the catalog.
        let state = groups.state(shard).await?;
        commands(&groups.state(GroupId::Catalog).await?, shard, &state).map_err(|e| Unavailable(e.0))?
    };
    for (group, command) in due {
        // A shard refuses only if it has got newer rules meanwhile.
        groups.propose(group, command).await?.ok();
    }
    Ok(())
}

fn commands(catalog: &GroupState, shard: GroupId, state: &GroupState) -> Result<Vec<(GroupId, Command)>, Fatal> {
    let mut commands = Vec::new();
    for missing in missing_rules(catalog, state)? {
        commands.push((shard, Command::Shard(ShardCommand::InstallRules(Box::new(missing)))));
    }
    for own in rules::all(state)? {
        if bindings::rules(catalog, &own.org, &own.process)?.is_none_or(|known| known.number < own.number) {
            commands.push((GroupId::Catalog, Command::Catalog(CatalogCommand::AdoptRules(Box::new(own)))));
        }
    }
    Ok(commands)
}
