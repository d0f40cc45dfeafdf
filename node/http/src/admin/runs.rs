//! Legal holds, erasure and reminders.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{EraseRunRequest, ErasedRun, ErrorBody, HoldRequest, LegalHold, RemindRequest, Reminders};
use quorate_service::operations::{Operator, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams};

/// Sets a legal hold: the run is not deleted, however long ago it ended.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/hold", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = HoldRequest,
    responses(
        (status = 200, body = LegalHold),
        (status = 404, body = ErrorBody, description = "There is no such run, or it was deleted"),
        (status = 409, body = ErrorBody, description = "The run has a legal hold already"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn hold(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<HoldRequest>,
) -> Result<Json<LegalHold>, AdminError> {
    Ok(Json(admin.operations.hold_run(&caller, id, &run, request).await?))
}

/// Releases a legal hold. If the run's retention time has ended, it is deleted soon.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/release", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = HoldRequest,
    responses(
        (status = 200, body = LegalHold),
        (status = 404, body = ErrorBody, description = "There is no such run, or it was deleted"),
        (status = 409, body = ErrorBody, description = "The run has no legal hold"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn release(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<HoldRequest>,
) -> Result<Json<LegalHold>, AdminError> {
    Ok(Json(admin.operations.release_run(&caller, id, &run, request).await?))
}

/// Erases an ended run with its files, its entries in the audit log and its request ids, whatever its retention time is. The audit
/// log gets one entry about this. The run is not stored in the archive.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/erase", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = EraseRunRequest,
    responses(
        (status = 200, body = ErasedRun),
        (status = 404, body = ErrorBody, description = "There is no such run, or it was deleted"),
        (status = 409, body = ErrorBody, description = "The run has a legal hold or has not ended, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn erase(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<EraseRunRequest>,
) -> Result<Json<ErasedRun>, AdminError> {
    Ok(Json(admin.operations.erase_run(&caller, id, &run, request).await?))
}

/// Reminds people of the open work items of runs: of each item once a day, and three times at most.
#[utoipa::path(
    post, path = "/admin/v1/runs/remind", tag = "runs", request_body = RemindRequest,
    responses((status = 200, body = Reminders), (status = 422, body = ErrorBody))
)]
pub(super) async fn remind(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    JsonChange(id, request): JsonChange<RemindRequest>,
) -> Result<Json<Reminders>, AdminError> {
    Ok(Json(admin.operations.remind(&caller, id, request).await?))
}
