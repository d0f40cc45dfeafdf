//! The tools of the extension `quorate-take-1` (WORK-TAKE, `docs/reference/profiles/take.md`).

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Span;
use quorate_proto::shard::{Write, WriteAction};
use quorate_proto::take::{StepFilter, Take};
use quorate_proto::{Caller, CallerKind, Code, Grant, GroupId, Refusal, Reply, Taken, WorkKey};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::rights::Denied;
use quorate_statemachine::shard::oldest::{self, PAGES_OF_WRITE};
use quorate_statemachine::shard::read::{self, RequestRow};
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_views::claim::{ClaimAnswer, ClaimedStep, TakeAnswer};
use quorate_views::work_item::ReadyItem;

use super::with_history;
use crate::api::Api;
use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{self, Envelope, ToolError, ToolResult, invalid, retry, storage_error};
use crate::api::resources::{PROCESS_WORK, WORK};
use crate::api::updates::subscriptions::RESOURCES_MAX;

/// The first lease of a take. It is short, because the caller may have gone away before it got the claim.
const FIRST_LEASE_S: u64 = 30;
/// How many shards a take tries before it answers without a step.
const ROUNDS_MAX: usize = 4;

/// Turns the refusal of an empty take into success. It is a refusal until here, so that no copy of it is under way after the answer.
pub(crate) fn without_no_work(answer: Envelope) -> Envelope {
    if answer.error_code == Some(Code::Conflict) && answer == envelope::refused(&oldest::no_work()) {
        return envelope::ok(&with_claim(Object::new().into(), Value::Null));
    }
    answer
}

fn with_claim(mut view: Value, claim: Value) -> Value {
    if let Value::Object(fields) = &mut view {
        fields.set(TakeAnswer::CLAIM, claim);
    }
    view
}

fn filter(arguments: &Object) -> Result<StepFilter, Refusal> {
    let names = |name: &str| {
        let items = arguments.get(name).and_then(Value::as_array).unwrap_or_default();
        if items.len() > RESOURCES_MAX {
            return Err(invalid(vec![format!("{name}: over {RESOURCES_MAX} items")]));
        }
        Ok(items.iter().filter_map(Value::as_str).map(str::to_owned).collect())
    };
    let test = arguments.get("mode").and_then(Value::as_str).map(|mode| mode == "test");
    Ok(StepFilter { processes: names("processes")?, steps: names("steps")?, test })
}

fn with_first_lease(mut write: Write, arguments: &Object) -> Write {
    let seconds = arguments.get("leaseSeconds").and_then(Value::as_u64).unwrap_or(FIRST_LEASE_S);
    write.context.lease = Span(write.context.lease.0.min(seconds * 1000));
    write
}

impl Api {
    /// Runs at the leader of the request id's home. After a take in another shard, the call goes there for its answer.
    pub(crate) async fn take(&self, call: &ApiCall) -> ToolResult {
        if call.caller.kind != CallerKind::Agent {
            return Err(Denied::NotAgent.into());
        }
        let filter = filter(call.arguments.fields())?;
        let result = self.take_oldest(call, &filter).await;
        // Only now, because the empty take has fenced the request id.
        if matches!(&result, Err(ToolError::Refused(refusal)) if *refusal == oldest::no_work())
            && Box::pin(self.are_all_unknown(&call.caller.org, &filter.processes)).await
        {
            let names = Vec::from_iter(filter.processes).join(", ");
            let message = format!("processes: {names}: no such process is published. list_processes has the names.");
            return Err(Refusal::new(Code::NotFound, message).into());
        }
        result
    }

    /// Whether names are given and the catalog knows none. One known name is enough, so an agent can start before its next process exists.
    async fn are_all_unknown(&self, org: &str, processes: &BTreeSet<String>) -> bool {
        let in_state = |state: &GroupState| processes.iter().all(|name| catalog::head(state, org, name) == Ok(None));
        !processes.is_empty()
            && self.groups.local_state(GroupId::Catalog).map_or(true, |state| in_state(&state))
            && self.groups.state(GroupId::Catalog).await.is_ok_and(|state| in_state(&state))
    }

    async fn take_oldest(&self, call: &ApiCall, filter: &StepFilter) -> ToolResult {
        let own = call.shard.ok_or_else(|| retry("this node has not opened the added shards yet"))?;
        let backlog = self.backlog(&call.caller, filter);
        let state = self.groups.state_with_own_writes(GroupId::Shard(own)).await?;
        let row = read::request(&state, &call.caller.org, &call.arguments.required_string("requestId")?);
        if let Some(RequestRow::Recorded { fingerprint, reply }) = row.map_err(|e| storage_error(&e))?
            && fingerprint == call.fingerprint()
        {
            return self.answer_take(call, own, reply).await;
        }
        let here = oldest::find(&state, &self.definitions, (&call.caller, filter), backlog.after(own), PAGES_OF_WRITE);
        drop(state);
        self.note_agent(&call.caller, filter);
        let mut found = if here.map_err(|e| storage_error(&e))?.step.is_some() {
            backlog.starving_shard(own).await.or(Some(own))
        } else {
            backlog.refresh().await;
            backlog.oldest_shard(own)
        };
        for round in 1..=ROUNDS_MAX {
            // Even without a step in sight, the log must decide: an earlier try may have taken one, or may still do so.
            let shard = found.unwrap_or(own);
            let action = WriteAction::TakeStep(self.new_take(filter, backlog.after(shard)).await?);
            match self.coordinate(with_first_lease(self.new_write(call, action)?, call.arguments.fields()), shard).await
            {
                Ok(reply) => return self.answer_take(call, own, reply).await,
                Err(ToolError::RetryInShard(earlier)) => found = Some(earlier),
                Err(ToolError::Refused(refusal))
                    if found.is_some() && round < ROUNDS_MAX && refusal == oldest::no_work() =>
                {
                    backlog.refresh().await;
                    found = backlog.oldest_shard(own);
                    if found.is_none() {
                        return Err(refusal.into());
                    }
                }
                Err(refusal) => return Err(refusal),
            }
        }
        Err(retry("another attempt of this call is running").into())
    }

    async fn answer_take(&self, call: &ApiCall, own: u16, reply: Reply) -> ToolResult {
        let Reply::Taken { taken, .. } = reply else { return Err(retry("unexpected reply of the shard").into()) };
        if taken.claim.run.0.shard != own {
            return Err(ToolError::RetryInShard(taken.claim.run.0.shard));
        }
        Ok(with_claim(Object::new().into(), self.taken_view(call, *taken).await?))
    }

    pub(crate) async fn submit_and_take(&self, call: &ApiCall) -> ToolResult {
        let wanted = call.arguments.object("take");
        let filter = wanted.as_ref().map(filter).transpose()?;
        let (token, submission) = self.submitted(call).await?;
        let (shard, mut take) = (token.run.0.shard, None);
        if let Some(filter) = filter.filter(|_| call.caller.kind == CallerKind::Agent) {
            let backlog = self.backlog(&call.caller, &filter);
            // Otherwise the agents of a busy shard would never leave it.
            if backlog.starving_shard(shard).await.is_none() {
                take = Some(self.new_take(&filter, backlog.after(shard)).await?);
            }
        }
        let action = match take {
            Some(take) => WriteAction::SubmitAndTake { token, submission, take },
            None => WriteAction::Submit { token, submission },
        };
        let write = with_first_lease(self.new_write(call, action)?, &wanted.unwrap_or_default());
        let reply = self.coordinate(write, shard).await?;
        let (Reply::Run(submitted) | Reply::Taken { submitted: Some(submitted), .. }) = reply else {
            return Err(retry("unexpected reply of the shard").into());
        };
        let claim =
            if let Reply::Taken { taken, .. } = reply { self.taken_view(call, *taken).await? } else { Value::Null };
        if call.arguments.str("answer") != Some("short") {
            return Ok(with_claim(self.run_view(call, submitted).await?, claim));
        }
        let state = self.groups.state_with_own_writes(group_of(submitted.run)).await?;
        let view = read::short_run_at(&state, &self.definitions, &submitted).map_err(|e| storage_error(&e))?;
        Ok(with_claim(view.ok_or_else(run_not_found)?, claim))
    }

    async fn new_take(&self, filter: &StepFilter, after: Option<WorkKey>) -> Result<Box<Take>, Refusal> {
        let (key, lease_limit) = (self.signing_key().await?.id, self.settings.repeated_leases);
        Ok(Box::new(Take { filter: filter.clone(), after, key, lease_limit }))
    }

    /// The result of `claim`, with the fields of an item of `get_work`. `null` if the run was deleted before the call was repeated.
    async fn taken_view(&self, call: &ApiCall, taken: Taken) -> ToolResult {
        let Taken { revision, claim, leases_ended, pauses } = taken;
        let state = self.groups.state_with_own_writes(group_of(claim.run)).await?;
        let run = read::run_summary(&state, &call.caller.org, claim.run).map_err(|e| storage_error(&e))?;
        drop(state);
        let Some(run) = run else { return Ok(Value::Null) };
        let mut view = self.claim_view(call, revision, claim).await?;
        if leases_ended.is_some() || pauses.is_some() {
            view = with_history(view, revision.at, leases_ended, pauses);
        }
        if let Value::Object(fields) = &mut view {
            let step = fields
                .get(ClaimAnswer::STEP)
                .and_then(|step| step.as_object()?.get(ClaimedStep::ID))
                .cloned()
                .unwrap_or(Value::Null);
            fields.set(ReadyItem::RUN_ID, revision.run.to_string()).set(ReadyItem::STEP_ID, step);
            fields.set(ReadyItem::PROCESS, run.process).set(ReadyItem::VERSION, u64::from(run.version));
        }
        Ok(view)
    }

    fn note_agent(&self, caller: &Caller, filter: &StepFilter) {
        let named = filter.processes.iter().map(|process| Some(process.as_str()));
        for process in named.chain(filter.processes.is_empty().then_some(None)) {
            self.recent_agents.note(caller, process);
        }
    }

    /// After an empty `quorate_take`: waits until a step seems ready. `false` if the caller should go to another node.
    pub(crate) async fn wait_for_step(&self, caller: &Caller, arguments: &Arguments) -> bool {
        let Ok(filter) = filter(arguments.fields()) else { return false };
        let mut caller = caller.clone();
        if self.is_held_for(&caller).unwrap_or(true) {
            caller.grant(Grant::Held);
        }
        self.note_agent(&caller, &filter);
        let named = filter.processes.iter().map(|process| format!("{PROCESS_WORK}{process}"));
        let uris = named.chain(filter.processes.is_empty().then(|| WORK.to_owned())).collect();
        let watch = self.watch(&caller, uris).await;
        loop {
            let backlog = self.backlog(&caller, &filter);
            backlog.refresh().await;
            if backlog.oldest_shard(0).is_some() {
                return true;
            }
            if !watch.may_have_changed().await {
                return false;
            }
        }
    }
}
