//! The authorization code flow. rmcp does the discovery and PKCE, and checks the state and the issuer.

use std::path::Path;

use anyhow::{Context, bail, ensure};
use reqwest::Url;
use rmcp::transport::auth::{
    AuthorizationCallback, AuthorizationManager, AuthorizationMetadata, CredentialStore as _, InMemoryCredentialStore,
    OAuthClientConfig,
};

use super::Login;
use super::file::Saved;

const CLIENT_NAME: &str = "Quorate gateway";
const OFFLINE_ACCESS: &str = "offline_access";

pub struct ClientOptions {
    /// The OAuth client id. Without one, the client registers itself.
    pub id: Option<String>,
    pub secret: Option<String>,
    /// The scopes to ask for. If there are none, the tool server names them.
    pub scopes: Vec<String>,
    pub redirect_uri: String,
}

/// A sign-in that waits for its person.
pub struct Flow<'a> {
    /// The page for the person's browser.
    pub url: Url,
    login: &'a Login,
    manager: AuthorizationManager,
    store: InMemoryCredentialStore,
    provider: AuthorizationMetadata,
    client_secret: Option<String>,
    scopes: Vec<String>,
}

pub struct SignedIn<'a> {
    pub file: &'a Path,
    pub can_refresh: bool,
}

fn parameter(url: &Url, name: &str) -> Option<String> {
    url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
}

/// Returns the scope `offline_access`, if the provider offers it. Without it, a refresh token can end with the person's session.
pub(super) fn offline_access(provider: &AuthorizationMetadata) -> Option<String> {
    provider.scopes_supported.iter().flatten().find(|scope| *scope == OFFLINE_ACCESS).cloned()
}

async fn authorization_url(login: &Login, manager: &AuthorizationManager, scopes: &[String]) -> anyhow::Result<Url> {
    let scopes: Vec<_> = scopes.iter().map(String::as_str).collect();
    let url = Url::parse(&manager.get_authorization_url(&scopes).await?)?;
    login.provider.check_scheme(&url)?;
    Ok(url)
}

impl<'a> Flow<'a> {
    pub async fn start(login: &'a Login, options: ClientOptions) -> anyhow::Result<Self> {
        // Nobody should sign in for tokens that cannot be saved.
        drop(login.file.lock().await?);
        let store = InMemoryCredentialStore::new();
        let mut manager = login.provider.manager(&store).await?;
        let found = manager.resolve_metadata().await?;
        ensure!(found.source.is_discovered(), "it has no OAuth metadata; if it needs a key, put that into its headers");
        let provider = found.metadata;
        manager.set_metadata(provider.clone());

        let mut scopes =
            if options.scopes.is_empty() { manager.select_initial_scopes(&[]).await } else { options.scopes };
        // rmcp adds it only to other scopes.
        scopes.extend(offline_access(&provider).filter(|_| scopes.is_empty()));
        let scopes: Vec<_> = scopes.iter().flat_map(|scope| scope.split_whitespace()).collect();
        let redirect_uri = &options.redirect_uri;
        let client = if let Some(id) = options.id {
            let mut client = OAuthClientConfig::new(id, redirect_uri);
            client.client_secret = options.secret;
            client
        } else {
            let advice = || {
                format!("register a client with the redirect URI {redirect_uri} at its provider, and set --client-id")
            };
            manager.register_client(CLIENT_NAME, redirect_uri, &scopes).await.with_context(advice)?
        };
        let client_secret = client.client_secret.clone();
        manager.configure_client(client)?;

        let scopes: Vec<_> = scopes.into_iter().map(str::to_owned).collect();
        let url = authorization_url(login, &manager, &scopes).await?;
        Ok(Self { url, login, manager, store, provider, client_secret, scopes })
    }

    pub fn wants_offline_access(&self) -> bool {
        self.scopes.iter().any(|scope| scope == OFFLINE_ACCESS)
    }

    /// Starts again with `prompt=consent`. Some providers ignore `offline_access` without that, but Entra ID can refuse it.
    pub async fn ask_for_consent(&mut self) -> anyhow::Result<()> {
        self.url = authorization_url(self.login, &self.manager, &self.scopes).await?;
        self.url.query_pairs_mut().append_pair("prompt", "consent");
        Ok(())
    }

    /// Whether a redirect belongs to this sign-in, and not to an old tab or another site.
    pub fn expects(&self, redirect: &Url) -> bool {
        parameter(redirect, "state") == parameter(&self.url, "state")
    }

    /// rmcp checks only a redirect with a code. The text of an error can come from another provider, too (RFC 9207, 2.4).
    fn check_issuer(&self, redirect: &Url) -> anyhow::Result<()> {
        let promise = self.provider.additional_fields.get("authorization_response_iss_parameter_supported");
        let issuer = parameter(redirect, "iss");
        let is_expected = issuer.is_some() || promise.is_some_and(|promise| *promise == true);
        ensure!(!is_expected || issuer == self.provider.issuer, "the redirect does not name its provider in iss");
        Ok(())
    }

    pub async fn finish(&self, redirect: &Url) -> anyhow::Result<SignedIn<'a>> {
        self.check_issuer(redirect)?;
        if let Some(error) = parameter(redirect, "error") {
            bail!("the provider has refused: {}", parameter(redirect, "error_description").unwrap_or(error));
        }
        let AuthorizationCallback { code, csrf_token, issuer, .. } =
            AuthorizationCallback::from_redirect_url(redirect.as_str())?;
        self.manager.exchange_code_for_token_with_issuer(&code, &csrf_token, issuer.as_deref()).await?;
        let saved = Saved {
            provider: self.provider.clone(),
            resource: parameter(&self.url, "resource").unwrap_or_default(),
            client_secret: self.client_secret.clone(),
            credentials: self.store.load().await?.context("the provider has sent no token")?,
        };
        let locked = self.login.file.lock().await?;
        locked.write(&saved).await?;
        Ok(SignedIn { file: locked.path, can_refresh: saved.refresh_token().is_some() })
    }
}
