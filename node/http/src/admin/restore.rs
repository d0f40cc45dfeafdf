//! What a restore or a recovery has undone.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{DeletionStatus, ErrorBody, RestoreChecklist, RestoreStatus, SkipRequest};
use quorate_service::operations::{Inspector, ServerOperator};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, JsonChange};

/// Shows what the last restore or recovery has undone, and whether the cluster is still in maintenance mode. `POST /admin/v1/retention/resume`
/// releases it.
#[utoipa::path(
    get, path = "/admin/v1/restore", tag = "cluster",
    responses(
        (status = 200, body = RestoreStatus),
        (status = 404, body = ErrorBody, description = "The cluster was not restored or recovered"),
    )
)]
pub(super) async fn restore_status(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
) -> Result<Json<RestoreStatus>, AdminError> {
    Ok(Json(admin.operations.restore_status(&caller).await?))
}

/// Lists all that is left to do after a restore or a recovery, in a safe order. An owner gets the tasks of their processes.
#[utoipa::path(
    get, path = "/admin/v1/restore/checklist", tag = "cluster",
    responses((status = 200, body = RestoreChecklist))
)]
pub(super) async fn restore_checklist(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
) -> Result<Json<RestoreChecklist>, AdminError> {
    Ok(Json(admin.operations.restore_checklist(&caller).await?))
}

/// Ends maintenance mode although the old one has run after the restore, or the store that the restore has read is gone. The old
/// cluster's later writes are lost.
#[utoipa::path(
    post, path = "/admin/v1/restore/take-over", tag = "cluster",
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster is not in maintenance mode, the old one still answers, or a store fails"),
    )
)]
pub(super) async fn take_over(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
) -> Result<Json<DeletionStatus>, AdminError> {
    Ok(Json(admin.operations.take_over(&caller, id).await?))
}

/// Keeps messages and times of schedules from happening a second time after the release.
#[utoipa::path(
    post, path = "/admin/v1/restore/skip", tag = "cluster", request_body = SkipRequest,
    responses(
        (status = 200, body = RestoreStatus),
        (status = 409, body = ErrorBody, description = "The cluster is not in maintenance mode, or uses a feature level below 4"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn skip_repeats(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<SkipRequest>,
) -> Result<Json<RestoreStatus>, AdminError> {
    Ok(Json(admin.operations.skip_repeats(&caller, id, request).await?))
}
