//! Requests as plain posts, in the client's own name or in that of an agent (`quorate-gateway-1`).
//!
//! A request for an agent has both tokens, and the cluster checks both. So the gateway decides nothing about identities, and remembers none.
//! Each request has another token, so a session of rmcp would not fit.

use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context, bail};
use quorate_views::envelope::RefusalView;
use reqwest::header::{self, HeaderMap, HeaderValue};
use reqwest::{Response, StatusCode, Url};
use serde_json::Value;
use serde_json::value::RawValue;
use tokio::time::timeout;
use tokio_util::bytes::Bytes;

use super::{Attempt, CallError, Role, Server, open_envelope, too_large};
use crate::views::RawFields;

pub const METADATA: &str = "/.well-known/oauth-protected-resource/mcp";
/// Time limit for a request on which an agent waits. Some clients give up after five seconds.
pub const SHORT_TIMEOUT: Duration = Duration::from_secs(4);
/// Time limit of a forwarded call. A submission can wait for a check by a model.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(45);
const RESOURCE_NOT_FOUND: i64 = -32002;

/// The agent for which a gateway sends a request.
pub struct Bearer {
    pub authorization: HeaderValue,
    /// The cluster's refusal of the token, if any. The client gets this answer, so that it signs in again.
    pub denial: OnceLock<Denial>,
}

pub struct Denial {
    pub status: StatusCode,
    pub challenge: Option<HeaderValue>,
    pub body: Bytes,
}

impl Server {
    /// The result of an MCP request, as the server has sent it. `params` is JSON.
    pub async fn request(
        &self,
        agent: Option<&Bearer>,
        (method, params): (&str, &str),
        query: Option<&str>,
        limit: Duration,
    ) -> Attempt {
        let body = Bytes::from(format!(r#"{{"jsonrpc":"2.0","id":1,"method":"{method}","params":{params}}}"#));
        self.repeat(method, limit, |node| self.request_once(node, agent, query, body.clone())).await
    }

    async fn request_once(&self, node: usize, agent: Option<&Bearer>, query: Option<&str>, body: Bytes) -> Attempt {
        let json = HeaderValue::from_static("application/json");
        let headers = HeaderMap::from_iter([(header::CONTENT_TYPE, json.clone()), (header::ACCEPT, json)]);
        let response = self.post(node, agent, headers, query, body).await?;
        let (status, challenge) = (response.status(), response.headers().get(header::WWW_AUTHENTICATE).cloned());
        let body = response.bytes().await?;
        if let Ok(result) =
            serde_json::from_slice(&body).and_then(|message: RawFields| message.required::<Box<RawValue>>("result"))
        {
            return Ok(match tool_data(&result) {
                Err(refused) if refused.is("retry") => Err(refused),
                Ok(_) | Err(_) => Ok(result),
            });
        }
        let message: Value = serde_json::from_slice(&body).unwrap_or_default();
        let text = String::from_utf8_lossy(&body);
        let reason = message["error_description"].as_str().unwrap_or(text.trim()).to_owned();
        let is_command = self.role == Role::Command;
        Ok(Err(match status {
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN if status == StatusCode::UNAUTHORIZED || !is_command => {
                drop(agent.map(|agent| agent.denial.set(Denial { status, challenge, body })));
                CallError::Unauthorized(reason)
            }
            StatusCode::PAYLOAD_TOO_LARGE => too_large(),
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS if is_command => {
                bail!("HTTP {status}: {reason}")
            }
            _ if let Some(text) = message["error"]["message"].as_str().filter(|_| !status.is_server_error()) => {
                let code = if message["error"]["code"] == RESOURCE_NOT_FOUND { "not_found" } else { "invalid" };
                CallError::Refused(RefusalView::new(code, text))
            }
            _ if is_command => CallError::Unavailable(format!("{} returned {status}: {reason}", self.url(node))),
            _ => bail!("HTTP {status}"),
        }))
    }

    /// Passes on a request that is for the cluster. Each write there is idempotent, so a failed connection leads to the next node.
    pub async fn forward(&self, agent: &Bearer, headers: &HeaderMap, body: &Bytes) -> anyhow::Result<Response> {
        let mut tries_left = self.urls.len();
        loop {
            let node = self.node.load(Ordering::Relaxed);
            let post = self.post(node, Some(agent), headers.clone(), None, body.clone());
            let answer = timeout(FORWARD_TIMEOUT, post).await.inspect_err(|_| self.leave(node)).context("no answer")?;
            if answer.is_ok() {
                return answer;
            }
            self.leave(node);
            if tries_left == 0 {
                return answer;
            }
            tries_left -= 1;
        }
    }

    async fn post(
        &self,
        node: usize,
        agent: Option<&Bearer>,
        headers: HeaderMap,
        query: Option<&str>,
        body: Bytes,
    ) -> anyhow::Result<Response> {
        let mut url = Url::parse(self.url(node))?;
        url.set_query(query);
        let own = self.credentials.token().await?;
        let request = self.http.post(url).headers(headers).headers(self.headers.clone()).body(body);
        let request = match agent {
            Some(agent) => request.header(header::AUTHORIZATION, &agent.authorization).header("quorate-gateway", &own),
            None => request.bearer_auth(&own),
        };
        let response = request.send().await?;
        if agent.is_none() && response.status() == StatusCode::UNAUTHORIZED {
            self.credentials.discard(&own).await;
        }
        Ok(response)
    }

    /// Where agents get their tokens (RFC 9728).
    pub async fn metadata(&self) -> anyhow::Result<Value> {
        let mut url = Url::parse(self.current_url())?;
        url.set_path(&format!("{}{METADATA}", url.path().trim_end_matches('/').trim_end_matches("/mcp")));
        Ok(self.http.get(url).timeout(SHORT_TIMEOUT).send().await?.error_for_status()?.json().await?)
    }
}

/// The `data` in the result of a tool call, or its refusal.
pub fn tool_data(result: &RawValue) -> Result<Box<RawValue>, CallError> {
    let content = serde_json::from_str(result.get()).and_then(|result: RawFields| result.required("structuredContent"));
    let envelope = content.ok().and_then(|content: Box<RawValue>| open_envelope(content.get()));
    envelope.unwrap_or_else(|| {
        Err(CallError::Unavailable("the result is not one of the Agent Process protocol".to_owned()))
    })
}
