//! Moves steps between agents and people: escalates a step, returns escalations, and ends a claim.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{
    EndClaimRequest, EndedClaim, ErrorBody, EscalateRequest, EscalatedStep, EscalationGroups, ReturnGroupRequest,
    ReturnedGroup,
};
use quorate_service::operations::{Inspector, Owner};

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange, PathParams};

/// Gives an agent step to the escalation group of its process. The step must be ready, or its lease must have ended again and again.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/escalate", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = EscalateRequest,
    responses(
        (status = 200, body = EscalatedStep),
        (status = 404, body = ErrorBody, description = "There is no such run or step"),
        (status = 409, body = ErrorBody, description = "An agent holds the step, it does not wait for one, or the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn escalate(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<EscalateRequest>,
) -> Result<Json<EscalatedStep>, AdminError> {
    Ok(Json(admin.operations.escalate_step(&caller, id, &run, request).await?))
}

/// Ends the claim of a step, so that another agent can claim it at once. Its holder is not stopped, but can no longer submit.
#[utoipa::path(
    post, path = "/admin/v1/runs/{run}/end-claim", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    request_body = EndClaimRequest,
    responses(
        (status = 200, body = EndedClaim),
        (status = 404, body = ErrorBody, description = "There is no such run or step"),
        (status = 409, body = ErrorBody, description = "No agent or another one holds the step, a model checks its work, or an upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn end_claim(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<EndClaimRequest>,
) -> Result<Json<EndedClaim>, AdminError> {
    Ok(Json(admin.operations.end_claim(&caller, id, &run, request).await?))
}

/// Groups the open escalations by process, step and note.
#[utoipa::path(get, path = "/admin/v1/escalations", tag = "runs", responses((status = 200, body = EscalationGroups)))]
pub(super) async fn escalation_groups(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Inspector>,
) -> Result<Json<EscalationGroups>, AdminError> {
    Ok(Json(admin.operations.escalation_groups(&caller).await?))
}

/// Returns the steps of a group to the agents. Each step has its own result: people may have decided some meanwhile.
#[utoipa::path(
    post, path = "/admin/v1/escalations/{group}/return", tag = "runs",
    params(("group" = String, Path, description = "Id of the group")), request_body = ReturnGroupRequest,
    responses(
        (status = 200, body = ReturnedGroup),
        (status = 409, body = ErrorBody, description = "An upgrade is not complete"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn return_group(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Owner>,
    PathParams(group): PathParams<String>,
    JsonChange(id, request): JsonChange<ReturnGroupRequest>,
) -> Result<Json<ReturnedGroup>, AdminError> {
    Ok(Json(admin.operations.return_group(&caller, id, &group, request).await?))
}
