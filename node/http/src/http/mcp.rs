//! `/mcp`: Streamable HTTP without sessions, so that any node can answer any request.
//!
//! Tool calls are answered by [`super::call`]. The SDK answers every other message, in all revisions of the protocol.

use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::Request;
use axum::http::header::{self, HeaderValue};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use quorate_proto::Caller;
use quorate_service::api::ToolId;
use rmcp::ServerHandler;
use rmcp::model::{ErrorData, JsonRpcError};
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use tokio_util::task::TaskTracker;

use super::accept::{McpCall, accepts_json, has_json_body};
use super::body::{BodyReader, RequestBody};
use super::call::{Arguments, Calls, Sender};
use super::cancel::RunningTakes;
use super::json_rpc::ToolCall;
use super::listen::{self, ListenRequest};
use super::observe::{HttpRequestId, Metrics};
use super::tools::Tools;
use super::{batch, transfer};

/// The SDK's text about a message that it cannot read is shorter.
const ERROR_BYTES_MAX: usize = 64 << 10;

pub type Sdk<H> = StreamableHttpService<H, NeverSessionManager>;

enum Message {
    Call(McpCall, Arguments),
    /// Any other message, or a call that the SDK refuses, without its arguments.
    Other(Bytes),
}

pub struct Mcp<H> {
    sdk: Sdk<H>,
    pub(super) calls: Calls,
    takes: RunningTakes,
}

impl<H: ServerHandler + Clone + Sync> Mcp<H> {
    pub fn new(
        tools: Arc<dyn Tools>,
        handler: H,
        metrics: Arc<Metrics>,
        tracker: TaskTracker,
        bodies: Arc<BodyReader>,
    ) -> Self {
        let sdk = sdk(handler, bodies.bytes_max);
        Self { sdk, calls: Calls { tools, metrics, tracker, bodies }, takes: RunningTakes::default() }
    }

    /// Handles all methods on `/mcp`. Without sessions the SDK answers 405 to everything but POST.
    pub async fn handle(&self, request: Request, mut sender: Sender, request_id: &HttpRequestId) -> Response {
        if request.method() != Method::POST {
            return Box::pin(self.sdk.handle(request)).await.map(Body::new);
        }
        let start = Instant::now();
        let (parts, body) = request.into_parts();
        let (call, arguments) = match self.read(&parts, body, &sender.caller).await {
            Ok(Message::Call(call, arguments)) => (call, arguments),
            Ok(Message::Other(message)) => return Box::pin(self.answer_other(parts, message, sender)).await,
            Err(response) => return response,
        };
        let _take = std::ptr::eq(call.tool, ToolId::Take.tool()).then(|| {
            // A cancelled take ends as it does when the server stops.
            sender.stopping = sender.stopping.child_token();
            self.takes.add(&sender.caller, &call.id, sender.stopping.clone())
        });
        self.calls.answer(call, arguments, &sender, request_id, start).await
    }

    async fn answer_other(&self, mut parts: Parts, message: Bytes, sender: Sender) -> Response {
        let Sender { caller, stopping, .. } = sender;
        self.takes.cancel(&caller, &message);
        if let Some(listen) = ListenRequest::accept(&parts.headers, &message) {
            return match self.calls.tools.subscribe(&caller, listen.uris).await {
                Ok(subscription) => listen::response(subscription, listen.id, stopping),
                Err(refusal) => {
                    let error = ErrorData::internal_error(refusal.message, None);
                    refuse(StatusCode::SERVICE_UNAVAILABLE, JsonRpcError::new(Some(listen.id), error))
                }
            };
        }
        parts.extensions.insert(Arc::clone(&caller));
        let (head, body) = forward(&self.sdk, parts, message).await.into_parts();
        // `json_response` makes all bodies finite. The largest is a list of all tools.
        let text = to_bytes(body, usize::MAX).await.unwrap_or_default();
        match transfer::text(text.into(), &self.calls.bodies, &caller) {
            Some(body) => Response::from_parts(head, body),
            None => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        }
    }

    async fn read(&self, parts: &Parts, body: Body, caller: &Caller) -> Result<Message, Response> {
        let too_large = || {
            let text = format!("a request may have at most {} bytes", self.calls.bodies.bytes_max);
            refuse(StatusCode::PAYLOAD_TOO_LARGE, JsonRpcError::new(None, ErrorData::invalid_request(text, None)))
        };
        match self.calls.bodies.read(body, caller).await {
            Ok(RequestBody::Complete(body, _)) if batch::is_batch(&body) => {
                let unanswered: batch::BatchRequest = (parts.clone(), body);
                Err((StatusCode::BAD_REQUEST, Extension(unanswered)).into_response())
            }
            Ok(RequestBody::Complete(body, permit)) => match ToolCall::read(&body) {
                Ok(Some(call)) => Ok(self.accept(parts, &call, Arguments::Complete(call.arguments(), permit))),
                Ok(None) => Ok(Message::Other(body.clone())),
                Err(error) => Err(refuse(StatusCode::BAD_REQUEST, *error)),
            },
            // Tool calls have their own answer for this (JSON-LIMITS, UPLOAD-LIMIT).
            Ok(RequestBody::WithoutArguments(message)) => match ToolCall::read(&message) {
                Ok(Some(call)) => Ok(self.accept(parts, &call, Arguments::TooLarge)),
                Ok(None) | Err(_) => Err(too_large()),
            },
            Ok(RequestBody::TooLarge) => Err(too_large()),
            Err(status) => Err(status.into_response()),
        }
    }

    fn accept(&self, parts: &Parts, call: &ToolCall<'_>, arguments: Arguments) -> Message {
        match McpCall::accept(&parts.headers, call, self.calls.tools.tools()) {
            Some(accepted) => Message::Call(accepted, arguments),
            None => Message::Other(call.without_arguments()),
        }
    }
}

pub fn sdk<H: ServerHandler + Clone + Sync>(handler: H, body_bytes_max: usize) -> Sdk<H> {
    // `guard` checks Host and Origin for all routes.
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .disable_allowed_hosts()
        .disable_allowed_origins()
        .with_max_request_body_bytes(body_bytes_max);
    StreamableHttpService::new(move || Ok(handler.clone()), Arc::default(), config)
}

/// Lets the SDK answer a message.
pub async fn forward<H: ServerHandler>(sdk: &Sdk<H>, mut parts: Parts, message: Bytes) -> Response {
    if accepts_json(&parts.headers) {
        let both = HeaderValue::from_static("application/json, text/event-stream");
        parts.headers.insert(header::ACCEPT, both);
    }
    let has_json_body = has_json_body(&parts.headers);
    let response = sdk.handle(Request::from_parts(parts, Body::from(message))).await.map(Body::new);
    if response.status() == StatusCode::UNSUPPORTED_MEDIA_TYPE && has_json_body {
        // The SDK's answer to JSON that it cannot read as a message.
        let text = to_bytes(response.into_body(), ERROR_BYTES_MAX).await.unwrap_or_default();
        let error = ErrorData::invalid_request(String::from_utf8_lossy(&text).into_owned(), None);
        return refuse(StatusCode::BAD_REQUEST, JsonRpcError::new(None, error));
    }
    response
}

fn refuse(status: StatusCode, error: JsonRpcError) -> Response {
    (status, Json(error)).into_response()
}
