//! The work that waits for a person or a group.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, WorkPage, WorkQuery};
use quorate_service::operations::Human;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, QueryParams};

/// Lists the open work items of a person or a group, the oldest first. For all people, since they can read all runs.
#[utoipa::path(
    get, path = "/admin/v1/work", tag = "work", params(WorkQuery),
    responses(
        (status = 200, body = WorkPage),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn list_work(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    QueryParams(query): QueryParams<WorkQuery>,
) -> Result<Json<WorkPage>, AdminError> {
    Ok(Json(admin.operations.list_work(&caller, query).await?))
}
