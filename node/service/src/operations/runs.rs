//! Legal holds, erasure, escalation and reminders.

use quorate_model::admin::{
    EraseRunRequest, ErasedRun, EscalateRequest, EscalatedStep, HoldRequest, LegalHold, RemindRequest, Reminders,
    RunReminder,
};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Code, Refusal, ReminderRefusal, RunId, WorkItemId};
use quorate_statemachine::shard::refuse::run_not_found;

use super::{OperationError, Operations, Operator, Owner};

const REASON_BYTES_MAX: usize = 4096;
const REMINDED_RUNS_MAX: usize = 1000;

impl Operations {
    /// Sets a legal hold: the run is not deleted, however long ago it ended.
    pub async fn hold_run(
        &self,
        caller: &Operator,
        id: ChangeId,
        run: &str,
        request: HoldRequest,
    ) -> Result<LegalHold, OperationError> {
        self.set_legal_hold(caller, id, run, true, request).await
    }

    /// Releases a legal hold.
    pub async fn release_run(
        &self,
        caller: &Operator,
        id: ChangeId,
        run: &str,
        request: HoldRequest,
    ) -> Result<LegalHold, OperationError> {
        self.set_legal_hold(caller, id, run, false, request).await
    }

    /// Erases an ended run with its files, its entries in the audit log and its request ids, whatever its retention time is.
    pub async fn erase_run(
        &self,
        caller: &Operator,
        id: ChangeId,
        run: &str,
        EraseRunRequest { reason, dry_run }: EraseRunRequest,
    ) -> Result<ErasedRun, OperationError> {
        let id_of_run: RunId = run.parse().map_err(|_| run_not_found())?;
        if dry_run {
            self.api.check_erasure(&caller.org, id_of_run).await?;
        } else {
            check_reason(&reason)?;
            self.api.erase_run(caller, id, id_of_run, reason).await?;
            tracing::warn!(run, by = caller.id, org = caller.org, "erased a run");
        }
        Ok(ErasedRun { run: run.to_owned(), dry_run })
    }

    /// Gives an agent step to the escalation group of its process.
    pub async fn escalate_step(
        &self,
        caller: &Owner,
        id: ChangeId,
        run: &str,
        EscalateRequest { step, reason }: EscalateRequest,
    ) -> Result<EscalatedStep, OperationError> {
        check_reason(&reason)?;
        let id_of_run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.escalate_step(caller, id, id_of_run, step.clone(), reason).await?;
        Ok(EscalatedStep { run: run.to_owned(), step })
    }

    /// Reminds people of the open work items of runs: of each item once a day, and three times at most.
    pub async fn remind(
        &self,
        caller: &Owner,
        id: ChangeId,
        RemindRequest { runs, dry_run }: RemindRequest,
    ) -> Result<Reminders, OperationError> {
        if runs.len() > REMINDED_RUNS_MAX {
            return Err(OperationError::new(Code::Invalid, format!("runs: at most {REMINDED_RUNS_MAX} at once")));
        }
        if !dry_run {
            self.reserve_change(caller, id).await?;
        }
        let known = self.managed_runs(caller, runs.iter().filter_map(|run| run.parse().ok()).collect()).await?;
        let results = self.api.remind(caller, &known, dry_run).await?;
        let runs = runs.into_iter().map(|run| {
            let result = results.iter().find(|result| result.run.to_string() == run);
            let item = |number: &u32| result.map(|r| WorkItemId { run: r.run, number: *number }.to_string());
            let items = result.map_or_default(|result| result.items.iter().filter_map(item).collect());
            let refused = result.map_or(Some(ReminderRefusal::NoSuchRun), |result| result.refused);
            RunReminder { run, items, reason: refused.map(|refused| reason(refused).to_owned()) }
        });
        Ok(Reminders { dry_run, runs: runs.collect() })
    }

    /// Leaves out the runs of other owners. The shards cannot do that, since a reminder has no caller.
    async fn managed_runs(&self, caller: &Owner, runs: Vec<RunId>) -> Result<Vec<RunId>, Refusal> {
        if caller.operator {
            return Ok(runs);
        }
        let mut managed = Vec::new();
        for run in runs {
            match self.api.find_run(caller, run).await {
                Ok(found) => managed.extend(caller.covers(&found.process).then_some(run)),
                Err(refusal) if refusal.code == Code::NotFound => {}
                Err(refusal) => return Err(refusal),
            }
        }
        Ok(managed)
    }

    async fn set_legal_hold(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: &str,
        is_held: bool,
        HoldRequest { reason }: HoldRequest,
    ) -> Result<LegalHold, OperationError> {
        check_reason(&reason)?;
        let id_of_run: RunId = run.parse().map_err(|_| run_not_found())?;
        self.api.set_legal_hold(caller, id, id_of_run, is_held, reason).await?;
        Ok(LegalHold { run: run.to_owned(), held: is_held })
    }
}

pub(super) fn check_reason(reason: &str) -> Result<(), OperationError> {
    if reason.trim().is_empty() || reason.len() > REASON_BYTES_MAX {
        let message = format!("reason: required, with at most {REASON_BYTES_MAX} bytes");
        return Err(OperationError::new(Code::Invalid, message));
    }
    Ok(())
}

fn reason(refused: ReminderRefusal) -> &'static str {
    match refused {
        ReminderRefusal::NoSuchRun => "There is no such run.",
        ReminderRefusal::TestRun => "Nobody is told of test runs.",
        ReminderRefusal::NoOpenItem => "The run waits for no person.",
        ReminderRefusal::TooOften => "Operators have reminded people three times already. Ask them in person.",
    }
}
