//! Deputies of absent people.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{DeputyList, ErrorBody, RemoveDeputyRequest, SetDeputyRequest};
use quorate_service::operations::Human;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange};

/// Lists the delegates. People who are not operators see their own.
#[utoipa::path(get, path = "/admin/v1/deputies", tag = "work", responses((status = 200, body = DeputyList)))]
pub(super) async fn list_deputies(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
) -> Result<Json<DeputyList>, AdminError> {
    Ok(Json(admin.operations.list_deputies(&caller).await?))
}

/// Names a delegate, who gets the open and new work items of a person during an absence. People who are not operators name their own.
#[utoipa::path(
    put, path = "/admin/v1/deputies", tag = "work", request_body = SetDeputyRequest,
    responses(
        (status = 200, body = DeputyList),
        (status = 409, body = ErrorBody, description = "Too many people have a delegate, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn set_deputy(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    JsonChange(id, request): JsonChange<SetDeputyRequest>,
) -> Result<Json<DeputyList>, AdminError> {
    Ok(Json(admin.operations.set_deputy(&caller, id, request).await?))
}

/// Removes the delegate of a person. Work that the delegate has got stays there. People who are not operators remove their own.
#[utoipa::path(
    post, path = "/admin/v1/deputies/remove", tag = "work", request_body = RemoveDeputyRequest,
    responses(
        (status = 200, body = DeputyList),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn remove_deputy(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    JsonChange(id, request): JsonChange<RemoveDeputyRequest>,
) -> Result<Json<DeputyList>, AdminError> {
    Ok(Json(admin.operations.remove_deputy(&caller, id, request).await?))
}
