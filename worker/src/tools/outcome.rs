//! Says what the evidence shows about a call.
//!
//! "Not made" needs proof, since the worker then makes the call again by itself. An error is an answer, whatever its words: the call
//! has failed, and may have had an effect. Only a missing answer is unknown.

use std::io;
use std::time::Duration;

use rmcp::ServiceError;
use rmcp::model::{CallToolResult, ErrorData};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::stdio;
use crate::exact;
use crate::transport::{self, CONNECTION_CLOSED, HttpError};

/// The exit status with which a program says that it has sent nothing. It is the number of `ECONNREFUSED`. Common programs use the
/// statuses of sysexits.h and all up to 101 (curl) also after an effect.
const STATUS_NOT_EXECUTED: u8 = 111;
/// The exit status for an unknown outcome: `EX_TEMPFAIL` of sysexits.h.
const STATUS_UNKNOWN: u8 = 75;
/// The exit status of timeout(1) after a time-out.
const STATUS_TIMED_OUT: u8 = 124;

/// Like [`CONNECTION_CLOSED`], this code says that an official SDK has no answer.
const REQUEST_TIMEOUT: i32 = -32001;
/// The start of the keys that MCP reserves.
pub const MCP_PREFIX: &str = "io.modelcontextprotocol/";
/// rmcp reports a lost answer as an internal error. That has a reserved key in its data, or this message.
const RMCP_LOST_STREAM: &str = "Session expired (HTTP 404)";
/// Servers of the official SDKs answer with status 400 and these words if they do not know a session.
const UNKNOWN_SESSION: [&str; 2] = ["Bad Request: No valid session ID", "Bad Request: Server not initialized"];

#[derive(Clone, Copy, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The request has not reached the tool.
    #[serde(rename = "not_made")]
    NotExecuted,
    Done,
    /// The tool has refused. It may have had an effect before.
    Failed,
    Unknown,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CallResult {
    pub outcome: Outcome,
    #[serde(rename = "result")]
    pub text: String,
    /// Whether `text` lacks a part of the answer.
    #[serde(rename = "resultCut")]
    pub is_cut: bool,
    /// The exit status, if a program has made the call.
    pub status: Option<u8>,
    /// The structured content, unless `text` is its JSON.
    #[serde(skip)]
    pub structured: Option<Value>,
    /// The time that a busy server has asked for.
    #[serde(skip)]
    pub pause: Option<Duration>,
    /// What an MCP tool has answered, with images and the like.
    #[serde(skip)]
    pub answer: Option<Box<CallToolResult>>,
}

impl CallResult {
    pub fn new(outcome: Outcome, text: impl Into<String>) -> Self {
        Self { outcome, text: text.into(), is_cut: false, status: None, structured: None, pause: None, answer: None }
    }

    pub fn unknown(cause: &str) -> Self {
        Self::new(Outcome::Unknown, format!("{cause}; the call may have taken effect"))
    }

    pub fn cut(&mut self, bytes_max: usize) {
        self.is_cut |= self.text.len() > bytes_max;
        self.text.truncate(self.text.floor_char_boundary(bytes_max));
    }

    /// `status` is `None` after a signal. A shell reports a signal to its child as a status above 128.
    pub fn of_program(status: Option<u8>, output: &[u8]) -> Self {
        let outcome = match status {
            Some(STATUS_NOT_EXECUTED) => {
                return Self::new(
                    Outcome::NotExecuted,
                    format!("its program exited with status {STATUS_NOT_EXECUTED}"),
                );
            }
            Some(0) => Outcome::Done,
            None | Some(STATUS_UNKNOWN | STATUS_TIMED_OUT | 129..=192) => Outcome::Unknown,
            Some(_) => Outcome::Failed,
        };
        let is_cut = str::from_utf8(output).is_err();
        Self { is_cut, status, ..Self::new(outcome, String::from_utf8_lossy(output)) }
    }

    /// The exit status for a script. A rule of success or a person can overrule the program.
    pub fn exit_status(&self) -> u8 {
        let own = self.status.filter(|status| *status != 0);
        match self.outcome {
            Outcome::NotExecuted => STATUS_NOT_EXECUTED,
            Outcome::Done => 0,
            Outcome::Failed => own.unwrap_or(1),
            Outcome::Unknown => own.unwrap_or(STATUS_UNKNOWN),
        }
    }

    pub fn of_answer(answer: CallToolResult) -> Self {
        let text = answer_text(&answer);
        let outcome = if answer.is_error == Some(true) { Outcome::Failed } else { Outcome::Done };
        // The text has all digits of its numbers.
        let structured = answer.structured_content.as_ref().filter(|data| data.is_object() && !is_json_of(&text, data));
        Self { structured: structured.cloned(), answer: Some(Box::new(answer)), ..Self::new(outcome, text) }
    }

    pub fn of_error(error: &anyhow::Error) -> Self {
        let cause = explain(error);
        if let Some(ServiceError::McpError(error)) = error.downcast_ref() {
            return Self::new(outcome_of_rpc_error(error), cause);
        }
        if let Some(ServiceError::ResponseTooLarge { .. }) = error.downcast_ref() {
            return Self::unknown(&cause);
        }
        let is_unsent = || error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()).any(stdio::is_unsent);
        let outcome = match transport::http_error(error) {
            Some(error) => outcome_of_http_error(error),
            None if is_unsent() => Outcome::NotExecuted,
            None => Outcome::Unknown,
        };
        if outcome == Outcome::Unknown {
            return Self::unknown(&format!("the tool server has failed ({cause}), and has lost its state"));
        }
        Self { pause: transport::retry_after(error), ..Self::new(outcome, cause) }
    }
}

/// Why a request to a tool server has failed, with the exact numbers of its error.
pub fn explain(error: &anyhow::Error) -> String {
    match error.downcast_ref() {
        Some(ServiceError::ResponseTooLarge { max_line_length }) => transport::too_large(*max_line_length),
        _ => exact::unmark(&transport::explain(error)),
    }
}

fn outcome_of_rpc_error(error: &ErrorData) -> Outcome {
    let mut keys = error.data.iter().filter_map(Value::as_object).flat_map(Map::keys);
    let is_of_rmcp = error.message == RMCP_LOST_STREAM || keys.any(|key| key.starts_with(MCP_PREFIX));
    match error.code.0 {
        // The Python SDK uses the statuses of HTTP.
        CONNECTION_CLOSED | REQUEST_TIMEOUT | 408 | 500..=599 => Outcome::Unknown,
        _ if is_of_rmcp => Outcome::Unknown,
        _ => Outcome::Failed,
    }
}

/// A proxy can answer with any status from 500 on after it has passed the request on.
fn outcome_of_http_error(error: &HttpError) -> Outcome {
    if let HttpError::Client(cause) = error {
        return if cause.is_connect() { Outcome::NotExecuted } else { Outcome::Unknown };
    }
    match transport::status(error) {
        _ if is_session_unknown(error) => Outcome::NotExecuted,
        Some(401 | 429) => Outcome::NotExecuted,
        Some(400..=407 | 410..=422) => Outcome::Failed,
        Some(_) | None => Outcome::Unknown,
    }
}

pub fn is_session_unknown(error: &HttpError) -> bool {
    let says_so = || UNKNOWN_SESSION.iter().any(|words| error.to_string().contains(words));
    matches!(error, HttpError::SessionExpired) || (transport::status(error) == Some(400) && says_so())
}

fn is_json_of(text: &str, data: &Value) -> bool {
    serde_json::from_str::<Value>(text).is_ok_and(|value| value == exact::rounded(data))
}

fn answer_text(answer: &CallToolResult) -> String {
    let mut parts: Vec<_> = answer.content.iter().map(|block| block_text(&json!(block))).collect();
    // Most servers repeat the data in the text, and some wrap a plain text in one field, such as `result`.
    let wraps = |data: &Value, part: &str| data.as_object().is_some_and(|fields| fields.values().eq([&json!(part)]));
    if let Some(data) = &answer.structured_content
        && !parts.iter().any(|part| is_json_of(part, data) || wraps(data, part))
    {
        parts.push(exact::to_string(data));
    }
    parts.join("\n")
}

fn block_text(block: &Value) -> String {
    let text = ["/text", "/resource/text", "/uri"].into_iter().find_map(|pointer| block.pointer(pointer)?.as_str());
    text.map_or_else(|| format!("[Content of type {} cannot be shown.]", block["type"]), str::to_owned)
}
