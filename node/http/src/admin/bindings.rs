//! The bindings of processes (BINDINGS).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{Applied, ApplyRequest, BindingsQuery, ErrorBody};
use quorate_service::operations::{Owner, Publisher, Viewer};
use serde::Deserialize;
use utoipa::IntoParams;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, FileChange, JsonChange, PathParams, QueryParams};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub(super) struct Format {
    /// Answer with YAML instead of JSON.
    #[serde(default)]
    yaml: bool,
}

/// Shows the bindings of a process or draft, with the fields of a bindings.yaml.
#[utoipa::path(
    get, path = "/admin/v1/processes/{process}/bindings", tag = "processes", params(("process" = String, Path), Format),
    responses(
        (status = 200, body = Object, headers(("ETag" = String, description = "For `If-Match`"))),
        (status = 404, body = ErrorBody),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn show_bindings(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    PathParams(process): PathParams<String>,
    QueryParams(format): QueryParams<Format>,
) -> Result<Response, AdminError> {
    let present = admin.operations.show_bindings(&caller, &process).await?;
    let etag = [(header::ETAG, format!("\"{}\"", present.revision()))];
    let content_type = if format.yaml { "application/yaml" } else { "application/json" };
    let body = if format.yaml { present.file.to_yaml() } else { present.file.to_json().to_string() };
    Ok((etag, [(header::CONTENT_TYPE, content_type)], body).into_response())
}

/// Replaces the bindings of a process or draft. Succeeds once all shards have them.
#[utoipa::path(
    put, path = "/admin/v1/processes/{process}/bindings", tag = "processes",
    params(
        ("process" = String, Path), BindingsQuery,
        ("If-Match" = Option<String>, Header, description = "The `ETag` of the bindings that you have seen"),
    ),
    request_body(content = Object, description = "The fields of a bindings.yaml, as JSON or YAML"),
    responses(
        (status = 200, body = Applied),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The bindings have changed since, or the feature level is too low"),
        (status = 422, body = ErrorBody, description = "The bindings are invalid; the response has all issues"),
    )
)]
pub(super) async fn set_bindings(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(process): PathParams<String>,
    QueryParams(mut query): QueryParams<BindingsQuery>,
    headers: HeaderMap,
    FileChange(id, file): FileChange,
) -> Result<Json<Applied>, AdminError> {
    if let Some(seen) = headers.get(header::IF_MATCH).filter(|seen| *seen != "*") {
        // A proxy that compresses the answer marks its tag as weak.
        query.revision = Some(seen.to_str().unwrap_or_default().trim_start_matches("W/").to_owned());
    }
    Ok(Json(admin.operations.set_bindings(&caller, id, &process, &query, &file).await?))
}

/// Imports, publishes and binds a process in one step. Changes only what differs.
#[utoipa::path(
    post, path = "/admin/v1/processes/{process}/apply", tag = "processes", params(("process" = String, Path)),
    request_body = ApplyRequest,
    responses(
        (status = 200, body = Applied),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "Somebody changed the process at the same time, or the feature level is too low"),
        (status = 422, body = ErrorBody, description = "A file is invalid; the response has all its issues"),
    )
)]
pub(super) async fn apply_process(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Publisher>,
    PathParams(process): PathParams<String>,
    JsonChange(id, request): JsonChange<ApplyRequest>,
) -> Result<Json<Applied>, AdminError> {
    Ok(Json(admin.operations.apply_process(&caller, id, &process, &request).await?))
}
