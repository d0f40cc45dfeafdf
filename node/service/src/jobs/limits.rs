//! Resolves the reservations in the counters of a shard: it asks the shards of their runs which calls were made. So nothing stays behind if
//! a node fails between a reservation and its call. It also sends the [late] uses of the shard's own runs to their counters, and
//! their earlier calls to those of [changed limits](recount).

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::counters::{CounterAnswer, CounterCommand, CounterQuery};
use quorate_proto::limits::{Fate, Hold, UseId};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId};
use quorate_statemachine::shard::limits::{counters, late, recount};

use crate::api::Api;
use crate::api::runs::recount::Recount;
use crate::runner::{Job, JobScope, NextRound};

const RESERVATIONS_PER_ROUND: usize = 256;

pub struct ResolveReservations<'a> {
    pub api: &'a Api,
    pub shard: GroupId,
    /// Where the next round continues.
    pub after: Option<UseId>,
}

impl Job for ResolveReservations<'_> {
    const NAME: &'static str = "limits";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(2);

    async fn round(&mut self) -> Result<NextRound, String> {
        let state = self.api.groups().local_state(self.shard).map_err(|e| e.0)?;
        let pending = counters::pending(&state, self.after.as_ref(), RESERVATIONS_PER_ROUND).map_err(|e| e.0)?;
        let needs_sweep = counters::needs_sweep(&state, self.api.clock().now()).map_err(|e| e.0)?;
        let has_late_uses = !late::pending(&state).map_err(|e| e.0)?.is_empty();
        let recounts = recount::pending(&state).map_err(|e| e.0)?;
        drop(state);
        let recounted = Box::pin(self.recount(&recounts)).await;
        let counted = match self.shard {
            GroupId::Shard(shard) if has_late_uses => self.api.count_late_uses(shard).await,
            GroupId::Shard(_) | GroupId::Catalog => Ok(()),
        };
        self.after = pending.get(RESERVATIONS_PER_ROUND - 1).map(|(id, _)| id.clone());
        let mut by_shard = BTreeMap::<u16, Vec<(UseId, Hold)>>::new();
        for (id, hold) in pending {
            by_shard.entry(hold.run.0.shard).or_default().push((id, hold));
        }
        let questions: Vec<_> = by_shard.into_iter().map(|(shard, holds)| self.known_fates(shard, holds)).collect();
        let answers = join_all(questions).await;
        // A shard that is down does not hold up the others.
        let fates: Vec<_> = answers.iter().flatten().flatten().cloned().collect();
        if needs_sweep || !fates.is_empty() {
            let resolve = ShardCommand::Counter(Box::new(CounterCommand::Resolve(fates)));
            self.api.groups().change(self.shard, Command::Shard(resolve)).await?;
        }
        answers.into_iter().try_for_each(|answer| answer.map(drop))?;
        counted.map_err(|refusal| refusal.message)?;
        Ok(NextRound::now_if(recounted? || self.after.is_some()))
    }
}

impl ResolveReservations<'_> {
    /// One step for each of these processes. Returns whether more can follow at once.
    async fn recount(&self, processes: &[(String, String)]) -> Result<bool, String> {
        let GroupId::Shard(shard) = self.shard else { return Ok(false) };
        let recounts: Vec<_> = processes.iter().map(|(org, process)| Recount { api: self.api, org, process }).collect();
        let steps: Vec<_> = recounts.iter().map(|recount| recount.advance(shard)).collect();
        let more: Result<Vec<_>, _> = join_all(steps).await.into_iter().collect();
        Ok(more.map_err(|refusal| refusal.message)?.contains(&true))
    }

    async fn known_fates(&self, shard: u16, holds: Vec<(UseId, Hold)>) -> Result<Vec<(UseId, Hold, Fate)>, String> {
        let query = CounterQuery::Fates(holds.iter().map(|(_, hold)| *hold).collect());
        let CounterAnswer::Fates(fates) =
            self.api.ask_counters(shard, query).await.map_err(|refusal| refusal.message)?
        else {
            return Err(format!("unexpected answer of shard {shard}"));
        };
        let all = holds.into_iter().zip(fates).map(|((id, hold), fate)| (id, hold, fate));
        Ok(all.filter(|(.., fate)| *fate != Fate::Open).collect())
    }
}
