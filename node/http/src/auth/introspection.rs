//! Asks a token issuer about a token (RFC 7662). For opaque tokens, and for tokens that must be revocable at once.

use std::sync::{Mutex, PoisonError};

use serde_json::Value;
use tokio::sync::{Semaphore, SemaphorePermit};

use super::AuthError;
use super::TokenFault;
use super::config::IntrospectionConfig;
use super::health::Outage;
use super::issuer::Refusal;
use super::provider::{Provider, TIMEOUT};

/// Maximum number of concurrent requests. Invented tokens cause requests, too.
const CONCURRENT_MAX: usize = 16;

pub struct Introspection {
    provider: Provider,
    client_id: String,
    client_secret: String,
    running: Semaphore,
    /// Whether the issuer has answered the latest request. `None` before the first one.
    last_result: Mutex<Option<Result<(), String>>>,
}

impl Introspection {
    /// `client_secret` is the value of the environment variable in the settings.
    pub fn new(config: &IntrospectionConfig, client_secret: &str, provider: Provider) -> Self {
        let (client_id, client_secret) = (config.client_id.clone(), client_secret.to_owned());
        Self {
            provider,
            client_id,
            client_secret,
            running: Semaphore::new(CONCURRENT_MAX),
            last_result: Mutex::default(),
        }
    }

    /// Asks about a token that does not exist, unless the issuer has answered the latest request.
    pub async fn check(&self, issuer: &str) {
        if self.last_result() != Some(Ok(())) {
            drop(self.claims(issuer, &format!("quorate-check-{}", uuid::Uuid::new_v4())).await);
        }
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        self.last_result()?.err().map(|error| Outage { error, has_keys: false })
    }

    fn last_result(&self) -> Option<Result<(), String>> {
        self.last_result.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits until another request can be sent.
    pub async fn permit(&self) -> Result<SemaphorePermit<'_>, Refusal> {
        let permit = tokio::time::timeout(TIMEOUT, self.running.acquire()).await;
        let busy = || Refusal::unavailable("too many requests about tokens are waiting for the issuer".to_owned());
        permit.ok().and_then(Result::ok).ok_or_else(busy)
    }

    /// The issuer's answer, if the token is active.
    pub async fn claims(&self, issuer: &str, token: &str) -> Result<Value, Refusal> {
        let claims = self.ask(issuer, token).await;
        let failure = claims.as_ref().err().filter(|refusal| refusal.error == AuthError::Unavailable);
        let result = failure.map_or(Ok(()), |refusal| Err(refusal.detail.clone()));
        *self.last_result.lock().unwrap_or_else(PoisonError::into_inner) = Some(result);
        claims
    }

    async fn ask(&self, issuer: &str, token: &str) -> Result<Value, Refusal> {
        let client = (self.client_id.as_str(), self.client_secret.as_str());
        let fields = [("token", token), ("token_type_hint", "access_token")];
        let request = self.provider.post_form(client, &fields);
        let answer = self.provider.send(request).await.map_err(Refusal::unavailable)?;
        let is_other = |iss: &Value| !iss.is_null() && iss != issuer;
        match answer.get("active").and_then(Value::as_bool) {
            None => Err(Refusal::unavailable("the issuer's answer about the token lacks \"active\"".to_owned())),
            Some(false) => {
                Err(Refusal::invalid(TokenFault::NotActive, "the issuer says that the token is not active".to_owned()))
            }
            Some(true) => match answer.get("iss").filter(|iss| is_other(iss)) {
                Some(other) => Err(Refusal {
                    error: AuthError::Invalid(TokenFault::UnknownIssuer),
                    detail: format!("the token is active, but its issuer is {other}"),
                }),
                None => Ok(answer),
            },
        }
    }
}
