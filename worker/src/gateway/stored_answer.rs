//! How the run of a pending call keeps its tool's answer, so that any replica can pass it on.
//!
//! An answer that is one text is stored as that text. Any other is stored as its JSON: a result in the output `content` of the step `make`,
//! and an error as the recorded result of its call, since that step then has no output.

use rmcp::model::CallToolResult;
use serde_json::json;

use crate::tools::{CallResult, Outcome};
use crate::{exact, replies};

/// The journal keeps this much of a result or an error.
pub const BYTES_MAX: usize = 64 << 10;
const CUT_NOTE: &str = "\n[The result is cut off.]";

/// Encodes a tool's answer as JSON, or returns `None` if a plain text says it all.
pub fn to_json(answer: &CallToolResult) -> Option<String> {
    let text = answer.content.first().and_then(|block| block.as_text());
    let is_plain = text.is_some_and(|block| json!(replies::text(&block.text).content) == json!(answer.content));
    (!is_plain || answer.structured_content.is_some() || answer.meta.is_some()).then(|| exact::to_string(answer))
}

pub fn from_json(text: &str) -> Option<CallToolResult> {
    exact::parse(text).ok()
}

/// `is_cut`: whether `text` lacks its end already.
pub fn shortened(text: &str, is_cut: bool, bytes_max: usize) -> String {
    let start = &text[..text.floor_char_boundary(bytes_max)];
    format!("{start}{}", if is_cut || start.len() < text.len() { CUT_NOTE } else { "" })
}

pub fn keep_error(result: &mut CallResult) {
    let Some(answer) = result.answer.as_deref().filter(|_| result.outcome == Outcome::Failed) else { return };
    // A text that looks like such JSON must not be taken for it.
    let json = to_json(answer).or_else(|| read_error(&result.text).map(|_| exact::to_string(answer)));
    if let Some(json) = json.filter(|json| json.len() <= BYTES_MAX) {
        result.text = json;
    }
}

/// Decodes a recorded error result, or returns `None` if it is a plain text.
pub fn read_error(recorded: &str) -> Option<CallToolResult> {
    from_json(recorded).filter(|answer| answer.is_error == Some(true))
}
