//! Lists and confirms the runs that wait for an owner after a restore or a recovery.

use futures_util::{StreamExt as _, stream};
use quorate_model::admin::{
    ConfirmRuns, ConfirmedRun, ConfirmedRuns, ErrorDetails, RESTORED_RUNS_MAX, RestoredQuery, RestoredRuns,
};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Code, Refusal, RunId};
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::restored::check_confirmable;

use super::{Inspector, OperationError, Operations, Owner};

const NOTE_CHARS_MAX: usize = 1000;
/// The number of runs to confirm at the same time.
const CONCURRENCY: usize = 16;

impl Operations {
    /// Lists the runs whose writing steps wait after a restore, with what the backup knows of each.
    pub async fn restored_runs(
        &self,
        caller: &Inspector,
        query: &RestoredQuery,
    ) -> Result<RestoredRuns, OperationError> {
        Ok(self.api.restored_runs(caller, query).await?)
    }

    /// Lets restored runs write again. Each run has its own result, since some may have ended meanwhile.
    pub async fn confirm_runs(
        &self,
        caller: &Owner,
        id: ChangeId,
        request: ConfirmRuns,
    ) -> Result<ConfirmedRuns, OperationError> {
        check(&request)?;
        let ConfirmRuns { runs, note, dry_run } = request;
        if !dry_run {
            self.reserve_change(caller, id).await?;
        }
        let note = (!dry_run).then_some(note.trim());
        let results = stream::iter(runs).map(|run| async move {
            let error = self.confirm_run(caller, id, &run, note).await.err().map(ErrorDetails::from);
            ConfirmedRun { run, error }
        });
        Ok(ConfirmedRuns { runs: results.buffered(CONCURRENCY).collect().await, dry_run })
    }

    /// A dry run has no note.
    async fn confirm_run(&self, caller: &Owner, id: ChangeId, run: &str, note: Option<&str>) -> Result<(), Refusal> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        if let Some(note) = note {
            return self.api.repair_run(caller, id, run, WriteAction::Confirm { run, note: note.to_owned() }).await;
        }
        let found = self.api.restored_run(caller, run).await?;
        if let Some(reason) = found.as_ref().and_then(|found| found.refused.as_ref()) {
            return Err(Refusal::new(Code::Forbidden, reason));
        }
        check_confirmable(found.iter().flat_map(|found| &found.steps).map(|step| step.needs_check))
    }
}

fn check(request: &ConfirmRuns) -> Result<(), OperationError> {
    let mut issues = Vec::new();
    if !(1..=RESTORED_RUNS_MAX).contains(&request.runs.len()) {
        issues.push(format!("runs: 1 to {RESTORED_RUNS_MAX} ids are required"));
    }
    if (!request.dry_run && request.note.trim().is_empty()) || request.note.chars().count() > NOTE_CHARS_MAX {
        issues.push(format!("note: required, with at most {NOTE_CHARS_MAX} characters"));
    }
    if issues.is_empty() { Ok(()) } else { Err(OperationError::invalid("The request is invalid.", issues)) }
}
