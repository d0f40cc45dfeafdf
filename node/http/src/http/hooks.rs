//! `POST /hooks/{org}/{process}/{name}` receives the deliveries of inbound webhooks. A signature takes the place of a token.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{ConnectInfo, Path, RawQuery, Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use quorate_model::admin::{ErrorBody, ErrorDetails};
use quorate_model::inbound::form_fields;
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Code, Refusal};
use quorate_service::api::Api;
use quorate_service::api::webhooks::{Accepted, BODY_BYTES_MAX, InboundError, InboundRequest, VerifiedRequest};
use serde_json::{Value, json};
use tokio_util::task::TaskTracker;
use tracing::Instrument as _;

use super::body::{BodyReader, RequestBody};
use super::rate_limit::RateLimit;
use super::rest::status_of;
use super::serve::ConnectionLimits;

const CHALLENGE_BYTES_MAX: usize = 200;

struct Hooks {
    api: Arc<Api>,
    rate_limit: Arc<RateLimit>,
    /// The body reader. It has its own memory budget, because the senders are not authenticated yet.
    bodies: BodyReader,
    tracker: TaskTracker,
}

/// `tracker` must be that of [`serve`](super::serve::serve).
pub fn routes(api: &Arc<Api>, rate_limit: &Arc<RateLimit>, tracker: &TaskTracker) -> Router {
    let bodies = BodyReader::new(BODY_BYTES_MAX, ConnectionLimits::default().stall_timeout);
    let hooks = Hooks { api: Arc::clone(api), rate_limit: Arc::clone(rate_limit), bodies, tracker: tracker.clone() };
    Router::new().route("/hooks/{org}/{process}/{name}", post(receive).get(probe)).with_state(Arc::new(hooks))
}

/// Answers senders that check the URL with HEAD, or with a challenge in the query, before they deliver.
async fn probe(
    State(hooks): State<Arc<Hooks>>,
    Path((org, process, name)): Path<(String, String, String)>,
    RawQuery(query): RawQuery,
    request: Request,
) -> Response {
    let (parts, _) = request.into_parts();
    hooks.rate_limit.wait_for_address(parts.extensions.get::<ConnectInfo<IpAddr>>().map(|info| info.0)).await;
    let binding = match hooks.api.inbound_webhook(&WebhookId { org, process, name }).await {
        Ok((binding, _)) => binding,
        Err(refusal) => return refuse(refusal.into()),
    };
    let challenge = binding.options.challenge.and_then(|name| parameter(query.as_deref(), &name));
    // Anybody can send this, so the answer must not look like a page or a sentence of ours.
    let is_plain = |text: &String| {
        text.len() <= CHALLENGE_BYTES_MAX
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_=+.".contains(&byte))
    };
    let text = challenge.filter(is_plain).filter(|_| parts.method == Method::GET);
    let text = text.unwrap_or_else(|| "This is a webhook. Send deliveries with POST.\n".to_owned());
    ([(header::X_CONTENT_TYPE_OPTIONS, "nosniff"), (header::CACHE_CONTROL, "no-store")], text).into_response()
}

fn parameter(query: Option<&str>, name: &str) -> Option<String> {
    form_fields(query?.as_bytes()).find_map(|(own, value)| own.eq_ignore_ascii_case(name).then_some(value))
}

async fn receive(
    State(hooks): State<Arc<Hooks>>,
    Path((org, process, name)): Path<(String, String, String)>,
    request: Request,
) -> Result<Response, StatusCode> {
    let (parts, body) = request.into_parts();
    let ip = parts.extensions.get::<ConnectInfo<IpAddr>>().map(|info| info.0);
    let address = ip.map(|ip| ip.to_string());
    // Until the signature is checked, each address has its own share of the memory.
    let stranger = Caller::trigger(address.as_deref().unwrap_or_default(), "", "");
    let (body, memory) = match hooks.bodies.read(body, &stranger).await? {
        RequestBody::Complete(body, memory) => (Some(Vec::from(body)), memory),
        RequestBody::WithoutArguments(_) | RequestBody::TooLarge => (None, None),
    };
    let headers = text_headers(&parts.headers).collect();
    let test = match parameter(parts.uri.query(), "mode").as_deref() {
        None | Some("live") => false,
        Some("test") => true,
        Some(_) => return Ok(refuse(Refusal::new(Code::Invalid, "The mode in the URL must be live or test.").into())),
    };
    let request = InboundRequest { webhook: WebhookId { org, process, name }, headers, body, address, test };
    match hooks.api.verify_delivery(request).await {
        Ok(delivery) => {
            // The delivery finishes even if the sender disconnects.
            let task = hooks.tracker.spawn(accept(Arc::clone(&hooks), delivery).in_current_span());
            task.await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?
        }
        Err(error) => {
            drop(memory);
            hooks.rate_limit.wait_for_address(ip).await;
            Ok(refuse(error))
        }
    }
}

fn text_headers(headers: &HeaderMap) -> impl Iterator<Item = (String, String)> {
    headers.iter().filter_map(|(name, value)| Some((name.as_str().to_owned(), value.to_str().ok()?.to_owned())))
}

async fn accept(hooks: Arc<Hooks>, delivery: VerifiedRequest) -> Result<Response, StatusCode> {
    let caller = &delivery.caller;
    let memory = &hooks.bodies.memory;
    let waited = hooks.rate_limit.wait((&caller.org, &caller.id), delivery.body().len() as u64).await;
    let _turn = waited.map_err(|_| StatusCode::TOO_MANY_REQUESTS)?;
    let _running = memory.start_call(caller).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let _values = memory.reserve_call(caller, delivery.body()).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    let wants_empty_answer = delivery.wants_empty_answer();
    Ok(match hooks.api.accept_delivery(delivery).await {
        Ok(_) if wants_empty_answer => StatusCode::OK.into_response(),
        Ok(accepted) => Json(answer(accepted)).into_response(),
        Err(refusal) => refuse(refusal.into()),
    })
}

fn answer(accepted: Accepted) -> Value {
    match accepted {
        Accepted::Run(run) => json!({ "run": run.to_string() }),
        Accepted::Repeated => json!({ "repeated": true }),
        Accepted::Ignored(reason) => json!({ "ignored": reason }),
        Accepted::Challenge(text) => json!({ "challenge": text }),
        Accepted::Several(all) => json!({ "results": all.into_iter().map(answer).collect::<Vec<_>>() }),
    }
}

/// Builds the error response. Only a temporary fault, or one of ours, gets a 5xx. Never 410, after which senders turn the webhook off.
fn refuse(error: InboundError) -> Response {
    let message = error.message();
    let (status, code, issues) = match error {
        InboundError::TooLarge => (StatusCode::PAYLOAD_TOO_LARGE, Code::Invalid, Vec::new()),
        InboundError::Unverified(_) => (StatusCode::UNAUTHORIZED, Code::Forbidden, Vec::new()),
        InboundError::Refused(refusal) => (status_of(refusal.code), refusal.code, refusal.issues),
    };
    (status, Json(ErrorBody { error: ErrorDetails { code: code.as_str().to_owned(), message, issues } }))
        .into_response()
}
