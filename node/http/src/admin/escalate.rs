//! Gives an agent step to people.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, EscalateRequest, EscalatedStep};
use quorate_service::operations::Operator;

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
    Allowed(caller): Allowed<Operator>,
    PathParams(run): PathParams<String>,
    JsonChange(id, request): JsonChange<EscalateRequest>,
) -> Result<Json<EscalatedStep>, AdminError> {
    Ok(Json(admin.operations.escalate_step(&caller, id, &run, request).await?))
}
