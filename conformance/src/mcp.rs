//! Calls tools over MCP (Streamable HTTP), as any client would.

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Read};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};
use ureq::tls::TlsConfig;

use crate::json::to_text;

/// Servers that know sessions negotiate a revision, starting with this one.
const WITH_SESSIONS: &str = "2025-11-25";
/// Servers without `initialize` get this revision with each call.
const WITHOUT_SESSIONS: &str = "2026-07-28";
const RESPONSE_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Sends each call to the next of its URLs.
pub struct Client {
    http: ureq::Agent,
    urls: Vec<String>,
    calls: AtomicUsize,
    /// The MCP sessions, by URL and token.
    sessions: Mutex<HashMap<(usize, String), Session>>,
}

#[derive(Clone)]
struct Session {
    id: Option<String>,
    revision: String,
}

impl Session {
    fn tool_call(&self, id: usize, tool: &str, arguments: &Value) -> Value {
        let mut params = json!({"name": tool, "arguments": arguments});
        if self.revision == WITHOUT_SESSIONS {
            params["_meta"] = json!({
                "io.modelcontextprotocol/protocolVersion": WITHOUT_SESSIONS,
                "io.modelcontextprotocol/clientCapabilities": {},
                "io.modelcontextprotocol/clientInfo": client_info(),
            });
        }
        json!({"jsonrpc": "2.0", "id": id, "method": "tools/call", "params": params})
    }
}

fn client_info() -> Value {
    json!({"name": "agentprocess-conformance", "version": env!("CARGO_PKG_VERSION")})
}

/// The HTTP status, and the JSON-RPC message or other text.
struct Response {
    status: u16,
    session: Option<String>,
    text: String,
}

#[derive(Deserialize)]
struct Message<'a> {
    #[serde(borrow)]
    result: Option<ToolResult<'a>>,
    #[serde(borrow)]
    error: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ToolResult<'a> {
    #[serde(borrow)]
    structured_content: Option<&'a RawValue>,
    #[serde(default)]
    content: Vec<Content>,
}

#[derive(Deserialize)]
struct Content {
    text: Option<String>,
}

/// An HTTP client for which each status is an answer.
pub(crate) fn http() -> ureq::Agent {
    #[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc takes minutes to build")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    ureq::Agent::config_builder()
        .tls_config(TlsConfig::builder().unversioned_rustls_crypto_provider(provider).build())
        .http_status_as_error(false)
        .user_agent(concat!("agentprocess-conformance/", env!("CARGO_PKG_VERSION")))
        .build()
        .into()
}

impl Client {
    pub fn new(urls: Vec<String>) -> Self {
        Self { http: http(), urls, calls: AtomicUsize::new(0), sessions: Mutex::default() }
    }

    /// Returns the JSON text of the tool's result, or why there is none.
    pub fn call(&self, token: &str, tool: &str, arguments: &Value, timeout: Duration) -> Result<String, String> {
        let number = self.calls.fetch_add(1, Ordering::Relaxed);
        let url = number % self.urls.len();
        let session = self.session(url, token, timeout)?;
        let message = session.tool_call(number, tool, arguments);
        let response = self.post(url, token, Some((&session, tool)), &message, timeout)?;
        if response.status == 404 && session.id.is_some() {
            // The server has ended the session. The next call begins another one.
            lock(&self.sessions).remove(&(url, token.to_owned()));
        }
        result(&response)
    }

    /// The HTTP status of a call without a token, in the session of a caller with this token.
    pub fn status_without_token(&self, token: &str, timeout: Duration) -> Result<u16, String> {
        let session = self.session(0, token, timeout)?;
        let message = session.tool_call(1, "describe", &json!({}));
        Ok(self.post(0, "", Some((&session, "describe")), &message, timeout)?.status)
    }

    fn session(&self, url: usize, token: &str, timeout: Duration) -> Result<Session, String> {
        let key = (url, token.to_owned());
        if let Some(session) = lock(&self.sessions).get(&key) {
            return Ok(session.clone());
        }
        let message = json!({"jsonrpc": "2.0", "id": 0, "method": "initialize",
            "params": {"protocolVersion": WITH_SESSIONS, "capabilities": {}, "clientInfo": client_info()}});
        let response = self.post(url, token, None, &message, timeout)?;
        let said: Value = serde_json::from_str(&response.text).unwrap_or_default();
        let session = match said["result"]["protocolVersion"].as_str() {
            Some(revision) => Session { id: response.session, revision: revision.to_owned() },
            None if [401, 403].contains(&response.status) || response.status >= 500 => {
                return Err(format!("initialize: HTTP {}: {}", response.status, shorten(&response.text)));
            }
            None => Session { id: None, revision: WITHOUT_SESSIONS.to_owned() },
        };
        if session.revision != WITHOUT_SESSIONS {
            let message = json!({"jsonrpc": "2.0", "method": "notifications/initialized"});
            self.post(url, token, Some((&session, "")), &message, timeout)?;
        }
        lock(&self.sessions).insert(key, session.clone());
        Ok(session)
    }

    fn post(
        &self,
        url: usize,
        token: &str,
        session: Option<(&Session, &str)>,
        message: &Value,
        timeout: Duration,
    ) -> Result<Response, String> {
        let url = &self.urls[url];
        let mut request = self
            .http
            .post(url)
            .header("content-type", "application/json")
            .header("accept", "application/json, text/event-stream");
        if !token.is_empty() {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        if let Some((session, tool)) = session {
            request = request.header("mcp-protocol-version", &session.revision);
            if let Some(id) = &session.id {
                request = request.header("mcp-session-id", id);
            }
            if session.revision == WITHOUT_SESSIONS {
                request = request.header("mcp-method", "tools/call").header("mcp-name", tool);
            }
        }
        let request = request.config().timeout_global(Some(timeout)).build();
        let mut response = request.send(to_text(message)).map_err(|error| format!("{url}: {error}"))?;
        let header = |name| response.headers().get(name).and_then(|v| v.to_str().ok()).map(str::to_owned);
        let (session, is_stream) = (header("mcp-session-id"), header("content-type"));
        let is_stream = is_stream.is_some_and(|kind| kind.starts_with("text/event-stream"));
        let status = response.status().as_u16();
        let mut body = response.body_mut().as_reader().take(RESPONSE_BYTES_MAX);
        let text = if is_stream { last_event(body, &message["id"]) } else { read(&mut body) };
        Ok(Response { status, session, text: text.map_err(|error| format!("{url}: {error}"))? })
    }

    pub fn get(&self, url: &str, timeout: Duration) -> Result<(u16, Vec<u8>), String> {
        let request = self.http.get(url).config().timeout_global(Some(timeout)).build();
        let mut response = request.call().map_err(|error| error.to_string())?;
        let mut bytes = Vec::new();
        let mut body = response.body_mut().as_reader().take(RESPONSE_BYTES_MAX);
        body.read_to_end(&mut bytes).map_err(|error| error.to_string())?;
        Ok((response.status().as_u16(), bytes))
    }
}

fn read(body: &mut impl Read) -> std::io::Result<String> {
    let mut text = String::new();
    body.read_to_string(&mut text)?;
    Ok(text)
}

/// Reads server-sent events up to the response to the message `id`. Others, such as progress, are ignored.
fn last_event(body: impl Read, id: &Value) -> std::io::Result<String> {
    let mut data = String::new();
    for line in BufReader::new(body).lines() {
        let line = line?;
        if let Some(text) = line.strip_prefix("data:") {
            data.push_str(text.strip_prefix(' ').unwrap_or(text));
        } else if line.is_empty() && !data.is_empty() {
            let message: Value = serde_json::from_str(&data).unwrap_or_default();
            if message["id"] == *id {
                return Ok(data);
            }
            data.clear();
        }
    }
    Ok(data)
}

fn result(response: &Response) -> Result<String, String> {
    let unexpected = |what: &str| Err(format!("HTTP {}, {what}: {}", response.status, shorten(&response.text)));
    let Ok(message) = serde_json::from_str::<Message>(&response.text) else {
        return unexpected("not a JSON-RPC response to tools/call");
    };
    if let Some(error) = message.error {
        return Err(format!("JSON-RPC error: {}", shorten(error.get())));
    }
    let Some(result) = message.result else { return unexpected("neither result nor error") };
    match (result.structured_content, result.content.into_iter().find_map(|block| block.text)) {
        (Some(structured), _) => Ok(structured.get().to_owned()),
        (None, Some(text)) => Ok(text),
        (None, None) => unexpected("a tool result without content"),
    }
}

pub fn shorten(text: &str) -> String {
    const CHARACTERS: usize = 600;
    let text = text.trim();
    match text.char_indices().nth(CHARACTERS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// A check that panicked cannot have left these maps half changed.
pub fn lock<T>(mutex: &Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_response_is_found_among_other_events() {
        let stream = "data: {\"method\":\"notifications/progress\"}\n\n: comment\r\nevent: message\r\ndata: {\"id\":7,\r\n\
                      data: \"result\":{}}\r\n\r\ndata: {\"id\":8}\n\n";
        assert_eq!(last_event(stream.as_bytes(), &json!(7)).ok().as_deref(), Some(r#"{"id":7,"result":{}}"#));
    }

    #[test]
    fn results_keep_the_text_of_the_server() {
        let respond = |text: &str| result(&Response { status: 200, session: None, text: text.to_owned() });
        let exact = r#"{"result":{"structuredContent":{"n":1.10},"content":[{"type":"text","text":"{}"}]}}"#;
        assert_eq!(respond(exact).as_deref(), Ok(r#"{"n":1.10}"#));
        assert_eq!(
            respond(r#"{"result":{"content":[{"type":"text","text":"{\"ok\":true}"}]}}"#).as_deref(),
            Ok(r#"{"ok":true}"#)
        );
        for nonsense in ["", "null", "<html>", "{}", r#"{"error":{"code":1}}"#, r#"{"result":{}}"#] {
            assert!(respond(nonsense).is_err(), "{nonsense}");
        }
    }
}
