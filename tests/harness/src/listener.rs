//! A client that waits for changes of resources (`subscriptions/listen`).

use std::time::Duration;

use reqwest::{Client, Response};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::Error;

const REVISION: &str = "2026-07-28";
const OPEN_TIMEOUT: Duration = Duration::from_mins(1);
const LISTEN_TIMEOUT: Duration = Duration::from_hours(24);

/// An open stream of notices.
pub struct Listener {
    response: Response,
    /// Received bytes without a complete line.
    rest: Vec<u8>,
}

impl Listener {
    /// Returns once the server has acknowledged the subscription. Read the resources then.
    pub async fn open(http: &Client, mcp_url: &str, token: &str, uris: &[&str]) -> Result<Self, Error> {
        let meta = json!({
            "io.modelcontextprotocol/protocolVersion": REVISION,
            "io.modelcontextprotocol/clientCapabilities": {},
        });
        let params = json!({ "_meta": meta, "notifications": { "resourceSubscriptions": uris } });
        let request = http
            .post(mcp_url)
            .timeout(LISTEN_TIMEOUT)
            .bearer_auth(token)
            .header("accept", "application/json, text/event-stream")
            .header("mcp-protocol-version", REVISION)
            .header("mcp-method", "subscriptions/listen")
            .json(&json!({ "jsonrpc": "2.0", "id": 1, "method": "subscriptions/listen", "params": params }));
        let mut listener = Self { response: timeout(OPEN_TIMEOUT, request.send()).await??, rest: Vec::new() };
        let first = timeout(OPEN_TIMEOUT, listener.message()).await??;
        match first {
            Some(message) if message["params"]["notifications"]["resourceSubscriptions"] == json!(uris) => Ok(listener),
            other => Err(format!("not an acknowledgement of {uris:?}: {other:?}").into()),
        }
    }

    /// The URI of the next resource that has changed. `None`: the server has ended the stream.
    pub async fn changed(&mut self) -> Result<Option<String>, Error> {
        let message = self.message().await?;
        Ok(message.and_then(|message| message["params"]["uri"].as_str().map(str::to_owned)))
    }

    async fn message(&mut self) -> Result<Option<Value>, Error> {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.rest.drain(..=end).collect();
                // Other lines are empty or keep the connection open.
                if let Some(data) = line.strip_prefix(b"data:") {
                    return Ok(Some(serde_json::from_slice(data)?));
                }
                continue;
            }
            let Some(chunk) = self.response.chunk().await? else { return Ok(None) };
            self.rest.extend_from_slice(&chunk);
        }
    }
}
