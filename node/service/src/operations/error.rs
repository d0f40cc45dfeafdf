//! Why an operation failed.

use quorate_model::admin::ErrorDetails;
use quorate_proto::{Code, Refusal};
use quorate_raft::groups::Unavailable;
use quorate_statemachine::store::Fatal;

#[derive(Debug)]
pub enum OperationError {
    Refused(Refusal),
    /// The node cannot read its data. Its log has the reason.
    Internal,
}

impl OperationError {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Refusal::new(code, message).into()
    }

    pub fn invalid(message: impl Into<String>, issues: Vec<String>) -> Self {
        Refusal::new(Code::Invalid, message).with_issues(issues).into()
    }
}

impl From<Refusal> for OperationError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

/// The outcome is unknown, so the client should retry. With the same `Idempotency-Key`, the change takes effect once.
impl From<Unavailable> for OperationError {
    fn from(unavailable: Unavailable) -> Self {
        tracing::warn!(reason = unavailable.0, "a group did not respond in time");
        Self::new(
            Code::Retry,
            "The server did not respond in time. Retry the same request, with the same Idempotency-Key if it had one.",
        )
    }
}

impl From<Fatal> for OperationError {
    fn from(fatal: Fatal) -> Self {
        tracing::error!(%fatal, "cannot read the state of a group");
        Self::Internal
    }
}

impl From<OperationError> for ErrorDetails {
    fn from(error: OperationError) -> Self {
        match error {
            OperationError::Refused(refusal) => refusal.into(),
            OperationError::Internal => {
                let message = "The server cannot read its data. See the log of this node.".to_owned();
                Self { code: "internal".to_owned(), message, issues: Vec::new() }
            }
        }
    }
}
