//! Chooses the shard of a call.

use std::sync::{Mutex, PoisonError};

use quorate_proto::homes::HomeMove;
use quorate_proto::{GroupId, Refusal, RunId};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::layout::known_home;

use super::call::ApiCall;
use crate::api::envelope::retry;
use crate::api::signing::token;
use crate::api::{Api, ToolId};

pub(crate) fn group_of(run: RunId) -> GroupId {
    GroupId::Shard(run.0.shard)
}

/// What this node knows about the homes of request ids. If it is outdated, a write needs more proposals.
#[derive(Default)]
pub(crate) struct KnownHomes(Mutex<HomeMove>);

impl KnownHomes {
    pub(crate) fn get(&self) -> HomeMove {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Api {
    /// `row` must come from the catalog.
    pub(crate) fn learn_homes(&self, row: HomeMove) {
        *self.homes.0.lock().unwrap_or_else(PoisonError::into_inner) = row;
    }

    /// The home of a request id, or an earlier one. A shard without a row for the id does not prove that it is free: only a command
    /// finds out whether the id has left the shard.
    pub(crate) fn home_of(&self, org: &str, request: &str) -> u16 {
        known_home(self.groups.shards().initial, self.homes.get(), org, request)
    }

    /// The shard that must execute a call. `None` if any node can execute it, which includes refusing an invalid run id
    /// or token. The id or token is not verified here.
    pub(crate) fn shard_of(&self, call: &ApiCall) -> Option<u16> {
        let shards = self.groups.shards();
        let shard = match call.tool {
            ToolId::Describe
            | ToolId::ListProcesses
            | ToolId::GetWork
            | ToolId::ListRuns
            | ToolId::Upload
            | ToolId::CheckCall
            | ToolId::FindCall
            | ToolId::PendingCall
            | ToolId::Turn
            | ToolId::Steps => None,
            // An added shard is a home only after all shards know it. Lists rely on that.
            ToolId::StartRun | ToolId::Take => Some(self.home_of(&call.caller.org, call.arguments.str("requestId")?)),
            ToolId::GetRun | ToolId::Claim | ToolId::Decide | ToolId::Cancel | ToolId::SendEvent => {
                let run: RunId = call.arguments.str("runId")?.parse().ok()?;
                Some(run.0.shard)
            }
            ToolId::Renew
            | ToolId::Submit
            | ToolId::SubmitAndTake
            | ToolId::Escalate
            | ToolId::GiveBack
            | ToolId::Report
            | ToolId::Files
            | ToolId::BeginCall
            | ToolId::EndCall
            | ToolId::RecordReads
            | ToolId::WithdrawAction
            | ToolId::BeginAction
            | ToolId::Actions
            | ToolId::Claimed
            | ToolId::Receipt => token::unverified_run(call.arguments.str("token")?).map(|run| run.0.shard),
        };
        shard.filter(|shard| *shard < shards.total)
    }

    /// Asks the catalog about a shard that this node does not know, since it may have been added a moment ago.
    pub(crate) async fn shard_exists(&self, shard: u16) -> Result<bool, Refusal> {
        if shard < self.groups.shards().total {
            return Ok(true);
        }
        let shards = self.read(GroupId::Catalog, |state| catalog::shards(state)).await?;
        Ok(shard < shards.unwrap_or(0))
    }

    /// Returns all shards, for work that must miss none. Fails if this node has not yet opened added shards, where runs may have started.
    pub(crate) async fn all_shards(&self) -> Result<Vec<GroupId>, Refusal> {
        let known = self.groups.shards();
        if self.shard_exists(known.total).await? {
            return Err(retry("this node has not opened the added shards yet"));
        }
        Ok(known.groups().collect())
    }
}

#[cfg(test)]
mod tests {
    use quorate_raft::groups::{Shards, home_shard};

    use super::*;

    #[test]
    fn home_shards_are_stable_and_evenly_distributed() {
        let shards = |initial, total| Shards { initial, total };
        let eight = shards(8, 8);
        assert_eq!(home_shard("demo", "r1", eight), home_shard("demo", "r1", shards(8, 30)));
        let mut homes = [0u32; 8];
        for n in 0..800 {
            homes[usize::from(home_shard("demo", &format!("r{n}"), eight))] += 1;
        }
        assert!(homes.iter().all(|n| (50..200).contains(n)), "{homes:?}");
        // The home shard stores the records of its request ids, so this hash must never change.
        assert_eq!(home_shard("demo", "r1", shards(u16::MAX, u16::MAX)), 14_952);
    }

    #[test]
    fn new_runs_are_evenly_distributed() {
        let mut runs = [0u32; 5];
        for n in 0..5000 {
            runs[usize::from(known_home(3, HomeMove::settled(5), "demo", &format!("r{n}")))] += 1;
        }
        assert!(runs.iter().all(|n| (850..1150).contains(n)), "{runs:?}");
    }
}
