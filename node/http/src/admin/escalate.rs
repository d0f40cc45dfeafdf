//! Gives an agent step to people.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, EscalateRequest, EscalatedStep};
use quorate_proto::RunId;
use quorate_statemachine::shard::refuse::run_not_found;

use super::Admin;
use super::error::AdminError;
use super::extract::{JsonChange, Operator, PathParams};
use super::runs::check_reason;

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
    Operator(caller): Operator,
    PathParams(run): PathParams<String>,
    JsonChange(id, EscalateRequest { step, reason }): JsonChange<EscalateRequest>,
) -> Result<Json<EscalatedStep>, AdminError> {
    check_reason(&reason)?;
    let id_of_run: RunId = run.parse().map_err(|_| run_not_found())?;
    admin.backend.escalate_step(&caller, id, id_of_run, step.clone(), reason).await?;
    Ok(Json(EscalatedStep { run, step }))
}
