//! Refused calls (§4.3).

use serde::{Deserialize, Serialize};

/// The words before the time limit in the error of a silent service. `quorate doctor` chooses its repair by them.
pub const ANSWER_WITHIN: &str = "answer within";

/// The error codes of §4.3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Code {
    /// The arguments are not valid.
    Invalid,
    /// The submitted work does not meet the step's requirements. Nothing changed.
    NotAccepted,
    /// The token or snapshot is no longer current.
    Stale,
    /// Another caller holds the step, the work item is decided, or another call used the request id.
    Conflict,
    /// The caller's identity may not do this.
    Forbidden,
    /// The organization has no such run, step or process.
    NotFound,
    /// Temporary. The caller repeats the call with the same request id.
    Retry,
}

impl Code {
    /// The code as callers see it.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Invalid => "invalid",
            Self::NotAccepted => "not_accepted",
            Self::Stale => "stale",
            Self::Conflict => "conflict",
            Self::Forbidden => "forbidden",
            Self::NotFound => "not_found",
            Self::Retry => "retry",
        }
    }
}

/// Why a call was refused. The caller sees all of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    pub code: Code,
    /// Says what is wrong and what to do next.
    pub message: String,
    /// Every fault of the call, in the order of ISSUE-ORDER.
    pub issues: Vec<String>,
}

impl Refusal {
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), issues: Vec::new() }
    }

    #[must_use]
    pub fn with_issues(mut self, issues: Vec<String>) -> Self {
        self.issues = issues;
        self
    }
}
