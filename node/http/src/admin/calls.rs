//! Lists and settles recorded tool calls, and shows actions.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{
    ActionsQuery, ErrorBody, RunActions, RunCalls, SettleCallRequest, SettledCall, UnsettledCalls, UnsettledQuery,
};
use quorate_service::operations::{Human, Inspector, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams, QueryParams};

/// Lists the tool calls that wait for a person, also in runs that have ended. An owner gets those of their processes.
#[utoipa::path(
    get, path = "/admin/v1/unsettled-calls", tag = "runs", params(UnsettledQuery),
    responses(
        (status = 200, body = UnsettledCalls),
        (status = 409, body = ErrorBody, description = "An upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn unsettled_calls(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    QueryParams(query): QueryParams<UnsettledQuery>,
) -> Result<Json<UnsettledCalls>, AdminError> {
    Ok(Json(admin.operations.unsettled_calls(&caller, &query).await?))
}

/// Lists the tool calls of a run, and what a return or a rework does with each.
#[utoipa::path(
    get, path = "/admin/v1/runs/{run}/calls", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    responses(
        (status = 200, body = RunCalls),
        (status = 404, body = ErrorBody, description = "There is no such run"),
        (status = 409, body = ErrorBody, description = "An upgrade is not complete"),
    )
)]
pub(super) async fn run_calls(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
    PathParams(run): PathParams<String>,
) -> Result<Json<RunCalls>, AdminError> {
    Ok(Json(admin.operations.run_calls(&caller, &run).await?))
}

/// Shows the actions of a run, or what approving one of its work items allows. For all people who may read the run.
#[utoipa::path(
    get, path = "/admin/v1/runs/{run}/actions", tag = "runs",
    params(("run" = String, Path, description = "Id of the run"), ActionsQuery),
    responses(
        (status = 200, body = RunActions),
        (status = 404, body = ErrorBody, description = "There is no such run or work item"),
        (status = 409, body = ErrorBody, description = "An upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn run_actions(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Human>,
    PathParams(run): PathParams<String>,
    QueryParams(query): QueryParams<ActionsQuery>,
) -> Result<Json<RunActions>, AdminError> {
    Ok(Json(admin.operations.run_actions(&caller, &run, &query).await?))
}

/// Records whether a tool call happened, skips an action, or allows a second effect. A step that has waited only for this goes back to the agents.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/settle-call", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = SettleCallRequest,
    responses(
        (status = 200, body = SettledCall),
        (status = 404, body = ErrorBody, description = "There is no such run, step or call"),
        (status = 409, body = ErrorBody, description = "The call is running or reconciled, the answer contradicts its outcome, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn settle_call(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<SettleCallRequest>,
) -> Result<Json<SettledCall>, AdminError> {
    Ok(Json(admin.operations.settle_call(&caller, id, &run, request).await?))
}
