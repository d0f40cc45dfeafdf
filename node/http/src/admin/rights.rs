//! Explains, reviews and takes away rights.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use quorate_model::admin::{
    AccessQuery, AccessReview, EndSessionsRequest, EndedSessions, ErrorBody, FoundRun, RemoveReaderRequest, Rights,
    RightsQuery,
};
use quorate_proto::Caller;
use quorate_service::operations::{Inspector, Operator, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams, QueryParams};

/// Says what somebody may do with a process or a run, and why. Every caller can ask for its own rights.
#[utoipa::path(
    get, path = "/admin/v1/rights", tag = "work", params(RightsQuery),
    responses((status = 200, body = Rights), (status = 404, body = ErrorBody), (status = 422, body = ErrorBody))
)]
pub(super) async fn explain_rights(
    State(admin): State<Arc<Admin>>,
    Extension(caller): Extension<Arc<Caller>>,
    QueryParams(query): QueryParams<RightsQuery>,
) -> Result<Json<Rights>, AdminError> {
    Ok(Json(admin.operations.explain_rights(&caller, &query).await?))
}

/// Lists who reads a run, or what a person may do.
#[utoipa::path(
    get, path = "/admin/v1/rights/review", tag = "work", params(AccessQuery),
    responses(
        (status = 200, body = AccessReview),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 3 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn review_access(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    QueryParams(query): QueryParams<AccessQuery>,
) -> Result<Json<AccessReview>, AdminError> {
    Ok(Json(admin.operations.review_access(&caller, query).await?))
}

/// Takes away the right to read a restricted run that earlier work has given.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/remove-reader", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = RemoveReaderRequest,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The reader has no part or still has work, or the cluster lacks feature level 4"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn remove_reader(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<RemoveReaderRequest>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.remove_reader(&caller, id, &run, request).await?))
}

/// Signs a person out of the web UI in all browsers.
#[utoipa::path(
    post, path = "/admin/v1/sessions/end", tag = "work", request_body = EndSessionsRequest,
    responses(
        (status = 200, body = EndedSessions),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The cluster does not use feature level 4 yet"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn end_sessions(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    JsonChange(id, request): JsonChange<EndSessionsRequest>,
) -> Result<Json<EndedSessions>, AdminError> {
    Ok(Json(admin.operations.end_sessions(&caller, id, request).await?))
}
