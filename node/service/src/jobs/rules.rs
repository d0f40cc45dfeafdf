//! Keeps the rules of processes, and the pauses of writes, in each shard equal to those in the catalog (BINDINGS, WRITE-PAUSE).
//!
//! A change of bindings sends them to the shards itself. This job covers a change that was interrupted, a shard that was down or is
//! new, and a catalog that has lost entries in a recovery. After a resume, it also wakes the steps that did not fit into one entry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::ShardCommand;
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::{GroupState, Groups, Unavailable};
use quorate_statemachine::catalog::restore::missing_rules;
use quorate_statemachine::catalog::{bindings, pauses, read};
use quorate_statemachine::shard::rules;
use quorate_statemachine::store::Fatal;

use super::notices::{NO_AGENT, tell_owners};
use crate::runner::{Job, JobScope, NextRound};

pub struct RepairRules<'a> {
    pub groups: &'a dyn Groups,
    pub shard: GroupId,
    /// How often bindings had changed at the last comparison.
    pub compared: Option<u64>,
    /// The organizations and processes whose owners this leader has told that steps have no agents.
    pub told: BTreeSet<(String, String)>,
}

impl RepairRules<'_> {
    /// Each new leader of the first shard tells the owners again, so no crash loses the notice.
    async fn report_missing_agents(&mut self) -> Result<(), String> {
        let notices = {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|e| e.0)?;
            notices_of_missing_agents(&catalog).map_err(|e| e.0)?
        };
        for (process, tell) in notices {
            if !self.told.contains(&process) {
                self.groups.change(self.shard, tell).await?;
                self.told.insert(process);
            }
        }
        Ok(())
    }
}

fn notices_of_missing_agents(catalog: &GroupState) -> Result<BTreeMap<(String, String), Command>, Fatal> {
    let mut notices = BTreeMap::new();
    for (org, process, row) in bindings::all(catalog)? {
        let access = &row.bindings.rules.access;
        let is_retired = read::head(catalog, &org, &process)?.is_some_and(|head| head.retired);
        if !is_retired && !bindings::steps_without_agents(catalog, &org, &process, access)?.is_empty() {
            let tell = tell_owners(NO_AGENT, &org, &process, access, NoticeDetails::default());
            notices.insert((org, process), tell);
        }
    }
    Ok(notices)
}

impl Job for RepairRules<'_> {
    const NAME: &'static str = "rules";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn round(&mut self) -> Result<NextRound, String> {
        let (changes, has_pause_work) = {
            let catalog = self.groups.local_state(GroupId::Catalog).map_err(|e| e.0)?;
            let state = self.groups.local_state(self.shard).map_err(|e| e.0)?;
            let due = pause_commands(&catalog, self.shard, &state).map_err(|e| e.0)?;
            (Some(bindings::changes(&catalog).map_err(|e| e.0)?), !due.is_empty())
        };
        if changes == self.compared && !has_pause_work {
            return Ok(NextRound::Later);
        }
        let has_proposed = repair(self.groups, self.shard).await.map_err(|e| e.0)?;
        if self.shard == GroupId::Shard(0) {
            self.report_missing_agents().await?;
        }
        self.compared = changes;
        Ok(if has_pause_work && has_proposed { NextRound::Now } else { NextRound::Later })
    }
}

/// One round for a shard with a replica on this node. Returns whether there was anything to do.
pub async fn repair(groups: &dyn Groups, shard: GroupId) -> Result<bool, Unavailable> {
    let due = {
        // The shard first, or a change between the two reads would look like a loss in the catalog.
        let state = groups.state(shard).await?;
        commands(&groups.state(GroupId::Catalog).await?, shard, &state).map_err(|e| Unavailable(e.0))?
    };
    let has_work = !due.is_empty();
    for (group, command) in due {
        // A shard refuses only if it has got newer rules meanwhile.
        groups.propose(group, command).await?.ok();
    }
    Ok(has_work)
}

fn commands(catalog: &GroupState, shard: GroupId, state: &GroupState) -> Result<Vec<(GroupId, Command)>, Fatal> {
    let mut commands = pause_commands(catalog, shard, state)?;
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

fn pause_commands(catalog: &GroupState, shard: GroupId, state: &GroupState) -> Result<Vec<(GroupId, Command)>, Fatal> {
    let mut commands = Vec::new();
    for missing in pauses::missing(catalog, state)? {
        commands.push((shard, Command::Shard(ShardCommand::InstallPauses(Box::new(missing)))));
    }
    for (org, lost) in pauses::lost(catalog, state)? {
        let adopt = CatalogCommand::ChangePauses { org, by: pauses::RESTORE.to_owned(), change: Box::new(lost) };
        commands.push((GroupId::Catalog, Command::Catalog(adopt)));
    }
    Ok(commands)
}
