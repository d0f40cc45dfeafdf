//! Sends requests to the servers of token issuers.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use quorate_adapters::http_client::{client, client_trusting};
use reqwest::{Method, RequestBuilder, header};
use serde_json::Value;

use super::config::IssuerConfig;

/// Time limit of a request, including its response.
pub const TIMEOUT: Duration = Duration::from_secs(5);
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const ERROR_CHARS_MAX: usize = 500;

/// For forms. Some issuers do not decode the credentials of a client, so only what must be encoded is.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// One URL of a token issuer.
pub struct Provider {
    issuer: String,
    url: String,
    /// The authorities to trust for HTTPS. `None`: those of the system.
    authorities: Option<Vec<u8>>,
    token_file: Option<PathBuf>,
    client: reqwest::Client,
    metrics: ProviderMetrics,
}

/// Requests to token issuers. The settings limit the number of issuers.
#[derive(Clone, Debug, Default)]
pub struct ProviderMetrics(Family<RequestLabels, Counter>);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RequestLabels {
    issuer: String,
    outcome: &'static str,
}

impl Collector for ProviderMetrics {
    fn encode(&self, mut encoder: DescriptorEncoder) -> fmt::Result {
        let help = "Requests for keys of token issuers or about tokens, by issuer and outcome (ok, failed)";
        self.0.encode(encoder.encode_descriptor("token_issuer_requests", help, None, self.0.metric_type())?)
    }
}

impl Provider {
    pub fn new(issuer: &IssuerConfig, url: &str, metrics: &ProviderMetrics) -> anyhow::Result<Self> {
        let authorities = issuer
            .ca_file
            .as_ref()
            .map(|file| std::fs::read(file).with_context(|| format!("ca_file {}", file.display())));
        let authorities = authorities.transpose()?;
        let client = match &authorities {
            Some(certificates) => client_trusting(certificates, TIMEOUT).context("ca_file")?,
            None => client(TIMEOUT)?,
        };
        Ok(Self {
            issuer: issuer.issuer.clone(),
            url: url.to_owned(),
            authorities,
            token_file: issuer.jwks_token_file.clone(),
            client,
            metrics: metrics.clone(),
        })
    }

    /// Whether both send the same requests.
    pub fn is_same(&self, other: &Self) -> bool {
        let parts = |provider: &Self| {
            (provider.url.clone(), provider.authorities.clone(), provider.token_file.clone(), provider.issuer.clone())
        };
        parts(self) == parts(other)
    }

    pub fn url(&self) -> &str {
        &self.url
    }

    pub fn request(&self, method: Method) -> RequestBuilder {
        self.client.request(method, &self.url)
    }

    /// A request with an access token, to any URL of the issuer.
    pub fn get_with_token(&self, url: &str, token: &str) -> RequestBuilder {
        self.client.get(url).bearer_auth(token).header(header::ACCEPT, "application/json")
    }

    /// A form from a client of the issuer, to any of its URLs.
    pub fn post_form(&self, url: &str, (id, secret): (&str, &str), fields: &[(&str, &str)]) -> RequestBuilder {
        let encode = |text: &str| utf8_percent_encode(text, ENCODED).to_string();
        let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        self.client
            .post(url)
            // RFC 6749 §2.3.1 encodes both before they are joined.
            .basic_auth(encode(id), Some(encode(secret)))
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json")
            .body(fields.join("&"))
    }

    /// Returns the JSON of a successful response.
    pub async fn send(&self, request: RequestBuilder) -> Result<Value, String> {
        let answer = self.answer(request).await.map_err(|error| format!("{}: {error:#}", self.url));
        let outcome = if answer.is_ok() { "ok" } else { "failed" };
        self.metrics.0.get_or_create(&RequestLabels { issuer: self.issuer.clone(), outcome }).inc();
        answer
    }

    async fn answer(&self, mut request: RequestBuilder) -> anyhow::Result<Value> {
        if let Some(file) = &self.token_file {
            // Kubernetes replaces it every hour.
            let token = std::fs::read_to_string(file).with_context(|| format!("jwks_token_file {}", file.display()))?;
            request = request.bearer_auth(token.trim());
        }
        let mut response = request.send().await.map_err(reqwest::Error::without_url)?;
        let status = response.status();
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(reqwest::Error::without_url)? {
            body.extend_from_slice(&chunk);
            if body.len() > RESPONSE_BYTES_MAX {
                bail!("the response is larger than {RESPONSE_BYTES_MAX} bytes");
            }
        }
        let answer = serde_json::from_slice::<Value>(&body);
        if !status.is_success() {
            let error = answer.ok().and_then(|answer| {
                let description = answer.get("error_description").and_then(Value::as_str);
                Some(format!(" ({})", oauth_error(answer.get("error")?.as_str()?, description)))
            });
            bail!("the response has status {status}{}", error.unwrap_or_default());
        }
        answer.context("the response is not JSON")
    }
}

/// An error response (RFC 6749 §5.2) for the log, on one line.
pub fn oauth_error(error: &str, description: Option<&str>) -> String {
    let short = |text: &str| format!("{:?}", text.chars().take(ERROR_CHARS_MAX).collect::<String>());
    [Some(error), description].into_iter().flatten().map(short).collect::<Vec<_>>().join(": ")
}
