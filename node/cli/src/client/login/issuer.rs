//! Gets access tokens from a token issuer: with a code that the person enters in a browser (RFC 8628), later with a refresh token.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use reqwest::{Client as Http, StatusCode, Url};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep, timeout_at};

use crate::output::terminal::plain;

const DEVICE_CODE: &str = "urn:ietf:params:oauth:grant-type:device_code";
const INTERVAL_S: u64 = 5;
/// The longest polling interval, even if the issuer asks for more.
const INTERVAL_S_MAX: u64 = 60;
/// The longest lifetime of a device code that is accepted. Codes are valid for minutes.
const CODE_S_MAX: u64 = 3600;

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

#[derive(Debug, Deserialize)]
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

#[derive(Deserialize)]
struct DeviceCode {
    #[serde(rename = "device_code")]
    secret: String,
    user_code: String,
    verification_uri: String,
    verification_uri_complete: Option<String>,
    expires_in: u64,
    interval: Option<u64>,
}

/// An error response of an issuer (RFC 6749 §5.2).
#[derive(Debug, Deserialize, thiserror::Error)]
#[error("the token issuer has refused: {}", plain(error_description.as_ref().unwrap_or(error)))]
struct Refused {
    error: String,
    error_description: Option<String>,
}

impl Issuer {
    /// Reads the metadata of the issuer with this URL.
    pub(super) async fn find(http: &Http, url: &str) -> anyhow::Result<Self> {
        check_url(url)?;
        let openid = format!("{}/.well-known/openid-configuration", url.trim_end_matches('/'));
        let mut oauth = Url::parse(url)?;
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
        let mut form = vec![("client_id", request.client_id), ("scope", request.scope), ("resource", request.resource)];
        let mut code = post::<DeviceCode>(http, url, &form).await?;
        // Some issuers know the server from the scope only, and refuse the name of a resource.
        if matches!(&code, Err(refused) if matches!(&*refused.error, "invalid_request" | "invalid_target")) {
            form.pop();
            code = post(http, url, &form).await?;
        }
        let code = code.with_context(|| format!("cannot sign in as the client {:?}", request.client_id))?;
        eprintln!(
            "Open {} in a browser, and enter this code: {}",
            plain(&code.verification_uri),
            plain(&code.user_code)
        );
        if let Some(complete) = &code.verification_uri_complete {
            eprintln!("Or open {}, and compare the code.", plain(complete));
        }
        let tokens = self.wait(http, request, &code).await?;
        let refresh = tokens.refresh_token.as_ref().map(|token| Refresh {
            token: token.clone(),
            client_id: request.client_id.to_owned(),
            token_url: self.token_endpoint.clone(),
            revocation_url: self.revocation_endpoint.clone(),
        });
        Ok((tokens, refresh))
    }

    async fn wait(&self, http: &Http, request: &Request<'_>, code: &DeviceCode) -> anyhow::Result<Tokens> {
        let form = [("grant_type", DEVICE_CODE), ("device_code", &*code.secret), ("client_id", request.client_id)];
        let mut interval = code.interval.unwrap_or(INTERVAL_S).clamp(1, INTERVAL_S_MAX);
        let end = Instant::now() + Duration::from_secs(code.expires_in.min(CODE_S_MAX));
        loop {
            let expired = "nobody has entered the code in time; try again";
            timeout_at(end, sleep(Duration::from_secs(interval))).await.context(expired)?;
            match post(http, &self.token_endpoint, &form).await {
                Ok(Ok(tokens)) => return Ok(tokens),
                Ok(Err(refused)) => match &*refused.error {
                    "authorization_pending" => {}
                    "slow_down" => interval = (interval + INTERVAL_S).min(INTERVAL_S_MAX),
                    "expired_token" => bail!(expired),
                    "access_denied" => bail!("the sign-in was refused in the browser"),
                    _ => return Err(refused.into()),
                },
                // RFC 8628 §3.5: after a time-out, ask less often.
                Err(_) => interval = (interval * 2).min(INTERVAL_S_MAX),
            }
        }
    }
}

impl Refresh {
    pub(super) async fn tokens(&self, http: &Http) -> anyhow::Result<Tokens> {
        let form = [("grant_type", "refresh_token"), ("refresh_token", &self.token), ("client_id", &self.client_id)];
        Ok(post(http, &self.token_url, &form).await??)
    }

    /// Makes the refresh token useless for others (RFC 7009). Returns whether the issuer has done it.
    pub(super) async fn revoke(&self, http: &Http) -> bool {
        let Some(url) = self.revocation_url.as_deref().filter(|url| check_url(url).is_ok()) else { return false };
        let form = [("token", &*self.token), ("token_type_hint", "refresh_token"), ("client_id", &*self.client_id)];
        let request = http.post(url).header("content-type", FORM).body(encode(&form));
        request.send().await.is_ok_and(|response| response.status().is_success())
    }
}

const FORM: &str = "application/x-www-form-urlencoded";

fn encode(form: &[(&str, &str)]) -> String {
    // The query of a URL has the same format as a form.
    let url = Url::parse_with_params("http://form/", form).ok();
    url.and_then(|url| url.query().map(str::to_owned)).unwrap_or_default()
}

/// The outer error: there was no answer, or none that makes sense.
async fn post<T: DeserializeOwned>(
    http: &Http,
    url: &str,
    form: &[(&str, &str)],
) -> anyhow::Result<Result<T, Refused>> {
    check_url(url)?;
    let request = http.post(url).header("content-type", FORM).header("accept", "application/json").body(encode(form));
    let error = || format!("cannot reach the token issuer at {url}");
    let response = request.send().await.map_err(reqwest::Error::without_url).with_context(error)?;
    let status = response.status();
    let text = response.text().await.with_context(error)?;
    if status == StatusCode::OK {
        return Ok(Ok(serde_json::from_str(&text).with_context(|| format!("{url} sent an unexpected response"))?));
    }
    let refused = serde_json::from_str(&text).with_context(|| format!("{url} returned {status}"))?;
    Ok(Err(refused))
}

/// Secrets go over HTTPS only, except on this machine.
fn check_url(text: &str) -> anyhow::Result<()> {
    let url = Url::parse(text).with_context(|| format!("the token issuer's URL {text:?} is not valid"))?;
    let is_here = matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
    ensure!(
        url.scheme() == "https" || is_here && url.scheme() == "http",
        "the token issuer's URL {text} must begin with https"
    );
    Ok(())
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

    #[test]
    fn forms_keep_special_characters() {
        assert_eq!(encode(&[("a", "x&y=z +"), ("b", "https://q/mcp")]), "a=x%26y%3Dz+%2B&b=https%3A%2F%2Fq%2Fmcp");
    }
}
