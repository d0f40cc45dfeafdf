//! The answer of an outside service that did not accept an HTTP request.

use std::fmt;
use std::time::Duration;

use http::StatusCode;

/// A response with a status other than 2xx.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub status: StatusCode,
    /// The service's own error message: one short line without secrets. Can be empty.
    pub reason: String,
    /// How long the service asks us to wait.
    pub retry_after: Option<Duration>,
}

impl From<StatusCode> for Rejection {
    fn from(status: StatusCode) -> Self {
        Self { status, reason: String::new(), retry_after: None }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separator = if self.reason.is_empty() { "" } else { ": " };
        write!(f, "{}{separator}{}", self.status, self.reason)
    }
}
