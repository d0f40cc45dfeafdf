//! The decisions of operators about the stores in the cluster's history.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{
    DeletionStatus, ErrorBody, MoveRequest, MovedAnnouncements, ReclaimRequest, Reclaimed, ReleaseRequest, StoreWaiver,
    WaiveRequest,
};
use quorate_service::operations::ServerOperator;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange};

/// Lets the cluster go on without a store that fails or was emptied. Calls can then be executed twice. The audit log has the decision.
#[utoipa::path(
    post, path = "/admin/v1/backup/waive", tag = "backup", request_body = WaiveRequest,
    responses(
        (status = 200, body = StoreWaiver),
        (status = 404, body = ErrorBody, description = "The cluster does not need this store"),
        (status = 409, body = ErrorBody, description = "It is backup.url, and works"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn waive_store(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<WaiveRequest>,
) -> Result<Json<StoreWaiver>, AdminError> {
    Ok(Json(admin.operations.waive_store(&caller, id, request).await?))
}

/// Copies intent records from an earlier store to `backup.url`, for about five seconds. Repeat it until `next` is `null`.
#[utoipa::path(
    post, path = "/admin/v1/backup/move", tag = "backup", request_body = MoveRequest,
    responses(
        (status = 200, body = MovedAnnouncements),
        (status = 404, body = ErrorBody, description = "The cluster is a copy"),
        (status = 409, body = ErrorBody, description = "A node still uses that store, or the cluster is blocked"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn move_store(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<MoveRequest>,
) -> Result<Json<MovedAnnouncements>, AdminError> {
    Ok(Json(admin.operations.move_store(&caller, id, request).await?))
}

/// At a replaced cluster: undoes the takeover by a restored cluster that has not acted yet.
#[utoipa::path(
    post, path = "/admin/v1/cluster/reclaim", tag = "cluster", request_body = ReclaimRequest,
    responses(
        (status = 200, body = Reclaimed),
        (status = 404, body = ErrorBody, description = "The cluster is a copy"),
        (status = 409, body = ErrorBody, description = "The cluster is not replaced, or its successor has acted"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn reclaim(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<ReclaimRequest>,
) -> Result<Json<Reclaimed>, AdminError> {
    Ok(Json(admin.operations.reclaim(&caller, id, request).await?))
}

/// Ends maintenance mode although the address of the old cluster gives no clear answer.
#[utoipa::path(
    post, path = "/admin/v1/restore/release", tag = "cluster", request_body = ReleaseRequest,
    responses(
        (status = 200, body = DeletionStatus),
        (status = 409, body = ErrorBody, description = "The cluster is not in maintenance mode, the old one has run, or a store fails"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn release_replacing(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    JsonChange(id, request): JsonChange<ReleaseRequest>,
) -> Result<Json<DeletionStatus>, AdminError> {
    Ok(Json(admin.operations.release_replacing(&caller, id, request).await?))
}
