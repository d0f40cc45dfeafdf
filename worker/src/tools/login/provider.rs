//! Lets rmcp talk to the authorization server of a tool server, with our CAs and proxies.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use oauth2::AsyncHttpClient as _;
use reqwest::{Client, Url};
use rmcp::transport::auth::{
    AuthError, AuthorizationManager, CredentialStore as _, InMemoryCredentialStore, OAuthClientConfig, OAuthHttpClient,
    OAuthHttpClientFuture, OAuthHttpRequest,
};

use super::file::Saved;
use crate::transport::OAuthHttp;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub struct Provider {
    server_url: String,
    http: Client,
}

impl Provider {
    pub fn new(server_url: &str, http: &Client) -> Self {
        Self { server_url: server_url.to_owned(), http: http.clone() }
    }

    /// Returns an OAuth client that puts the tokens that it gets into `store`.
    pub async fn manager(&self, store: &InMemoryCredentialStore) -> anyhow::Result<AuthorizationManager> {
        let http = Arc::new(self.clone());
        let mut manager = AuthorizationManager::new_with_oauth_http_client(&self.server_url, http).await?;
        manager.set_credential_store(store.clone());
        // MCP demands `iss` only from a provider that advertises it, wherever its sign-in page is.
        manager.set_allow_missing_response_issuer(true);
        Ok(manager)
    }

    /// Replaces the tokens, or removes them if the provider has ended the login.
    pub async fn refresh(&self, saved: &mut Saved) -> anyhow::Result<()> {
        let store = InMemoryCredentialStore::new();
        store.save(saved.credentials.clone()).await?;
        let mut manager = self.manager(&store).await?;
        if saved.resource != Url::parse(&self.server_url)?.as_str() {
            // rmcp learns another resource indicator only from a discovery.
            manager.resolve_metadata().await?;
        }
        manager.set_metadata(saved.provider.clone());
        let mut client = OAuthClientConfig::new(&saved.credentials.client_id, &self.server_url);
        client.client_secret.clone_from(&saved.client_secret);
        manager.configure_client(client)?;
        // Entra ID can demand the scopes, and other providers refuse them.
        manager.set_refresh_scopes(&saved.credentials.granted_scopes);
        let mut refreshed = manager.refresh_token().await;
        if matches!(refreshed, Err(AuthError::TokenRefreshFailed(_))) && !saved.credentials.granted_scopes.is_empty() {
            manager.set_refresh_scopes([""; 0]);
            refreshed = manager.refresh_token().await;
        }
        match refreshed {
            Ok(_) => saved.credentials = store.load().await?.context("the provider has sent no token")?,
            Err(AuthError::TokenRefreshRejected(_)) => saved.credentials.token_response = None,
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Refuses a provider without TLS, unless the tool server has none either.
    pub fn check_scheme(&self, url: &Url) -> anyhow::Result<()> {
        let is_allowed = url.scheme() == "https" || url.scheme() == Url::parse(&self.server_url)?.scheme();
        ensure!(is_allowed, "the provider {} must use HTTPS", url.origin().ascii_serialization());
        Ok(())
    }
}

impl OAuthHttpClient for Provider {
    fn execute(&self, request: OAuthHttpRequest) -> OAuthHttpClientFuture<'_> {
        Box::pin(async move {
            self.check_scheme(&request.request.uri().to_string().parse()?)?;
            Ok(OAuthHttp { client: &self.http, timeout: REQUEST_TIMEOUT }.call(request.request).await?)
        })
    }
}
