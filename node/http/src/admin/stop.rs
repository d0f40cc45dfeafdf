//! Requests to stop a run.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, FoundRun, StopReason};
use quorate_service::operations::{Human, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams};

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
    Allowed(caller): Allowed<Human>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<StopReason>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.request_stop(&caller, id, &run, request).await?))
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
    Allowed(caller): Allowed<Owner>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<StopReason>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.decline_stop(&caller, id, &run, request).await?))
}
