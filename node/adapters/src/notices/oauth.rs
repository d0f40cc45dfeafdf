//! Gets access tokens for the mail server by client credentials (RFC 6749, section 4.4).

use std::time::Duration;

use oauth2::basic::BasicClient;
use oauth2::{AuthType, ClientId, ClientSecret, EndpointNotSet, EndpointSet, Scope, TokenResponse as _, TokenUrl};
use tokio::time::Instant;

use super::smtp::LoginError;
use crate::http_client::client;
use crate::http_client::oauth::{OAuthHttp, explain, is_refusal};

const TIMEOUT: Duration = Duration::from_secs(10);
/// A token is renewed this long before it expires.
const MARGIN: Duration = Duration::from_mins(1);
const LIFETIME_MAX: Duration = Duration::from_hours(1);

pub struct OAuthClient {
    http: reqwest::Client,
    client: BasicClient<EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointNotSet, EndpointSet>,
    secret: String,
    scope: Scope,
}

pub(super) struct Token {
    pub(super) text: String,
    pub(super) renew_at: Instant,
}

impl OAuthClient {
    pub fn new(token_url: &str, client_id: &str, secret: &str, scope: &str) -> anyhow::Result<Self> {
        let http = client(TIMEOUT)?;
        let client = BasicClient::new(ClientId::new(client_id.to_owned()))
            .set_client_secret(ClientSecret::new(secret.to_owned()))
            .set_auth_type(AuthType::RequestBody)
            .set_token_uri(TokenUrl::new(token_url.to_owned())?);
        Ok(Self { http, client, secret: secret.to_owned(), scope: Scope::new(scope.to_owned()) })
    }

    pub(super) async fn token(&self) -> Result<Token, LoginError> {
        let request = self.client.exchange_client_credentials().add_scope(self.scope.clone());
        let tokens = request.request_async(&OAuthHttp(&self.http)).await.map_err(|error| LoginError {
            reason: format!("no token from oauth.token_url: {}", explain(&error, Some(&self.secret))),
            is_refusal: is_refusal(&error),
        })?;
        let lifetime = tokens.expires_in().unwrap_or_default().min(LIFETIME_MAX).saturating_sub(MARGIN);
        Ok(Token { text: tokens.access_token().secret().clone(), renew_at: Instant::now() + lifetime })
    }
}
