//! Gets access tokens for the mail server by client credentials (RFC 6749, section 4.4).

use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::time::Instant;

use super::smtp::LoginError;
use crate::http_client::{client, rejection, root_cause};

const TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// A token is renewed this long before it expires.
const MARGIN: Duration = Duration::from_mins(1);
const LIFETIME_MAX: Duration = Duration::from_hours(1);
const FORM: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

pub struct OAuthClient {
    http: reqwest::Client,
    token_url: String,
    secret: String,
    /// The body of a token request.
    form: String,
}

pub(super) struct Token {
    pub(super) text: String,
    pub(super) renew_at: Instant,
}

impl OAuthClient {
    pub fn new(token_url: &str, client_id: &str, secret: &str, scope: &str) -> Result<Self, reqwest::Error> {
        let fields = [
            ("grant_type", "client_credentials"),
            ("client_id", client_id),
            ("client_secret", secret),
            ("scope", scope),
        ];
        let form = fields.map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, FORM)));
        Ok(Self {
            http: client(TIMEOUT)?,
            token_url: token_url.to_owned(),
            secret: secret.to_owned(),
            form: form.join("&"),
        })
    }

    pub(super) async fn token(&self) -> Result<Token, LoginError> {
        let failed =
            |why: &str, is_refusal| LoginError { reason: format!("no token from oauth.token_url: {why}"), is_refusal };
        let no_response = |error: reqwest::Error| failed(&root_cause(&error.without_url()), false);
        let request = self.http.post(&self.token_url).header("content-type", "application/x-www-form-urlencoded");
        let mut response = request.body(self.form.clone()).send().await.map_err(no_response)?;
        if !response.status().is_success() {
            let rejection = rejection(response, Some(self.secret.as_str())).await;
            return Err(failed(&rejection.to_string(), rejection.status.is_client_error()));
        }
        let mut body = Vec::new();
        while body.len() < RESPONSE_BYTES_MAX
            && let Some(part) = response.chunk().await.map_err(no_response)?
        {
            body.extend_from_slice(&part);
        }
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let text = body["access_token"].as_str().ok_or_else(|| failed("the response has no access_token", true))?;
        let lifetime = Duration::from_secs(body["expires_in"].as_u64().unwrap_or(0)).min(LIFETIME_MAX);
        Ok(Token { text: text.to_owned(), renew_at: Instant::now() + lifetime.saturating_sub(MARGIN) })
    }
}
