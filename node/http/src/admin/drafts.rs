//! Drafts: imported processes that are not published yet (§7).

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{Draft, DraftPage, ErrorBody, ImportQuery, ImportRequest, PageQuery};
use quorate_service::operations::{Publisher, SentBindings, Viewer};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, FileChange, JsonChange, PathParams, QueryParams};

/// Imports a PROCESS.md as a draft. Replaces an earlier draft of the process.
#[utoipa::path(
    post, path = "/admin/v1/drafts", tag = "drafts", params(ImportQuery),
    request_body(content((String = "text/markdown"), (String = "application/octet-stream")), description = "The PROCESS.md"),
    responses(
        (status = 200, body = Draft),
        (status = 422, body = ErrorBody, description = "The process is invalid; the response has all issues"),
        (status = 409, body = ErrorBody, description = "Another draft was imported at the same time"),
    )
)]
pub(super) async fn import(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Publisher>,
    QueryParams(query): QueryParams<ImportQuery>,
    FileChange(id, file): FileChange,
) -> Result<Json<Draft>, AdminError> {
    Ok(Json(admin.operations.import_draft(&caller, id, &query, &file).await?))
}

/// Imports a PROCESS.md and its bindings.yaml as a draft. The bindings take effect when the draft is published.
#[utoipa::path(
    put, path = "/admin/v1/drafts/{process}", tag = "drafts", params(("process" = String, Path)),
    request_body = ImportRequest,
    responses(
        (status = 200, body = Draft),
        (status = 404, body = ErrorBody),
        (status = 422, body = ErrorBody, description = "A file is invalid; the response has all its issues"),
        (status = 409, body = ErrorBody, description = "Another draft was imported at the same time, or the feature level is too low"),
    )
)]
pub(super) async fn import_with_bindings(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Publisher>,
    PathParams(process): PathParams<String>,
    JsonChange(id, request): JsonChange<ImportRequest>,
) -> Result<Json<Draft>, AdminError> {
    let query = ImportQuery { folder: Some(process) };
    let sent = SentBindings { text: request.bindings, seen_number: None };
    Ok(Json(admin.operations.import_with_bindings(&caller, id, &query, request.source.as_bytes(), Some(sent)).await?))
}

/// Lists the drafts, sorted by process name.
#[utoipa::path(
    get, path = "/admin/v1/drafts", operation_id = "list_drafts", tag = "drafts", params(PageQuery),
    responses((status = 200, body = DraftPage), (status = 422, body = ErrorBody))
)]
pub(super) async fn list(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    QueryParams(page): QueryParams<PageQuery>,
) -> Result<Json<DraftPage>, AdminError> {
    Ok(Json(admin.operations.list_drafts(&caller, &page).await?))
}

/// Shows a draft.
#[utoipa::path(
    get, path = "/admin/v1/drafts/{process}", tag = "drafts", params(("process" = String, Path)),
    responses((status = 200, body = Draft), (status = 404, body = ErrorBody))
)]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Viewer>,
    PathParams(process): PathParams<String>,
) -> Result<Json<Draft>, AdminError> {
    Ok(Json(admin.operations.show_draft(&caller, &process).await?))
}
