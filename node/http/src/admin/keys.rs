//! The key ring: the keys that sign claim tokens, cursors, join tokens and the URLs of files.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, SigningKey, SigningKeys};
use quorate_service::operations::ServerOperator;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, PathParams};

/// Lists the signing keys, without their secrets.
#[utoipa::path(get, path = "/admin/v1/keys", operation_id = "list_keys", tag = "keys", responses((status = 200, body = SigningKeys)))]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
) -> Result<Json<SigningKeys>, AdminError> {
    Ok(Json(admin.operations.list_keys(&caller).await?))
}

/// Adds a key, which signs from now on, and receipts after ten minutes. The others still verify.
#[utoipa::path(post, path = "/admin/v1/keys", tag = "keys", responses((status = 200, body = SigningKey)))]
pub(super) async fn rotate(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
) -> Result<Json<SigningKey>, AdminError> {
    Ok(Json(admin.operations.rotate_key(&caller, id).await?))
}

/// Withdraws a key. All tokens and URLs that it has signed are refused from now on.
#[utoipa::path(
    delete, path = "/admin/v1/keys/{key}", tag = "keys", params(("key" = u32, Path, description = "Number of the key")),
    responses(
        (status = 200, body = SigningKeys),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The key signs new tokens"),
    )
)]
pub(super) async fn withdraw(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<ServerOperator>,
    EmptyChange(id): EmptyChange,
    PathParams(key): PathParams<u32>,
) -> Result<Json<SigningKeys>, AdminError> {
    Ok(Json(admin.operations.withdraw_key(&caller, id, key).await?))
}
