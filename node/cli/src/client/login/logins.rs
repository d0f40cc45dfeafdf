//! The logins of a user: one file with access tokens, which only its owner can read.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;

use anyhow::{Context, bail};
use quorate_env::clock::system_time;
use reqwest::Client as Http;
use serde::{Deserialize, Serialize};

use super::issuer::{Refresh, Tokens};
use crate::client::dev_file::replace_private;

const FILE: &str = "logins.json";
const LOCK: &str = "logins.lock";
/// A token that expires within this time is replaced first.
const MARGIN_S: u64 = 30;

/// The latest login at each server, by public URL.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Logins {
    latest: Option<String>,
    servers: BTreeMap<String, Login>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Login {
    /// The URL of the administration API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) admin: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    pub(super) access_token: String,
    /// The expiry in seconds since 1970, or `None` if the issuer did not state it.
    pub(super) expires_at: Option<u64>,
    pub(super) refresh: Option<Refresh>,
}

/// Other commands wait until the lock is dropped.
pub(super) struct Lock {
    _file: File,
}

impl Lock {
    pub(super) fn take() -> anyhow::Result<Self> {
        let folder = folder().context("the variable HOME is not set, so there is no folder for logins")?;
        let error = || folder.display().to_string();
        DirBuilder::new().recursive(true).mode(0o700).create(&folder).with_context(error)?;
        let file = File::options().create(true).append(true).mode(0o600).open(folder.join(LOCK)).with_context(error)?;
        file.lock().with_context(error)?;
        Ok(Self { _file: file })
    }
}

impl Logins {
    /// Reads the saved logins. Without a file, there are none.
    pub(crate) fn read() -> anyhow::Result<Self> {
        let Some(path) = folder().map(|folder| folder.join(FILE)) else { return Ok(Self::default()) };
        let text = match std::fs::read(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Self::default()),
            text => text.with_context(|| path.display().to_string())?,
        };
        serde_json::from_slice(&text)
            .with_context(|| format!("{} is damaged; delete it and sign in again", path.display()))
    }

    /// Saves the logins, and returns the path of the file.
    pub(super) fn write(&self, _: &Lock) -> anyhow::Result<PathBuf> {
        let path = folder().context("the variable HOME is not set")?.join(FILE);
        replace_private(&path, self)?;
        Ok(path)
    }

    pub(crate) fn latest(&self) -> Option<(&str, &Login)> {
        self.find(self.latest.as_ref()?)
    }

    /// `url`: the public or the administration URL.
    pub(crate) fn find(&self, url: &str) -> Option<(&str, &Login)> {
        let mut all = self.servers.iter().map(|(server, login)| (server.as_str(), login));
        all.find(|(server, login)| *server == url || login.admin.as_deref() == Some(url))
    }

    pub(super) fn set(&mut self, server: &str, login: Login) {
        self.servers.insert(server.to_owned(), login);
        self.latest = Some(server.to_owned());
    }

    pub(super) fn remove(&mut self, server: &str) -> Option<Login> {
        let removed = self.servers.remove(server);
        if self.latest.as_deref() == Some(server) {
            self.latest = self.servers.keys().next().cloned();
        }
        removed
    }

    /// The access token of the login at `server`, replaced first if it has expired.
    pub(crate) async fn valid_token(server: &str, http: &Http) -> anyhow::Result<String> {
        let find = |logins: &Self| logins.servers.get(server).cloned().with_context(|| signed_out(server));
        let login = find(&Self::read()?)?;
        if !login.has_expired() {
            return Ok(login.access_token);
        }
        // Many issuers accept a refresh token only once, so one command uses it, and others read its result.
        let lock = Lock::take()?;
        let mut logins = Self::read()?;
        let mut login = find(&logins)?;
        if login.has_expired() {
            let Some(refresh) = &login.refresh else { bail!("{}", signed_out(server)) };
            let renewed = refresh.tokens(http).await;
            login.replace(
                renewed
                    .with_context(|| format!("cannot renew your login; to sign in again: quorate login {server}"))?,
            );
            logins.servers.insert(server.to_owned(), login.clone());
            logins.write(&lock)?;
        }
        Ok(login.access_token)
    }
}

impl Login {
    fn has_expired(&self) -> bool {
        self.expires_at.is_some_and(|at| at <= now() + MARGIN_S)
    }

    pub(super) fn replace(&mut self, tokens: Tokens) {
        self.access_token = tokens.access_token;
        self.expires_at = tokens.expires_in.map(|seconds| now().saturating_add(seconds));
        if let (Some(refresh), Some(token)) = (&mut self.refresh, tokens.refresh_token) {
            refresh.token = token;
        }
    }
}

fn signed_out(server: &str) -> String {
    format!("your login at {server} has expired; sign in again: quorate login {server}")
}

pub(super) fn now() -> u64 {
    u64::try_from(system_time().0 / 1000).unwrap_or_default()
}

/// Returns our folder in `$XDG_CONFIG_HOME`, or else in `~/.config`.
fn folder() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let configuration = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    Some(configuration?.join("quorate"))
}
