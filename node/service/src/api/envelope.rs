//! The envelope around every answer (§4, ERR-ENVELOPE).

use std::fmt::{Display, Write as _};

use agentprocess::json::Value;
use quorate_proto::{Code, Refusal};
use quorate_statemachine::store::Fatal;
use quorate_views::View;
use quorate_views::envelope::{EnvelopeView, RefusalView};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

pub use quorate_raft::groups::retry;

/// JSON Schema of an envelope.
pub const ENVELOPE_SCHEMA: &str = include_str!("../../../../schemas/shared/envelope.json");

/// The text before `data`.
const DATA_START: &str = r#"{"ok":true,"data":"#;
/// The initial capacity of an answer. Most are not longer.
const USUAL_BYTES: usize = 2048;

/// The `data` of an answer.
pub(crate) type ToolResult = Result<Value, ToolError>;

/// Why a tool has no result.
pub(crate) enum ToolError {
    Refused(Refusal),
    /// An earlier try of the same call chose this shard. Repeat the call there.
    RetryInShard(u16),
}

impl<E: Into<Refusal>> From<E> for ToolError {
    fn from(error: E) -> Self {
        Self::Refused(error.into())
    }
}

/// An answer as JSON: `{ "ok": true, "data": … }` or `{ "ok": false, "error": { code, message, issues? } }`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    pub text: String,
    /// The error code, or `None` if the call succeeded.
    pub error_code: Option<Code>,
}

impl Envelope {
    /// The JSON text of `data`. Empty if the call was refused.
    pub fn data(&self) -> &str {
        self.text.strip_prefix(DATA_START).and_then(|rest| rest.strip_suffix('}')).unwrap_or_default()
    }

    /// Why the call was refused.
    pub fn refusal(&self) -> Option<Refusal> {
        let code = self.error_code?;
        let error = serde_json::from_str::<EnvelopeView<IgnoredAny>>(&self.text).ok().and_then(|answer| answer.error);
        let (message, issues) = error.map_or_default(|error| (error.message, error.issues));
        Some(Refusal::new(code, message).with_issues(issues))
    }

    /// `ok` or the error code.
    pub fn code(&self) -> &'static str {
        self.error_code.map_or("ok", Code::as_str)
    }
}

pub fn ok(data: &Value) -> Envelope {
    let mut text = String::with_capacity(USUAL_BYTES);
    // Writing to a string cannot fail.
    let _ = write!(text, "{DATA_START}{data}}}");
    Envelope { text, error_code: None }
}

pub fn refused(refusal: &Refusal) -> Envelope {
    let Refusal { code, message, issues } = refusal.clone();
    let error = RefusalView { code: code.as_str().to_owned(), message, issues }.into_json();
    Envelope { text: format!(r#"{{"ok":false,"error":{error}}}"#), error_code: Some(code) }
}

pub fn invalid(issues: Vec<String>) -> Refusal {
    Refusal::new(Code::Invalid, "the arguments are not valid; fix every issue and call again").with_issues(issues)
}

/// Converts a failed read into `retry`, since another node may answer the repeated call.
pub(crate) fn storage_error(e: &Fatal) -> Refusal {
    retry(&format!("storage: {e}"))
}

/// The answer of a shard does not fit its type. A node of another release may have sent it.
pub(crate) fn unexpected(error: impl Display) -> Refusal {
    retry(&format!("unexpected answer of the shard: {error}"))
}
