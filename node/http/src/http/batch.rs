//! Answers batches of JSON-RPC messages, which revision 2025-03-26 of MCP demands. Later revisions have none.
//!
//! The handler of `/mcp` reads and refuses a batch, and adds the request to its response as a [`BatchRequest`]. [`answer`] then passes on each
//! message as a request of its own. So each passes the same checks and limits as a single call.

use std::convert::Infallible;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderValue};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt as _, stream};
use rmcp::model::{ErrorData, JsonRpcError, RequestId};
use rmcp::transport::common::http_header::{HEADER_MCP_PROTOCOL_VERSION, JSON_MIME_TYPE};
use serde::Deserialize;
use serde_json::value::RawValue;

const REVISION: &str = "2025-03-26";
const MESSAGES_MAX: usize = 100;
const BYTES_MAX: usize = 1 << 20;

/// The head and the body of a request with a batch.
pub type BatchRequest = (Parts, Bytes);

#[derive(Default, Deserialize)]
struct Head {
    id: Option<RequestId>,
    jsonrpc: Option<String>,
}

pub(super) fn is_batch(body: &[u8]) -> bool {
    body.trim_ascii_start().starts_with(b"[")
}

/// [`answer`] as a layer of a router.
pub async fn layer(request: Request, next: Next) -> Response {
    answer(request, move |request| next.run(request)).await
}

/// `next` answers one message.
pub async fn answer<F: Future<Output = Response> + Send + 'static>(
    request: Request,
    next: impl FnOnce(Request) -> F + Clone + Send + 'static,
) -> Response {
    let mut response = next.clone()(request).await;
    let Some((mut parts, body)) = response.extensions_mut().remove::<BatchRequest>() else { return response };
    // Clients of that revision need not send the header.
    if parts.headers.get(HEADER_MCP_PROTOCOL_VERSION).is_some_and(|revision| revision != REVISION) {
        return refuse(format!("only revision {REVISION} has batches; send one message"));
    }
    let messages = match serde_json::from_slice::<Vec<&RawValue>>(&body) {
        Ok(messages) if (1..=MESSAGES_MAX).contains(&messages.len()) && body.len() <= BYTES_MAX => messages,
        Ok(_) => {
            return refuse(format!("a batch must have 1 to {MESSAGES_MAX} messages, and at most {BYTES_MAX} bytes"));
        }
        Err(error) => return refuse(format!("not a batch of JSON-RPC messages: {error}")),
    };
    let messages: Vec<_> = messages.iter().map(|message| body.slice_ref(message.get().as_bytes())).collect();
    parts.headers.remove(CONTENT_LENGTH);
    parts.headers.insert(ACCEPT, HeaderValue::from_static(JSON_MIME_TYPE));
    // One after another, so that only one answer is in memory.
    let answers = stream::iter(messages).filter_map(move |message| answer_one(parts.clone(), message, next.clone()));
    let mut answers = answers.boxed();
    let Some(first) = answers.next().await else { return StatusCode::ACCEPTED.into_response() };
    let later = answers.flat_map(|answer| stream::iter([",".into(), answer]));
    let list = stream::iter(["[".into(), first]).chain(later).chain(stream::iter(["]".into()]));
    ([(CONTENT_TYPE, JSON_MIME_TYPE)], Body::from_stream(list.map(Ok::<Bytes, Infallible>))).into_response()
}

/// Answers one message of a batch. Returns `None` for a notification.
async fn answer_one<F: Future<Output = Response>>(
    parts: Parts,
    message: Bytes,
    next: impl FnOnce(Request) -> F,
) -> Option<Bytes> {
    if is_batch(&message) {
        return failure(None, ErrorData::invalid_request("a batch cannot contain another one", None));
    }
    let head = |json: &[u8]| serde_json::from_slice::<Head>(json).unwrap_or_default();
    let id = head(&message).id;
    let response = next(Request::from_parts(parts, message.into())).await;
    let status = response.status();
    if status == StatusCode::ACCEPTED {
        return None;
    }
    let body = to_bytes(response.into_body(), usize::MAX).await.unwrap_or_default();
    let answer = head(&body);
    if answer.jsonrpc.is_some() && answer.id == id {
        return Some(body);
    }
    // A limit or an expired token is refused by a status, which the batch cannot have for one message.
    let reason = format!("{status} {}", String::from_utf8_lossy(&body));
    failure(id, ErrorData::internal_error(reason.trim_end().to_owned(), None))
}

fn failure(id: Option<RequestId>, error: ErrorData) -> Option<Bytes> {
    serde_json::to_vec(&JsonRpcError::new(id, error)).ok().map(Bytes::from)
}

fn refuse(reason: String) -> Response {
    let error = JsonRpcError::new(None, ErrorData::invalid_request(reason, None));
    (StatusCode::BAD_REQUEST, axum::Json(error)).into_response()
}
