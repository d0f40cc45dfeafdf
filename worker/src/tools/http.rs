//! MCP over HTTP to a tool server. A call is sent once, with exact numbers and a current token.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _};
use reqwest::header::WWW_AUTHENTICATE;
use reqwest::redirect::{Action, Attempt, Policy};
use reqwest::{Client, Response, StatusCode};
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, JsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::auth::WWWAuthenticateParams;
use rmcp::transport::streamable_http_client::{
    SseError, StreamableHttpClient, StreamableHttpClientTransportConfig, StreamableHttpPostResponse,
};
use sse_stream::Sse;

use super::authorization::Authorization;
use super::progress::{self, ProgressRouter};
use super::readable::readable;
use crate::exact::{self, Headers};
use crate::log::shorten;
use crate::transport::{self, HttpError, Mcp};

const REDIRECTS_MAX: usize = 5;
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const ERROR_CHARS: usize = 2000;
/// A shorter word of a header, such as `Bearer`, is no secret.
const SECRET_BYTES_MIN: usize = 8;

type Events = BoxStream<'static, Result<Sse, SseError>>;

/// Keeps no idle connections. A request on one that the server has just closed has an unknown outcome, while a refused connection is proof.
pub fn client(ca_file: Option<&Path>) -> anyhow::Result<Client> {
    transport::http_with(ca_file, |builder| {
        builder.pool_max_idle_per_host(0).retry(reqwest::retry::never()).redirect(Policy::custom(redirect))
    })
}

/// Other statuses can follow an effect, and another origin must get neither credentials nor arguments.
fn redirect(attempt: Attempt) -> Action {
    let keeps_request = matches!(attempt.status(), StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT);
    let keeps_origin = attempt.previous().iter().all(|url| url.origin() == attempt.url().origin());
    if keeps_request && keeps_origin && attempt.previous().len() <= REDIRECTS_MAX {
        attempt.follow()
    } else {
        attempt.stop()
    }
}

#[derive(Clone)]
pub struct ToolClient {
    pub http: Client,
    pub authorization: Arc<Authorization>,
    /// Whether the server has listed its tools without a session id.
    pub is_sessionless: Arc<AtomicBool>,
    pub progress: Arc<ProgressRouter>,
}

impl ToolClient {
    pub async fn connect(&self, url: &str, headers: Headers) -> anyhow::Result<Mcp> {
        // A connection can wait longer than a call. And a command that gave up would exit during the refresh.
        if let Authorization::Login(login) = &*self.authorization {
            login.check().await;
        }
        // With a new session, rmcp would send the request again.
        let config = StreamableHttpClientTransportConfig::with_uri(url).reinit_on_expired_session(false);
        // A call that waited in a queue of rmcp would time out with an unknown outcome. Callers limit their number.
        let config = config.max_concurrent_requests(usize::from(u16::MAX));
        transport::connect(self, config.custom_headers(headers)).await
    }

    fn with_progress(&self, events: Events) -> Events {
        let router = self.progress.clone();
        let deliver = move |event: &Sse| {
            if let Ok(message) = serde_json::from_str(event.data.as_deref().unwrap_or_default()) {
                router.deliver(&message);
            }
        };
        events.inspect_ok(deliver).boxed()
    }

    async fn post(
        &self,
        uri: Arc<str>,
        mut message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        token: Option<String>,
        headers: &Headers,
    ) -> Result<StreamableHttpPostResponse, HttpError> {
        let result = if follows_handshake(&message) {
            let wants_progress = progress::set_token(&mut message);
            let response = exact::post(&self.http, &uri, &message, session, token.clone(), headers.clone()).await?;
            if let Some(scope) = missing_scope(&response) {
                let problem = self.authorization.explain_missing_scope(&scope).await;
                return Err(HttpError::UnexpectedServerResponse(format!("HTTP 403: {problem}").into()));
            }
            match exact::read(response, &message, RESPONSE_BYTES_MAX, readable).await {
                Ok(StreamableHttpPostResponse::Sse(events, session)) if wants_progress => {
                    Ok(StreamableHttpPostResponse::Sse(self.with_progress(events), session))
                }
                // The status is the evidence for the outcome of a call, and for the state of a connection.
                Err(error) if !exact::is_call(&message) && !lists_tools(&message) => rpc_error_in(&error).ok_or(error),
                answer => answer,
            }
        } else {
            self.http.post_message(uri, message, session, token.clone(), headers.clone()).await
        };
        match result.map_err(|error| without_secrets(error, token.as_deref(), headers)) {
            Err(error) if is_unauthorized(&error) => Err(self.authorization.refused(token.as_deref(), error).await),
            result => result,
        }
    }
}

/// rmcp makes the handshake itself, since it knows how each revision of MCP refuses that of another.
fn follows_handshake(message: &ClientJsonRpcMessage) -> bool {
    let JsonRpcMessage::Request(sent) = message else { return false };
    !matches!(sent.request, ClientRequest::InitializeRequest(_) | ClientRequest::DiscoverRequest(_))
}

/// MCP 2026-07-28 sends some errors with a status of their own, such as that for an unknown method.
fn rpc_error_in(error: &HttpError) -> Option<StreamableHttpPostResponse> {
    let HttpError::UnexpectedServerResponse(text) = error else { return None };
    let (_, body) = text.split_once(": ").filter(|_| matches!(transport::status(error), Some(400 | 404)))?;
    let message: ServerJsonRpcMessage = serde_json::from_str(&readable(body)).ok()?;
    let is_answer = matches!(&message, JsonRpcMessage::Error(error) if error.id.is_some());
    is_answer.then_some(StreamableHttpPostResponse::Json(message, None))
}

fn lists_tools(message: &ClientJsonRpcMessage) -> bool {
    matches!(message, JsonRpcMessage::Request(sent) if matches!(sent.request, ClientRequest::ListToolsRequest(_)))
}

/// The scopes that the server demands (RFC 6750, 3.1).
fn missing_scope(response: &Response) -> Option<String> {
    let header = response.headers().get(WWW_AUTHENTICATE).filter(|_| response.status() == StatusCode::FORBIDDEN)?;
    let challenge = WWWAuthenticateParams::parse(header.to_str().ok()?, response.url());
    challenge.is_insufficient_scope().then_some(challenge.scope)?
}

fn is_unauthorized(error: &HttpError) -> bool {
    transport::status(error) == Some(401)
}

impl StreamableHttpClient for ToolClient {
    type Error = reqwest::Error;

    async fn post_message(
        &self,
        uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        _: Option<String>,
        headers: Headers,
    ) -> Result<StreamableHttpPostResponse, HttpError> {
        let mut token = self.authorization.token().await?;
        if lists_tools(&message) {
            self.is_sessionless.store(session.is_none(), Ordering::Relaxed);
        }
        // A saved token can have been revoked or replaced. Only the caller of a tool may decide to send its call again.
        if token.is_some() && self.authorization.login().is_some() && !exact::is_call(&message) {
            match Box::pin(self.post(uri.clone(), message.clone(), session.clone(), token, &headers)).await {
                Err(error) if is_unauthorized(&error) => (),
                answer => return answer,
            }
            token = self.authorization.token().await?;
        }
        self.post(uri, message, session, token, &headers).await
    }

    async fn delete_session(
        &self,
        uri: Arc<str>,
        session: Arc<str>,
        _: Option<String>,
        headers: Headers,
    ) -> Result<(), HttpError> {
        let token = match self.authorization.login() {
            // The process may be about to exit, and would then lose the result of a refresh.
            Some(login) => login.last_token().map_err(transport::login_error)?,
            None => self.authorization.token().await?,
        };
        self.http.delete_session(uri, session, token, headers).await
    }

    /// The answer to a call comes here if the server has closed the call's own stream.
    async fn get_stream(
        &self,
        uri: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        _: Option<String>,
        headers: Headers,
    ) -> Result<Events, HttpError> {
        let token = self.authorization.token().await?;
        let events = self.http.get_stream(uri, session, last_event, token, headers).await?;
        Ok(self.with_progress(events.map_ok(|event| exact::rewritten(event, readable)).boxed()))
    }
}

/// An error page can repeat the headers of the request, and its text goes to the record.
fn without_secrets(error: HttpError, token: Option<&str>, headers: &Headers) -> HttpError {
    let HttpError::UnexpectedServerResponse(text) = error else { return error };
    let configured = headers.iter().filter(|(name, _)| !name.as_str().starts_with("mcp-"));
    let words = configured.filter_map(|(_, value)| value.to_str().ok()).chain(token).flat_map(str::split_whitespace);
    let secrets = words.filter(|word| word.len() >= SECRET_BYTES_MIN);
    let text = secrets.fold(text.into_owned(), |text, secret| text.replace(secret, "[secret]"));
    HttpError::UnexpectedServerResponse(shorten(&text, ERROR_CHARS).into())
}
