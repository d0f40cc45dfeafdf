//! Keeps numbers exact on their way through `serde_json` and rmcp, which know only 64-bit integers and doubles (NUM-EXACT).
//!
//! Towards a server, a number that a double would change travels as a marked string: `1.10` is `"MARKER1.10"` from [`parse`]
//! until [`to_string`] writes the request. From the process server, [`ExactClient`] hands rmcp a tool's structured content as text, so that
//! `1e999` in a run's data is no error.
//!
//! Keys keep their order, by the feature `preserve_order`. So a hash needs [`sorted`], and `Map::remove` would move the last key.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use futures_util::stream::{BoxStream, StreamExt, TryStreamExt};
use reqwest::header::{ACCEPT, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use reqwest::{Response, StatusCode};
use rmcp::model::{ClientJsonRpcMessage, ClientRequest, JsonRpcMessage, ServerJsonRpcMessage};
use rmcp::transport::common::http_header::{EVENT_STREAM_MIME_TYPE, HEADER_SESSION_ID, JSON_MIME_TYPE};
use rmcp::transport::streamable_http_client::{
    AuthRequiredError, HttpStatusError, SseError, StreamableHttpClient, StreamableHttpPostResponse,
};
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Number, Value, json};
use sse_stream::{Sse, SseStream};
use uuid::Uuid;

use crate::transport::{self, HttpError};

pub const RESPONSE_BYTES: usize = 256 << 20;
/// Replaces the HTTP client's time limit, which a subscription must outlast. The server ends it earlier.
const LISTEN_TIMEOUT: Duration = Duration::from_hours(1);
/// The marker of an exact number. It starts with the string's quote, and is random, so that no data contains it.
static MARKER: LazyLock<String> = LazyLock::new(|| format!("\"number-{}:", Uuid::new_v4().simple()));

pub fn parse<T: DeserializeOwned>(json: &str) -> serde_json::Result<T> {
    serde_json::from_str(&mark(json)?)
}

/// JSON in which each number that a double would change is a marked string.
pub fn mark(json: &str) -> serde_json::Result<String> {
    serde_json::from_str::<IgnoredAny>(json)?;
    let (mut marked, mut start) = (String::with_capacity(json.len()), 0);
    let (mut in_string, mut escaped) = (false, false);
    for (index, c) in json.char_indices().chain([(json.len(), ' ')]) {
        in_string ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        if !in_string && matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E') {
            continue;
        }
        // The literal is empty, a number, or the last letter of `true` or `false`.
        let literal = &json[start..index];
        if matches!(literal, "" | "e") || literal.parse::<Number>().is_ok_and(|number| number.to_string() == literal) {
            marked.push_str(literal);
        } else {
            marked.extend([MARKER.as_str(), literal, "\""]);
        }
        marked.push(c);
        start = index + c.len_utf8();
    }
    Ok(marked)
}

/// JSON in which the marked strings are numbers again.
pub fn to_string(value: &impl Serialize) -> String {
    unmark(&serde_json::to_string(value).unwrap_or_default())
}

pub fn unmark(json: &str) -> String {
    let Some((first, rest)) = json.split_once(MARKER.as_str()) else { return json.to_owned() };
    let parts = rest.split(MARKER.as_str()).map(|part| part.replacen('"', "", 1));
    parts.fold(first.to_owned(), |text, part| text + &part)
}

/// Restores the exact numbers in a response that rmcp sends as a server.
pub async fn unmark_response(response: axum::response::Response) -> axum::response::Response {
    let (mut head, body) = response.into_parts();
    let unmark = |json: Bytes| unmark(&String::from_utf8_lossy(&json));
    let kind = head.headers.get(CONTENT_TYPE);
    let body = if kind.is_some_and(|kind| kind.as_bytes().starts_with(EVENT_STREAM_MIME_TYPE.as_bytes())) {
        // Each chunk is a whole event.
        Body::from_stream(body.into_data_stream().map_ok(unmark))
    } else {
        unmark(to_bytes(body, usize::MAX).await.unwrap_or_default()).into()
    };
    head.headers.remove(CONTENT_LENGTH);
    axum::response::Response::from_parts(head, body)
}

/// Replaces the marked numbers with doubles, for code that computes or compares.
pub fn rounded(value: &Value) -> Value {
    match value {
        Value::Object(fields) => fields.iter().map(|(name, field)| (name.clone(), rounded(field))).collect(),
        Value::Array(items) => items.iter().map(rounded).collect(),
        Value::String(text) => match text.strip_prefix(&MARKER[1..]) {
            // Only a number beyond the range of doubles does not parse.
            Some(digits) => digits.parse().map_or_else(|_| f64::MAX.into(), Value::Number),
            None => value.clone(),
        },
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
    }
}

/// JSON that does not depend on the order of keys. It only compares, and nobody gets it.
pub fn sorted(mut value: Value) -> String {
    value.sort_all_objects();
    to_string(&value)
}

/// Sends tool calls and subscriptions itself, and leaves all other messages to rmcp.
#[derive(Clone)]
pub struct ExactClient(pub reqwest::Client);

pub type Headers = HashMap<HeaderName, HeaderValue>;

impl StreamableHttpClient for ExactClient {
    type Error = reqwest::Error;

    async fn post_message(
        &self,
        uri: Arc<str>,
        message: ClientJsonRpcMessage,
        session: Option<Arc<str>>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<StreamableHttpPostResponse, HttpError> {
        if !is_call(&message) && !is_listen(&message) {
            return self.0.post_message(uri, message, session, token, headers).await;
        }
        let response = post(&self.0, &uri, &message, session, token, headers).await?;
        read(response, &message, RESPONSE_BYTES, content_as_text).await
    }

    async fn delete_session(
        &self,
        uri: Arc<str>,
        session: Arc<str>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<(), HttpError> {
        self.0.delete_session(uri, session, token, headers).await
    }

    async fn get_stream(
        &self,
        uri: Arc<str>,
        session: Option<Arc<str>>,
        last_event: Option<String>,
        token: Option<String>,
        headers: Headers,
    ) -> Result<BoxStream<'static, Result<Sse, SseError>>, HttpError> {
        self.0.get_stream(uri, session, last_event, token, headers).await
    }
}

pub fn is_call(message: &ClientJsonRpcMessage) -> bool {
    matches!(message, JsonRpcMessage::Request(call) if matches!(call.request, ClientRequest::CallToolRequest(_)))
}

fn is_listen(message: &ClientJsonRpcMessage) -> bool {
    matches!(message, JsonRpcMessage::Request(call) if matches!(call.request, ClientRequest::SubscriptionsListenRequest(_)))
}

pub async fn post(
    http: &reqwest::Client,
    uri: &str,
    message: &ClientJsonRpcMessage,
    session: Option<Arc<str>>,
    token: Option<String>,
    headers: Headers,
) -> Result<Response, HttpError> {
    let mut request = http.post(uri).header(CONTENT_TYPE, JSON_MIME_TYPE).body(to_string(message));
    request = request.header(ACCEPT, format!("{EVENT_STREAM_MIME_TYPE}, {JSON_MIME_TYPE}"));
    request = request.headers(headers.into_iter().collect());
    if is_listen(message) {
        request = request.timeout(LISTEN_TIMEOUT);
    }
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    if let Some(session) = &session {
        request = request.header(HEADER_SESSION_ID, &**session);
    }
    let response = request.send().await?;
    if response.status() == StatusCode::NOT_FOUND && session.is_some() {
        return Err(HttpError::SessionExpired);
    }
    Ok(response)
}

/// Reads the response to `request`. `rewrite` gets the JSON of each message before rmcp does.
pub async fn read(
    response: Response,
    request: &ClientJsonRpcMessage,
    bytes_max: usize,
    rewrite: fn(&str) -> Cow<'_, str>,
) -> Result<StreamableHttpPostResponse, HttpError> {
    let header = |name: &str| Some(response.headers().get(name)?.to_str().ok()?.to_owned());
    let (status, session) = (response.status(), header(HEADER_SESSION_ID));
    if let Some(challenge) = header(WWW_AUTHENTICATE.as_str()).filter(|_| status == StatusCode::UNAUTHORIZED) {
        return Err(HttpError::AuthRequired(AuthRequiredError::new(challenge)));
    }
    if status == StatusCode::TOO_MANY_REQUESTS || status.is_server_error() {
        return Err(HttpStatusError::new(status.as_u16(), header(RETRY_AFTER.as_str())).into());
    }
    if status == StatusCode::ACCEPTED {
        return Ok(StreamableHttpPostResponse::Accepted);
    }
    let is_stream =
        header(CONTENT_TYPE.as_str()).is_some_and(|kind| kind.to_lowercase().starts_with(EVENT_STREAM_MIME_TYPE));
    let id = if let JsonRpcMessage::Request(request) = request { json!(request.id) } else { Value::Null };
    let too_large = transport::lost_answer(&id, &transport::too_large(bytes_max));
    let mut length = 0;
    let chunks = response.bytes_stream().map_err(HttpError::Client).and_then(move |chunk| {
        length += chunk.len();
        std::future::ready(if length <= bytes_max {
            Ok(chunk)
        } else {
            Err(HttpError::Io(ErrorKind::FileTooLarge.into()))
        })
    });
    if status.is_success() && is_stream {
        let events = SseStream::from_bytes_stream(chunks).map(move |event| match event {
            Err(SseError::Body(cause)) if cause.downcast_ref().is_some_and(is_too_large) => {
                Ok(Sse::default().data(&too_large))
            }
            event => event.map(|event| rewritten(event, rewrite)),
        });
        return Ok(StreamableHttpPostResponse::Sse(events.boxed(), session));
    }
    let body = match chunks.try_collect::<Vec<_>>().await {
        Err(error) if is_too_large(&error) => too_large.into_bytes(),
        chunks => chunks?.concat(),
    };
    let body = String::from_utf8_lossy(&body);
    if !status.is_success() {
        return Err(HttpError::UnexpectedServerResponse(format!("HTTP {status}: {body}").into()));
    }
    // The error does not quote the body, which can hold a claim's token.
    let message = serde_json::from_str::<ServerJsonRpcMessage>(&rewrite(&body));
    let message = message.map_err(|_| HttpError::UnexpectedServerResponse("it is not a JSON-RPC message".into()))?;
    Ok(StreamableHttpPostResponse::Json(message, session))
}

fn is_too_large(error: &HttpError) -> bool {
    matches!(error, HttpError::Io(cause) if cause.kind() == ErrorKind::FileTooLarge)
}

pub fn rewritten(mut event: Sse, rewrite: fn(&str) -> Cow<'_, str>) -> Sse {
    event.data = event.data.map(|data| rewrite(&data).into_owned());
    event
}

/// Replaces the content of a tool's result by the text of its structured content, if it has any.
fn content_as_text(message: &str) -> Cow<'_, str> {
    type Members<'a> = BTreeMap<&'a str, &'a RawValue>;
    let change = || {
        let members: Members = serde_json::from_str(message).ok()?;
        let mut result: Members = serde_json::from_str(members.get("result")?.get()).ok()?;
        let text = result.remove("structuredContent")?.get();
        let content = to_raw_value(&json!([{ "type": "text", "text": text }])).ok().filter(|_| text != "null")?;
        let result: Members = result.into_iter().chain([("content", &*content)]).collect();
        let result = to_raw_value(&result).ok()?;
        serde_json::to_string(&members.into_iter().chain([("result", &*result)]).collect::<Members>()).ok()
    };
    change().map_or(Cow::Borrowed(message), Cow::Owned)
}
