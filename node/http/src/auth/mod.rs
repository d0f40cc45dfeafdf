//! OAuth 2.1 resource server: verifies a bearer token and maps it to exactly one caller (AUTH-401).

mod advertised;
mod agent_keys;
pub mod config;
pub mod dev;
pub mod explain;
pub mod health;
mod introspection;
mod issuer;
mod key_source;
mod keys;
mod people;
pub mod probe;
mod provider;
mod rules;
mod seen_groups;
pub mod sign_in;
#[cfg(test)]
pub(crate) mod tests;
mod token_cache;
mod token_fault;
mod validate;
mod validity;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use prometheus_client::collector::Collector;
use quorate_model::settings::{ConfigError, Errors};
use quorate_proto::Caller;
use quorate_proto::agent_keys::TOKEN_PREFIX;
use quorate_service::api::Api;
use serde_json::Value;

use config::{AuthConfig, IssuerConfig};
use issuer::{Issuer, Refusal};
use people::IdentityObserver;
use provider::ProviderMetrics;
use seen_groups::SeenGroups;
use token_cache::TokenCache;
pub use token_fault::TokenFault;
pub(crate) use validity::RESOURCE_QUERIES;

/// Maximum size of a token. It fits the most groups that a token can have, with ids of Entra ID.
const TOKEN_BYTES_MAX: usize = 60 * 1024;
/// Each token is checked again after this time, so that a revoked key or token stops working soon.
const ACCEPTED_TTL: Duration = Duration::from_mins(1);
/// How long a token that introspection refused is cached. Otherwise each repeated call would ask the issuer again.
const REFUSED_TTL: Duration = Duration::from_secs(10);

/// Why a caller is refused. The caller sees this text; details are in the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthError {
    /// 401. The token is malformed, expired, for another audience, or not signed by a trusted issuer.
    #[error("the access token is not valid: {0}")]
    Invalid(TokenFault),
    /// 403. The token is valid, but the identity rules do not accept it.
    #[error("the access token is valid, but this server grants no access to its owner")]
    NoIdentity,
    /// The token omits its groups because there are too many (403). Without them, the caller would miss work without noticing.
    #[error(
        "the token issuer left the groups out of the token, because there are too many; an administrator must limit the \
         token to the groups that are assigned to this application, or use app roles"
    )]
    GroupOverage,
    /// 503. The issuer does not answer.
    #[error("the server cannot check the access token, because the token issuer does not answer; try again later")]
    Unavailable,
    /// The catalog did not answer, which gives status 503.
    #[error("this node cannot check the agent key, because it does not reach the catalog's leader; try again later")]
    CatalogUnavailable,
    /// The token is only for the administration API (403).
    #[error("this token is only for the administration API; to work on runs, use the key or token of an agent")]
    Machine,
    /// The gateway's token is refused (403). The agent must not take this for a fault of its own token.
    #[error(
        "the gateway's own token is not that of an agent in this organization, or has expired; its operator must replace it"
    )]
    Gateway,
    /// A person's token was sent through a gateway (403). An agent that has such a token could approve its own calls.
    #[error(
        "a gateway takes only the token of an agent, and this is a person's; use an agent key or an assistant's sign-in"
    )]
    PersonAtGateway,
}

impl AuthError {
    /// Returns the metric label for this error.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Invalid(fault) => fault.as_str(),
            Self::NoIdentity => "no identity",
            Self::GroupOverage => "group overage",
            Self::Unavailable => "issuer unavailable",
            Self::CatalogUnavailable => "catalog unavailable",
            Self::Machine => "machine",
            Self::Gateway => "gateway",
            Self::PersonAtGateway => "person at gateway",
        }
    }
}

pub struct Authenticator {
    issuers: Vec<Issuer>,
    leeway_s: u64,
    scopes: Vec<String>,
    accepted: TokenCache<Caller>,
    /// The cache of refused tokens. It holds only tokens that an issuer was asked about.
    refused: TokenCache<AuthError>,
    seen_groups: Arc<SeenGroups>,
    people: Arc<IdentityObserver>,
    /// The API that verifies agent keys. It is weak, since the authenticator must not keep the store open.
    api: Arc<OnceLock<Weak<Api>>>,
    metrics: ProviderMetrics,
}

impl Authenticator {
    /// Reads the files that the settings name. Returns every error of the settings.
    pub fn new(config: &AuthConfig) -> Result<Self, Vec<ConfigError>> {
        Self::build(config, &[], Arc::default(), ProviderMetrics::default())
    }

    /// Applies new settings. Keeps fetched keys, but no decision about a token.
    pub fn with_config(&self, config: &AuthConfig) -> Result<Self, Vec<ConfigError>> {
        let new = Self::build(config, &self.issuers, Arc::clone(&self.seen_groups), self.metrics.clone())?;
        Ok(Self { people: Arc::clone(&self.people), api: Arc::clone(&self.api), ..new })
    }

    fn build(
        config: &AuthConfig,
        previous: &[Issuer],
        seen_groups: Arc<SeenGroups>,
        metrics: ProviderMetrics,
    ) -> Result<Self, Vec<ConfigError>> {
        let mut errors = Errors::default();
        config.validate(&environment(), &mut errors);
        let mut issuers = Vec::new();
        for (index, issuer) in config.issuers.iter().enumerate() {
            match Issuer::new(issuer, previous, &metrics) {
                Ok(issuer) => issuers.push(issuer),
                Err(error) => errors.add(format!("auth.issuers[{index}]"), error),
            }
        }
        let errors = errors.into_vec();
        if !errors.is_empty() {
            return Err(errors);
        }
        let (accepted, refused) = (TokenCache::new(ACCEPTED_TTL), TokenCache::new(REFUSED_TTL));
        Ok(Self {
            issuers,
            leeway_s: config.leeway_s,
            scopes: config.scopes.clone(),
            accepted,
            refused,
            seen_groups,
            people: Arc::default(),
            api: Arc::default(),
            metrics,
        })
    }

    /// `token` is the bearer token without the word `Bearer`.
    pub async fn authenticate(&self, token: &str) -> Result<Caller, AuthError> {
        if token.starts_with(TOKEN_PREFIX) {
            return self.authenticate_key(token).await;
        }
        if let Some(outcome) = self.cached(token) {
            return outcome;
        }
        self.decide(token).await.map_err(|Refusal { error, detail }| {
            match error {
                AuthError::Invalid(_) => tracing::debug!(detail, "refused a token"),
                AuthError::NoIdentity
                | AuthError::GroupOverage
                | AuthError::Machine
                | AuthError::Gateway
                | AuthError::PersonAtGateway => {
                    tracing::warn!(detail, "refused a valid token");
                }
                AuthError::Unavailable | AuthError::CatalogUnavailable => {
                    tracing::error!(detail, "cannot check tokens");
                }
            }
            error
        })
    }

    /// Whether a member of the group has signed in at this node since it started.
    pub fn has_seen(&self, org: &str, group: &str) -> bool {
        self.seen_groups.contains(org, group)
    }

    /// Counts the group as seen, because it is known to have members.
    pub fn add_seen(&self, org: &str, group: &str) {
        self.seen_groups.insert(org, group);
    }

    pub fn metrics(&self) -> Box<dyn Collector> {
        Box::new(self.metrics.clone())
    }

    fn cached(&self, token: &str) -> Option<Result<Caller, AuthError>> {
        let now = now();
        self.accepted.get(token, now).map(Ok).or_else(|| self.refused.get(token, now).map(Err))
    }

    async fn decide(&self, token: &str) -> Result<Caller, Refusal> {
        let issuer = self.issuer(token).inspect_err(|_| self.record_unknown_issuer(token))?;
        let permit = issuer.permit().await?;
        // Another call may have asked about the same token while this one waited.
        if permit.is_some()
            && let Some(outcome) = self.cached(token)
        {
            return outcome.map_err(|error| Refusal { error, detail: "refused before".to_owned() });
        }
        let outcome = self.caller(issuer, token).await;
        match &outcome {
            Ok((caller, expires)) => {
                self.accepted.insert(token, caller.clone(), now(), *expires);
                self.seen_groups.record(caller);
            }
            Err(refusal) if permit.is_some() && refusal.error != AuthError::Unavailable => {
                self.refused.insert(token, refusal.error.clone(), now(), Duration::MAX);
            }
            Err(_) => {}
        }
        outcome.map(|(caller, _)| caller)
    }

    /// Verifies a token, and returns its caller and when it expires.
    async fn caller(&self, issuer: &Issuer, token: &str) -> Result<(Caller, Duration), Refusal> {
        let claims = issuer.claims(token).await.inspect_err(|refusal| {
            if refusal.error == AuthError::Invalid(TokenFault::AlgorithmNotAllowed) && issuer.has_signed(token) {
                issuer.verdicts.refused(&refusal.detail);
            }
        })?;
        let name = &issuer.config.issuer;
        if let Some(&fault) = validity::faults(&issuer.config, &claims, now(), self.leeway_s).first() {
            // A token that has expired is no fault of the settings: clients find out in this way that they need a new one.
            if fault == TokenFault::WrongAudience {
                issuer.verdicts.refused(&format!(
                    "the setting audience has {:?}, but the last token is for {}",
                    issuer.config.audience,
                    claims.get("aud").unwrap_or(&Value::Null)
                ));
            } else if fault != TokenFault::Expired {
                issuer.verdicts.refused(&format!("the last token is {fault}"));
            }
            return Err(Refusal::invalid(fault, format!("a token of {name}: {fault}")));
        }
        let caller = identify(&issuer.config, &claims)
            .inspect_err(|_| issuer.verdicts.refused("the identity rules do not accept them"))?;
        self.refuse_taken_id(&caller).await?;
        issuer.verdicts.accepted();
        self.people.report(&caller, &claims);
        Ok((caller, validity::expires(&claims, self.leeway_s)))
    }

    /// Records a token of an unknown issuer. If a known issuer has signed it, the issuer's name in the settings may be mistyped.
    fn record_unknown_issuer(&self, token: &str) {
        if token.len() <= TOKEN_BYTES_MAX
            && let Some(issuer) = self.issuers.iter().find(|issuer| issuer.has_signed(token))
        {
            let claims = unverified_claims(token).unwrap_or_default();
            issuer
                .verdicts
                .refused(&format!("the last token has its signature, but the issuer (iss) {}", claims["iss"]));
        }
    }

    /// The issuer of a token. Its claims are not verified yet: they only select the issuer.
    fn issuer(&self, token: &str) -> Result<&Issuer, Refusal> {
        if token.len() > TOKEN_BYTES_MAX {
            return Err(Refusal::invalid(
                TokenFault::TooLong,
                format!("the token is longer than {TOKEN_BYTES_MAX} bytes"),
            ));
        }
        // No issuer may get an agent key.
        if token.starts_with(TOKEN_PREFIX) {
            let detail = "it is an agent key, which only a running server can check; see quorate agent-keys list";
            return Err(Refusal::invalid(TokenFault::Malformed, detail.to_owned()));
        }
        let Some(claims) = unverified_claims(token) else {
            // An opaque token does not name its issuer, so at most one issuer can have opaque tokens.
            let opaque = self.issuers.iter().find(|issuer| issuer.config.introspection.is_some());
            let detail = "it is not a JSON Web Token, and no issuer in the settings has introspection";
            return opaque
                .filter(|_| !token.is_empty())
                .ok_or_else(|| Refusal::invalid(TokenFault::Malformed, detail.to_owned()));
        };
        let named = claims.get("iss").unwrap_or(&Value::Null);
        self.issuers.iter().find(|issuer| *named == issuer.config.issuer).ok_or_else(|| {
            let known: Vec<&str> = self.issuers.iter().map(|issuer| issuer.config.issuer.as_str()).collect();
            let detail = format!("its issuer (iss) is {named}, but the settings have only {known:?}");
            Refusal::invalid(TokenFault::UnknownIssuer, detail)
        })
    }
}

/// Applies the identity rules to verified claims.
fn identify(issuer: &IssuerConfig, claims: &Value) -> Result<Caller, Refusal> {
    let subject = claims.get("sub").unwrap_or(&Value::Null);
    let refusal = |error: AuthError, reason: &str| Refusal {
        error,
        detail: format!("a token of {} for {subject}: {reason}", issuer.issuer),
    };
    let caller = rules::caller(issuer, claims).map_err(|reason| refusal(AuthError::NoIdentity, &reason))?;
    if issuer
        .identities
        .iter()
        .any(|rule| rules::has_group_overage(rule, claims) && rules::unmet(rule, claims).is_empty())
    {
        return Err(refusal(AuthError::GroupOverage, &AuthError::GroupOverage.to_string()));
    }
    Ok(caller)
}

/// The claims of a JSON Web Token. `None` for an opaque token.
fn unverified_claims(token: &str) -> Option<Value> {
    jsonwebtoken::dangerous::insecure_decode_claims(token).ok().filter(Value::is_object)
}

fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

fn environment() -> BTreeMap<String, String> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}
