//! `/mcp`: Streamable HTTP without sessions, so that any node can answer any request.
//!
//! Tool calls are answered by [`super::call`]. The SDK answers every other message, in all revisions of the protocol.

use std::sync::Arc;
use std::time::Instant;

use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{Request, State};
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
use super::call::{Arguments, Calls};
use super::cancel::RunningTakes;
use super::listen::{self, ListenRequest};
use super::observe::{HttpRequestId, Metrics};
use super::serve::Stopping;
use super::tools::Tools;
use super::{batch, json_rpc, transfer};

/// The SDK's text about a message that it cannot read is shorter.
const ERROR_BYTES_MAX: usize = 64 << 10;

pub type Sdk<H> = StreamableHttpService<H, NeverSessionManager>;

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
    ) -> Arc<Self> {
        let sdk = sdk(handler, bodies.bytes_max);
        Arc::new(Self { sdk, calls: Calls { tools, metrics, tracker, bodies }, takes: RunningTakes::default() })
    }

    /// Reads a message, and the arguments if it is a tool call.
    async fn read(&self, parts: &Parts, body: Body, caller: &Caller) -> Result<(Bytes, Option<Arguments>), Response> {
        let too_large = || {
            let text = format!("a request may have at most {} bytes", self.calls.bodies.bytes_max);
            refuse(StatusCode::PAYLOAD_TOO_LARGE, JsonRpcError::new(None, ErrorData::invalid_request(text, None)))
        };
        match self.calls.bodies.read(body, caller).await {
            Ok(RequestBody::Complete(body, _)) if batch::is_batch(&body) => {
                let unanswered: batch::BatchRequest = (parts.clone(), body);
                Err((StatusCode::BAD_REQUEST, Extension(unanswered)).into_response())
            }
            Ok(RequestBody::Complete(body, permit)) => {
                let split = json_rpc::split(&body).map_err(|error| refuse(StatusCode::BAD_REQUEST, *error))?;
                Ok((split.message, split.arguments.map(|arguments| Arguments::Complete(arguments, permit))))
            }
            // Tool calls have their own answer for this (JSON-LIMITS, UPLOAD-LIMIT).
            Ok(RequestBody::WithoutArguments(message)) => match json_rpc::split(&message) {
                Ok(split) if split.arguments.is_some() => Ok((split.message, Some(Arguments::TooLarge))),
                Ok(_) | Err(_) => Err(too_large()),
            },
            Ok(RequestBody::TooLarge) => Err(too_large()),
            Err(status) => Err(status.into_response()),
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

/// Handles all methods on `/mcp`. Without sessions the SDK answers 405 to everything but POST.
pub async fn handle<H: ServerHandler + Clone + Sync>(
    State(mcp): State<Arc<Mcp<H>>>,
    Extension(caller): Extension<Arc<Caller>>,
    Extension(request_id): Extension<HttpRequestId>,
    request: Request,
) -> Response {
    if request.method() != Method::POST {
        return mcp.sdk.handle(request).await.map(Body::new);
    }
    let start = Instant::now();
    let (mut parts, body) = request.into_parts();
    let (message, arguments) = match mcp.read(&parts, body, &caller).await {
        Ok(read) => read,
        Err(response) => return response,
    };
    if let Some(arguments) = arguments
        && let Some(call) = McpCall::accept(&parts.headers, &message, mcp.calls.tools.tools())
    {
        let _take = std::ptr::eq(call.tool, ToolId::Take.tool()).then(|| {
            // A cancelled take ends as it does when the server stops.
            let token = parts.extensions.get::<Stopping>().cloned().unwrap_or_default().0.child_token();
            parts.extensions.insert(Stopping(token.clone()));
            mcp.takes.add(&caller, &call.id, token)
        });
        return mcp.calls.answer(call, arguments, caller, (&request_id, &parts.extensions), start).await;
    }
    mcp.takes.cancel(&caller, &message);
    if let Some(listen) = ListenRequest::accept(&parts.headers, &message) {
        let stopping = parts.extensions.get::<Stopping>().cloned().unwrap_or_default();
        return match mcp.calls.tools.subscribe(&caller, listen.uris).await {
            Ok(subscription) => listen::response(subscription, listen.id, stopping.0),
            Err(refusal) => {
                let error = ErrorData::internal_error(refusal.message, None);
                refuse(StatusCode::SERVICE_UNAVAILABLE, JsonRpcError::new(Some(listen.id), error))
            }
        };
    }
    let (head, body) = forward(&mcp.sdk, parts, message).await.into_parts();
    // `json_response` makes all bodies finite. The largest is a list of all tools.
    let text = to_bytes(body, usize::MAX).await.unwrap_or_default();
    match transfer::text(text.into(), &mcp.calls.bodies, &caller) {
        Some(body) => Response::from_parts(head, body),
        None => StatusCode::SERVICE_UNAVAILABLE.into_response(),
    }
}

fn refuse(status: StatusCode, error: JsonRpcError) -> Response {
    (status, Json(error)).into_response()
}
