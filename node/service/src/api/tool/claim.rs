//! `claim`. The leader refuses a lost claim from its state, without a log entry (`docs/contributors/adr/request-ids.md`).

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::ask;
use quorate_proto::shard::WriteAction;
use quorate_proto::{GroupId, Pauses, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::claimable::{self, Preview};
use quorate_statemachine::shard::homes;
use quorate_views::View;
use quorate_views::claim::{ClaimAnswer, Extensions, GivenBack};
use quorate_views::record::Record;
use quorate_views::run::{Data, StepEntry};
use tokio::sync::{Mutex as Lock, OwnedMutexGuard};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolError, ToolResult, storage_error};

/// How often a claim is proposed again because its step has changed meanwhile.
const ROUNDS_MAX: usize = 3;
/// How long a claim waits for earlier ones in its run. They may wait for a shard that this one does not need.
const TURN_WAIT: Duration = Duration::from_millis(500);
/// Assistants take about 25,000 tokens of a result. A larger claim is shortened to the second size.
const ASSISTANT_BYTES_MAX: usize = 75_000;
const SHORTENED_BYTES: usize = 50_000;

/// Claims in one run take turns. Otherwise, all that arrive before the first is applied would be proposed.
#[derive(Default)]
pub(crate) struct RunningClaims(Mutex<Locks>);

#[derive(Default)]
struct Locks {
    by_run: BTreeMap<RunId, Weak<Lock<()>>>,
    /// Unused locks are removed once there are this many, so that the cost of a claim does not grow with the other claims.
    sweep_at: usize,
}

impl RunningClaims {
    async fn turn(&self, run: RunId) -> Option<OwnedMutexGuard<()>> {
        let lock = self.lock_of(run);
        tokio::time::timeout(TURN_WAIT, lock.lock_owned()).await.ok()
    }

    fn lock_of(&self, run: RunId) -> Arc<Lock<()>> {
        let mut locks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if locks.by_run.len() >= locks.sweep_at {
            locks.by_run.retain(|_, lock| lock.strong_count() > 0);
            locks.sweep_at = 2 * locks.by_run.len();
        }
        let lock = locks.by_run.get(&run).and_then(Weak::upgrade).unwrap_or_default();
        locks.by_run.insert(run, Arc::downgrade(&lock));
        lock
    }
}

impl Api {
    pub(crate) async fn claim(&self, call: &ApiCall) -> ToolResult {
        let run = self.run_of(call).await?;
        let (step, key) = (call.arguments.required_string("stepId")?, self.signing_key().await?.id);
        let (request, lease_limit) = (call.arguments.required_string("requestId")?, self.settings.repeated_leases);
        let preview = |state: &GroupState| {
            claimable::preview(state, &self.definitions, (&call.caller, &request), (run, &step))
                .map_err(|e| storage_error(&e))
        };
        for round in 0..ROUNDS_MAX {
            let mut turn = self.claims.turn(run).await;
            // This state costs no message, but may be old. That is enough to propose a claim, but not to refuse one.
            let mut state = self.groups.state_with_own_writes(group_of(run)).await?;
            let mut found = preview(&state)?;
            if found.lost.is_some() || round > 0 {
                turn = None;
                state = self.state_after_timers(group_of(run), Some(run)).await?;
                found = preview(&state)?;
            }
            let Preview { revision: seen, lost } = found;
            let id = (call.caller.org.as_str(), request.as_str());
            let is_home = lost.is_some()
                && self.home_of(id.0, id.1) == run.0.shard
                && homes::other_home(&state, id).map_err(|e| storage_error(&e))?.is_none();
            drop(state);
            // The id is read second: if it is free now, it was also free when the step was read.
            if let Some(refusal) = lost
                && (is_home || !self.is_used_at_home(id).await?)
            {
                return Err(refusal.into());
            }
            let action = WriteAction::ClaimIfReady { run, step: step.clone(), key, seen, lease_limit };
            let result = self.write(call, run.0.shard, action).await;
            drop(turn);
            if !matches!(&result, Err(ToolError::Refused(refusal)) if *refusal == claimable::outdated()) {
                return result;
            }
        }
        Err(claimable::outdated().into())
    }

    /// Whether the home of a request id knows a call with it, or has handed it over. Such a claim needs the log: its refusal depends on
    /// the other call (ERR-ORDER).
    pub(crate) async fn is_used_at_home(&self, (org, request): (&str, &str)) -> Result<bool, Refusal> {
        let home = self.home_of(org, request);
        let query = ask::RequestUsedOrMoved { org: org.to_owned(), request: request.to_owned() };
        self.query(GroupId::Shard(home), query).await
    }
}

/// Adds `extensions.leasesEnded` (LEASE-REPEATED) and `extensions.givenBack` (CLAIM-GIVE-BACK) to the result of a claim at `at`.
pub(crate) fn with_history(
    mut result: Value,
    at: Timestamp,
    leases_ended: Option<u32>,
    pauses: Option<Pauses>,
) -> Value {
    if let Value::Object(fields) = &mut result {
        let mut extensions =
            fields.get(ClaimAnswer::EXTENSIONS).and_then(Value::as_object).cloned().unwrap_or_default();
        if let Some(count) = leases_ended {
            extensions.set(Extensions::LEASES_ENDED, u64::from(count));
        }
        if let Some(Pauses { count, since, total }) = pauses {
            // The clock may have been set back.
            let seconds = u64::try_from(at.0.saturating_sub(since.0)).unwrap_or(0) / 1000;
            let given_back =
                GivenBack { count: count.into(), since: since.to_string(), seconds, paused_seconds: total.0 / 1000 };
            extensions.set(Extensions::GIVEN_BACK, given_back.into_json());
        }
        fields.set(ClaimAnswer::EXTENSIONS, extensions);
    }
    result
}

/// Empties the oldest outputs in `history` if the claim is larger than assistants take. The latest one of each step stays, since
/// the rejection is about it. `extensions.omittedOutputs` has their number for each step.
pub(crate) fn shorten_history(claim: &mut Object) {
    fn histories(claim: &mut Object) -> impl Iterator<Item = (&str, &mut Vec<Value>)> {
        let steps = if let Some(Value::Object(data)) = claim.get_mut(ClaimAnswer::DATA) {
            data.get_mut(Data::STEPS)
        } else {
            None
        };
        let steps = if let Some(Value::Object(steps)) = steps { Some(steps.iter_mut()) } else { None };
        steps.into_iter().flatten().filter_map(|(id, step)| {
            let Value::Object(step) = step else { return None };
            let Value::Array(history) = step.get_mut(StepEntry::HISTORY)? else { return None };
            (history.len() > 1).then_some((id, history))
        })
    }
    let Some(longest) = histories(claim).map(|(_, history)| history.len()).max() else { return };
    let mut bytes = claim.to_string().len();
    if bytes <= ASSISTANT_BYTES_MAX {
        return;
    }
    let mut omitted = Object::new();
    for age in 0..longest {
        for (id, history) in histories(claim).filter(|(_, history)| age + 1 < history.len()) {
            if let Value::Object(record) = &mut history[age]
                && let Some(output) = record.get_mut(Record::OUTPUT).filter(|_| bytes > SHORTENED_BYTES)
            {
                bytes = bytes.saturating_sub(std::mem::replace(output, Object::new().into()).to_string().len());
                omitted.set(id, age as u64 + 1);
            }
        }
    }
    if !omitted.is_empty() {
        let mut extensions = claim.get(ClaimAnswer::EXTENSIONS).and_then(Value::as_object).cloned().unwrap_or_default();
        extensions.set(Extensions::OMITTED_OUTPUTS, omitted);
        claim.set(ClaimAnswer::EXTENSIONS, extensions);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use quorate_proto::ShardedId;

    use super::*;

    #[test]
    fn a_run_keeps_its_lock_while_it_is_used_and_no_longer() {
        let (claims, run) = (RunningClaims::default(), |n| RunId(ShardedId { shard: 0, random: [n; 10] }));
        let held: Vec<_> = (0..10).map(|n| claims.lock_of(run(n))).collect();
        for n in 10..200 {
            drop(claims.lock_of(run(n)));
            assert!(claims.0.lock().unwrap().by_run.len() <= 2 * held.len());
        }
        assert!(Arc::ptr_eq(&held[3], &claims.lock_of(run(3))));
    }
}
