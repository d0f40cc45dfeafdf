//! Authenticates requests by bearer token (AUTH-401), and tells clients where to get one (RFC 9728).

use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::body::{Body, HttpBody as _};
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{self, HeaderMap, HeaderValue};
use axum::http::{StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt as _;
use quorate_env::live::Live;
use quorate_proto::agent_keys::TOKEN_PREFIX;
use quorate_proto::released_texts::TOKEN_REQUIRED;
use quorate_proto::{Caller, CallerKind, Grant};
use quorate_service::api::{ACTIONS_PROFILE, COPY_PROFILE, TOOLS_PROFILE};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::observe::Metrics;
use super::rate_limit::RateLimit;
use super::tools::Tools;
use crate::auth::{AuthError, Authenticator, RESOURCE_QUERIES};

/// Bodies without a `Content-Length` count as this many bytes.
pub const UNKNOWN_LENGTH: u64 = 1 << 20;
/// The header that names the extensions that a client implements.
pub const PROFILES_HEADER: &str = "quorate-profiles";
/// The findings of limits that a client has shown to its person, with commas between them.
pub const SEEN_HEADER: &str = "quorate-seen";
/// The header with the token of a gateway, while `Authorization` has that of its agent.
const GATEWAY_HEADER: &str = "quorate-gateway";
/// With this profile, a person gets no verdict of a blind sample, and so does not end the sample.
pub const BLIND_PROFILE: &str = "quorate-blind-1";
const ADDRESS_BYTES_MAX: usize = 39;
const KEY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub struct BearerAuth {
    pub authenticator: Live<Authenticator>,
    pub metrics: Arc<Metrics>,
    pub rate_limit: Arc<RateLimit>,
    /// Base address of the public listener, without a slash at the end.
    pub public_url: String,
    /// Whether this is the administration listener. Only that one accepts a [machine](quorate_proto::Caller::is_machine).
    pub admits_machines: bool,
    /// The MCP tools, or `None` if the listener serves none.
    pub tools: Option<Arc<dyn Tools>>,
}

/// The metadata must name the resource exactly as its client does (RFC 9728 §3.3).
fn resource_query(uri: &Uri) -> &'static str {
    RESOURCE_QUERIES.into_iter().find(|query| query.strip_prefix('?') == uri.query()).unwrap_or_default()
}

impl BearerAuth {
    /// The metadata of this resource (RFC 9728 §3.2).
    pub fn metadata(&self, uri: &Uri) -> Json<Value> {
        let mut metadata = json!({
            "resource": format!("{}/mcp{}", self.public_url, resource_query(uri)),
            "resource_name": "Quorate",
            "bearer_methods_supported": ["header"],
        });
        let authenticator = self.authenticator.get();
        let servers = authenticator.authorization_servers();
        if !servers.is_empty() {
            metadata["authorization_servers"] = json!(servers);
        }
        let scopes = authenticator.scopes();
        if !scopes.is_empty() {
            metadata["scopes_supported"] = json!(scopes);
        }
        let sign_in_scopes = authenticator.sign_in_scopes();
        if !sign_in_scopes.is_empty() {
            metadata["quorate_sign_in_scopes"] = json!(sign_in_scopes);
        }
        Json(metadata)
    }

    /// `gateway` is the token of the gateway that has passed the request on (GATEWAY).
    async fn caller(&self, token: &str, gateway: Option<&HeaderValue>) -> Result<Caller, AuthError> {
        let authenticator = self.authenticator.get();
        let caller = authenticator.authenticate(token).await?;
        let Some(gateway) = gateway else { return Ok(caller) };
        if caller.kind != CallerKind::Agent {
            return Err(AuthError::PersonAtGateway);
        }
        match authenticator.authenticate(gateway.to_str().unwrap_or_default()).await {
            Ok(own) if own.kind == CallerKind::Agent && own.org == caller.org && !own.is_machine() => {
                Ok(caller.through(&own.id))
            }
            Err(error @ (AuthError::Unavailable | AuthError::CatalogUnavailable)) => Err(error),
            Ok(_) | Err(_) => Err(AuthError::Gateway),
        }
    }

    /// Builds the response for a failed authentication. `None` means that the request has no token.
    fn refuse(&self, uri: &Uri, auth_error: Option<&AuthError>) -> Response {
        let (status, error) = match auth_error {
            None => (StatusCode::UNAUTHORIZED, "access_denied"),
            Some(AuthError::Invalid(_)) => (StatusCode::UNAUTHORIZED, "invalid_token"),
            Some(
                AuthError::NoIdentity
                | AuthError::GroupOverage
                | AuthError::Machine
                | AuthError::Gateway
                | AuthError::PersonAtGateway,
            ) => (StatusCode::FORBIDDEN, "access_denied"),
            Some(AuthError::Unavailable | AuthError::CatalogUnavailable) => {
                (StatusCode::SERVICE_UNAVAILABLE, "access_denied")
            }
        };
        self.metrics.count_auth_refusal(auth_error.map_or("no token", AuthError::reason));
        let text = auth_error.map_or_else(|| TOKEN_REQUIRED.to_owned(), ToString::to_string);
        let body = json!({ "error": error, "error_description": text });
        let mut response = (status, Json(body)).into_response();
        if status == StatusCode::UNAUTHORIZED {
            let metadata_url =
                format!("{}/.well-known/oauth-protected-resource/mcp{}", self.public_url, resource_query(uri));
            let mut challenge = format!("Bearer resource_metadata=\"{metadata_url}\"");
            let scopes = self.authenticator.get().scopes().join(" ");
            if !scopes.is_empty() {
                challenge = format!("{challenge}, scope=\"{scopes}\"");
            }
            if auth_error.is_some() {
                challenge = format!("{challenge}, error=\"{error}\", error_description=\"{text}\"");
            }
            // Fails only if the configured address does not fit a header. The status is enough then.
            if let Ok(challenge) = HeaderValue::from_bytes(challenge.as_bytes()) {
                response.headers_mut().insert(header::WWW_AUTHENTICATE, challenge);
            }
        }
        if status == StatusCode::SERVICE_UNAVAILABLE {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("5"));
        }
        response
    }
}

/// [`check`] as a layer of a router. It adds the `Arc<Caller>` and any [`UsedKey`] to the extensions of the request.
pub async fn layer(State(auth): State<Arc<BearerAuth>>, request: Request, next: Next) -> Response {
    let address = request.extensions().get::<ConnectInfo<IpAddr>>().map(|info| info.0);
    let next = |mut request: Request, caller: Arc<Caller>, key: Option<UsedKey>| {
        request.extensions_mut().insert(caller);
        if let Some(key) = key {
            request.extensions_mut().insert(key);
        }
        next.run(request)
    };
    check(&auth, address, request, next).await
}

/// Refuses a request without a valid token, or beyond its caller's rate. `address` is that of the client.
pub async fn check<F: Future<Output = Response>>(
    auth: &BearerAuth,
    address: Option<IpAddr>,
    request: Request,
    next: impl FnOnce(Request, Arc<Caller>, Option<UsedKey>) -> F,
) -> Response {
    let Some(token) = token(request.headers()) else { return auth.refuse(request.uri(), None) };
    match auth.caller(token, request.headers().get(GATEWAY_HEADER)).await {
        Ok(caller) if caller.is_machine() && !auth.admits_machines => {
            auth.refuse(request.uri(), Some(&AuthError::Machine))
        }
        Ok(mut caller) => {
            let key = token.starts_with(TOKEN_PREFIX).then(|| Arc::from(token));
            let bytes = request.body().size_hint().upper().unwrap_or(UNKNOWN_LENGTH);
            let _turn = match auth.rate_limit.wait((&caller.org, &caller.id), bytes).await {
                Ok(turn) => turn,
                Err(exceeded) => {
                    auth.metrics.count_limit_refusal(exceeded.name());
                    return StatusCode::TOO_MANY_REQUESTS.into_response();
                }
            };
            caller.client.address = address.map(address_text);
            let profiles = request.headers().get(PROFILES_HEADER).and_then(|value| value.to_str().ok());
            let has = |profile: &str| profiles.is_some_and(|names| names.split(',').any(|name| name.trim() == profile));
            if has(TOOLS_PROFILE) {
                caller.grant(Grant::Journal);
                // A worker with the tools of production must not repeat its calls for a copy.
                if !has(COPY_PROFILE) && auth.tools.as_ref().is_some_and(|tools| tools.is_copy()) {
                    caller.grant(Grant::Held);
                }
            }
            if has(ACTIONS_PROFILE) {
                caller.grant(Grant::Actions);
                if let Some(seen) = request.headers().get(SEEN_HEADER).and_then(|value| value.to_str().ok()) {
                    caller.saw(seen);
                }
            }
            if has(BLIND_PROFILE) {
                caller = caller.without_verdicts();
            }
            let key = key.map(|key| UsedKey { authenticator: auth.authenticator.get(), key });
            let response = next(request, Arc::new(caller), key.clone()).await;
            match key {
                Some(key) => end_with_key(response, key),
                None => response,
            }
        }
        Err(error) => {
            // Only now, since valid callers can have the same address, that of a proxy.
            auth.rate_limit.wait_for_address(address).await;
            auth.refuse(request.uri(), Some(&error))
        }
    }
}

/// `to_string` would grow the text while it writes.
fn address_text(address: IpAddr) -> String {
    let mut text = String::with_capacity(ADDRESS_BYTES_MAX);
    // Writing to memory cannot fail.
    let _ = write!(text, "{address}");
    text
}

/// The agent key of a request. It can be revoked while the request waits.
#[derive(Clone)]
pub struct UsedKey {
    authenticator: Arc<Authenticator>,
    key: Arc<str>,
}

impl UsedKey {
    pub async fn is_accepted(&self) -> bool {
        matches!(timeout(KEY_CHECK_INTERVAL, self.authenticator.authenticate_key(&self.key)).await, Ok(Ok(_)))
    }
}

/// Ends a subscription when its agent key is no longer accepted.
fn end_with_key(response: Response, key: UsedKey) -> Response {
    if response.headers().get(header::CONTENT_TYPE).is_none_or(|kind| kind != "text/event-stream") {
        return response;
    }
    let refused = async move {
        while key.is_accepted().await {
            sleep(KEY_CHECK_INTERVAL).await;
        }
    };
    response.map(|body| Body::from_stream(body.into_data_stream().take_until(refused)))
}

/// Two `Authorization` headers count as none, since a proxy may have checked the other one.
fn token(headers: &HeaderMap) -> Option<&str> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (values.next(), values.next()) else { return None };
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}
