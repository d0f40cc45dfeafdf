//! Requests to stop a run.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, FoundRun, StopReason};
use quorate_proto::RunId;
use quorate_proto::shard::Action;
use quorate_statemachine::shard::refuse::run_not_found;

use super::Admin;
use super::error::AdminError;
use super::extract::{Human, JsonChange, Operator, PathParams};
use super::runs::check_reason;
use super::search::typed;

/// Asks the operators to cancel a run. For the person who started it, who need not be an operator. The run continues meanwhile.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/request-stop", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = StopReason,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The run has ended or has an open request, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn request_stop(
    State(admin): State<Arc<Admin>>,
    Human(caller): Human,
    PathParams(run): PathParams<String>,
    JsonChange(id, StopReason { reason }): JsonChange<StopReason>,
) -> Result<Json<FoundRun>, AdminError> {
    check_reason(&reason)?;
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    admin.backend.runs().repair_run(&caller, id, run, Action::RequestStop { run, reason }).await?;
    Ok(Json(typed(&admin.backend.runs().find_run(&caller.org, run).await?)?))
}

/// Declines the request to stop a run. The person who asked is told the reason.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/decline-stop", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = StopReason,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The run has ended or has no open request, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn decline_stop(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    PathParams(run): PathParams<String>,
    JsonChange(id, StopReason { reason }): JsonChange<StopReason>,
) -> Result<Json<FoundRun>, AdminError> {
    check_reason(&reason)?;
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    admin.backend.runs().repair_run(&caller, id, run, Action::DeclineStop { run, reason }).await?;
    Ok(Json(typed(&admin.backend.runs().find_run(&caller.org, run).await?)?))
}
