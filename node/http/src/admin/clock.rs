//! Advances the test clock.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{AdvanceClockRequest, ErrorBody, TestClock};
use quorate_service::operations::Operator;

use super::Admin;
use super::error::AdminError;
use super::extract::{Allowed, JsonChange};

/// Advances the test clock and fires the timers that become due. Requires `quorate dev --test-clock`.
#[utoipa::path(
    post, path = "/admin/v1/test/clock", tag = "test", request_body = AdvanceClockRequest,
    responses(
        (status = 200, body = TestClock),
        (status = 404, body = ErrorBody, description = "The server has no test clock"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn advance(
    State(admin): State<Arc<Admin>>,
    Allowed(caller): Allowed<Operator>,
    JsonChange(_, request): JsonChange<AdvanceClockRequest>,
) -> Result<Json<TestClock>, AdminError> {
    Ok(Json(admin.operations.advance_clock(&caller, request).await?))
}
