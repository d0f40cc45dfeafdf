//! Exports for auditors: the record of a run, and the audit log.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use quorate_env::object_storage::LineStream;
use quorate_model::admin::{AuditItemPage, AuditKeys, AuditPageQuery, AuditQuery, ErrorBody};
use quorate_service::operations::Auditor;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, PathParams, QueryParams};
use crate::http::serve::ConnectionLimits;
use crate::http::transfer;

/// Exports the record of a run as JSON Lines: its process, all changes, the submitted files, and a signature. `quorate audit
/// verify` checks it without the server.
#[utoipa::path(
    get, path = "/admin/v1/runs/{run}/record", tag = "audit", params(("run" = String, Path, description = "Id of the run")),
    responses(
        (status = 200, body = String, content_type = "application/x-ndjson"),
        (status = 404, body = ErrorBody, description = "There is no such run, or it was deleted"),
    )
)]
pub(super) async fn record(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
    PathParams(run): PathParams<String>,
) -> Result<Response, AdminError> {
    Ok(json_lines(admin.operations.run_record(&caller, &run).await?))
}

/// Exports what people and operators did as JSON Lines, oldest first: started runs, decisions, cancelled runs, events, and changes of
/// processes and of the cluster. The last line is a signature.
#[utoipa::path(
    get, path = "/admin/v1/audit", tag = "audit", params(AuditQuery),
    responses((status = 200, body = String, content_type = "application/x-ndjson"), (status = 422, body = ErrorBody))
)]
pub(super) async fn log(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
    QueryParams(query): QueryParams<AuditQuery>,
) -> Result<Response, AdminError> {
    Ok(json_lines(admin.operations.audit_log(&caller, &query).await?))
}

/// Lists what people and operators did, newest first.
#[utoipa::path(
    get, path = "/admin/v1/audit/entries", tag = "audit", params(AuditPageQuery),
    responses((status = 200, body = AuditItemPage), (status = 422, body = ErrorBody))
)]
pub(super) async fn entries(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
    QueryParams(query): QueryParams<AuditPageQuery>,
) -> Result<Json<AuditItemPage>, AdminError> {
    Ok(Json(admin.operations.audit_entries(&caller, query).await?))
}

/// Lists the public keys that sign records and audit logs.
#[utoipa::path(get, path = "/admin/v1/audit/keys", tag = "audit", responses((status = 200, body = AuditKeys)))]
pub(super) async fn keys(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Auditor>,
) -> Result<Json<AuditKeys>, AdminError> {
    Ok(Json(admin.operations.audit_keys(&caller).await?))
}

pub fn json_lines(lines: LineStream) -> Response {
    let body = transfer::body_of_unknown_length(lines, ConnectionLimits::default().stall_timeout);
    ([(CONTENT_TYPE, "application/x-ndjson")], body).into_response()
}
