//! Advances the test clock.

use std::sync::Arc;

use agentprocess::time::Span;
use axum::Json;
use axum::extract::State;
use quorate_model::admin::{AdvanceClockRequest, ErrorBody, TestClock};
use quorate_proto::Code;

use super::Admin;
use super::error::AdminError;
use super::extract::{JsonChange, Operator};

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
    Operator(_): Operator,
    JsonChange(_, request): JsonChange<AdvanceClockRequest>,
) -> Result<Json<TestClock>, AdminError> {
    let clock = admin.backend.clock();
    if !clock.is_test() {
        return Err(AdminError::new(
            Code::NotFound,
            "This server has no test clock. Start it with quorate dev --test-clock.",
        ));
    }
    let span = span(&request.advance)
        .ok_or_else(|| AdminError::new(Code::Invalid, "advance: must be a number and s, m, h or d, such as 10m"))?;
    if !request.settle {
        return Ok(Json(TestClock { now: clock.pass(span).to_string() }));
    }
    let now = clock.advance(span);
    // Entries with the new time make all shards use it, and a restarted server continue from it.
    admin.backend.fire_due_timers().await?;
    Ok(Json(TestClock { now: now.to_string() }))
}

/// A duration of §2.4. Also accepts seconds, for tests with short leases.
fn span(text: &str) -> Option<Span> {
    match text.strip_suffix('s') {
        Some(digits) if digits.bytes().all(|b| b.is_ascii_digit()) => {
            digits.parse().ok().and_then(|s: u64| s.checked_mul(1000)).map(Span)
        }
        Some(_) => None,
        None => Span::parse(text),
    }
}
