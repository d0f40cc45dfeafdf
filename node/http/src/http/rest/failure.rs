//! Errors of plain HTTP. They have the statuses and the body of the administration API.

use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_proto::released_texts::ArgumentIssue;
use quorate_proto::{Code, Refusal};
use quorate_service::api::envelope::invalid;

use crate::http::observe::ToolOutcome;

/// Arguments of tools, and where a request has them.
const PLACES: [(&str, &str); 5] = [
    ("requestId:", "Idempotency-Key:"),
    ("fileName:", "name:"),
    ("contentType:", "Content-Type:"),
    ("contentBase64:", "file:"),
    ("arguments:", "body:"),
];

pub(super) struct Failure {
    pub(super) status: StatusCode,
    pub(super) error: ErrorDetails,
    pub(super) call: Option<ToolOutcome>,
}

pub(crate) fn status_of(code: Code) -> StatusCode {
    match code {
        Code::Invalid | Code::NotAccepted => StatusCode::UNPROCESSABLE_ENTITY,
        Code::Stale | Code::Conflict => StatusCode::CONFLICT,
        Code::Forbidden => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Retry => StatusCode::SERVICE_UNAVAILABLE,
    }
}

impl Failure {
    pub(super) fn issue(issue: impl Into<String>) -> Self {
        invalid(vec![issue.into()]).into()
    }

    /// An invalid request for which HTTP has a status of its own.
    pub(super) fn http(status: StatusCode, message: &str) -> Self {
        Self { status, ..Refusal::new(Code::Invalid, message).into() }
    }

    pub(super) fn internal() -> Self {
        let message = "Internal error. The node's log has the details under the header X-Request-Id.".to_owned();
        let error = ErrorDetails { code: "internal".to_owned(), message, issues: Vec::new() };
        Self { status: StatusCode::INTERNAL_SERVER_ERROR, error, call: None }
    }
}

impl From<Refusal> for Failure {
    fn from(Refusal { code, message, issues }: Refusal) -> Self {
        let with_place = |issue: String| {
            if issue.strip_prefix("inputs.inputs: ").map(ArgumentIssue::read) == Some(ArgumentIssue::NotDeclared) {
                return format!(r#"{issue}; send the inputs without a wrapper, such as {{"amount": 12}}"#);
            }
            let placed = PLACES.iter().find_map(|(name, place)| Some(format!("{place}{}", issue.strip_prefix(name)?)));
            placed.unwrap_or(issue)
        };
        let error = ErrorDetails {
            code: code.as_str().to_owned(),
            message: message.replace("requestId", "Idempotency-Key"),
            issues: issues.into_iter().map(with_place).collect(),
        };
        Self { status: status_of(code), error, call: None }
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let text = serde_json::to_string(&ErrorBody { error: self.error }).unwrap_or_default() + "\n";
        let mut response = (self.status, [(header::CONTENT_TYPE, "application/json")], text).into_response();
        if let Some(call) = self.call {
            response.extensions_mut().insert(call);
        }
        response
    }
}
