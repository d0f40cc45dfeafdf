//! Gets access tokens from a token issuer: with a code that the person enters in a browser (RFC 8628), later with a refresh token.

use std::time::Duration;

use anyhow::{Context, anyhow, bail, ensure};
use oauth2::basic::{BasicClient, BasicTokenResponse};
use oauth2::url::form_urlencoded;
use oauth2::{
    ClientId, DeviceAuthorizationUrl, DeviceCodeErrorResponseType, RefreshToken, RequestTokenError, Scope,
    StandardDeviceAuthorizationResponse, TokenResponse as _, TokenUrl,
};
use quorate_adapters::http_client::oauth::{OAuthHttp, explain};
use reqwest::{Client as Http, Url};
use serde::{Deserialize, Serialize};

use crate::output::terminal::plain;

/// The limits of the polling interval, whatever the issuer asks for.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
const INTERVAL_MAX: Duration = Duration::from_mins(1);
/// The longest lifetime of a device code that is accepted. Codes are valid for minutes.
const CODE_LIFETIME_MAX: Duration = Duration::from_hours(1);

/// The metadata of an issuer (RFC 8414).
#[derive(Debug, Deserialize)]
pub(super) struct Issuer {
    #[serde(rename = "issuer")]
    url: String,
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
    revocation_endpoint: Option<String>,
}

/// What the person signs in for.
pub(super) struct Request<'a> {
    pub(super) client_id: &'a str,
    pub(super) scope: &'a str,
    /// The URL of the server for which the token is (RFC 8707).
    pub(super) resource: &'a str,
}

pub(super) struct Tokens {
    pub(super) access_token: String,
    pub(super) expires_in: Option<u64>,
    pub(super) refresh_token: Option<String>,
}

/// How to get the next access token.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Refresh {
    pub(super) token: String,
    client_id: String,
    token_url: String,
    revocation_url: Option<String>,
}

impl From<BasicTokenResponse> for Tokens {
    fn from(response: BasicTokenResponse) -> Self {
        Self {
            access_token: response.access_token().secret().clone(),
            expires_in: response.expires_in().map(|lifetime| lifetime.as_secs()),
            refresh_token: response.refresh_token().map(|token| token.secret().clone()),
        }
    }
}

impl Issuer {
    /// Reads the metadata of the issuer with this URL.
    pub(super) async fn find(http: &Http, url: &str) -> anyhow::Result<Self> {
        let mut oauth = check_url(url)?;
        let openid = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        oauth.set_path(&format!("/.well-known/oauth-authorization-server{}", oauth.path().trim_end_matches('/')));
        for address in [openid.as_str(), oauth.as_str()] {
            let response = http.get(address).send().await.map_err(reqwest::Error::without_url);
            let response = response.with_context(|| format!("cannot reach the token issuer {url}"))?;
            if response.status().is_success() {
                let found: Self = response.json().await.with_context(|| format!("{address} has no valid metadata"))?;
                ensure!(found.url == url, "{address} is the metadata of another issuer: {}", plain(&found.url));
                return Ok(found);
            }
        }
        bail!("the token issuer {url} has no metadata; check --issuer")
    }

    /// Shows a code, and waits until the person has entered it.
    pub(super) async fn sign_in(
        &self,
        http: &Http,
        request: &Request<'_>,
    ) -> anyhow::Result<(Tokens, Option<Refresh>)> {
        let no_device = "the token issuer has no sign-in for devices (RFC 8628); use --token-file with a token that you got otherwise";
        let url = self.device_authorization_endpoint.as_deref().context(no_device)?;
        let http = OAuthHttp(http);
        let client = BasicClient::new(ClientId::new(request.client_id.to_owned()))
            .set_device_authorization_url(DeviceAuthorizationUrl::from_url(check_url(url)?))
            .set_token_uri(TokenUrl::from_url(check_url(&self.token_endpoint)?));
        let ask = || client.exchange_device_code().add_scope(Scope::new(request.scope.to_owned()));
        let mut code = ask().add_extra_param("resource", request.resource).request_async(&http).await;
        // Some issuers know the server from the scope only, and refuse the name of a resource.
        if let Err(RequestTokenError::ServerResponse(refusal)) = &code
            && matches!(refusal.error().as_ref(), "invalid_request" | "invalid_target")
        {
            code = ask().request_async(&http).await;
        }
        let code: StandardDeviceAuthorizationResponse = code.map_err(|error| {
            anyhow!("cannot sign in at {url} as the client {:?}: {}", request.client_id, explain(&error, None))
        })?;
        let (page, user_code) = (plain(code.verification_uri()), plain(code.user_code().secret()));
        eprintln!("Open {page} in a browser, and enter this code: {user_code}");
        if let Some(complete) = code.verification_uri_complete() {
            eprintln!("Or open {}, and compare the code.", plain(complete.secret()));
        }
        let pause = |interval: Duration| tokio::time::sleep(interval.clamp(INTERVAL_MIN, INTERVAL_MAX));
        let poll = client.exchange_device_access_token(&code).set_max_backoff_interval(INTERVAL_MAX);
        let tokens = match poll.request_async(&http, pause, Some(code.expires_in().min(CODE_LIFETIME_MAX))).await {
            Ok(tokens) => Tokens::from(tokens),
            Err(RequestTokenError::ServerResponse(refusal))
                if *refusal.error() == DeviceCodeErrorResponseType::ExpiredToken =>
            {
                bail!("nobody has entered the code in time; try again")
            }
            Err(RequestTokenError::ServerResponse(refusal))
                if *refusal.error() == DeviceCodeErrorResponseType::AccessDenied =>
            {
                bail!("the sign-in was refused in the browser")
            }
            Err(error) => bail!("the token issuer has refused: {}", explain(&error, Some(code.device_code().secret()))),
        };
        let refresh = tokens.refresh_token.as_ref().map(|token| Refresh {
            token: token.clone(),
            client_id: request.client_id.to_owned(),
            token_url: self.token_endpoint.clone(),
            revocation_url: self.revocation_endpoint.clone(),
        });
        Ok((tokens, refresh))
    }
}

impl Refresh {
    pub(super) async fn tokens(&self, http: &Http) -> anyhow::Result<Tokens> {
        let url = TokenUrl::from_url(check_url(&self.token_url)?);
        let client = BasicClient::new(ClientId::new(self.client_id.clone())).set_token_uri(url);
        let token = RefreshToken::new(self.token.clone());
        let tokens = client.exchange_refresh_token(&token).request_async(&OAuthHttp(http)).await;
        tokens.map(Tokens::from).map_err(|error| anyhow!("{}: {}", self.token_url, explain(&error, Some(&self.token))))
    }

    /// Makes the refresh token useless for others (RFC 7009). Returns whether the issuer has done it.
    pub(super) async fn revoke(&self, http: &Http) -> bool {
        let Some(url) = self.revocation_url.as_deref().filter(|url| check_url(url).is_ok()) else { return false };
        let form = [("token", &*self.token), ("token_type_hint", "refresh_token"), ("client_id", &*self.client_id)];
        // `oauth2` revokes only over HTTPS, even on this machine.
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(form).finish();
        let request = http.post(url).header("content-type", "application/x-www-form-urlencoded").body(form);
        request.send().await.is_ok_and(|response| response.status().is_success())
    }
}

/// Secrets go over HTTPS only, except on this machine.
fn check_url(text: &str) -> anyhow::Result<Url> {
    let url = Url::parse(text).with_context(|| format!("the token issuer's URL {text:?} is not valid"))?;
    let is_here = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
    ensure!(
        url.scheme() == "https" || is_here && url.scheme() == "http",
        "the token issuer's URL {text} must begin with https"
    );
    Ok(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_sent_over_https_only() {
        for url in ["https://login.example.com/", "http://127.0.0.1:9/token", "http://localhost/", "http://[::1]:1/"] {
            assert!(check_url(url).is_ok(), "{url}");
        }
        for url in ["http://login.example.com/", "ftp://127.0.0.1/", "http://127.0.0.1.example.com/", "login", ""] {
            assert!(check_url(url).is_err(), "{url}");
        }
    }
}
