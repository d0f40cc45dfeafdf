//! Gets what a call needs before it begins: room in the counters of its limits, and its intent record
//! (`docs/contributors/adr/action-limits.md`).

use std::time::Duration;

use futures_util::future::{join, join_all};
use quorate_proto::ask;
use quorate_proto::counters::{CounterAnswer, CounterCommand, CounterQuery};
use quorate_proto::limits::{
    Clearance, CounterId, CounterPlace, Fate, Hold, LimitUse, Needs, Obstacle, Reserve, UseId, limit_name,
};
use quorate_proto::shard::{ShardCommand, Token, WriteAction};
use quorate_proto::tools::CallEntry;
use quorate_proto::{Command, GroupId, Refusal, Reply};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog;
use quorate_statemachine::shard::apply::needs;
use quorate_statemachine::shard::effects::demand::anchor;
use quorate_statemachine::shard::limits::rules_of_run;
use tokio::time::{Instant, timeout};

use super::late_uses::WAIT_MAX;
use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{retry, storage_error};
use crate::api::lists::query::QUERY_LIMIT;

/// Time limit of a reservation: longer than an election, and short enough to answer the call within its own limit.
const RESERVATION_TIME: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_millis(50);
pub(super) const UNEXPECTED: &str = "unexpected answer of the shard";

/// The reservations that the proposer of a call has made, as far as it knows.
pub(crate) fn reservations_of(action: &WriteAction) -> Vec<(UseId, Hold)> {
    let WriteAction::RecordCalls { entry, .. } = action else { return Vec::new() };
    let CallEntry::Cleared(_, clearance) = &**entry else { return Vec::new() };
    let is_full = |counter: &CounterId| {
        clearance.obstacles.iter().any(|obstacle| matches!(obstacle, Obstacle::FullCounter(full, _) if full == counter))
    };
    let reserved = clearance.needs.reservations.iter().filter(|wanted| !is_full(&wanted.id.counter));
    reserved.map(|wanted| (wanted.id.clone(), wanted.hold)).collect()
}

impl Api {
    /// Adds the [`Clearance`] to an entry that may begin a call. `state` is that of the run's shard.
    pub(crate) async fn cleared(
        &self,
        call: &ApiCall,
        token: &Token,
        entry: CallEntry,
        state: GroupState,
    ) -> Result<CallEntry, Refusal> {
        let is_action = matches!(entry, CallEntry::BeginAction { .. });
        let is_call = matches!(
            entry,
            CallEntry::Begin(_)
                | CallEntry::BeginInTry(..)
                | CallEntry::BeginWithSchema(..)
                | CallEntry::BeginWithDefinition(..)
        );
        if is_action || is_call {
            self.note_effect();
        }
        let intent_writer = self.intent_writer.as_ref().filter(|intent_writer| intent_writer.stores.exist());
        if !(is_action || (is_call && intent_writer.is_some())) {
            return Ok(entry);
        }
        let intent_writer = if self.standing()?.copy.is_none() { intent_writer } else { None };
        let mut clearance = Clearance { records_intents: intent_writer.is_some(), ..Clearance::default() };
        let wrap = |clearance: &Clearance| CallEntry::Cleared(Box::new(entry.clone()), Box::new(clearance.clone()));
        let org = &call.caller.org;
        let Some((process, rules)) = rules_of_run(&state, org, token.run).map_err(|e| storage_error(&e))? else {
            return Ok(wrap(&clearance));
        };
        let may_record_intents =
            intent_writer.is_some() && rules.steps.values().flatten().any(|(_, rule)| rule.effect.announce);
        if is_action && rules.limits().next().is_some() {
            // An outdated replica has the mark, too, since the restore has written it.
            let catalog = self.groups.local_state(GroupId::Catalog)?;
            clearance.restored_at =
                catalog::limits::restored_at(&catalog, org, &process).map_err(|e| storage_error(&e))?;
        } else if !may_record_intents {
            return Ok(wrap(&clearance));
        }
        let trial =
            self.new_write(call, WriteAction::RecordCalls { token: token.clone(), entry: Box::new(wrap(&clearance)) })?;
        clearance.needs = needs(&state, &self.definitions, &trial, state.at).map_err(|e| storage_error(&e))?;
        drop(state);

        let Needs { reservations, intent_records } = &clearance.needs;
        let deadline = Instant::now() + RESERVATION_TIME;
        let reserved: Vec<_> = reservations.iter().map(|wanted| self.reserve(wanted, deadline)).collect();
        let stored = async {
            let Some(intent_writer) = intent_writer else { return Ok(Vec::new()) };
            intent_writer.record(intent_records, self.clock.now()).await
        };
        let (in_counters, in_stores) = join(join_all(reserved), stored).await;
        let in_stores = match in_stores {
            Ok(foreign) => foreign,
            // The claim of an action has no work to lose, but that of another call may.
            Err(reason) if !is_action => {
                return Err(retry(&format!("the call's intent record cannot be written, since {}", reason.cause())));
            }
            Err(reason) => vec![Obstacle::Unreachable(reason.for_agents())],
        };
        clearance.obstacles = in_counters.into_iter().flatten().chain(in_stores).collect();
        Ok(wrap(&clearance))
    }

    /// Reserves an amount, or returns the obstacle. A reservation of unknown outcome ends with its claim.
    async fn reserve(&self, wanted: &Reserve, deadline: Instant) -> Option<Obstacle> {
        let name = limit_name(&wanted.id.counter.limit);
        let command = Command::Shard(ShardCommand::Counter(Box::new(CounterCommand::Reserve(wanted.clone()))));
        let until_answered = async {
            loop {
                if let Ok(shard) = self.locate_counter(&wanted.id.counter).await
                    && let Ok(Ok(reply)) = self.groups.propose(GroupId::Shard(shard), command.clone()).await
                {
                    return reply;
                }
                tokio::time::sleep(RETRY_DELAY).await;
            }
        };
        match timeout(deadline.saturating_duration_since(Instant::now()), until_answered).await {
            Ok(Reply::Done) => None,
            Ok(Reply::CounterFull(full)) => Some(Obstacle::FullCounter(wanted.id.counter.clone(), full)),
            Ok(_) | Err(_) => {
                Some(Obstacle::Unreachable(format!("The shard that counts the limit {name} does not answer.")))
            }
        }
    }

    /// Gives back the room of a call that has not begun, so that the next run finds it. `shard` is that of its run.
    pub(crate) async fn release(&self, shard: u16, reservations: Vec<(UseId, Hold)>) {
        let release = async {
            // Another copy of the request may have begun the call.
            let query = CounterQuery::Fates(reservations.iter().map(|(_, hold)| *hold).collect());
            let CounterAnswer::Fates(fates) = self.ask_counters(shard, query).await? else {
                return Err(retry(UNEXPECTED));
            };
            let resolve = |((id, hold), fate): ((UseId, Hold), Fate)| async move {
                let shard = self.locate_counter(&id.counter).await?;
                self.change_counters(shard, CounterCommand::Resolve(vec![(id, hold, fate)])).await
            };
            let unused = reservations.into_iter().zip(fates).filter(|(_, fate)| *fate == Fate::NotExecuted);
            join_all(unused.map(resolve).collect::<Vec<_>>()).await.into_iter().collect::<Result<(), _>>()
        };
        if !matches!(timeout(WAIT_MAX, release).await, Ok(Ok(()))) {
            tracing::debug!(shard, "a counter has not answered, so the job of the limits releases a reservation");
        }
    }

    /// The shard that has the counter, or else its home. It is found like [a business key](Self::locate_key).
    pub(super) async fn locate_counter(&self, counter: &CounterId) -> Result<u16, Refusal> {
        let mut shard = self.home_of(&counter.org, &anchor(counter));
        loop {
            let CounterPlace { is_here, earlier_home, later_home } = self.counter_place(shard, counter).await?;
            if let Some(earlier) = earlier_home.filter(|_| !is_here)
                && self.counter_place(earlier, counter).await?.is_here
            {
                return Ok(earlier);
            }
            match later_home.filter(|_| !is_here) {
                None => return Ok(shard),
                Some(later) if later > shard => shard = later,
                Some(_) => return Err(retry("two shards disagree about the home of the counter")),
            }
        }
    }

    async fn counter_place(&self, shard: u16, counter: &CounterId) -> Result<CounterPlace, Refusal> {
        let answer = self.ask_counters(shard, CounterQuery::Place(counter.clone())).await?;
        if let CounterAnswer::Place(place) = answer { Ok(place) } else { Err(retry(UNEXPECTED)) }
    }

    pub(crate) async fn ask_counters(&self, shard: u16, query: CounterQuery) -> Result<CounterAnswer, Refusal> {
        self.query(GroupId::Shard(shard), ask::Counters { query: Box::new(query) }).await
    }

    /// What each shard has counted, and whether all of them have answered.
    pub(crate) async fn limit_usage(
        &self,
        org: &str,
        process: &str,
        limits: Vec<String>,
    ) -> Result<(Vec<LimitUse>, bool), Refusal> {
        let query = CounterQuery::Usage { org: org.to_owned(), process: process.to_owned(), limits };
        let shards = self.all_shards().await?.into_iter().collect();
        let gathered = self.query_groups(shards, ask::Counters { query: Box::new(query) }, QUERY_LIMIT / 4).await;
        let mut all = Vec::new();
        for answer in gathered.answers {
            let CounterAnswer::Usage(of_shard) = answer else { return Err(retry(UNEXPECTED)) };
            all.extend(of_shard);
        }
        Ok((all, gathered.unanswered.is_empty()))
    }
}
