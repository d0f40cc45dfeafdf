//! Where the worker connects, and where its access tokens come from.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use reqwest::{Client, Response, StatusCode, Url, header};
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::args::Connection;
use crate::log::{log, shorten};

const TOKEN_VARIABLE: &str = "QUORATE_TOKEN";
const SECRET_VARIABLE: &str = "QUORATE_CLIENT_SECRET";
/// The environment variables that no child process gets.
pub const VARIABLES: [&str; 2] = [TOKEN_VARIABLE, SECRET_VARIABLE];
const DEV_AGENT: &str = "agent-1";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failed refresh, while the old token is still in use.
const REFRESH_PAUSE: Duration = Duration::from_secs(15);
const DEFAULT_LIFETIME_S: u64 = 300;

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
            Self::Client(Box::new(ClientCredentials::new(
                http,
                url.clone(),
                id.clone(),
                secret,
                args.token_param.clone(),
            )))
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
pub struct ClientCredentials {
    http: Client,
    url: Url,
    id: String,
    secret: Secret,
    parameters: Vec<(String, String)>,
    cached: Mutex<Option<CachedToken>>,
}

struct CachedToken {
    token: String,
    refresh_at: Instant,
}

impl ClientCredentials {
    pub fn new(http: &Client, url: Url, id: String, secret: Secret, parameters: Vec<(String, String)>) -> Self {
        Self { http: http.clone(), url, id, secret, parameters, cached: Mutex::default() }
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
        match (self.fetch().await.with_context(|| format!("no token from {}", self.url)), &*cached) {
            (Ok(new), _) => Ok(cached.insert(new).token.clone()),
            (Err(error), Some(old)) => {
                log!("{error:#}; using the previous token");
                Ok(old.token.clone())
            }
            (Err(error), None) => Err(error),
        }
    }

    async fn fetch(&self) -> anyhow::Result<CachedToken> {
        // Providers register a client for either HTTP Basic or form fields.
        let mut response = self.request(true).await?;
        if matches!(response.status(), StatusCode::BAD_REQUEST | StatusCode::UNAUTHORIZED) {
            response = self.request(false).await?;
        }
        let status = response.status();
        if !status.is_success() {
            let text = response.text().await?.replace(&self.secret.read()?, "[secret]");
            bail!("HTTP {status}: {}", shorten(&text, 300));
        }
        let body: Value = response.json().await?;
        let token = body["access_token"].as_str().context("the response has no access_token")?.to_owned();
        let lifetime = &body["expires_in"];
        let lifetime = lifetime.as_u64().or_else(|| lifetime.as_str()?.parse().ok()).unwrap_or(DEFAULT_LIFETIME_S);
        let lifetime = Duration::from_secs(lifetime).min(Duration::from_hours(24));
        Ok(CachedToken { token, refresh_at: Instant::now() + lifetime * 3 / 4 })
    }

    async fn request(&self, basic: bool) -> anyhow::Result<Response> {
        let secret = self.secret.read()?;
        let mut request = self.http.post(self.url.clone()).timeout(REQUEST_TIMEOUT);
        let mut fields = vec![("grant_type", "client_credentials")];
        fields.extend(self.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        if basic {
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            request = request.basic_auth(encode(&self.id), Some(encode(&secret)));
        } else {
            fields.extend([("client_id", self.id.as_str()), ("client_secret", &secret)]);
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        Ok(request.send().await.map_err(reqwest::Error::without_url)?)
    }
}
