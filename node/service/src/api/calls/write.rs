//! Proposes writes, and turns the replies into tool results. Replayed calls use the same code, so they get the same
//! result (IDEM-ORIGINAL).

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use agentprocess::json::{Object, Value};
use quorate_proto::shard::{Write, WriteAction};
use quorate_proto::{Claim, Command, Grant, GroupId, Refusal, Reply, RunRevision};
use quorate_statemachine::coordinator::{Coordinator, NextAction};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::read;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_views::View;
use quorate_views::call_reply::{CallReply, Proposed, RecordedResult, Waiting};
use quorate_views::claim::{ClaimAnswer, Extensions, Renewal};
use quorate_views::run::EventAnswer;
use quorate_views::server::Upload;
use quorate_views::texts::DO_NOT_CALL;

use super::call::ApiCall;
use super::route::group_of;
use crate::api::Api;
use crate::api::envelope::{ToolError, ToolResult, retry, storage_error};
use crate::api::runs::counters::reservations_of;
use crate::api::runs::late_uses::can_count_late;
use crate::api::runs::secrets::hide_secrets;
use crate::api::signing::keys::KeyUse;
use crate::api::signing::token;
use crate::api::tool::{shorten_history, with_history};
use crate::api::usage_limits::Admission;

impl Api {
    /// Executes `action` in a shard. An earlier try of `start_run` may have chosen another shard. All other calls name
    /// their shard.
    pub(crate) async fn write(&self, call: &ApiCall, shard: u16, action: WriteAction) -> ToolResult {
        self.write_new(&Admission::FREE, call, shard, self.new_write(call, action)?).await
    }

    /// Executes a write that creates a run or a file.
    pub(crate) async fn write_new(
        &self,
        admission: &Admission,
        call: &ApiCall,
        shard: u16,
        mut write: Write,
    ) -> ToolResult {
        write.set_capacity(admission.capacity);
        let reply = self.coordinate(write, shard).await?;
        if let Reply::Run(revision) = &reply
            && revision.run.0.shard != shard
        {
            return Err(ToolError::RetryInShard(revision.run.0.shard));
        }
        self.tool_result(call, reply).await
    }

    pub(crate) fn new_write(&self, call: &ApiCall, action: WriteAction) -> Result<Write, Refusal> {
        self.write_with_fingerprint(call, call.fingerprint(), action)
    }

    pub(crate) fn write_with_fingerprint(
        &self,
        call: &ApiCall,
        fingerprint: [u8; 32],
        action: WriteAction,
    ) -> Result<Write, Refusal> {
        Ok(Write {
            caller: call.caller.clone(),
            request: call.arguments.required_string("requestId")?,
            fingerprint,
            context: self.settings.write_context(),
            evaluation: None,
            action,
        })
    }

    /// Proposes what the [`Coordinator`] of a write asks for, until the write has an outcome.
    pub(crate) async fn coordinate(&self, write: Write, target: u16) -> Result<Reply, ToolError> {
        // An upload has looked for the home already.
        let is_upload = matches!(write.action, WriteAction::Upload { .. });
        let home = if is_upload { target } else { self.home_of(&write.caller.org, &write.request) };
        let can_count_late = can_count_late(&write.action);
        let reservations = reservations_of(&write.action);
        let mut coordinator = Coordinator::new(write, home, target, self.attempts.last(home));
        // Held until the write has an outcome, so that a repeated call waits for this one.
        let mut evaluating = None;
        loop {
            match coordinator.next_action() {
                NextAction::Propose(shard, command) => {
                    match self.groups.propose(GroupId::Shard(shard), Command::Shard(command)).await {
                        Ok(outcome) => coordinator.handle_outcome(outcome),
                        // The outcome of this proposal is unknown, but the call may have its final refusal already.
                        Err(unavailable) => {
                            let refusal = coordinator.final_refusal().cloned();
                            return Err(ToolError::Refused(refusal.unwrap_or_else(|| unavailable.into())));
                        }
                    }
                }
                NextAction::Evaluate(revision, step) => {
                    let waited = self.evaluations.begin(&mut evaluating, coordinator.write().fingerprint).await;
                    let evaluation =
                        if waited { None } else { Some(self.evaluate(coordinator.write(), &revision, step).await?) };
                    coordinator.handle_evaluation(evaluation);
                }
                NextAction::RetryInShard(shard) => return Err(ToolError::RetryInShard(shard)),
                NextAction::Done(outcome) => {
                    self.attempts.update(coordinator.home(), coordinator.last_attempt());
                    if can_count_late && outcome.is_ok() {
                        Box::pin(self.count_own_late_uses(target)).await;
                    }
                    if !reservations.is_empty()
                        && outcome.as_ref().is_ok_and(|reply| !matches!(reply, Reply::CallBegun { .. }))
                    {
                        Box::pin(self.release(target, reservations)).await;
                    }
                    return Ok(outcome?);
                }
            }
        }
    }

    async fn tool_result(&self, call: &ApiCall, reply: Reply) -> ToolResult {
        let mut data = Object::new();
        match reply {
            Reply::Run(revision) => return self.run_view(call, revision).await,
            Reply::Claimed { revision, claim } => return self.claim_view(call, revision, claim).await,
            Reply::ClaimedAgain { revision, claim, leases_ended } => {
                let view = self.claim_view(call, revision, claim).await?;
                return Ok(with_history(view, revision.at, Some(leases_ended), None));
            }
            Reply::ClaimedAfterPause { revision, claim, leases_ended, pauses } => {
                let view = self.claim_view(call, revision, claim).await?;
                return Ok(with_history(view, revision.at, leases_ended, Some(pauses)));
            }
            Reply::GivenBack { paused_until } => {
                data.set("pausedUntil", paused_until.map(|until| until.to_string()));
            }
            Reply::WritesPaused(scope) => {
                let advice = format!("{DO_NOT_CALL}Your claim has ended, and the step goes on later.");
                return Err(quorate_statemachine::shard::pauses::refusal(&scope, &advice).into());
            }
            Reply::Reported => {}
            Reply::CallBegun { number, key } => {
                return Ok(CallReply { call: Some(number), key: Some(key), ..CallReply::default() }.into_json());
            }
            Reply::CallEnded { is_escalated } => {
                return Ok(CallReply { escalated: Some(is_escalated), ..CallReply::default() }.into_json());
            }
            Reply::OutcomeRecorded { outcome, is_escalated } => {
                let outcome = Some(outcome.as_str().to_owned());
                return Ok(CallReply { escalated: Some(is_escalated), outcome, ..CallReply::default() }.into_json());
            }
            Reply::CallRepeated { number, key, status, run, recorded } => {
                let recorded = Some(RecordedResult {
                    status: status.map(u32::from),
                    ..self.recorded_result(run, recorded).await?
                });
                return Ok(
                    CallReply { call: Some(number), key: Some(key), recorded, ..CallReply::default() }.into_json()
                );
            }
            Reply::Proposed { action, is_done } => {
                return Ok(
                    CallReply { proposed: Some(Proposed { action, is_done }), ..CallReply::default() }.into_json()
                );
            }
            Reply::Waiting { until, reason } => {
                let waiting = Some(Waiting { until: until.to_string(), reason });
                return Ok(CallReply { escalated: Some(false), waiting, ..CallReply::default() }.into_json());
            }
            Reply::Renewed { claim } => {
                let token = self.token(&call.caller.org, &claim).await?;
                return Ok(Renewal { token, expires_at: claim.expires.to_string() }.into_json());
            }
            Reply::EventSent { consumed_by } => return Ok(EventAnswer { run_id: None, consumed_by }.into_json()),
            Reply::Uploaded { file, sha256, bytes } => {
                return Ok(Upload { id: file.to_string(), sha256: hex(&sha256), bytes }.into_json());
            }
            Reply::Done
            | Reply::NeedsEvaluation { .. }
            | Reply::Ticked { .. }
            | Reply::Catalog(_)
            | Reply::Request(_)
            | Reply::Leaving(_)
            | Reply::EventSentTo { .. }
            | Reply::Taken { .. }
            | Reply::CallReconciled(_)
            | Reply::CounterFull(_)
            | Reply::Reminded(_) => {
                return Err(retry("unexpected reply of the shard").into());
            }
        }
        Ok(data.into())
    }

    pub(crate) async fn run_view(&self, call: &ApiCall, revision: RunRevision) -> ToolResult {
        let state = self.groups.state_with_own_writes(group_of(revision.run)).await?;
        let view = read::run_at(&state, &self.definitions, &revision).map_err(|e| storage_error(&e))?;
        let mut view = view.ok_or_else(run_not_found)?;
        hide_secrets(&call.caller, &state, revision.run, revision.revision, &mut view)?;
        self.guard_verdicts(&call.caller, &state, revision.run, &mut view).await?;
        self.signer(call, &self.signing_key().await?, state.at).add_to_view(&mut view);
        Ok(view)
    }

    pub(crate) async fn claim_view(&self, call: &ApiCall, revision: RunRevision, claim: Claim) -> ToolResult {
        let token = self.token(&call.caller.org, &claim).await?;
        let state = self.groups.state_with_own_writes(group_of(revision.run)).await?;
        let view = read::claim_view(&state, &self.definitions, &revision, &claim).map_err(|e| storage_error(&e))?;
        let mut view = view.ok_or_else(run_not_found)?;
        self.guard_verdicts(&call.caller, &state, revision.run, &mut view).await?;
        self.signer(call, &self.signing_key().await?, state.at).add_to_view(&mut view);
        let mut data = Object::new();
        data.set_static(ClaimAnswer::TOKEN, token);
        if let Value::Object(mut view) = view {
            if let Some(Value::Object(extensions)) = view.get_mut(ClaimAnswer::EXTENSIONS)
                && let Some(Value::Object(statement)) = extensions.remove(Extensions::RECEIPT)
                // A gateway gets a receipt for each call, and its agent must have none.
                && call.caller.gateway().is_none()
            {
                extensions.set(
                    Extensions::RECEIPT,
                    self.sign_receipt(statement, &call.public_url, revision.at, claim.expires)?,
                );
            }
            if !call.caller.has(Grant::Journal) || call.caller.gateway().is_some() {
                shorten_history(&mut view);
            }
            data.set_all(view);
        }
        Ok(data.into())
    }

    async fn token(&self, org: &str, claim: &Claim) -> Result<String, Refusal> {
        let key = self.find_key(claim.signing_key()).await?;
        self.check_withdrawn(claim.signing_key(), KeyUse::TOKEN)?;
        let key = key.ok_or_else(|| retry("this node does not know the token's key yet"))?;
        Ok(token::create(&key, org, claim))
    }
}

/// The last known attempt number of each home shard. With an old number, a write needs one more proposal.
#[derive(Default)]
pub(crate) struct AttemptHints(Mutex<BTreeMap<u16, u64>>);

impl AttemptHints {
    fn last(&self, home: u16) -> u64 {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(&home).copied().unwrap_or(0)
    }

    fn update(&self, home: u16, last: u64) {
        let mut hints = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = hints.entry(home).or_default();
        *known = last.max(*known);
    }
}
