//! Lists and reconciles recorded tool calls (TOOL-JOURNAL).

use std::collections::BTreeSet;

use quorate_model::admin::{
    ActionsQuery, ApproveSomeRequest, CallAnswer, CorrectRequest, ExecutedByHandRequest, FoundRun,
    ReconcileCallRequest, ReconcileResult, ReconciledCall, RecordedCall, RunActions, RunCalls, SkipActionRequest,
    UnreconciledCalls, UnreconciledQuery,
};
use quorate_model::view::Actions;
use quorate_proto::actions::ActionsOf;
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Decide, Decision, WriteAction};
use quorate_proto::tools::{self, Reconciled, Reconciliation};
use quorate_proto::{Caller, Code, Grant, Refusal, Reply, RunId, WorkItemId};
use quorate_statemachine::shard::actions::correction;
use quorate_statemachine::shard::refuse::run_not_found;

use super::take::item_id;
use super::{Human, Inspector, OperationError, Operations, Owner};
use crate::api::envelope::unexpected;
use crate::api::envelope::{invalid, retry};

const NOTE_CHARS_MAX: usize = 1000;

impl Operations {
    /// Lists the calls that wait for a person, also in runs that have ended.
    pub async fn unreconciled_calls(
        &self,
        caller: &Inspector,
        query: &UnreconciledQuery,
    ) -> Result<UnreconciledCalls, OperationError> {
        let (steps, next) = self.api.unreconciled_calls(caller, query).await?;
        Ok(UnreconciledCalls { items: steps.into_iter().flat_map(|step| step.calls).collect(), next })
    }

    /// Lists the calls of a run, and what a return or a rework does with each.
    pub async fn run_calls(&self, caller: &Inspector, run: &str) -> Result<RunCalls, OperationError> {
        Ok(self.api.run_calls(caller, run.parse().map_err(|_| run_not_found())?, None).await?)
    }

    /// Shows the actions of a run, or what one of its work items allows.
    pub async fn run_actions(
        &self,
        caller: &Human,
        run: &str,
        query: &ActionsQuery,
    ) -> Result<RunActions, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        let number = |item: &str| {
            let id = item.parse::<WorkItemId>().ok().filter(|id| id.run == run);
            id.map(|id| id.number)
                .ok_or_else(|| Refusal::new(Code::Invalid, "item: must be the id of a work item of this run"))
        };
        let item = query.item.as_deref().map(number).transpose()?;
        Ok(RunActions::of(&self.api.stored_actions(caller, ActionsOf { run, item }).await?).map_err(unexpected)?)
    }

    /// Records whether a call happened, skips an action, or allows a second effect. A step that has waited only for this goes on.
    pub async fn reconcile_call(
        &self,
        caller: &Owner,
        id: ChangeId,
        run: &str,
        request: ReconcileCallRequest,
    ) -> Result<ReconciledCall, OperationError> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        let reconciliation = Box::new(reconciliation(&request)?);
        let step = request.step.clone();
        let reconciled = ReconciledCall {
            run: run.to_string(),
            step,
            call: request.call,
            result: ReconcileResult::DryRun,
            found: None,
        };
        if matches!(request.answer, CallAnswer::NotHappened | CallAnswer::Skip) {
            self.check_cannot_happen(caller, run, &request.step, request.call).await?;
        }
        if request.dry_run {
            return Ok(ReconciledCall {
                found: Some(self.call_to_reconcile(caller, run, request).await?),
                ..reconciled
            });
        }
        let action = WriteAction::ReconcileCall { run, step: request.step, number: request.call, reconciliation };
        let Reply::CallReconciled(result) = self.api.repair_with_reply(caller, id, run, action).await? else {
            return Err(retry("unexpected reply of the shard").into());
        };
        let result = match result {
            Reconciled::Recorded => ReconcileResult::Recorded,
            Reconciled::Resumed => ReconcileResult::Resumed,
            Reconciled::NeedsSecondPerson => ReconcileResult::NeedsSecondPerson,
        };
        Ok(ReconciledCall { result, ..reconciled })
    }

    /// Checks that a call can no longer happen. Until the release, the old cluster may still run and execute a call whose intent record it has written.
    async fn check_cannot_happen(&self, caller: &Owner, run: RunId, step: &str, call: u32) -> Result<(), Refusal> {
        if !self.api.standing()?.is_held() {
            return Ok(());
        }
        let found = self.api.run_calls(caller, run, Some((step.to_owned(), call))).await?;
        caller.check(&found.process)?;
        if found.calls.iter().all(|call| call.foreign_intent_at.is_none()) {
            return Ok(());
        }
        let message = "The old cluster may still execute this call. Run `quorate cluster release` first, and then check the call again.";
        Err(Refusal::new(Code::Conflict, message).with_issues(vec!["cluster_held".to_owned()]))
    }

    async fn call_to_reconcile(
        &self,
        caller: &Owner,
        run: RunId,
        request: ReconcileCallRequest,
    ) -> Result<RecordedCall, Refusal> {
        let mut found = self.api.run_calls(caller, run, Some((request.step, request.call))).await?;
        caller.check(&found.process)?;
        let call =
            found.calls.pop().ok_or_else(|| Refusal::new(Code::NotFound, "The run has no such step or call."))?;
        if let Some(reason) = call.refused.get(&request.answer) {
            return Err(Refusal::new(Code::Forbidden, reason));
        }
        if call.answers.contains(&request.answer) {
            return Ok(call);
        }
        Err(Refusal::new(Code::Conflict, format!("The call does not take this answer now. {}", call.outcome_text())))
    }

    /// Returns an escalated step without the action that has stopped it. The shard checks who may.
    pub async fn skip_action(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        SkipActionRequest { snapshot, note }: SkipActionRequest,
    ) -> Result<FoundRun, OperationError> {
        self.decide_item(caller, id, item, snapshot, Decision::Skipped { note: required("note", &note)? }).await
    }

    /// Records that the person has made the action that has stopped a step, and returns the step. The shard checks who may.
    pub async fn record_executed_by_hand(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        ExecutedByHandRequest { snapshot, reference }: ExecutedByHandRequest,
    ) -> Result<FoundRun, OperationError> {
        let decision = Decision::ExecutedByHand { reference: required("reference", &reference)? };
        self.decide_item(caller, id, item, snapshot, decision).await
    }

    /// Approves a work item without some of its actions. The shard checks who may.
    pub async fn approve_some(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        ApproveSomeRequest { snapshot, leave_out, note }: ApproveSomeRequest,
    ) -> Result<FoundRun, OperationError> {
        let actions = BTreeSet::from_iter(leave_out).into_iter().collect();
        let decision = Decision::LeftOut { actions, note: optional_note(note)? };
        self.decide_item(caller, id, item, snapshot, decision).await
    }

    /// Corrects one argument of an action. A new work item shows the result. The shard checks who may.
    pub async fn correct(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        CorrectRequest { snapshot, action, pointer, value, note }: CorrectRequest,
    ) -> Result<FoundRun, OperationError> {
        let WorkItemId { run, number } = item_id(item)?;
        let shown = self.api.actions(caller, ActionsOf { run, item: Some(number) }).await?;
        if let Some(message) = self.mismatch(&shown, action, &pointer, &value) {
            return Err(Refusal::new(Code::Invalid, message).into());
        }
        let decision = Decision::Corrected { action, pointer, value, note: optional_note(note)? };
        self.decide_item(caller, id, item, snapshot, decision).await
    }

    /// A validator cannot run in a shard. The shard finds all other faults of a correction.
    fn mismatch(&self, shown: &Actions, action: u32, pointer: &str, typed: &str) -> Option<String> {
        let action =
            shown.actions.iter().find(|own| own.action == action && own.correctable.iter().any(|it| it == pointer))?;
        let old = action.arguments.clone().into();
        let new = correction::with_typed(&old, pointer, typed).ok()?;
        (self.check_correction)(&shown.definitions.get(&action.tool)?.input_schema, &old, &new)
    }

    /// Decides a work item with one of the decisions that the tool `decide` lacks.
    async fn decide_item(
        &self,
        caller: &Human,
        id: ChangeId,
        item: &str,
        snapshot: String,
        decision: Decision,
    ) -> Result<FoundRun, OperationError> {
        let run = item_id(item)?.run;
        let decide = Decide { run, work_item: item.to_owned(), snapshot, decision };
        // A client that knows these decisions also shows the actions.
        let mut decider = Caller::clone(caller);
        decider.grant(Grant::Actions);
        self.api.repair_run(&decider, id, run, WriteAction::Decide(Box::new(decide))).await?;
        Ok(self.api.find_run(caller, run).await?)
    }
}

fn required(field: &str, text: &str) -> Result<String, Refusal> {
    let text = text.trim();
    if text.is_empty() {
        return Err(invalid(vec![format!("{field}: {}", agentprocess::issue_words::REQUIRED)]));
    }
    if text.chars().count() > NOTE_CHARS_MAX {
        return Err(invalid(vec![format!("{field}: at most {NOTE_CHARS_MAX} characters")]));
    }
    Ok(text.to_owned())
}

fn reconciliation(request: &ReconcileCallRequest) -> Result<Reconciliation, Refusal> {
    let note = request.note.trim().to_owned();
    let invalid = |message: &str| Err(Refusal::new(Code::Invalid, message));
    let answer = match request.answer {
        _ if note.chars().count() > NOTE_CHARS_MAX => {
            return invalid(&format!("The note has more than {NOTE_CHARS_MAX} characters. Shorten it."));
        }
        CallAnswer::Happened if note.is_empty() => {
            return invalid("A call that happened needs a note with its reference, such as the id of the payment.");
        }
        CallAnswer::Again if note.is_empty() => return invalid("A second effect needs a note with the reason."),
        CallAnswer::Happened => tools::CallAnswer::Happened,
        CallAnswer::NotHappened => tools::CallAnswer::NotHappened,
        CallAnswer::Again => tools::CallAnswer::Again,
        CallAnswer::Skip => tools::CallAnswer::Skip,
    };
    Ok(Reconciliation { answer, note })
}

fn optional_note(note: Option<String>) -> Result<String, Refusal> {
    note.filter(|note| !note.trim().is_empty()).map_or(Ok(String::new()), |note| required("note", &note))
}
