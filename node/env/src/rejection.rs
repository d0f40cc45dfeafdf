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

impl Rejection {
    /// A service can quote the run data that it refuses. So this keeps the reason only if it is about the credentials, the URL or
    /// a quota, or if it is a code such as `invalid_blocks`.
    #[must_use]
    pub fn for_log(mut self) -> Self {
        let is_code = self.reason.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
        if !is_code && !matches!(self.status.as_u16(), 401 | 404 | 407 | 410 | 429) {
            "its message may quote run data, so it is not logged; try quorate doctor".clone_into(&mut self.reason);
        }
        self
    }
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
