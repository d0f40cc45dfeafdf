//! Cancels many runs at once.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use futures_util::StreamExt as _;
use quorate_model::admin::{CancelRuns, CancelledRun, CancelledRuns, ErrorBody, FoundRun};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::{run_ended, run_not_found};

use super::Admin;
use super::error::AdminError;
use super::extract::{JsonChange, Operator};
use super::search::typed;

const RUNS_MAX: usize = 100;
const REASON_BYTES_MAX: usize = 4096;
/// Runs to cancel at the same time.
const CONCURRENCY: usize = 8;

/// Cancels runs. Each run has its own result: some may have ended meanwhile.
#[utoipa::path(
    post, path = "/admin/v1/runs/cancel", tag = "runs", request_body = CancelRuns,
    responses((status = 200, body = CancelledRuns), (status = 422, body = ErrorBody))
)]
pub(super) async fn cancel(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    JsonChange(id, request): JsonChange<CancelRuns>,
) -> Result<Json<CancelledRuns>, AdminError> {
    check(&request)?;
    let CancelRuns { runs, reason, dry_run } = request;
    let results = futures_util::stream::iter(runs).map(|run| {
        let (admin, caller, reason) = (&admin, &caller, &reason);
        async move {
            let result = if dry_run {
                admin.check_open(caller, &run).await
            } else {
                admin.cancel_run(caller, id, &run, reason).await
            };
            CancelledRun { run, error: result.err().map(|refusal| AdminError::from(refusal).into_details()) }
        }
    });
    Ok(Json(CancelledRuns { runs: results.buffered(CONCURRENCY).collect().await, dry_run }))
}

fn check(request: &CancelRuns) -> Result<(), AdminError> {
    let mut issues = Vec::new();
    if request.runs.is_empty() || request.runs.len() > RUNS_MAX {
        issues.push(format!("runs: 1 to {RUNS_MAX} ids are required"));
    }
    if !request.dry_run && request.reason.trim().is_empty() || request.reason.len() > REASON_BYTES_MAX {
        issues.push(format!("reason: required, with at most {REASON_BYTES_MAX} bytes"));
    }
    if issues.is_empty() { Ok(()) } else { Err(AdminError::invalid("The request is invalid.", issues)) }
}

impl Admin {
    /// Refuses a run that has ended.
    async fn check_open(&self, caller: &Caller, run: &str) -> Result<(), Refusal> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        let run: FoundRun = typed(&self.backend.runs().find_run(&caller.org, run).await?)?;
        if matches!(&*run.state, "active" | "waiting") { Ok(()) } else { Err(run_ended()) }
    }

    async fn cancel_run(&self, caller: &Caller, id: ChangeId, run: &str, reason: &str) -> Result<(), Refusal> {
        let run: RunId = run.parse().map_err(|_| run_not_found())?;
        // The same for a repeated request. Ids of calls are chosen by their clients, but cannot be the same by accident.
        let request = format!("cancel {} {run}", hex(&id.request));
        self.backend.runs().cancel_run(caller, request, run, reason).await
    }
}
