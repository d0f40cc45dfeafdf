//! HTTP and MCP clients, for the process server and for tool servers.

use std::error::Error;
use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::BoxFuture;
use oauth2::{AsyncHttpClient, HttpRequest, HttpResponse};
use reqwest::{Certificate, Client, ClientBuilder, NoProxy, Proxy};
use rmcp::RoleClient;
use rmcp::model::{CallToolRequestParams, CallToolResult, ProtocolVersion};
use rmcp::service::{ClientInitializeError, ClientLifecycleMode, ClientServiceExt, RunningService};
use rmcp::transport::StreamableHttpClientTransport;
use rmcp::transport::auth::AuthError;
use rmcp::transport::streamable_http_client::{
    StreamableHttpClient, StreamableHttpClientTransportConfig, StreamableHttpError,
};
use serde_json::{Value, json};

pub type Mcp = RunningService<RoleClient, ()>;
pub type HttpError = StreamableHttpError<reqwest::Error>;

/// With this code, the official SDKs report that they have no answer, as in a proxy.
pub const CONNECTION_CLOSED: i32 = -32000;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const OAUTH_RESPONSE_BYTES_MAX: usize = 1 << 20;
const LONGEST_RETRY_AFTER: Duration = Duration::from_hours(1);

/// Returns an HTTP client without an overall time limit, since subscriptions stay open. Callers set their own.
pub fn http(ca_file: Option<&Path>) -> anyhow::Result<Client> {
    http_with(ca_file, |builder| builder.redirect(reqwest::redirect::Policy::none()))
}

pub fn http_with(ca_file: Option<&Path>, configure: fn(ClientBuilder) -> ClientBuilder) -> anyhow::Result<Client> {
    // Fails if a provider is installed already.
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc takes minutes to build")]
    drop(rustls::crypto::ring::default_provider().install_default());
    let read = |file: &Path| certificates(file).with_context(|| format!("cannot use --ca-file {}", file.display()));
    let trusted = ca_file.map(read).transpose()?.unwrap_or_default();
    let proxies = proxies()?;
    let builder = || {
        proxies
            .iter()
            .cloned()
            .fold(configure(Client::builder()).no_proxy(), ClientBuilder::proxy)
            .user_agent(concat!("quorate-worker/", env!("CARGO_PKG_VERSION")))
            .connect_timeout(CONNECT_TIMEOUT)
    };
    // A small container has no CAs of its own.
    Ok(builder().tls_certs_merge(trusted.clone()).build().or_else(|_| builder().tls_certs_only(trusted).build())?)
}

/// The proxies of the environment. They never get requests for this machine, which they would take for their own.
fn proxies() -> anyhow::Result<Vec<Proxy>> {
    let get = |name: &str| {
        [std::env::var(name), std::env::var(name.to_lowercase())].into_iter().flatten().find(|value| !value.is_empty())
    };
    let url = |name: &str| get(name).or_else(|| get("ALL_PROXY"));
    let exceptions = format!("localhost,127.0.0.0/8,::1,{}", get("NO_PROXY").unwrap_or_default());
    let proxies = [url("HTTP_PROXY").map(Proxy::http), url("HTTPS_PROXY").map(Proxy::https)].into_iter().flatten();
    // Without the cause, which can show the password.
    let invalid = "HTTPS_PROXY, HTTP_PROXY and ALL_PROXY must be URLs such as http://proxy.example.com:3128";
    proxies.map(|proxy| Ok(proxy.ok().context(invalid)?.no_proxy(NoProxy::from_string(&exceptions)))).collect()
}

fn certificates(file: &Path) -> anyhow::Result<Vec<Certificate>> {
    let certificates = Certificate::from_pem_bundle(&std::fs::read(file)?)?;
    ensure!(!certificates.is_empty(), "no certificate found; use a file in PEM format");
    Ok(certificates)
}

/// Lets `oauth2` and rmcp call an authorization server with our CAs and proxies.
pub struct OAuthHttp<'a> {
    pub client: &'a Client,
    pub timeout: Duration,
}

impl<'c> AsyncHttpClient<'c> for OAuthHttp<'_> {
    type Error = io::Error;
    type Future = BoxFuture<'c, io::Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        let failed = |error: reqwest::Error| io::Error::other(root_cause(&error.without_url()));
        Box::pin(async move {
            let mut request = reqwest::Request::try_from(request).map_err(failed)?;
            *request.timeout_mut() = Some(self.timeout);
            let mut response = self.client.execute(request).await.map_err(failed)?;
            let mut answer = HttpResponse::default();
            *answer.status_mut() = response.status();
            answer.headers_mut().clone_from(response.headers());
            while let Some(chunk) = response.chunk().await.map_err(failed)? {
                answer.body_mut().extend_from_slice(&chunk);
                if answer.body().len() > OAUTH_RESPONSE_BYTES_MAX {
                    return Err(io::Error::other("the answer of the provider has more than 1 MiB"));
                }
            }
            Ok(answer)
        })
    }
}

/// Uses the newest revision of MCP that the server has.
pub async fn connect<C>(http: &C, config: StreamableHttpClientTransportConfig) -> anyhow::Result<Mcp>
where
    C: StreamableHttpClient + Sync,
{
    let transport = StreamableHttpClientTransport::with_client(http.clone(), config);
    let lifecycle =
        ClientLifecycleMode::Auto { preferred_versions: vec![ProtocolVersion::LATEST], legacy_version: None };
    Box::pin(().serve_with_lifecycle(transport, lifecycle)).await.map_err(cause_of)
}

/// rmcp does not report these inner errors as sources.
fn cause_of(error: ClientInitializeError) -> anyhow::Error {
    if let ClientInitializeError::LegacyFallbackFailed { fallback, .. } = error {
        return cause_of(*fallback);
    }
    if let ClientInitializeError::TransportError { error, .. } = error { error.into() } else { error.into() }
}

pub async fn call_tool(mcp: &Mcp, name: &str, arguments: &Value) -> anyhow::Result<CallToolResult> {
    let mut call = CallToolRequestParams::new(name.to_owned());
    call.arguments = arguments.as_object().cloned();
    Ok(Box::pin(mcp.call_tool(call)).await?)
}

pub fn http_error(error: &anyhow::Error) -> Option<&HttpError> {
    error.chain().find_map(|cause| cause.downcast_ref())
}

/// A tool server's login is missing or does not work.
pub fn login_error(reason: String) -> HttpError {
    HttpError::Auth(AuthError::AuthorizationFailed(reason))
}

pub fn is_login_error(error: &anyhow::Error) -> bool {
    matches!(http_error(error), Some(HttpError::Auth(_)))
}

/// The HTTP status that has caused the error.
pub fn status(error: &HttpError) -> Option<u16> {
    if let HttpError::UnexpectedServerResponse(text) = error {
        return text.strip_prefix("HTTP ")?.get(..3)?.parse().ok();
    }
    if let HttpError::HttpStatus(error) = error {
        return Some(error.status);
    }
    let unauthorized = matches!(error, HttpError::AuthRequired(_) | HttpError::Auth(_)).then_some(401);
    unauthorized.or(matches!(error, HttpError::InsufficientScope(_)).then_some(403))
}

pub fn retry_after(error: &anyhow::Error) -> Option<Duration> {
    let HttpError::HttpStatus(status) = http_error(error)? else { return None };
    Some(Duration::from_secs(status.retry_after.as_ref()?.parse().ok()?).min(LONGEST_RETRY_AFTER))
}

/// The JSON-RPC error that stands in for an answer which cannot be read.
pub fn lost_answer(request_id: &Value, reason: &str) -> String {
    json!({ "jsonrpc": "2.0", "id": request_id, "error": { "code": CONNECTION_CLOSED, "message": reason } }).to_string()
}

pub fn too_large(bytes_max: usize) -> String {
    format!("the answer has more than {} MiB, which is the limit", bytes_max >> 20)
}

/// The innermost cause of a failed HTTP request, since the outer ones only name Rust types.
pub fn root_cause(error: &(dyn Error + 'static)) -> String {
    let cause = anyhow::Chain::new(error).last().map_or_default(ToString::to_string);
    // rustls hides this error in a type without a public name.
    if cause.contains("CaUsedAsEndEntity") {
        return "the server uses the certificate of a CA as its own; if openssl req -x509 has made it, make it again with \
                -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:HOST (or IP:ADDRESS)"
            .to_owned();
    }
    cause
}

/// Why an MCP request has failed.
pub fn explain(error: &anyhow::Error) -> String {
    match http_error(error) {
        Some(HttpError::Client(cause)) => root_cause(cause),
        Some(HttpError::Auth(AuthError::AuthorizationFailed(reason))) => reason.clone(),
        Some(HttpError::AuthRequired(cause)) => format!("the token is refused ({})", cause.www_authenticate_header),
        Some(HttpError::UnexpectedServerResponse(text)) if text.starts_with("HTTP 404") => {
            "HTTP 404; use the URL of the MCP endpoint, not an administration URL".to_owned()
        }
        Some(HttpError::UnexpectedServerResponse(text)) if text.starts_with("HTTP ") => text.to_string(),
        Some(cause) => cause.to_string(),
        None => format!("{error:#}"),
    }
}
