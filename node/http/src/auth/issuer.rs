//! One trusted token issuer.

use std::sync::Arc;

use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde_json::Value;
use tokio::sync::SemaphorePermit;

use super::config::IssuerConfig;
use super::health::{Outage, TokenOutcomes};
use super::introspection::Introspection;
use super::key_source::{KeyError, KeySource, RemoteKeys};
use super::keys::KeySet;
use super::provider::{Provider, ProviderMetrics};
use super::sign_in::SignIn;
use super::{AuthError, TokenFault, unverified_claims};

pub struct Issuer {
    pub config: IssuerConfig,
    /// The sign-in flow, if people can sign in with this issuer.
    pub sign_in: Option<SignIn>,
    pub(super) verdicts: TokenOutcomes,
    verifier: Verifier,
}

enum Verifier {
    /// Verifies a token's signature with the issuer's keys.
    Keys(KeySource),
    /// Asks the issuer about each token.
    Introspection(Box<Introspection>),
}

/// Why a token is refused. The caller sees the error, operators also see the detail.
#[derive(Debug)]
pub struct Refusal {
    pub error: AuthError,
    pub detail: String,
}

impl Refusal {
    pub fn invalid(fault: TokenFault, detail: String) -> Self {
        Self { error: AuthError::Invalid(fault), detail }
    }

    pub fn unavailable(detail: String) -> Self {
        Self { error: AuthError::Unavailable, detail }
    }
}

impl Issuer {
    /// Keeps the fetched keys of `previous`, so that new settings work while an issuer is down.
    pub fn new(config: &IssuerConfig, previous: &[Self], metrics: &ProviderMetrics) -> Result<Self, String> {
        let sign_in = config.sign_in.as_ref().map(|sign_in| SignIn::new(config, sign_in, metrics)).transpose()?;
        let verifier = verifier(config, previous, metrics)?;
        Ok(Self { config: config.clone(), sign_in, verdicts: TokenOutcomes::default(), verifier })
    }

    /// Calls the issuer if its keys are missing or old, or if it is not known to answer.
    pub(super) async fn check(&self) {
        match &self.verifier {
            Verifier::Keys(KeySource::Fixed(_)) => {}
            Verifier::Keys(KeySource::Remote(keys)) => keys.refresh().await,
            Verifier::Introspection(introspection) => introspection.check(&self.config.issuer).await,
        }
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        match &self.verifier {
            Verifier::Keys(KeySource::Fixed(_)) => None,
            Verifier::Keys(KeySource::Remote(keys)) => keys.outage(),
            Verifier::Introspection(introspection) => introspection.outage(),
        }
    }

    /// Whether the token has the signature of a key that is at hand, whatever the settings allow. It must grant no access.
    pub(super) fn has_signed(&self, token: &str) -> bool {
        let (Verifier::Keys(keys), Ok(header)) = (&self.verifier, jsonwebtoken::decode_header(token)) else {
            return false;
        };
        let key = keys.find_cached(header.kid.as_deref(), header.alg);
        key.is_some_and(|key| signed_claims(token, &key, header.alg).is_ok())
    }

    /// Waits for a permit to ask the issuer about a token. Returns `None` for an issuer that uses keys instead of introspection.
    pub async fn permit(&self) -> Result<Option<SemaphorePermit<'_>>, Refusal> {
        match &self.verifier {
            Verifier::Keys(_) => Ok(None),
            Verifier::Introspection(introspection) => introspection.permit().await.map(Some),
        }
    }

    /// The claims of a token of this issuer. Their time limits and audience are not checked.
    pub async fn claims(&self, token: &str) -> Result<Value, Refusal> {
        match &self.verifier {
            Verifier::Keys(keys) => self.verify(keys, token).await,
            Verifier::Introspection(introspection) => introspection.claims(&self.config.issuer, token).await,
        }
    }

    /// The claims of an ID token that came directly from the issuer. Nothing but the signature is checked.
    pub async fn id_token_claims(&self, token: &str) -> Result<Value, Refusal> {
        match &self.verifier {
            Verifier::Keys(keys) => self.verify(keys, token).await,
            // The connection to the issuer shows who sent it (OpenID Connect Core §3.1.3.7).
            Verifier::Introspection(_) => unverified_claims(token).ok_or_else(|| {
                Refusal::invalid(TokenFault::Malformed, "the ID token is not a JSON Web Token".to_owned())
            }),
        }
    }

    async fn verify(&self, keys: &KeySource, token: &str) -> Result<Value, Refusal> {
        let malformed = |error| Refusal::invalid(TokenFault::Malformed, format!("the token is malformed: {error}"));
        let header = jsonwebtoken::decode_header(token).map_err(malformed)?;
        let (algorithm, kid) = (header.alg, header.kid.as_deref());
        if !self.config.algorithms.iter().any(|allowed| Algorithm::from(*allowed) == algorithm) {
            let allowed = &self.config.algorithms;
            let detail = format!("it is signed with {algorithm:?}, but the setting algorithms has only {allowed:?}");
            return Err(Refusal::invalid(TokenFault::AlgorithmNotAllowed, detail));
        }
        if header.crit.is_some() {
            let detail = "its header has critical extensions, which this server does not support".to_owned();
            return Err(Refusal::invalid(TokenFault::AlgorithmNotAllowed, detail));
        }
        let key = keys.find(kid, algorithm).await.map_err(|error| match error {
            KeyError::Unknown => {
                let id = kid
                    .map_or_else(|| "it names no key, and not exactly one".to_owned(), |kid| format!("no key {kid:?}"));
                Refusal::invalid(TokenFault::UnknownKey, format!("{id} of the issuer fits {algorithm:?}"))
            }
            KeyError::Unavailable(error) => Refusal::unavailable(format!("cannot fetch the issuer's keys: {error}")),
        })?;
        signed_claims(token, &key, algorithm).map_err(|error| {
            let is_signature = matches!(error.kind(), jsonwebtoken::errors::ErrorKind::InvalidSignature);
            let detail = format!("the signature does not match the issuer's key: {error}");
            if is_signature { Refusal::invalid(TokenFault::BadSignature, detail) } else { malformed(error) }
        })
    }
}

/// Verifies only the signature: `validity` checks the claims.
fn signed_claims(token: &str, key: &DecodingKey, algorithm: Algorithm) -> jsonwebtoken::errors::Result<Value> {
    let mut validation = Validation::new(algorithm);
    validation.validate_exp = false;
    validation.validate_aud = false;
    validation.required_spec_claims.clear();
    Ok(jsonwebtoken::decode::<Value>(token, key, &validation)?.claims)
}

fn verifier(config: &IssuerConfig, previous: &[Issuer], metrics: &ProviderMetrics) -> Result<Verifier, String> {
    let provider = |url: &str| Provider::new(config, url, metrics).map_err(|error| format!("{error:#}"));
    if let Some(introspection) = &config.introspection {
        let secret = std::env::var(&introspection.client_secret_env).unwrap_or_default();
        let provider = provider(&introspection.url)?;
        return Ok(Verifier::Introspection(Box::new(Introspection::new(introspection, &secret, provider))));
    }
    if let Some(url) = &config.jwks_url {
        let provider = provider(url)?;
        let fetched = previous.iter().find_map(|issuer| match &issuer.verifier {
            Verifier::Keys(KeySource::Remote(keys)) if keys.provider.is_same(&provider) => Some(Arc::clone(keys)),
            Verifier::Keys(_) | Verifier::Introspection(_) => None,
        });
        let keys = fetched.unwrap_or_else(|| Arc::new(RemoteKeys::new(provider)));
        return Ok(Verifier::Keys(KeySource::Remote(keys)));
    }
    if let Some(file) = &config.jwks_file {
        let text = std::fs::read(file).map_err(|e| format!("jwks_file {}: {e}", file.display()))?;
        let set: Value = serde_json::from_slice(&text).map_err(|e| format!("jwks_file {}: {e}", file.display()))?;
        return Ok(Verifier::Keys(KeySource::Fixed(KeySet::parse(&set)?)));
    }
    // `validate` reports a missing key set.
    let keys = config.jwks.as_ref().map_or_else(|| Ok(KeySet::default()), KeySet::parse)?;
    Ok(Verifier::Keys(KeySource::Fixed(keys)))
}
