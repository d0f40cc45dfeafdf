//! Explains rights.

use std::sync::Arc;

use axum::extract::State;
use axum::{Extension, Json};
use quorate_model::admin::{ErrorBody, Rights, RightsQuery};
use quorate_proto::Caller;

use super::Admin;
use super::error::AdminError;
use super::extract::QueryParams;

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
