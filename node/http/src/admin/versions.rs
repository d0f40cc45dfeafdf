//! Published processes and their versions (VERSIONS).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{ErrorBody, PageQuery, ProcessPage, Version, VersionPage};
use quorate_service::operations::{Owner, Viewer};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, PathParams, QueryParams};

/// Lists the published processes, sorted by name. Includes retired ones.
#[utoipa::path(
    get, path = "/admin/v1/processes", tag = "processes", params(PageQuery),
    responses((status = 200, body = ProcessPage), (status = 422, body = ErrorBody))
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Result<Json<ProcessPage>, AdminError> {
    Ok(Json(admin.operations.list_processes(&caller, &page).await?))
}

/// Shows a process and its versions, newest first.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}", tag = "processes", params(("process" = String, Path), PageQuery),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody), (status = 422, body = ErrorBody))
)]
pub(super) async fn show_process(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    PathParams(process): PathParams<String>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Result<Json<VersionPage>, AdminError> {
    Ok(Json(admin.operations.show_process(&caller, &process, &page).await?))
}

/// Shows a version.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/versions/{version}", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses((status = 200, body = Version), (status = 404, body = ErrorBody))
)]
pub(super) async fn show_version(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    Ok(Json(admin.operations.show_version(&caller, &process, version).await?))
}

/// Returns the PROCESS.md of a version, exactly as imported.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/versions/{version}/source", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses((status = 200, body = String, content_type = "text/markdown"), (status = 404, body = ErrorBody))
)]
pub(super) async fn source(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Response, AdminError> {
    let source = admin.operations.version_source(&caller, &process, version).await?;
    Ok(([(header::CONTENT_TYPE, "text/markdown; charset=utf-8")], source).into_response())
}

/// Retires a process: it cannot be started any more and is hidden from agents. Its runs continue.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/retire", tag = "processes", params(("process" = String, Path)),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody))
)]
pub(super) async fn retire(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    EmptyChange(id): EmptyChange,
    PathParams(process): PathParams<String>,
) -> Result<Json<VersionPage>, AdminError> {
    Ok(Json(admin.operations.retire_process(&caller, id, &process).await?))
}

/// Restores a retired process.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/restore", tag = "processes", params(("process" = String, Path)),
    responses((status = 200, body = VersionPage), (status = 404, body = ErrorBody))
)]
pub(super) async fn restore(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    EmptyChange(id): EmptyChange,
    PathParams(process): PathParams<String>,
) -> Result<Json<VersionPage>, AdminError> {
    Ok(Json(admin.operations.restore_process(&caller, id, &process).await?))
}

/// Retires a version: it cannot be started any more. Its runs continue.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/versions/{version}/retire", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses(
        (status = 200, body = Version),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "It is the latest version, or the cluster uses feature level 1"),
    )
)]
pub(super) async fn retire_version(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    EmptyChange(id): EmptyChange,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    Ok(Json(admin.operations.retire_version(&caller, id, &process, version).await?))
}

/// Restores a retired version.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/versions/{version}/restore", tag = "processes",
    params(("process" = String, Path), ("version" = u32, Path)),
    responses(
        (status = 200, body = Version),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
    )
)]
pub(super) async fn restore_version(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    EmptyChange(id): EmptyChange,
    PathParams((process, version)): PathParams<(String, u32)>,
) -> Result<Json<Version>, AdminError> {
    Ok(Json(admin.operations.restore_version(&caller, id, &process, version).await?))
}
