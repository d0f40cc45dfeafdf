//! Client of the tools, as any program uses them over MCP.

use std::time::{Duration, Instant};

use agentprocess::json::Object;
use anyhow::{Context, bail};
use quorate_http::http::bearer::{PROFILES_HEADER, SEEN_HEADER};
use quorate_model::admin::ErrorBody;
use quorate_views::envelope::EnvelopeView;
use quorate_views::server::ListAnswer;
use reqwest::{Client as Http, RequestBuilder, Response, StatusCode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::connection::{Token, cannot_reach};
use super::{REPEAT_INTERVAL, REPEAT_TIMEOUT, other_error};
use crate::output::print_error_body;

/// The MCP revision with subscriptions.
const REVISION: &str = "2026-07-28";
/// The server ends a subscription earlier.
const LISTEN_TIMEOUT: Duration = Duration::from_hours(1);
const RESOURCE_NOT_FOUND: i64 = -32002;
const PAGE_ITEMS_MAX: u64 = 100;
const LINE_BYTES_MAX: usize = 1 << 20;

pub struct Mcp {
    pub url: String,
    pub token: Token,
    pub json: bool,
    /// The extensions that this client implements, with commas between them.
    pub profile: String,
    /// The findings of limits that the person has read.
    pub seen: Option<String>,
    pub http: Http,
}

/// A part of a list.
pub struct Page(ListAnswer<Box<RawValue>>);

impl Page {
    pub fn is_empty(&self) -> bool {
        self.0.items.is_empty()
    }

    pub fn read_items<T: DeserializeOwned>(&self) -> anyhow::Result<Vec<T>> {
        self.0.items.iter().map(|item| read(item)).collect()
    }

    /// Prints the list as JSON with `--json`, or else as a table.
    pub fn print<T: DeserializeOwned>(&self, json: bool, text: impl FnOnce(Vec<T>) -> String) -> anyhow::Result<()> {
        if json {
            println!("{}", serde_json::to_string(&self.0)?);
            return Ok(());
        }
        println!("{}", text(self.read_items()?));
        if self.0.next_cursor.is_some() {
            eprintln!("There are more. To see them, set a higher --limit.");
        }
        Ok(())
    }
}

#[derive(Deserialize)]
struct Answer {
    result: Option<CallResult>,
    error: Option<RpcError>,
}

#[derive(Deserialize)]
struct RpcError {
    message: String,
}

#[derive(Deserialize)]
struct CallResult {
    #[serde(rename = "structuredContent")]
    envelope: EnvelopeView<Box<RawValue>>,
}

impl Mcp {
    /// Calls a tool, and returns `data` as the server sent it. Repeats the call while its outcome is unknown: a change needs a
    /// `requestId`, so that it takes effect once.
    pub async fn call(&self, tool: &str, arguments: Object) -> anyhow::Result<Box<RawValue>> {
        let (mut call, mut params) = (Object::new(), Object::new());
        params.set("name", tool).set("arguments", arguments);
        call.set("jsonrpc", "2.0").set("id", 1_u64).set("method", "tools/call").set("params", params);
        let (body, start, mut sent) = (call.to_string(), Instant::now(), false);
        loop {
            let answer = super::answer(self.post(&body).await?).await;
            let is_known = match &answer {
                Ok((status, text)) => {
                    !matches!(*status, StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS)
                        && !is_retry(text)
                }
                Err(error) => error.is_connect() && !sent,
            };
            if is_known || start.elapsed() > REPEAT_TIMEOUT {
                let (status, text) = answer.map_err(|error| cannot_reach(&self.url, error))?;
                return self.read(status, &text);
            }
            sent = true;
            tokio::time::sleep(REPEAT_INTERVAL).await;
        }
    }

    /// The JSON text of a resource. `None` if the server has no such resource.
    pub async fn resource(&self, uri: &str) -> anyhow::Result<Option<String>> {
        let call =
            serde_json::json!({ "jsonrpc": "2.0", "id": 1, "method": "resources/read", "params": { "uri": uri } });
        let answer = super::answer(self.post(&call.to_string()).await?).await;
        let (status, body) = answer.map_err(|error| cannot_reach(&self.url, error))?;
        let answer: serde_json::Value = serde_json::from_str(&body).unwrap_or_default();
        match answer["result"]["contents"][0]["text"].as_str() {
            Some(text) => Ok(Some(text.to_owned())),
            None if answer["error"]["code"] == RESOURCE_NOT_FOUND => Ok(None),
            None => bail!("{} did not return {uri} ({status}); try again", self.url),
        }
    }

    /// Fetches at most `limit` items of a list.
    pub async fn list(&self, tool: &str, filter: &Object, limit: u64) -> anyhow::Result<Page> {
        let mut all = ListAnswer { items: Vec::new(), next_cursor: None };
        loop {
            let mut arguments = filter.clone();
            arguments.set("limit", (limit - all.items.len() as u64).min(PAGE_ITEMS_MAX));
            if let Some(cursor) = all.next_cursor.take() {
                arguments.set("cursor", cursor);
            }
            let page: ListAnswer<_> = read(&self.call(tool, arguments).await?)?;
            all.items.extend(page.items);
            all.next_cursor = page.next_cursor;
            if all.next_cursor.is_none() || all.items.len() as u64 >= limit {
                return Ok(Page(all));
            }
        }
    }

    /// Calls a tool that changes something, for `run` if it exists already.
    pub async fn change(&self, run: Option<&str>, tool: &str, mut arguments: Object) -> anyhow::Result<Box<RawValue>> {
        // With the run's id first, the call needs no other shard.
        let run = run.map_or_default(|run| format!("{run}:"));
        arguments.set("requestId", format!("{run}{}", uuid::Uuid::new_v4()));
        self.call(tool, arguments).await
    }

    /// Prints `data` as JSON with `--json`, or else with `print_text`.
    pub fn print<T: DeserializeOwned>(&self, data: &RawValue, print_text: impl FnOnce(&T)) -> anyhow::Result<()> {
        if self.json {
            println!("{data}");
        } else {
            print_text(&read(data)?);
        }
        Ok(())
    }

    async fn post(&self, body: &str) -> anyhow::Result<RequestBuilder> {
        let request = self.http.post(&self.url).bearer_auth(self.token.text(&self.http).await?);
        let mut request = request.header("content-type", "application/json").header(PROFILES_HEADER, &self.profile);
        if let Some(seen) = &self.seen {
            request = request.header(SEEN_HEADER, seen);
        }
        Ok(request.header("accept", "application/json, text/event-stream").body(body.to_owned()))
    }

    fn read(&self, status: StatusCode, text: &str) -> anyhow::Result<Box<RawValue>> {
        if status == StatusCode::UNAUTHORIZED {
            let server = self.url.trim_end_matches("/mcp");
            bail!("the access token is not valid{}; sign in again: quorate login {server}", other_error(status, text));
        }
        let Ok(answer) = serde_json::from_str::<Answer>(text) else {
            bail!("{} returned {status}{}", self.url, other_error(status, text));
        };
        let envelope = match (answer.result, answer.error) {
            (Some(result), _) => result.envelope,
            (None, error) => bail!("{} refused the call: {}", self.url, error.map_or_else(String::new, |e| e.message)),
        };
        match envelope {
            EnvelopeView { data: Some(data), .. } => Ok(data),
            EnvelopeView { error: Some(error), .. } => {
                Err(print_error_body(&ErrorBody { error: error.into() }, self.json))
            }
            EnvelopeView { .. } => bail!("unexpected response; do the server and this command have the same version?"),
        }
    }

    /// Tells when a resource has changed. Returns once the server listens: read the resource then.
    pub async fn listen(&self, uri: &str) -> anyhow::Result<Changes> {
        let params = serde_json::json!({
            "_meta": {
                "io.modelcontextprotocol/protocolVersion": REVISION,
                "io.modelcontextprotocol/clientCapabilities": {},
            },
            "notifications": { "resourceSubscriptions": [uri] },
        });
        let method = "subscriptions/listen";
        let body = serde_json::json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params }).to_string();
        let request = self.post(&body).await?.header("mcp-protocol-version", REVISION).header("mcp-method", method);
        let acknowledged = async {
            let response = request.timeout(LISTEN_TIMEOUT).send().await?.error_for_status()?;
            let mut changes = Changes { response, rest: Vec::new() };
            anyhow::ensure!(changes.next().await, "the server does not listen");
            Ok(changes)
        };
        tokio::time::timeout(super::TIMEOUT, acknowledged).await.context("the server does not answer")?
    }
}

/// An open stream of notices.
pub struct Changes {
    response: Response,
    /// Received bytes without a complete line.
    rest: Vec<u8>,
}

impl Changes {
    /// Waits for the next notice. `false`: the stream has ended.
    pub async fn next(&mut self) -> bool {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.rest.drain(..=end).collect();
                // Other lines are empty, or keep the connection open. The last message is a result without a method.
                if let Some(data) = line.strip_prefix(b"data:") {
                    let message: Option<serde_json::Value> = serde_json::from_slice(data).ok();
                    return message.is_some_and(|message| message["method"].is_string());
                }
                continue;
            }
            match self.response.chunk().await {
                Ok(Some(chunk)) if self.rest.len() < LINE_BYTES_MAX => self.rest.extend_from_slice(&chunk),
                Ok(_) | Err(_) => return false,
            }
        }
    }
}

fn is_retry(text: &str) -> bool {
    let answer = serde_json::from_str::<Answer>(text).ok();
    answer.and_then(|answer| answer.result?.envelope.error).is_some_and(|error| error.code == "retry")
}

pub fn read<T: DeserializeOwned>(data: &RawValue) -> anyhow::Result<T> {
    serde_json::from_str(data.get())
        .context("unexpected response; do the server and this command have the same version?")
}
