//! Cancels many runs at once.

use futures_util::StreamExt as _;
use quorate_model::admin::{CancelRuns, CancelledRun, CancelledRuns, ErrorDetails};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::{run_ended, run_not_found};

use super::{OperationError, Operations, Owner};

const RUNS_MAX: usize = 100;
const REASON_BYTES_MAX: usize = 4096;
/// The number of runs to cancel at the same time.
const CONCURRENCY: usize = 8;

impl Operations {
    /// Each run has its own result, since some may have ended meanwhile.
    pub async fn cancel_runs(
        &self,
        caller: &Owner,
        id: ChangeId,
        request: CancelRuns,
    ) -> Result<CancelledRuns, OperationError> {
        check(&request)?;
        let CancelRuns { runs, reason, dry_run } = request;
        if !dry_run {
            self.reserve_change(caller, id).await?;
        }
        let results = futures_util::stream::iter(runs).map(|run| {
            let reason = &reason;
            async move {
                let result = if dry_run {
                    self.check_open(caller, &run).await
                } else {
                    self.cancel_one(caller, id, &run, reason).await
                };
                CancelledRun { run, error: result.err().map(ErrorDetails::from) }
            }
        });
        Ok(CancelledRuns { runs: results.buffered(CONCURRENCY).collect().await, dry_run })
    }

    async fn check_open(&self, caller: &Owner, run: &str) -> Result<(), Refusal> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        let run = self.api.find_run(caller, run).await?;
        caller.check(&run.process)?;
        if matches!(&*run.state, "active" | "waiting") { Ok(()) } else { Err(run_ended()) }
    }

    async fn cancel_one(&self, caller: &Caller, id: ChangeId, run: &str, reason: &str) -> Result<(), Refusal> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        // The same for a repeated request. Ids of calls are chosen by their clients, but cannot be the same by accident.
        let request = format!("cancel {} {run}", hex(&id.request));
        self.api.cancel_run(caller, request, run, reason).await
    }
}

fn check(request: &CancelRuns) -> Result<(), OperationError> {
    let mut issues = Vec::new();
    if request.runs.is_empty() || request.runs.len() > RUNS_MAX {
        issues.push(format!("runs: 1 to {RUNS_MAX} ids are required"));
    }
    if !request.dry_run && request.reason.trim().is_empty() || request.reason.len() > REASON_BYTES_MAX {
        issues.push(format!("reason: required, with at most {REASON_BYTES_MAX} bytes"));
    }
    if issues.is_empty() { Ok(()) } else { Err(OperationError::invalid("The request is invalid.", issues)) }
}
