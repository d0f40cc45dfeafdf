//! Errors of the administration API: the status of each code, and the body.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use quorate_model::admin::ErrorBody;
use quorate_proto::Refusal;
use quorate_service::operations::OperationError;

use crate::http::rest::status_of;

#[derive(Debug)]
pub(super) struct AdminError(OperationError);

impl From<OperationError> for AdminError {
    fn from(error: OperationError) -> Self {
        Self(error)
    }
}

impl From<Refusal> for AdminError {
    fn from(refusal: Refusal) -> Self {
        Self(refusal.into())
    }
}

impl IntoResponse for AdminError {
    fn into_response(self) -> Response {
        let status = match &self.0 {
            OperationError::Refused(refusal) => status_of(refusal.code),
            OperationError::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        };
        (status, Json(ErrorBody { error: self.0.into() })).into_response()
    }
}
