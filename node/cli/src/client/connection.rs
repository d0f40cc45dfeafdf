//! Which server a command talks to, and with whose access token.

use std::io::Error;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use clap::Args;
use quorate_adapters::http_client::{client, client_trusting, is_unknown_ca};
use quorate_http::http::bearer::BLIND_PROFILE;
use quorate_model::input;
use quorate_worker::read_text;
use reqwest::{Client as Http, Url, header};

use super::dev_file::{DEFAULT_DATA, OPERATOR};
use super::login::logins::{Login, Logins};
use super::mcp::Mcp;
use super::{Client, TIMEOUT, dev_file};
use crate::output::suggestion::set_server_options;
use crate::output::warn_of_ignored;

pub(crate) const METADATA: &str = "/.well-known/oauth-protected-resource/mcp";

#[derive(Args)]
pub struct Connection {
    /// URL of the server; commands for operators need its administration URL (default: `quorate dev`, then your latest login)
    #[arg(long, value_name = "URL", env = "QUORATE_SERVER", global = true)]
    server: Option<String>,
    /// File with an access token (default: the variable `QUORATE_TOKEN`, then your login)
    #[arg(long, value_name = "FILE", global = true)]
    pub token_file: Option<PathBuf>,
    /// PEM file with the authorities to trust for HTTPS, instead of those of the system
    #[arg(long, value_name = "FILE", global = true)]
    pub ca_file: Option<PathBuf>,
    /// Data folder of `quorate dev`
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA, global = true)]
    data: PathBuf,
    /// Who you are at `quorate dev`, such as fin@example.com
    #[arg(long = "as", value_name = "NAME", default_value = OPERATOR, global = true)]
    dev_name: String,
    /// Print the response as JSON
    #[arg(long, global = true)]
    pub json: bool,
}

/// The access token of a command.
#[derive(Clone)]
pub enum Token {
    Fixed(String),
    /// The token of the saved login at this server. It is replaced when it has expired.
    OfLogin(String),
}

impl Token {
    pub async fn text(&self, http: &Http) -> anyhow::Result<String> {
        match self {
            Self::Fixed(token) => Ok(token.clone()),
            Self::OfLogin(server) => Logins::valid_token(server, http).await,
        }
    }
}

/// What a command needs that calls both the tools and the administration API.
pub struct Endpoints {
    pub admin: Client,
    /// The MCP URLs of all nodes of `quorate dev`, or else the public one. Not empty.
    pub mcp: Vec<String>,
    pub ca_file: Option<PathBuf>,
}

/// The URLs of a server, as far as they are known.
struct Server {
    admin: String,
    /// The MCP URLs of all known nodes.
    mcp: Vec<String>,
    token: Token,
    ca_file: Option<PathBuf>,
    http: Http,
}

impl Connection {
    /// Returns a client of the administration API.
    pub fn open(&self) -> anyhow::Result<Client> {
        let Server { admin, token, http, .. } = self.find()?;
        Ok(Client { base_url: format!("{admin}/admin/v1"), token, json: self.json, http })
    }

    /// Returns a client without a token, for the probes of the administration listener.
    pub(crate) fn open_without_token(&self) -> anyhow::Result<Client> {
        let admin = base_url(self.server.as_deref().context("--no-token needs --server with the administration URL")?)?;
        let (token, http) = (Token::Fixed(String::new()), self.http(None)?);
        Ok(Client { base_url: format!("{admin}/admin/v1"), token, json: self.json, http })
    }

    /// Returns an MCP client for the tools of the protocol.
    pub async fn tools(&self) -> anyhow::Result<Mcp> {
        let Endpoints { admin: Client { token, json, http, .. }, mut mcp, .. } = self.endpoints().await?;
        Ok(Mcp { url: mcp.swap_remove(0), token, json, seen: None, profile: BLIND_PROFILE.to_owned(), http })
    }

    pub async fn endpoints(&self) -> anyhow::Result<Endpoints> {
        let Server { admin, mut mcp, token, ca_file, http } = self.find()?;
        if mcp.is_empty() {
            mcp.push(format!("{}/mcp", public_url(&http, &admin).await?));
        }
        let admin = Client { base_url: format!("{admin}/admin/v1"), token, json: self.json, http };
        Ok(Endpoints { admin, mcp, ca_file })
    }

    /// Warns that the server options have no effect, for a command that needs no server.
    pub fn ignore_server(&self) {
        let variable = std::env::var("QUORATE_SERVER").ok();
        warn_of_ignored(
            &[
                ("--server", self.server.is_some() && self.server != variable),
                ("--token-file", self.token_file.is_some()),
                ("--ca-file", self.ca_file.is_some()),
                ("--data", self.data.as_os_str() != DEFAULT_DATA),
                ("--as", self.dev_name != OPERATOR),
            ],
            "this command uses no server",
        );
    }

    /// Warns that `--json` has no effect, for a command whose result is not JSON.
    pub fn ignore_json(&self, reason: &str) {
        warn_of_ignored(&[("--json", self.json)], reason);
    }

    fn remember_options(&self) {
        let path = |path: &PathBuf| path.display().to_string();
        let variable = std::env::var("QUORATE_SERVER").ok();
        set_server_options(&[
            ("--server", self.server.clone().filter(|_| self.server != variable)),
            ("--token-file", self.token_file.as_ref().map(path)),
            ("--ca-file", self.ca_file.as_ref().map(path)),
            ("--data", (self.data.as_os_str() != DEFAULT_DATA).then(|| path(&self.data))),
            ("--as", (self.dev_name != OPERATOR).then(|| self.dev_name.clone())),
        ]);
    }

    /// `quorate dev` in this folder comes before the login, so that nobody changes another server by mistake.
    fn find(&self) -> anyhow::Result<Server> {
        self.remember_options();
        let logins = Logins::read()?;
        let Some(server) = self.server.as_deref().map(base_url).transpose()? else {
            let is_dev = dev_file::exists(&self.data) || self.data.as_os_str() != DEFAULT_DATA;
            return match logins.latest() {
                Some((server, login)) if !is_dev => self.signed_in(server, login),
                Some(_) | None => self.dev(),
            };
        };
        self.refuse_dev_name()?;
        if self.data.as_os_str() != DEFAULT_DATA {
            eprintln!("warning: --data is ignored, because --server or QUORATE_SERVER names the server");
        }
        if let Some((server, login)) = logins.find(&server) {
            return self.signed_in(server, login);
        }
        let token = self.given_token()?;
        let token = token
            .context("this server needs a token; sign in with quorate login, or set --token-file or QUORATE_TOKEN")?;
        let (ca_file, http) = (self.ca_file.clone(), self.http(None)?);
        Ok(Server { admin: server, mcp: Vec::new(), token: Token::Fixed(token), ca_file, http })
    }

    /// The command would act as somebody else than it says.
    fn refuse_dev_name(&self) -> anyhow::Result<()> {
        ensure!(
            self.dev_name == OPERATOR,
            "--as works only with the tokens of quorate dev, but another token or a login is in use; remove --as"
        );
        Ok(())
    }

    fn signed_in(&self, server: &str, login: &Login) -> anyhow::Result<Server> {
        self.refuse_dev_name()?;
        let token = self.given_token()?.map_or_else(|| Token::OfLogin(server.to_owned()), Token::Fixed);
        Ok(Server {
            admin: login.admin.clone().unwrap_or_else(|| server.to_owned()),
            mcp: vec![format!("{server}/mcp")],
            token,
            ca_file: self.ca_file.clone().or_else(|| login.ca_file.clone()),
            http: self.http(login.ca_file.as_deref())?,
        })
    }

    fn dev(&self) -> anyhow::Result<Server> {
        let mut dev = dev_file::read(&self.data)?;
        if self.token_file.is_some() {
            self.refuse_dev_name()?;
        } else if std::env::var_os("QUORATE_TOKEN").is_some_and(|token| !token.is_empty()) {
            eprintln!("warning: QUORATE_TOKEN is ignored without --server; you are {} at quorate dev", self.dev_name);
        }
        let token = match &self.token_file {
            Some(file) => read_token(file)?,
            None => dev.tokens.remove(&self.dev_name).with_context(|| {
                let names = dev.tokens.keys().cloned().collect::<Vec<_>>().join(", ");
                format!("--as {}: dev.json has no such name, but {names}", self.dev_name)
            })?,
        };
        Ok(Server {
            admin: dev.admin.into_iter().next().context("dev.json has no administration URL")?,
            mcp: dev.mcp,
            token: Token::Fixed(token),
            ca_file: self.ca_file.clone(),
            http: self.http(None)?,
        })
    }

    /// The token of the options or of the environment.
    fn given_token(&self) -> anyhow::Result<Option<String>> {
        let variable = || std::env::var("QUORATE_TOKEN").ok().map(|token| input::token(&token));
        self.token_file.as_deref().map_or_else(|| Ok(variable()), |file| read_token(file).map(Some))
    }

    fn http(&self, ca_file_of_login: Option<&Path>) -> anyhow::Result<Http> {
        http(self.ca_file.as_deref().or(ca_file_of_login))
    }
}

pub fn http(ca_file: Option<&Path>) -> anyhow::Result<Http> {
    let Some(file) = ca_file else { return Ok(client(TIMEOUT)?) };
    let trusting = std::fs::read(file).and_then(|pem| client_trusting(&pem, TIMEOUT).map_err(Error::other));
    trusting.with_context(|| format!("cannot use --ca-file {}", file.display()))
}

/// The content of `--ca-file`, which has at least one certificate.
pub fn read_authorities(file: &Path) -> anyhow::Result<Vec<u8>> {
    http(Some(file))?;
    std::fs::read(file).with_context(|| format!("cannot use --ca-file {}", file.display()))
}

pub fn read_token(file: &Path) -> anyhow::Result<String> {
    let token = input::token(&read_text(file).with_context(|| format!("cannot read --token-file {}", file.display()))?);
    ensure!(!token.is_empty(), "--token-file {} has no token", file.display());
    Ok(token)
}

/// The URL without a slash at the end. People also copy the URL of MCP.
pub fn base_url(text: &str) -> anyhow::Result<String> {
    anyhow::ensure!(!text.trim().is_empty(), "the server's URL is empty; check --server and QUORATE_SERVER");
    let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && url.has_host());
    url.with_context(|| format!("{text}: must be a URL, such as https://quorate.example.com"))?;
    let text = text.trim_end_matches('/');
    Ok(text.strip_suffix("/mcp").unwrap_or(text).to_owned())
}

/// Explains why a request to `url` got no answer, and suggests a fix.
pub(crate) fn cannot_reach(url: &str, error: reqwest::Error) -> anyhow::Error {
    let hint = if is_unknown_ca(&error) { "for a private CA, set --ca-file" } else { "is the server running?" };
    anyhow::Error::new(error.without_url()).context(format!("cannot reach {url} ({hint})"))
}

/// The public URL of a server, also if `server` is its administration URL: that listener names the other one when it refuses a
/// request without a token (RFC 9728).
pub async fn public_url(http: &Http, server: &str) -> anyhow::Result<String> {
    let get =
        async |path| http.get(format!("{server}{path}")).send().await.map_err(|error| cannot_reach(server, error));
    if get(METADATA).await?.status().is_success() {
        return Ok(server.to_owned());
    }
    let refused = get("/admin/v1/limits").await?;
    let challenge = refused.headers().get(header::WWW_AUTHENTICATE).and_then(|value| value.to_str().ok());
    let metadata = challenge.and_then(|text| text.split_once("resource_metadata=\"")?.1.split('"').next());
    let url = metadata.and_then(|url| url.strip_suffix(METADATA));
    url.map(str::to_owned).with_context(|| format!("there is no Quorate server at {server}"))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn urls_are_accepted_as_people_copy_them() {
        for text in ["https://q.example.com", "https://q.example.com/", "https://q.example.com/mcp"] {
            assert_eq!(base_url(text).unwrap(), "https://q.example.com");
        }
        assert_eq!(base_url("http://127.0.0.1:8081/quorate/").unwrap(), "http://127.0.0.1:8081/quorate");
        for text in ["q.example.com", "localhost:8080", "file:///etc", ""] {
            assert!(base_url(text).is_err(), "{text}");
        }
        assert!(base_url("").unwrap_err().to_string().contains("QUORATE_SERVER"));
    }
}
