//! Sends requests to the chat API of a model.

use std::time::Duration;

use anyhow::ensure;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{RequestBuilder, Url};
use serde_json::Value;

use super::rejection::{Kind, Rejection};
use super::responses;
use crate::transport;

pub const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
pub const REQUEST_TIMEOUT: Duration = Duration::from_mins(10);
const RESPONSE_BYTES_MAX: usize = 32 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Api {
    ChatCompletions,
    /// See [`responses`].
    Responses,
}

pub struct Endpoint {
    http: reqwest::Client,
    base_url: String,
    /// The API key, which can be empty.
    key: String,
}

impl Endpoint {
    pub fn new(url: &Url, http: &reqwest::Client) -> anyhow::Result<Self> {
        let key = std::env::var("OPENAI_API_KEY").unwrap_or_default().trim().to_owned();
        ensure!(!key.contains(char::is_control), "OPENAI_API_KEY must be one line");
        Ok(Self { http: http.clone(), base_url: url.to_string(), key })
    }

    /// Checks the address, the key and the name for free. Returns whether there is a doubt, which only a chat request can
    /// settle: servers have aliases for models, and some take the key for this list in another header.
    pub async fn doubts(&self, model: &str) -> Result<bool, Rejection> {
        match self.send(self.http.get(quorate_views::chat::url(&self.base_url, "models")), CHECK_TIMEOUT).await {
            Ok(list) => {
                // Gemini and Ollama list longer names.
                let names = [model.to_owned(), format!("models/{model}"), format!("{model}:latest")];
                let lacks = |models: &Vec<Value>| !models.iter().any(|one| names.iter().any(|name| one["id"] == *name));
                // Ollama without models sends `null`.
                Ok(list.get("data").is_some_and(|data| data.as_array().is_none_or(lacks)))
            }
            Err(rejection) if rejection.status.is_none() => Err(rejection),
            // Not every server lists its models, so other statuses are fine.
            Err(rejection) => Ok(matches!(rejection.status, Some(300..=403))),
        }
    }

    /// Returns a chat completion that has a choice.
    pub async fn complete(&self, api: Api, request: String, timeout: Duration) -> Result<Value, Rejection> {
        let route = if api == Api::Responses { "responses" } else { "chat/completions" };
        let post = self.http.post(quorate_views::chat::url(&self.base_url, route));
        let mut response = self.send(post.header(CONTENT_TYPE, "application/json").body(request), timeout).await?;
        if api == Api::Responses {
            response = responses::to_completion(response);
        }
        let choice = &response["choices"][0];
        // OpenRouter has sent the status 200 before the provider behind it fails.
        if let Some(failed) = [choice, &response].into_iter().find(|part| part["error"].is_object()) {
            let code = failed["error"]["code"].as_u64().and_then(|code| u16::try_from(code).ok());
            let status = code.filter(|code| (400..600).contains(code)).unwrap_or(502);
            return Err(Rejection::read(status, None, failed, &self.key));
        }
        if response.as_str().is_some_and(|text| text.starts_with('<')) {
            return Err(Rejection::new(Kind::Refused, "the response is a web page"));
        }
        if !choice.is_object() || choice["finish_reason"] == "error" {
            return Err(Rejection::new(Kind::Outage, "the response has no answer"));
        }
        Ok(response)
    }

    /// Returns the body, as a string if it is not JSON.
    async fn send(&self, mut request: RequestBuilder, timeout: Duration) -> Result<Value, Rejection> {
        if !self.key.is_empty() {
            request = request.bearer_auth(&self.key);
            if quorate_views::chat::needs_api_key_header(&self.base_url) {
                request = request.header("api-key", &self.key);
            }
        }
        let mut response = request.timeout(timeout).send().await.map_err(no_response)?;
        let mut bytes = Vec::new();
        while let Some(part) = response.chunk().await.map_err(no_response)? {
            if bytes.len() + part.len() > RESPONSE_BYTES_MAX {
                return Err(Rejection::new(Kind::Refused, format!("the response has over {RESPONSE_BYTES_MAX} bytes")));
            }
            bytes.extend_from_slice(&part);
        }
        let body = serde_json::from_slice(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).trim().into());
        if response.status().is_success() {
            return Ok(body);
        }
        let retry_after = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
        Err(Rejection::read(response.status().as_u16(), retry_after, &body, &self.key))
    }
}

fn no_response(error: reqwest::Error) -> Rejection {
    Rejection::new(Kind::Outage, transport::root_cause(&error.without_url()))
}
