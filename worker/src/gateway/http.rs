//! `/mcp` of a gateway. The list of tools and the requests for tool servers go to rmcp. All else is for the cluster, and goes there as it is.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody as _, to_bytes};
use axum::extract::{Request, State};
use axum::http::header::{self, HeaderMap, HeaderName, HeaderValue};
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use futures_util::StreamExt as _;
use rmcp::model::CallToolResult;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::streamable_http_server::{StreamableHttpServerConfig, StreamableHttpService};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::cluster::Agent;
use super::progress::AcceptsEvents;
use super::tools::{Handler, lists_steps};
use super::{Gateway, instructions};
use crate::exact;
use crate::log::shorten;
use crate::replies;
use crate::server::{Denial, METADATA, SHORT_TIMEOUT};
use crate::transport::root_cause;

/// Maximum size of a request body. An upload of 10 MiB fits.
const BODY_BYTES_MAX: usize = 16 << 20;
const CALL_BYTES_MAX: usize = 1 << 20;
/// A larger body is read only after its token has been checked, and counts against the next limit.
const SMALL_BODY_BYTES: usize = 64 << 10;
const LARGE_BODIES_KIB: usize = 128 << 10;
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// The tools of the cluster that an agent must not call: it could record an outcome, or get a receipt, with the gateway's authority.
const JOURNAL_TOOLS: [&str; 5] =
    ["quorate_begin_call", "quorate_end_call", "quorate_record_reads", "quorate_begin_action", "quorate_receipt"];
/// The gateway adds what its tool servers offer to the cluster's answers to these.
const EXTENDED_METHODS: [&str; 4] = ["initialize", "server/discover", "resources/list", "resources/templates/list"];

struct Endpoint {
    gateway: Arc<Gateway>,
    sdk: StreamableHttpService<Handler, NeverSessionManager>,
    large_bodies: Semaphore,
}

/// What the gateway has to know about a message. serde refuses a member that occurs twice, so the cluster cannot read another one.
#[derive(Deserialize)]
struct Message<'a> {
    #[serde(default)]
    id: Value,
    #[serde(default)]
    method: String,
    #[serde(borrow, default)]
    params: Option<Params<'a>>,
}

#[derive(Deserialize)]
struct Params<'a> {
    #[serde(default)]
    name: String,
    #[serde(default)]
    uri: String,
    #[serde(default, rename = "requestId")]
    request_id: Value,
    #[serde(borrow, default, deserialize_with = "present")]
    arguments: Option<&'a RawValue>,
}

/// Keeps `null` as a value.
fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}

#[derive(Deserialize)]
struct Start {
    #[serde(default)]
    process: Value,
}

impl Gateway {
    /// Checks neither `Host` nor `Origin`. The refusal of a batch has the request as an extension of type `(Parts, Bytes)`, so that a
    /// layer can send its messages one by one.
    pub fn router(self: &Arc<Self>) -> Router {
        let config = StreamableHttpServerConfig::default()
            .with_legacy_session_mode(false)
            .with_json_response(true)
            .disable_allowed_hosts()
            .disable_allowed_origins()
            .with_max_request_body_bytes(BODY_BYTES_MAX);
        let handler = Handler(self.clone());
        let sdk = StreamableHttpService::new(move || Ok(handler.clone()), Arc::default(), config);
        let endpoint = Endpoint { gateway: self.clone(), sdk, large_bodies: Semaphore::new(LARGE_BODIES_KIB) };
        let routes = Router::new().route("/mcp", post(mcp)).route("/mcp/", post(mcp));
        let routes = routes.route(METADATA, get(metadata)).route(&format!("{METADATA}/"), get(metadata));
        routes.route(METADATA.trim_end_matches("/mcp"), get(metadata)).with_state(Arc::new(endpoint))
    }
}

fn names_event_stream(headers: &HeaderMap, name: HeaderName) -> bool {
    headers.get_all(name).iter().any(|value| value.to_str().is_ok_and(|kinds| kinds.contains("text/event-stream")))
}

fn json_response(status: StatusCode, body: impl Into<Body>) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], body.into()).into_response()
}

fn rpc_error(status: StatusCode, id: &Value, code: i32, message: &str) -> Response {
    json_response(
        status,
        json!({ "jsonrpc": "2.0", "id": id, "error": { "code": code, "message": message } }).to_string(),
    )
}

/// Frameworks do not show the message of a JSON-RPC error to their model, so a refusal that it should read is a result.
fn tool_result(id: &Value, result: &CallToolResult) -> Response {
    let mut result = json!(result);
    result["resultType"] = "complete".into();
    json_response(StatusCode::OK, json!({ "jsonrpc": "2.0", "id": id, "result": result }).to_string())
}

fn unavailable(reason: &str) -> Response {
    ([(header::RETRY_AFTER, "1")], rpc_error(StatusCode::SERVICE_UNAVAILABLE, &Value::Null, -32603, reason))
        .into_response()
}

/// Returns a query such as `?tools=none`, or nothing. The metadata must name the resource exactly as its client does (RFC 9728, 3.3).
fn resource_query(uri: &Uri) -> &'static str {
    let queries = ["?tools=all", "?tools=none", "?tools=steps"];
    queries.into_iter().find(|query| query.strip_prefix('?') == uri.query()).unwrap_or_default()
}

async fn metadata(State(endpoint): State<Arc<Endpoint>>, uri: Uri) -> Response {
    match endpoint.gateway.cluster.metadata().await {
        Ok(Value::Object(mut metadata)) => {
            let resource = format!("{}/mcp{}", endpoint.gateway.public_url, resource_query(&uri));
            metadata.insert("resource".to_owned(), resource.into());
            json_response(StatusCode::OK, Value::Object(metadata).to_string())
        }
        Ok(_) | Err(_) => unavailable("the cluster does not answer"),
    }
}

async fn mcp(State(endpoint): State<Arc<Endpoint>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let query = resource_query(&parts.uri);
    // Two headers count as none, as at the cluster, which answers a request without a token.
    let mut tokens = parts.headers.get_all(header::AUTHORIZATION).iter();
    let authorization = tokens.next().filter(|_| tokens.next().is_none()).cloned();
    let agent = Arc::new(Agent::new(authorization.unwrap_or(HeaderValue::from_static(""))));
    let response = match endpoint.read(&agent, body).await {
        Ok((body, _permit)) => Box::pin(endpoint.answer(&agent, parts, body)).await,
        Err(response) => response,
    };
    agent.bearer.denial.get().map_or(response, |denial| endpoint.deny(denial, query))
}

impl Endpoint {
    async fn read(&self, agent: &Agent, body: Body) -> Result<(Bytes, Option<SemaphorePermit<'_>>), Response> {
        let too_large =
            || rpc_error(StatusCode::PAYLOAD_TOO_LARGE, &Value::Null, -32600, "a request has at most 16 MiB");
        let bytes = body.size_hint().upper().map_or(Ok(BODY_BYTES_MAX), usize::try_from).unwrap_or(usize::MAX);
        if bytes > BODY_BYTES_MAX {
            return Err(too_large());
        }
        let mut permit = None;
        if bytes > SMALL_BODY_BYTES || agent.bearer.authorization.is_empty() {
            let checked = self.gateway.call_cluster(Some(agent), "describe", json!({}), SHORT_TIMEOUT).await;
            checked.map_err(|error| unavailable(&error.to_string()))?;
            let memory = self.large_bodies.acquire_many(u32::try_from(bytes >> 10).unwrap_or(u32::MAX));
            let memory = timeout(SHORT_TIMEOUT, memory).await.ok().and_then(Result::ok);
            permit = Some(memory.ok_or_else(|| unavailable("the gateway has no free memory for requests"))?);
        }
        let read = timeout(BODY_TIMEOUT, to_bytes(body, BODY_BYTES_MAX)).await;
        let body = read.map_err(|_| StatusCode::REQUEST_TIMEOUT.into_response())?.map_err(|_| too_large())?;
        // A body of unknown length has reserved the maximum.
        let needed = permit.as_mut().and_then(|permit| permit.split(body.len() >> 10));
        Ok((body, needed))
    }

    async fn answer(&self, agent: &Arc<Agent>, parts: Parts, body: Bytes) -> Response {
        let invalid = |why: &str| rpc_error(StatusCode::BAD_REQUEST, &Value::Null, -32600, why);
        if body.trim_ascii_start().starts_with(b"[") {
            return (Extension((parts, body)), invalid("a message must be an object")).into_response();
        }
        let message = match serde_json::from_slice::<Message>(&body) {
            Ok(message) => message,
            Err(why) => return invalid(&format!("send one JSON-RPC message. {why}")),
        };
        // Clients in Go send `null` for no arguments, and the SDK refuses it.
        if let Some(Params { arguments: Some(arguments), .. }) = &message.params
            && arguments.get() == "null"
        {
            // The raw value is a part of the body, so the difference of their addresses is its offset.
            let start = arguments.get().as_ptr().addr() - body.as_ptr().addr();
            let body = [&body[..start], b"{}", &body[start + "null".len()..]].concat();
            return Box::pin(self.answer(agent, parts, body.into())).await;
        }
        match (message.method.as_str(), &message.params) {
            ("tasks/get" | "tasks/update" | "tasks/cancel", _) if self.gateway.args.hold.is_some() => {
                self.to_sdk(agent, parts, &body).await
            }
            ("tools/list", _) => self.to_sdk(agent, parts, &body).await,
            ("prompts/list" | "prompts/get", _) if self.gateway.has_prompts() => self.to_sdk(agent, parts, &body).await,
            ("completion/complete", _) if self.gateway.has_completions() => self.to_sdk(agent, parts, &body).await,
            ("resources/read", Some(Params { uri, .. })) if self.gateway.answers_for_resource(uri) => {
                self.to_sdk(agent, parts, &body).await
            }
            ("tools/call", Some(Params { name, .. })) if self.gateway.has_tool(name) => {
                if body.len() > CALL_BYTES_MAX {
                    return tool_result(&message.id, &replies::not_executed("Its arguments have more than 1 MiB."));
                }
                self.to_sdk(agent, parts, &body).await
            }
            ("tools/call", Some(Params { name, .. })) if JOURNAL_TOOLS.contains(&name.as_str()) => {
                let reason = format!("Unknown tool: {}. The gateway records your calls itself.", shorten(name, 100));
                rpc_error(StatusCode::OK, &message.id, -32602, &reason)
            }
            ("tools/call", Some(Params { name, arguments, .. }))
                if name == "start_run" && self.starts_pending_call(*arguments) =>
            {
                let reason =
                    "Only the gateway starts runs of this process. Call the tool that you need, and it does so.";
                tool_result(&message.id, &replies::forbidden(reason))
            }
            ("notifications/cancelled", Some(Params { request_id, .. })) => {
                self.gateway.running.cancel(request_id, agent);
                self.to_cluster(agent, &parts, &body, false).await
            }
            (method, _) => self.to_cluster(agent, &parts, &body, EXTENDED_METHODS.contains(&method)).await,
        }
    }

    fn starts_pending_call(&self, arguments: Option<&RawValue>) -> bool {
        let start = arguments.map(|arguments| serde_json::from_str::<Start>(arguments.get()));
        self.gateway
            .args
            .hold
            .as_ref()
            .zip(start)
            .is_some_and(|(held, start)| start.map_or(true, |start| start.process == *held))
    }

    async fn to_sdk(&self, agent: &Arc<Agent>, mut parts: Parts, body: &[u8]) -> Response {
        let Some(marked) = str::from_utf8(body).ok().and_then(|text| exact::mark(text).ok()) else {
            return rpc_error(StatusCode::BAD_REQUEST, &Value::Null, -32700, "the request is not JSON in UTF-8");
        };
        if names_event_stream(&parts.headers, header::ACCEPT) {
            parts.extensions.insert(AcceptsEvents);
        }
        // The SDK demands that a client also accepts event streams, although each answer without progress is JSON.
        parts.headers.insert(header::ACCEPT, HeaderValue::from_static("application/json, text/event-stream"));
        parts.headers.remove(header::CONTENT_LENGTH);
        parts.extensions.insert(agent.clone());
        let answer = self.sdk.handle(Request::from_parts(parts, Body::from(marked))).await;
        exact::unmark_response(answer.map(Body::new)).await
    }

    async fn to_cluster(&self, agent: &Agent, parts: &Parts, body: &Bytes, is_extended: bool) -> Response {
        let is_passed = |name: &str| {
            name.starts_with("mcp-") || ["accept", "content-type", "retry-after", "traceparent"].contains(&name)
        };
        let passed = |headers: &HeaderMap| -> HeaderMap {
            headers
                .iter()
                .filter(|(name, _)| is_passed(name.as_str()))
                .map(|(name, value)| (name.clone(), value.clone()))
                .collect()
        };
        let answer = match self.gateway.cluster.forward(&agent.bearer, &passed(&parts.headers), body).await {
            Ok(answer) => answer,
            Err(error) => return unavailable(&format!("the cluster does not answer: {}", root_cause(&*error))),
        };
        let (status, headers) = (answer.status(), passed(answer.headers()));
        if names_event_stream(&headers, header::CONTENT_TYPE) {
            let events = answer.bytes_stream().take_until(self.gateway.stopping.clone().cancelled_owned());
            return (status, headers, Body::from_stream(events)).into_response();
        }
        let challenge = answer.headers().get(header::WWW_AUTHENTICATE).cloned();
        let Ok(Ok(mut body)) = timeout(BODY_TIMEOUT, answer.bytes()).await else {
            return unavailable("the answer of the cluster broke off");
        };
        if status == StatusCode::UNAUTHORIZED {
            return self.deny(&Denial { status, challenge, body }, resource_query(&parts.uri));
        }
        if is_extended
            && let Ok(mut message) = serde_json::from_slice::<Value>(&body)
            && let Some(result) = message.get_mut("result")
        {
            if let Some(Value::String(text)) = result.get_mut("instructions") {
                let about_steps = lists_steps(parts.uri.query()).then_some(text.as_str());
                *text = instructions::text(&self.gateway.accepted, about_steps);
            }
            self.gateway.add_content(result);
            self.gateway.offer_tasks(result);
            body = message.to_string().into();
        }
        (status, headers, Body::from(body)).into_response()
    }

    /// The cluster's refusal of a token. A client accepts only metadata that name the URL which it has called.
    fn deny(&self, Denial { status, challenge, body }: &Denial, query: &str) -> Response {
        let mut response = json_response(*status, body.clone());
        let own = challenge.as_ref().and_then(|challenge| {
            let (start, rest) = challenge.to_str().ok()?.split_once("resource_metadata=\"")?;
            let (_, end) = rest.split_once('"')?;
            let own = format!("{start}resource_metadata=\"{}{METADATA}{query}\"{end}", self.gateway.public_url);
            HeaderValue::from_bytes(own.as_bytes()).ok()
        });
        response.headers_mut().extend(own.map(|challenge| (header::WWW_AUTHENTICATE, challenge)));
        response
    }
}
