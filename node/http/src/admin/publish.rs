//! Publishes drafts (§7), and binds the roles of versions to groups (ROLE-VERSIONS).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, MapRequest, PublishRequest, Published, Version};
use quorate_service::operations::{Owner, Publisher};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams};

/// Publishes the draft of a process as a new version, with its bindings. Adds no version if the latest version has the same content.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/publish", tag = "processes", params(("process" = String, Path)),
    request_body = PublishRequest,
    responses(
        (status = 200, body = Published),
        (status = 404, body = ErrorBody, description = "The process has no draft"),
        (status = 409, body = ErrorBody, description = "Another draft was imported since"),
        (status = 422, body = ErrorBody, description = "A role has no group, a role or group is unknown, or the server does not support a requirement"),
    )
)]
pub(super) async fn publish(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Publisher>,
    PathParams(process): PathParams<String>,
    JsonChange(id, request): JsonChange<PublishRequest>,
) -> Result<Json<Published>, AdminError> {
    Ok(Json(admin.operations.publish(&caller, id, &process, request).await?))
}

/// Binds roles of a version to other groups. Existing work items keep their groups.
#[utoipa::path(
    put, path = "/admin/v1/processes/{process}/versions/{version}/roles", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)), request_body = MapRequest,
    responses((status = 200, body = Version), (status = 404, body = ErrorBody), (status = 422, body = ErrorBody))
)]
pub(super) async fn map(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams((process, version)): PathParams<(String, u32)>,
    JsonChange(id, request): JsonChange<MapRequest>,
) -> Result<Json<Version>, AdminError> {
    Ok(Json(admin.operations.map_roles(&caller, id, &process, version, request).await?))
}
