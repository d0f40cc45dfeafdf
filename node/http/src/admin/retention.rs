//! How long runs are kept, what is deleted next, and the pause of deletion.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{DeletionStatus, ErrorBody, PauseDeletionRequest, RetentionPreview, RetentionTimes};
use quorate_service::operations::{Auditor, ServerOperator};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, JsonChange};

/// Shows how long runs are kept after their end, together with their files and request ids.
#[utoipa::path(get, path = "/admin/v1/retention", tag = "runs", responses((status = 200, body = RetentionTimes)))]
pub(super) async fn retention(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
) -> Result<Json<RetentionTimes>, AdminError> {
    Ok(Json(admin.operations.retention_times(&caller).await?))
}

/// Shows the rules that all nodes have agreed on, whether deletion is paused, and how many runs the rules delete now.
#[utoipa::path(
    get, path = "/admin/v1/retention/preview", tag = "runs",
    responses(
        (status = 200, body = RetentionPreview),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, and deletes nothing"),
    )
)]
pub(super) async fn preview(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
) -> Result<Json<RetentionPreview>, AdminError> {
    Ok(Json(admin.operations.preview_retention(&caller).await?))
}

/// Pauses the deletion of old runs, files and backups in all organizations. Operators can still erase runs.
#[utoipa::path(
    post, path = "/admin/v1/retention/pause", tag = "runs", request_body = PauseDeletionRequest, operation_id = "pause_deletion",
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, and deletes nothing"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn pause(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<PauseDeletionRequest>,
) -> Result<Json<DeletionStatus>, AdminError> {
    Ok(Json(admin.operations.pause_deletion(&caller, id, request).await?))
}

/// Ends the pause of deletion in all organizations, and confirms that the time of this node is right. Look at the preview first. Also
/// ends maintenance mode after a restore, and the cluster then takes over its stores.
#[utoipa::path(
    post, path = "/admin/v1/retention/resume", tag = "runs", operation_id = "resume_deletion",
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1, or cannot take over a store"),
    )
)]
pub(super) async fn resume(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
) -> Result<Json<DeletionStatus>, AdminError> {
    Ok(Json(admin.operations.resume_deletion(&caller, id).await?))
}
