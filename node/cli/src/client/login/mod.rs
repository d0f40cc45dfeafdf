//! `quorate login` and `quorate logout`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

mod issuer;
pub(crate) mod logins;

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use agentprocess::json::Object;
use anyhow::{Context, ensure};
use clap::Args;
use quorate_http::http::bearer::BLIND_PROFILE;
use reqwest::Client as Http;
use serde::Deserialize;

use super::connection::{METADATA, Token, base_url, http, public_url, read_token};
use super::mcp::Mcp;
use issuer::{Issuer, Refresh, Request, Tokens};
use logins::{Lock, Login as StoredLogin, Logins};

const DEFAULT_SCOPE: &str = "openid email offline_access";

/// Sign in to a server, so that commands need no token
///
/// Shows a code to enter in a browser. The login is in `quorate/logins.json` in your configuration folder, and renewed as long as the
/// token issuer allows.
///
///   quorate login https://quorate.example.com
///   quorate login https://quorate.example.com --admin https://quorate-admin.example.com
///   quorate login https://quorate.example.com --token-file token.txt
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Login {
    /// Public URL of the server (default: that of your latest login)
    #[arg(value_name = "URL")]
    server: Option<String>,
    /// Administration URL, for operators, owners and auditors
    #[arg(long, value_name = "URL")]
    admin: Option<String>,
    /// Use the access token in this file, or - to read it from standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["issuer", "client_id", "scope"])]
    token_file: Option<PathBuf>,
    /// Token issuer (default: the one that the server names)
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// The id that this command has at the token issuer
    #[arg(long, value_name = "ID", default_value = "quorate-cli")]
    client_id: String,
    /// What to ask the token issuer for. The scopes that the server names are added to the default
    #[arg(long, value_name = "SCOPES", default_value = DEFAULT_SCOPE)]
    scope: String,
    /// PEM file with the authorities to trust for HTTPS, instead of those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

/// Sign out: delete the login and revoke its refresh token
#[derive(Args)]
pub struct Logout {
    /// Public URL of the server (default: that of your latest login)
    #[arg(value_name = "URL")]
    server: Option<String>,
}

/// The metadata of a protected resource (RFC 9728).
#[derive(Deserialize)]
struct Metadata {
    resource: String,
    #[serde(default)]
    authorization_servers: Vec<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
    /// The scopes of the pages, by issuer.
    #[serde(default)]
    quorate_sign_in_scopes: BTreeMap<String, Vec<String>>,
}

impl Metadata {
    /// What to ask the issuer for, given the value of `--scope`.
    fn scope(&self, given: &str, issuer: &str) -> String {
        if given != DEFAULT_SCOPE {
            return given.to_owned();
        }
        let mut scopes: Vec<&str> = given.split(' ').collect();
        let of_pages = self.quorate_sign_in_scopes.get(issuer).into_iter().flatten();
        for scope in self.scopes_supported.iter().chain(of_pages) {
            if !scopes.contains(&scope.as_str()) {
                scopes.push(scope);
            }
        }
        scopes.join(" ")
    }
}

impl Login {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let stored = Logins::read()?;
        let server = server(self.server.as_deref(), &stored)?;
        let admin = self.admin.as_deref().map(base_url).transpose()?;
        let earlier = stored.find(&server).map(|(_, login)| login.clone());
        // A second login at the same server needs no options.
        let (earlier_admin, earlier_ca) = earlier.map_or((None, None), |login| (login.admin, login.ca_file));
        let ca_file = self.ca_file.as_deref().map(Path::canonicalize).transpose().context("--ca-file")?.or(earlier_ca);
        let http = http(ca_file.as_deref())?;
        let public = public_url(&http, &server).await?;
        ensure!(
            public == server,
            "{server} is an administration URL. To sign in: quorate login {public} --admin {server}"
        );

        let (tokens, refresh) = match &self.token_file {
            Some(file) => (Tokens { access_token: token(file)?, expires_in: None, refresh_token: None }, None),
            None => self.ask_issuer(&http, &server).await?,
        };
        let mcp = Mcp {
            url: format!("{server}/mcp"),
            token: Token::Fixed(tokens.access_token.clone()),
            json: false,
            seen: None,
            profile: BLIND_PROFILE.to_owned(),
            http: http.clone(),
        };
        mcp.call("describe", Object::new()).await.context("the server does not accept this login")?;

        let mut login = StoredLogin {
            admin: admin.or(earlier_admin),
            ca_file,
            access_token: String::new(),
            expires_at: None,
            refresh,
        };
        login.replace(tokens);
        let lock = Lock::take()?;
        let mut logins = Logins::read()?;
        logins.set(&server, login);
        let file = logins.write(&lock)?;
        println!("You are signed in to {server}. Your login is in {}.", file.display());
        Ok(())
    }

    async fn ask_issuer(&self, http: &Http, server: &str) -> anyhow::Result<(Tokens, Option<Refresh>)> {
        let response = http.get(format!("{server}{METADATA}")).send().await.map_err(reqwest::Error::without_url)?;
        let metadata: Metadata = response.json().await.context("the server's metadata is not valid")?;
        // Another server could ask for a token that this one accepts.
        ensure!(
            metadata.resource == format!("{server}/mcp"),
            "the server says that its URL is {}; use that one, or correct the server's setting public_url",
            metadata.resource.trim_end_matches("/mcp")
        );
        let issuer = match (&self.issuer, metadata.authorization_servers.as_slice()) {
            (Some(issuer), _) | (None, [issuer]) => issuer,
            (None, []) => anyhow::bail!("the server names no token issuer; set --issuer, or --token-file"),
            (None, several) => {
                anyhow::bail!("the server has several token issuers; set --issuer to one of {}", several.join(", "))
            }
        };
        let scope = metadata.scope(&self.scope, issuer);
        let request = Request { client_id: &self.client_id, scope: &scope, resource: &metadata.resource };
        Issuer::find(http, issuer).await?.sign_in(http, &request).await
    }
}

impl Logout {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let server = server(self.server.as_deref(), &Logins::read()?)?;
        let lock = Lock::take()?;
        let mut logins = Logins::read()?;
        let login = logins.remove(&server).with_context(|| format!("you are not signed in to {server}"))?;
        logins.write(&lock)?;
        let Some(refresh) = &login.refresh else {
            println!("You are signed out of {server}. Its access token stays valid until it expires.");
            return Ok(());
        };
        let is_revoked = match http(login.ca_file.as_deref()) {
            Ok(http) => refresh.revoke(&http).await,
            Err(_) => false,
        };
        let rest = if is_revoked { "" } else { " The token issuer did not confirm that it revoked the refresh token." };
        println!("You are signed out of {server}.{rest}");
        Ok(())
    }
}

fn server(given: Option<&str>, logins: &Logins) -> anyhow::Result<String> {
    match given {
        Some(url) => base_url(url),
        None => {
            Ok(logins.latest().context("set the URL of the server, such as https://quorate.example.com")?.0.to_owned())
        }
    }
}

fn token(file: &Path) -> anyhow::Result<String> {
    if file.as_os_str() != "-" {
        return read_token(file);
    }
    let mut token = String::new();
    std::io::stdin().read_to_string(&mut token).context("cannot read the token from standard input")?;
    Ok(quorate_model::input::token(&token))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_asks_for_the_scopes_of_the_server() {
        let metadata = serde_json::json!({
            "resource": "", "scopes_supported": ["openid", "processes"],
            "quorate_sign_in_scopes": { "a": ["openid", "profile", "processes"] },
        });
        let metadata: Metadata = serde_json::from_value(metadata).expect("valid metadata");
        assert_eq!(metadata.scope(DEFAULT_SCOPE, "a"), "openid email offline_access processes profile");
        assert_eq!(metadata.scope(DEFAULT_SCOPE, "b"), "openid email offline_access processes");
        assert_eq!(metadata.scope("openid other", "a"), "openid other");
    }
}
