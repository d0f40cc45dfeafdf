//! Reassigns work items, one or many at once (ITEM-REASSIGN).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, ReassignRequest, Reassignment};
use quorate_service::operations::Human;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange};

/// Gives work items to another person or group, who gets one message about all of them. Each item has its own result: some may have been
/// decided meanwhile. People who are not operators can reassign the items that are assigned to them alone.
#[utoipa::path(
    post, path = "/admin/v1/work/reassign", tag = "work", request_body = ReassignRequest,
    responses(
        (status = 200, body = Reassignment),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn reassign(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    JsonChange(id, request): JsonChange<ReassignRequest>,
) -> Result<Json<Reassignment>, AdminError> {
    Ok(Json(admin.operations.reassign(&caller, id, request).await?))
}
