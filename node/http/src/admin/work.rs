//! The work that waits for a person or a group.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{
    ApproveSomeRequest, CorrectRequest, ErrorBody, FoundRun, MadeByHandRequest, SkipActionRequest, WorkPage, WorkQuery,
};
use quorate_service::operations::Human;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, EmptyChange, JsonChange, PathParams, QueryParams};

/// Lists the open work items of a person or a group, the oldest first. Omits restricted runs that the caller may not read.
#[utoipa::path(
    get, path = "/admin/v1/work", tag = "work", params(WorkQuery),
    responses(
        (status = 200, body = WorkPage),
        (status = 409, body = ErrorBody, description = "The cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn list_work(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    QueryParams(query): QueryParams<WorkQuery>,
) -> Result<Json<WorkPage>, AdminError> {
    Ok(Json(admin.operations.list_work(&caller, query).await?))
}

/// Takes a work item of one of your groups. The other members then no longer get it.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/take", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or belongs to a person, or the cluster uses a feature level below 3"),
    )
)]
pub(super) async fn take_item(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    EmptyChange(id): EmptyChange,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.set_taken(&caller, id, &item, true).await?))
}

/// Gives a taken work item back to its group. For the person who took it, owners and operators.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/release", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or not taken, or the cluster uses a feature level below 3"),
    )
)]
pub(super) async fn release_item(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    EmptyChange(id): EmptyChange,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.set_taken(&caller, id, &item, false).await?))
}

/// Skips the action that has stopped a step, such as one above a limit. The agents then execute the later actions. For those who may decide the item.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/skip-action", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    request_body = SkipActionRequest,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or has no such action, the run's data have changed, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn skip_action(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    JsonChange(id, request): JsonChange<SkipActionRequest>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.skip_action(&caller, id, &item, request).await?))
}

/// Records that you have executed the action that has stopped a step yourself. It counts in its limits, and the agents execute the later actions.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/made-by-hand", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    request_body = MadeByHandRequest,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or has no such action, the run's data have changed, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn record_made_by_hand(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    JsonChange(id, request): JsonChange<MadeByHandRequest>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.record_made_by_hand(&caller, id, &item, request).await?))
}

/// Approves a work item without some of its actions. If an earlier approval has shown them, the run goes back to that one first.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/approve-some", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    request_body = ApproveSomeRequest,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or has no such action, the run's data have changed, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn approve_some(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    JsonChange(id, request): JsonChange<ApproveSomeRequest>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.approve_some(&caller, id, &item, request).await?))
}

/// Corrects an argument that the rule marks as correctable. It approves nothing: each approval gets a new work item with the corrected call.
#[utoipa::path(
    post, path = "/admin/v1/work/{item}/correct", tag = "work", params(("item" = String, Path, description = "Id of the work item")),
    request_body = CorrectRequest,
    responses(
        (status = 200, body = FoundRun),
        (status = 404, body = ErrorBody),
        (status = 409, body = ErrorBody, description = "The item is closed or has no such action, the run's data have changed, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn correct(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(item): PathParams<String>,
    JsonChange(id, request): JsonChange<CorrectRequest>,
) -> Result<Json<FoundRun>, AdminError> {
    Ok(Json(admin.operations.correct(&caller, id, &item, request).await?))
}
