//! Sends requests to the servers of token issuers.

use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, bail};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use quorate_adapters::blocking::poll;
use quorate_adapters::http_client::oauth::read_limited;
use quorate_adapters::http_client::{client, client_trusting};
use quorate_env::live::Live;
use reqwest::{Method, RequestBuilder, Url, header};
use serde_json::Value;

use super::config::IssuerConfig;
use super::validate::is_trustworthy_url;

/// Time limit of a request, including its response.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The pods of many clusters cannot reach the internet, and a token waits for the keys.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);
const ERROR_CHARS_MAX: usize = 500;

/// The characters to encode in forms. Some issuers do not decode a client's credentials, so the set is minimal.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// One URL of a token issuer.
pub struct Provider {
    issuer: String,
    url: String,
    /// The authorities to trust for HTTPS. `None`: those of the system.
    authorities: Option<Vec<u8>>,
    token_file: Option<PathBuf>,
    /// What the file has contained lately. Kubernetes replaces it every hour.
    token: Option<Live<Result<String, String>>>,
    pub(super) client: reqwest::Client,
    discovery: Option<Discovery>,
    metrics: ProviderMetrics,
}

/// The issuer of a managed Kubernetes cluster is a public server. EKS has its keys only there, and not at the API server.
struct Discovery {
    /// Trusts the system's authorities, and sends no token.
    client: reqwest::Client,
    /// Whether discovery has ever answered. From then on, a failure is an outage, and no reason to ask the API server.
    has_answered: AtomicBool,
}

pub(super) fn discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

/// Whether the issuer of a Kubernetes cluster is another server than its API server, which has several names.
fn is_outside_api_server(issuer: &str, api_url: &str) -> bool {
    let (Ok(issuer_url), Ok(api_url)) = (Url::parse(issuer), Url::parse(api_url)) else { return false };
    let is_inside = issuer_url.host_str().is_some_and(|host| host.starts_with("kubernetes.default"));
    is_trustworthy_url(issuer) && !is_inside && issuer_url.origin() != api_url.origin()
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
        let read_token = |file: PathBuf| {
            poll(move || std::fs::read_to_string(&file).map_err(|e| format!("jwks_token_file {}: {e}", file.display())))
        };
        let token = issuer.jwks_token_file.clone().map(read_token).transpose()?;
        let mut discovery = None;
        if token.is_some() && is_outside_api_server(&issuer.issuer, url) {
            discovery = Some(Discovery { client: client(DISCOVERY_TIMEOUT)?, has_answered: AtomicBool::new(false) });
        }
        let client = match &authorities {
            Some(certificates) => client_trusting(certificates, TIMEOUT).context("ca_file")?,
            None => client(TIMEOUT)?,
        };
        Ok(Self {
            issuer: issuer.issuer.clone(),
            url: url.to_owned(),
            authorities,
            token_file: issuer.jwks_token_file.clone(),
            token,
            client,
            discovery,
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

    pub fn request(&self, method: Method) -> RequestBuilder {
        self.client.request(method, &self.url)
    }

    /// A request with an access token, to any URL of the issuer.
    pub fn get_with_token(&self, url: &str, token: &str) -> RequestBuilder {
        self.client.get(url).bearer_auth(token).header(header::ACCEPT, "application/json")
    }

    /// A form from a client of the issuer.
    pub fn post_form(&self, (id, secret): (&str, &str), fields: &[(&str, &str)]) -> RequestBuilder {
        let encode = |text: &str| utf8_percent_encode(text, ENCODED).to_string();
        let fields: Vec<_> = fields.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        self.request(Method::POST)
            // RFC 6749 §2.3.1 encodes both before they are joined.
            .basic_auth(encode(id), Some(encode(secret)))
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::ACCEPT, "application/json")
            .body(fields.join("&"))
    }

    /// The issuer's JWK set, and the URL that it is from.
    pub(super) async fn key_set(&self) -> Result<(Value, String), String> {
        if let Some(discovery) = &self.discovery {
            match self.discovered_key_set(discovery).await {
                Err(error) if !discovery.has_answered.load(Ordering::Relaxed) => {
                    tracing::debug!(error, "the issuer has no public keys; asking the API server");
                }
                discovered => return self.count(discovered),
            }
        }
        Ok((self.send(self.request(Method::GET)).await?, self.url.clone()))
    }

    async fn discovered_key_set(&self, discovery: &Discovery) -> Result<(Value, String), String> {
        let get = async |url: &str| {
            Self::answer(discovery.client.get(url)).await.map_err(|error| format!("{url}: {error:#}"))
        };
        let metadata = get(&discovery_url(&self.issuer)).await?;
        let url =
            metadata["jwks_uri"].as_str().filter(|url| is_trustworthy_url(url) && metadata["issuer"] == self.issuer);
        let url =
            url.ok_or_else(|| format!("the metadata of {} has no https jwks_uri for this issuer", self.issuer))?;
        let set = get(url).await?;
        discovery.has_answered.store(true, Ordering::Relaxed);
        Ok((set, url.to_owned()))
    }

    /// Returns the JSON of a successful response.
    pub async fn send(&self, mut request: RequestBuilder) -> Result<Value, String> {
        let answer = async {
            if let Some(token) = &self.token {
                request = request.bearer_auth((*token.get()).clone().map_err(anyhow::Error::msg)?.trim());
            }
            Self::answer(request).await
        };
        self.count(answer.await.map_err(|error| format!("{}: {error:#}", self.url)))
    }

    pub(super) fn count<T>(&self, answer: Result<T, String>) -> Result<T, String> {
        let outcome = if answer.is_ok() { "ok" } else { "failed" };
        self.metrics.0.get_or_create(&RequestLabels { issuer: self.issuer.clone(), outcome }).inc();
        answer
    }

    async fn answer(request: RequestBuilder) -> anyhow::Result<Value> {
        let response = read_limited(request.send().await.map_err(reqwest::Error::without_url)?).await?;
        let (status, answer) = (response.status(), serde_json::from_slice::<Value>(response.body()));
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
