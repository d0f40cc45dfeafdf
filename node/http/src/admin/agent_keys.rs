//! Agent keys.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{CreateKeyRequest, CreatedKey, ErrorBody, KeyList, RevokedKey};
use quorate_service::operations::{Auditor, Operator};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, JsonChange, PathParams};

/// Lists the agent keys, without their secrets.
#[utoipa::path(get, path = "/admin/v1/agent-keys", tag = "agent-keys", responses((status = 200, body = KeyList)))]
pub(super) async fn list_agent_keys(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
) -> Result<Json<KeyList>, AdminError> {
    Ok(Json(admin.operations.list_agent_keys(&caller).await?))
}

/// Creates an agent key. Only this response has its secret.
#[utoipa::path(
    post, path = "/admin/v1/agent-keys", tag = "agent-keys", request_body = CreateKeyRequest,
    responses(
        (status = 200, body = CreatedKey),
        (status = 409, body = ErrorBody, description = "The request is a retry, or the organization has 1000 keys"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn create_agent_key(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    JsonChange(id, request): JsonChange<CreateKeyRequest>,
) -> Result<Json<CreatedKey>, AdminError> {
    Ok(Json(admin.operations.create_agent_key(&caller, id, request).await?))
}

/// Revokes an agent key. All nodes refuse it within five seconds.
#[utoipa::path(
    delete, path = "/admin/v1/agent-keys/{key}", tag = "agent-keys",
    params(("key" = String, Path, description = "Id of the key")),
    responses((status = 200, body = RevokedKey), (status = 404, body = ErrorBody))
)]
pub(super) async fn revoke_agent_key(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    EmptyChange(id): EmptyChange,
    PathParams(key): PathParams<String>,
) -> Result<Json<RevokedKey>, AdminError> {
    Ok(Json(admin.operations.revoke_agent_key(&caller, id, &key).await?))
}
