//! Puts what became of a call into an MCP result, for an agent at a gateway or for a workflow.

use quorate_views::envelope::RefusalView;
use quorate_views::texts::{DO_NOT_CALL, OR_ESCALATE};
use rmcp::model::{CallToolResult, ContentBlock};
use serde_json::json;

use crate::answer::Failure;
use crate::model;
use crate::server::CallError;
use crate::tools::{CallReply, CallResult, Outcome};
use crate::views;

pub fn text(text: impl Into<String>) -> CallToolResult {
    CallToolResult::success(vec![ContentBlock::text(text.into())])
}

pub fn error(text: impl Into<String>) -> CallToolResult {
    CallToolResult::error(vec![ContentBlock::text(text.into())])
}

/// Returns the error for a call that was not executed. `reason` is a sentence.
pub fn not_executed(reason: &str) -> CallToolResult {
    error(format!("The call was not executed. {reason}"))
}

/// A refusal for an agent that has no step to escalate.
pub fn without_step(reason: &str) -> String {
    reason.replace(DO_NOT_CALL, "").replace(OR_ESCALATE, ".")
}

/// Returns a `forbidden` envelope, for a tool of the protocol.
pub fn forbidden(message: &str) -> CallToolResult {
    CallToolResult::structured(json!({ "ok": false, "error": views::to_value(RefusalView::new("forbidden", message)) }))
}

pub fn sentence(error: &CallError) -> String {
    match error {
        CallError::Refused(refusal) if refusal.issues.is_empty() || refusal.code == "conflict" => {
            refusal.message.clone()
        }
        CallError::Refused(refusal) => format!("{} {}", refusal.message, refusal.issues.join("; ")),
        CallError::Unauthorized(reason) | CallError::Unavailable(reason) => {
            let mut chars = reason.chars();
            chars.next().into_iter().flat_map(char::to_uppercase).chain(chars).chain(['.']).collect()
        }
    }
}

pub fn explain(failure: Failure) -> String {
    match failure {
        Failure::Lost(error) => sentence(&error),
        Failure::Retry(issues) => issues.join("; "),
        Failure::Crashed(crash) => crash.cause,
        Failure::Temporary { note, .. }
        | Failure::Broken(note)
        | Failure::ToolsDown(note)
        | Failure::Escalate(note)
        | Failure::OverLimit(note)
        | Failure::CallFailed(note)
        | Failure::Undeliverable(note) => note,
    }
}

/// The tool's own answer. It is an error unless the call is done, also if only a rule of success says so.
pub fn of_result(result: CallResult) -> CallToolResult {
    let mut own = text(result.text);
    if let Some(answer) = result.answer {
        own.content = answer.content;
        own.structured_content = answer.structured_content;
        own.meta = answer.meta;
    }
    own.is_error = Some(result.outcome != Outcome::Done);
    own
}

pub fn of_called(called: CallReply) -> CallToolResult {
    let is_error = match called {
        CallReply::Executed(result) => return of_result(result),
        CallReply::Refused(reason) => return error(reason),
        CallReply::Recorded(ref recorded) => recorded.result.outcome != Outcome::Done,
        CallReply::Proposed(_) | CallReply::Replayed(_) => false,
    };
    let message = model::message(called, true);
    if is_error { error(message) } else { text(message) }
}
