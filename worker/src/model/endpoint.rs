//! The chat API of a model.

use std::time::Duration;

use anyhow::ensure;
use async_openai::config::OpenAIConfig;
use async_openai::error::OpenAIError;
use async_openai::traits::RequestOptionsBuilder as _;
use reqwest::{StatusCode, Url};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

use crate::log::shorten;
use crate::task::Progress;

const CHECK_TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_mins(10);
/// How long one try waits for a model that is down or rate-limited. A short outage must not escalate all ready steps.
const OUTAGE_TIMEOUT: Duration = Duration::from_mins(1);

pub struct Endpoint {
    client: async_openai::Client<OpenAIConfig>,
    /// Of the base URL.
    query: Vec<(String, String)>,
}

impl Endpoint {
    pub async fn connect(url: &Url, http: &reqwest::Client) -> anyhow::Result<Self> {
        let key = std::env::var("OPENAI_API_KEY").unwrap_or_default();
        let key = key.trim();
        ensure!(!key.contains(char::is_control), "OPENAI_API_KEY must be one line");
        let (base, suffix) = url.as_str().split_at(url.as_str().find('?').unwrap_or(url.as_str().len()));
        let base = base.trim_end_matches('/').trim_end_matches("/chat/completions");
        let query: Vec<(String, String)> = url.query_pairs().into_owned().collect();
        let mut config = OpenAIConfig::new().with_api_base(base).with_api_key(key);
        // Checks the address and the key for free. Not every server lists its models, so any other status is fine.
        let mut models = http.get(format!("{base}/models{suffix}")).bearer_auth(key).timeout(CHECK_TIMEOUT);
        // Azure's URLs with a version take the key in a header of their own.
        if query.iter().any(|(name, _)| name == "api-version") {
            config = config.with_header("api-key", key)?;
            models = models.header("api-key", key);
        }
        let status = models.send().await.map_err(reqwest::Error::without_url)?.status();
        ensure!(status != StatusCode::UNAUTHORIZED, "HTTP {status}; check OPENAI_API_KEY");
        Ok(Self { client: async_openai::Client::build(http.clone(), config), query })
    }

    pub async fn complete(&self, request: &Value, progress: &Progress) -> Result<Value, String> {
        let chat = self.client.chat().query(&self.query).map_err(|error| error.to_string())?;
        let (start, mut pause) = (Instant::now(), Duration::from_secs(1));
        loop {
            let error = match timeout(REQUEST_TIMEOUT, chat.create_byot(request)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(_) => return Err(format!("no answer within {REQUEST_TIMEOUT:?}")),
            };
            let may_recover = is_outage(&error) && start.elapsed() < OUTAGE_TIMEOUT;
            let reason = shorten(&anyhow::Error::new(error).root_cause().to_string(), 500);
            if !may_recover {
                return Err(reason);
            }
            progress.report(&format!("waiting for the model: {reason}"));
            sleep(pause).await;
            pause *= 2;
        }
    }
}

fn is_outage(error: &OpenAIError) -> bool {
    if let OpenAIError::ApiError(response) = error {
        return response.status_code.is_server_error() || response.status_code == StatusCode::TOO_MANY_REQUESTS;
    }
    matches!(error, OpenAIError::Reqwest(_))
}
