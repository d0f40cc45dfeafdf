//! Cancels many runs at once.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{CancelRuns, CancelledRuns, ErrorBody};
use quorate_service::operations::Owner;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange};

/// Cancels runs. Each run has its own result: some may have ended meanwhile.
#[utoipa::path(
    post, path = "/admin/v1/runs/cancel", tag = "runs", request_body = CancelRuns,
    responses((status = 200, body = CancelledRuns), (status = 422, body = ErrorBody))
)]
pub(super) async fn cancel(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    JsonChange(id, request): JsonChange<CancelRuns>,
) -> Result<Json<CancelledRuns>, AdminError> {
    Ok(Json(admin.operations.cancel_runs(&caller, id, request).await?))
}
