//! Where the worker connects, and where its access tokens come from.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures_util::future::BoxFuture;
use oauth2::basic::BasicClient;
use oauth2::{
    AsyncHttpClient, AuthType, ClientId, ClientSecret, HttpRequest, HttpResponse, RequestTokenError,
    TokenResponse as _, TokenUrl,
};
use reqwest::{Client, StatusCode, Url};
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::args::{ClientAuth, Connection};
use crate::log::{log, shorten};
use crate::transport::OAuthHttp;

const TOKEN_VARIABLE: &str = "QUORATE_TOKEN";
const SECRET_VARIABLE: &str = "QUORATE_CLIENT_SECRET";
/// The environment variables that no child process gets.
pub const VARIABLES: [&str; 2] = [TOKEN_VARIABLE, SECRET_VARIABLE];
const DEV_AGENT: &str = "agent-1";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failed refresh, while the old token is still in use.
const REFRESH_PAUSE: Duration = Duration::from_secs(15);
const DEFAULT_LIFETIME: Duration = Duration::from_mins(5);

pub enum Credentials {
    Token(Secret),
    /// The data folder of `quorate dev`, which writes new tokens at each start.
    Dev(PathBuf),
    Client(Box<ClientCredentials>),
}

impl Credentials {
    /// Finds the worker's credentials and the MCP URLs.
    pub fn find(args: &Connection, http: &Client) -> anyhow::Result<(Self, Vec<String>)> {
        let is_dev = args.server.is_empty();
        let urls = if is_dev { DevFile::read(&args.data)?.mcp } else { args.server.iter().map(mcp_url).collect() };
        let credentials = if let (Some(url), Some(id)) = (&args.token_url, &args.client_id) {
            let secret = Secret::find(args.client_secret_file.as_deref(), SECRET_VARIABLE);
            let secret = secret.context("--token-url needs --client-secret-file or QUORATE_CLIENT_SECRET")?;
            let (method, parameters) = (args.client_auth, args.token_param.clone());
            let grant = Grant { url: url.clone(), id: id.clone(), secret, method, parameters };
            Self::Client(Box::new(ClientCredentials::new(http, grant)))
        } else if is_dev && args.token_file.is_none() {
            Self::Dev(args.data.clone())
        } else {
            let token = Secret::find(args.token_file.as_deref(), TOKEN_VARIABLE);
            Self::Token(
                token.context("--server needs an agent's token; set --token-file, --token-url or QUORATE_TOKEN")?,
            )
        };
        Ok((credentials, urls))
    }

    pub async fn token(&self) -> anyhow::Result<String> {
        match self {
            Self::Token(token) => token.read(),
            Self::Dev(data) => {
                DevFile::read(data)?.tokens.remove(DEV_AGENT).context("dev.json has no token of an agent")
            }
            Self::Client(client) => client.token().await,
        }
    }

    /// Forgets a token that the server has refused.
    pub async fn discard(&self, token: &str) {
        if let Self::Client(client) = self {
            client.discard(token).await;
        }
    }
}

fn mcp_url(server: &Url) -> String {
    let mut url = server.clone();
    if url.path() == "/" {
        url.set_path("/mcp");
    }
    url.into()
}

#[derive(Clone, PartialEq)]
pub enum Secret {
    Fixed(String),
    /// Read at each use, so that it can be rotated.
    File(PathBuf),
}

impl Secret {
    fn find(file: Option<&Path>, variable: &str) -> Option<Self> {
        file.map(|file| Self::File(file.to_owned())).or_else(|| std::env::var(variable).ok().map(Self::Fixed))
    }

    pub fn read(&self) -> anyhow::Result<String> {
        match self {
            Self::Fixed(text) => Ok(text.trim().to_owned()),
            Self::File(file) => {
                let text = crate::read_text(file).with_context(|| format!("cannot read {}", file.display()))?;
                ensure!(text.trim().lines().count() == 1, "{} must contain exactly one line", file.display());
                Ok(text.trim().to_owned())
            }
        }
    }
}

#[derive(Deserialize)]
struct DevFile {
    mcp: Vec<String>,
    tokens: BTreeMap<String, String>,
}

impl DevFile {
    fn read(data: &Path) -> anyhow::Result<Self> {
        let file = data.join("dev.json");
        let error = || format!("cannot read {} (start quorate dev, or set --data or --server)", file.display());
        let dev: Self = serde_json::from_slice(&std::fs::read(&file).with_context(error)?).with_context(error)?;
        ensure!(!dev.mcp.is_empty(), error());
        Ok(dev)
    }
}

/// The client credentials grant of RFC 6749.
#[derive(Clone, PartialEq)]
pub struct Grant {
    pub url: Url,
    pub id: String,
    pub secret: Secret,
    pub method: ClientAuth,
    pub parameters: Vec<(String, String)>,
}

/// Gets the tokens of a grant, and renews them.
pub struct ClientCredentials {
    http: Client,
    grant: Grant,
    cached: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    token: String,
    refresh_at: Instant,
}

impl ClientCredentials {
    pub fn new(http: &Client, grant: Grant) -> Self {
        Self { http: http.clone(), grant, cached: Mutex::default() }
    }

    pub async fn discard(&self, token: &str) {
        self.cached.lock().await.take_if(|cached| cached.token == token);
    }

    pub async fn token(&self) -> anyhow::Result<String> {
        let mut cached = self.cached.lock().await;
        if let Some(cached) = &mut *cached {
            if Instant::now() < cached.refresh_at {
                return Ok(cached.token.clone());
            }
            // Set before the request, which the caller's time limit can cancel.
            cached.refresh_at = Instant::now() + REFRESH_PAUSE;
        }
        match (self.fetch().await.with_context(|| format!("no token from {}", self.grant.url)), &*cached) {
            (Ok(new), _) => Ok(cached.insert(new).token.clone()),
            (Err(error), Some(old)) => {
                log!("{error:#}; using the previous token");
                Ok(old.token.clone())
            }
            (Err(error), None) => Err(error),
        }
    }

    async fn fetch(&self) -> anyhow::Result<CachedToken> {
        let Grant { url, id, secret, method, parameters } = &self.grant;
        let secret = secret.read()?;
        let client = BasicClient::new(ClientId::new(id.clone()))
            .set_client_secret(ClientSecret::new(secret.clone()))
            .set_token_uri(TokenUrl::from_url(url.clone()))
            .set_auth_type(match method {
                ClientAuth::Basic => AuthType::BasicAuth,
                ClientAuth::Post => AuthType::RequestBody,
            });
        let request = client.exchange_client_credentials();
        let request = parameters.iter().fold(request, |request, (name, value)| request.add_extra_param(name, value));
        let http = TokenEndpoint(OAuthHttp { client: &self.http, timeout: REQUEST_TIMEOUT });
        let tokens = request.request_async(&http).await.map_err(|error| match error {
            RequestTokenError::ServerResponse(refusal) => anyhow!(
                "{}; check the client's id, its secret and --client-auth (clientAuth in mcp.json)",
                shorten(&refusal.to_string().replace(&secret, "[secret]"), 300)
            ),
            // Without the cause, which can quote a token.
            RequestTokenError::Parse(..) => {
                anyhow!("the response is not one of OAuth, or lacks a field such as token_type")
            }
            RequestTokenError::Request(cause) => cause.into(),
            RequestTokenError::Other(reason) => anyhow!(reason),
        })?;
        let lifetime = tokens.expires_in().unwrap_or(DEFAULT_LIFETIME).min(Duration::from_hours(24));
        Ok(CachedToken { token: tokens.access_token().secret().clone(), refresh_at: Instant::now() + lifetime * 3 / 4 })
    }
}

/// Names the status of an outage or an error page, which `oauth2` would report as a refusal or as bad JSON.
struct TokenEndpoint<'a>(OAuthHttp<'a>);

impl<'c> AsyncHttpClient<'c> for TokenEndpoint<'_> {
    type Error = io::Error;
    type Future = BoxFuture<'c, io::Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        let response = self.0.call(request);
        Box::pin(async move {
            let response = response.await?;
            let status = response.status();
            let is_json = response.body().trim_ascii_start().starts_with(b"{");
            if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS || !is_json {
                return Err(io::Error::other(format!("the response has status {status}, and is not one of OAuth")));
            }
            Ok(response)
        })
    }
}
