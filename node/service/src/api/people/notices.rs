//! What people and operators change about notices: who a person is and wants to be told, and reminders.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Span;
use quorate_proto::catalog::{CatalogCommand, NoticeChoices};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Command, GroupId, Refusal, RemindedRun, Reply, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read::{people, person};
use quorate_statemachine::store::Fatal;

use crate::api::Api;
use crate::api::envelope::retry;

/// How long after the last sign-in a person counts as a member of their groups.
pub(crate) const MEMBER_FOR: Span = Span(90 * 24 * 3_600_000);
/// The time of the last sign-in is at most this much too early.
const SEEN_PRECISION: Span = Span(24 * 3_600_000);
/// How many runs one command reminds of, so that it does not block the shard.
const RUNS_PER_COMMAND: usize = 100;

/// The groups of those who have signed in to the pages lately, at any node.
pub(crate) fn groups_with_members(catalog: &GroupState, org: &str) -> Result<BTreeSet<String>, Fatal> {
    let people = people(catalog, org)?.into_iter().map(|(_, person)| person);
    Ok(people.filter(|person| catalog.at < person.seen_at.plus(MEMBER_FOR)).flat_map(|person| person.groups).collect())
}

impl Api {
    /// Stores the address and groups of a person who has signed in to the pages. `choices`: new ones.
    pub async fn remember_person(&self, caller: &Caller, choices: Option<NoticeChoices>) -> Result<(), Refusal> {
        let is_known = self.read(GroupId::Catalog, |catalog| {
            let known = person(catalog, &caller.org, &caller.id)?;
            Ok(known.is_some_and(|known| {
                known.address == caller.person
                    && known.groups == caller.groups
                    && catalog.at < known.seen_at.plus(SEEN_PRECISION)
            }))
        });
        if choices.is_none() && is_known.await? {
            return Ok(());
        }
        let Caller { org, id, person: address, groups, .. } = caller.clone();
        let command = CatalogCommand::RememberPerson { org, id, address, groups, choices };
        self.groups.propose(GroupId::Catalog, Command::Catalog(command)).await?.map(|_| ())
    }

    /// Reminds people of the open work items of runs. A repeated call reminds nobody again within a day.
    pub async fn remind(&self, caller: &Caller, runs: &[RunId], dry_run: bool) -> Result<Vec<RemindedRun>, Refusal> {
        let mut by_shard: BTreeMap<u16, Vec<RunId>> = BTreeMap::new();
        for run in runs {
            by_shard.entry(run.0.shard).or_default().push(*run);
        }
        let mut reminded = Vec::new();
        for (shard, runs) in by_shard {
            if !self.shard_exists(shard).await? {
                continue;
            }
            for runs in runs.chunks(RUNS_PER_COMMAND) {
                let (org, by, runs) = (caller.org.clone(), caller.id.clone(), runs.to_vec());
                let command = Command::Shard(ShardCommand::Remind { org, by, runs, dry_run });
                let reply = self.groups.propose(GroupId::Shard(shard), command).await??;
                let Reply::Reminded(runs) = reply else {
                    return Err(retry("unexpected reply of the shard"));
                };
                reminded.extend(runs);
            }
        }
        Ok(reminded)
    }
}
