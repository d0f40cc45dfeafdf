//! Error responses: `{"error": {"code", "message", "issues"}}` with a matching status.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_proto::{Code, Refusal};
use quorate_raft::groups::Unavailable;
use quorate_statemachine::store::Fatal;

#[derive(Debug)]
pub struct AdminError {
    status: StatusCode,
    details: ErrorDetails,
}

impl AdminError {
    pub(super) fn new(code: Code, message: impl Into<String>) -> Self {
        Refusal::new(code, message).into()
    }

    pub(super) fn invalid(message: impl Into<String>, issues: Vec<String>) -> Self {
        Refusal::new(Code::Invalid, message).with_issues(issues).into()
    }

    pub(super) fn into_details(self) -> ErrorDetails {
        self.details
    }
}

impl From<Refusal> for AdminError {
    fn from(refusal: Refusal) -> Self {
        let status = match refusal.code {
            Code::Invalid | Code::NotAccepted => StatusCode::UNPROCESSABLE_ENTITY,
            Code::Stale | Code::Conflict => StatusCode::CONFLICT,
            Code::Forbidden => StatusCode::FORBIDDEN,
            Code::NotFound => StatusCode::NOT_FOUND,
            Code::Retry => StatusCode::SERVICE_UNAVAILABLE,
        };
        let code = refusal.code.as_str().to_owned();
        Self { status, details: ErrorDetails { code, message: refusal.message, issues: refusal.issues } }
    }
}

/// The outcome is unknown, so the client should retry. With the same `Idempotency-Key`, the change takes effect once.
impl From<Unavailable> for AdminError {
    fn from(unavailable: Unavailable) -> Self {
        tracing::warn!(reason = unavailable.0, "a group did not respond in time");
        Self::new(
            Code::Retry,
            "The server did not respond in time. Repeat the same request, with the same Idempotency-Key if it had one.",
        )
    }
}

impl From<Fatal> for AdminError {
    fn from(fatal: Fatal) -> Self {
        tracing::error!(%fatal, "cannot read the state of a group");
        let message = "The server cannot read its data. See the log of this node.".to_owned();
        let details = ErrorDetails { code: "internal".to_owned(), message, issues: Vec::new() };
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, details }
    }
}

impl IntoResponse for AdminError {
    fn into_response(self) -> Response {
        (self.status, Json(ErrorBody { error: self.details })).into_response()
    }
}
