//! Tries a token issuer for `quorate doctor`, with the clients that the server uses.

use quorate_model::outcome::Outcome;
use reqwest::{Method, header};
use serde_json::{Value, json};

use super::config::IssuerConfig;
use super::issuer::Issuer;
use super::keys::KeySet;
use super::provider::{Provider, ProviderMetrics};
use super::{AuthError, TokenFault, now};

/// A `Date` header has whole seconds.
const DATE_PRECISION_S: u64 = 1;

pub struct IssuerProbe {
    issuer: Issuer,
    /// The provider to ask for keys or introspection. `None` if the keys are in the settings and nobody signs in.
    provider: Option<Provider>,
}

impl IssuerProbe {
    /// Reads the files that the settings name.
    pub fn new(config: &IssuerConfig) -> Result<Self, String> {
        let metrics = ProviderMetrics::default();
        let discovery = super::provider::discovery_url(&config.issuer);
        let url = config
            .jwks_url
            .as_ref()
            .or(config.introspection.as_ref().map(|introspection| &introspection.url))
            .or(config.sign_in.is_some().then_some(&discovery));
        let provider = url.map(|url| Provider::new(config, url, &metrics)).transpose();
        let provider = provider.map_err(|error| format!("{error:#}"))?;
        Ok(Self { issuer: Issuer::new(config, &[], &metrics)?, provider })
    }

    /// Whether a key of the issuer fits one of the allowed algorithms.
    pub async fn keys(&self) -> Outcome {
        let (set, source) = match self.key_set().await {
            Ok(found) => found,
            Err(error) => {
                return Outcome::call_failed(error, "Set jwks_url to the jwks_uri in the issuer's metadata.");
            }
        };
        if let Err(error) = KeySet::parse(&set) {
            return Outcome::failed(error, "Set jwks_url to the jwks_uri in the issuer's metadata.");
        }
        let algorithms = &self.issuer.config.algorithms;
        let fits = |key: &Value| {
            let single = KeySet::parse(&json!({ "keys": [key] }));
            single.is_ok_and(|single| algorithms.iter().any(|allowed| single.find(None, (*allowed).into()).is_some()))
        };
        match set["keys"].as_array().into_iter().flatten().filter(|key| fits(key)).count() {
            0 => Outcome::failed(
                format!("no key {source} fits {algorithms:?}"),
                "Set algorithms to the algorithm that the issuer signs with.",
            ),
            count => Outcome::works(format!("keys for {algorithms:?} {source}: {count}")),
        }
    }

    /// Returns the issuer's key set, and where it is from.
    async fn key_set(&self) -> Result<(Value, String), String> {
        let config = &self.issuer.config;
        if let (Some(_), Some(provider)) = (&config.jwks_url, &self.provider) {
            return provider.key_set().await.map(|(set, url)| (set, format!("at {url}")));
        }
        let Some(file) = &config.jwks_file else {
            return Ok((config.jwks.clone().unwrap_or_default(), "in the settings".to_owned()));
        };
        let text = std::fs::read(file).map_err(|error| format!("jwks_file: {error}"))?;
        let set = serde_json::from_slice(&text).map_err(|error| format!("jwks_file: {error}"))?;
        Ok((set, format!("in {}", file.display())))
    }

    /// Asks about a token that does not exist.
    pub async fn introspection(&self) -> Outcome {
        match self.issuer.claims(&format!("quorate-doctor-{}", uuid::Uuid::new_v4())).await {
            Err(refusal) if refusal.error == AuthError::Invalid(TokenFault::NotActive) => {
                Outcome::works("the issuer answers this client that a made-up token is not active")
            }
            Err(refusal) => Outcome::call_failed(
                refusal.detail,
                "Check introspection.url, client_id and the secret, and that this client may introspect tokens.",
            ),
            Ok(_) => Outcome::failed(
                "the issuer says that a made-up token is active",
                "Set introspection.url to the introspection_endpoint in the issuer's metadata.",
            ),
        }
    }

    /// Compares this machine's clock with the `Date` of a response, whatever its status.
    pub async fn clock(&self, leeway_s: u64) -> Outcome {
        let Some(provider) = &self.provider else { return Outcome::not_tried("the server never calls this issuer") };
        let before = now().as_secs();
        let request = provider.request(Method::GET).header(header::CACHE_CONTROL, "no-cache");
        let Ok(response) = request.send().await else { return Outcome::not_tried("the issuer does not answer") };
        let after = now().as_secs();
        let headers = response.headers();
        let Some(date) = headers.get(header::DATE).and_then(|date| parse_date(date.as_bytes())) else {
            return Outcome::not_tried("the issuer's response has no Date header");
        };
        let (ahead, behind) = (before.saturating_sub(date), date.saturating_sub(after));
        if ahead.max(behind) <= leeway_s.max(DATE_PRECISION_S) {
            return Outcome::works(format!("differs by {} s from the issuer's Date header", ahead.max(behind)));
        }
        if ahead > 0 && headers.get(header::AGE).is_some_and(|age| age != "0") {
            return Outcome::not_tried("a cache answers for the issuer, so its Date header is old");
        }
        let difference = if ahead > 0 { format!("{ahead} s ahead of") } else { format!("{behind} s behind") };
        Outcome::failed(
            format!("this machine is {difference} the issuer, but auth.leeway_s is {leeway_s}"),
            "Synchronize both clocks with NTP.",
        )
    }

    pub async fn discovery(&self) -> Outcome {
        let Some(sign_in) = &self.issuer.sign_in else { return Outcome::not_configured("sign_in") };
        match sign_in.try_discovery().await {
            Ok(()) => Outcome::works("the metadata names this issuer and its endpoints"),
            Err(refusal) => Outcome::call_failed(
                refusal.detail,
                "Set issuer to exactly the issuer in the provider's metadata, with or without its final slash.",
            ),
        }
    }

    /// Redeems a code that does not exist, as the client of the pages. `callback` is their redirect URI.
    pub async fn token_endpoint(&self, callback: &str) -> Outcome {
        let Some(sign_in) = &self.issuer.sign_in else { return Outcome::not_configured("sign_in") };
        if sign_in.try_discovery().await.is_err() {
            return Outcome::not_tried("discovery failed");
        }
        let error = match sign_in.try_made_up_code(callback).await {
            Ok(()) => {
                return Outcome::failed("the issuer gives tokens for a made-up code", "Do not trust this issuer.");
            }
            Err(refusal) => refusal.detail,
        };
        // RFC 6749 §5.2.
        if error.contains("invalid_grant") {
            return Outcome::works("the issuer refuses a made-up code (invalid_grant), but not the client");
        }
        if error.contains("invalid_request") {
            return Outcome::not_tried(format!("the issuer refuses the form of a made-up code: {error}"));
        }
        Outcome::call_failed(
            error,
            "Check sign_in.client_id and the secret. The client must be confidential, and allow the authorization code flow.",
        )
    }
}

/// Parses an HTTP date into seconds since 1970.
fn parse_date(text: &[u8]) -> Option<u64> {
    let date = jiff::fmt::rfc2822::DateTimeParser::new().parse_timestamp(text).ok()?;
    u64::try_from(date.as_second()).ok()
}
