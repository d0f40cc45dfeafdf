//! The shared account at a tool server that wants OAuth (`docs/guides/gateway-sign-in.md`).
//!
//! `flow` signs in, and saves the tokens in a `file`. All processes that share the file use the same tokens. Many providers accept a
//! refresh token only once, and end the login if it comes again. So a process locks the file, reads it again, and asks the `provider`
//! only if no other process has done so.

mod file;
mod flow;
mod provider;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Context;
use tokio::time::{Instant, timeout};

use self::file::{LoginFile, Saved};
pub use self::flow::{ClientOptions, Flow};
use self::provider::Provider;
use super::secrets::Tokens;
use crate::log::log;

pub const DEFAULT_CONFIG: &str = "mcp.json";
/// How soon a change of the file is noticed, and a failed refresh is tried again.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// After this time, a request goes on with the previous token.
const CHECK_TIMEOUT: Duration = Duration::from_secs(4);

/// An access token, or `None` if nobody has signed in, as at a server that needs no token.
type AccessToken = Result<Option<String>, String>;

pub struct Login {
    server: String,
    /// The command that signs in.
    command: String,
    file: LoginFile,
    provider: Provider,
    tokens: Tokens,
    state: Mutex<State>,
    checking: Arc<tokio::sync::Mutex<()>>,
}

struct State {
    token: AccessToken,
    next_check: Instant,
    /// The last token that the tool server has refused.
    refused: Option<String>,
}

fn shell_word(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "._-/".contains(c));
    if is_plain { text.to_owned() } else { format!("'{}'", text.replace('\'', r"'\''")) }
}

impl Login {
    pub(super) fn new(server: &str, url: &str, config: &Path, http: &reqwest::Client, tokens: &Tokens) -> Self {
        let mut command = format!("quorate gateway login {}", shell_word(server));
        if config != Path::new(DEFAULT_CONFIG) {
            command = format!("{command} --mcp-config {}", shell_word(&config.to_string_lossy()));
        }
        Self {
            server: server.to_owned(),
            command,
            file: LoginFile::of(server, url),
            provider: Provider::new(url, http),
            tokens: tokens.clone(),
            state: State { token: Ok(None), next_check: Instant::now(), refused: None }.into(),
            checking: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn needs_check(&self) -> bool {
        self.state().next_check <= Instant::now()
    }

    pub(super) fn with_advice(&self, problem: &str) -> String {
        format!("{problem} (to sign in, run: {})", self.command)
    }

    /// `--scope` replaces the default, so the command repeats the present scopes.
    pub(super) async fn command_with_scope(&self, missing: &str) -> String {
        let mut scopes: BTreeSet<_> = missing.split_whitespace().map(str::to_owned).collect();
        if let Ok(Some(saved)) = self.file.read().await {
            scopes.extend(flow::offline_access(&saved.provider));
            scopes.extend(saved.credentials.granted_scopes);
        }
        format!("{} --scope {}", self.command, shell_word(&Vec::from_iter(scopes).join(" ")))
    }

    pub(super) async fn token(self: &Arc<Self>) -> AccessToken {
        if self.needs_check() {
            drop(timeout(CHECK_TIMEOUT, self.check()).await);
        }
        self.last_token()
    }

    /// Returns the last token without refreshing it.
    pub(super) fn last_token(&self) -> AccessToken {
        self.state().token.clone()
    }

    pub(super) fn discard(&self, token: &str) {
        let mut state = self.state();
        if matches!(&state.token, Ok(Some(current)) if current == token) {
            state.refused = Some(token.to_owned());
            state.next_check = Instant::now();
        }
    }

    /// A process that exits during a refresh loses the new refresh token.
    pub async fn wait_for_refresh(&self) {
        drop(self.checking.lock().await);
    }

    /// Reads the file, and refreshes its tokens if that is due.
    pub(super) async fn check(self: &Arc<Self>) {
        let checking = self.checking.clone().lock_owned().await;
        if !self.needs_check() {
            return;
        }
        let login = self.clone();
        // In its own task, so that a cancelled request cannot lose the new refresh token.
        let task = tokio::spawn(async move {
            let _checking = checking;
            let start = Instant::now();
            let token = Box::pin(login.read_or_refresh()).await;
            let mut state = login.state();
            state.token = token.map_err(|error| login.with_advice(&format!("{error:#}")));
            let was_discarded_meanwhile = state.next_check > start;
            if !was_discarded_meanwhile {
                state.next_check = Instant::now() + CHECK_INTERVAL;
            }
        });
        drop(task.await);
    }

    async fn read_or_refresh(&self) -> anyhow::Result<Option<String>> {
        let Some(mut saved) = self.file.read().await? else { return Ok(None) };
        self.tokens.remember(&self.server, saved.secrets());
        if self.needs_refresh(&saved) {
            match self.refresh().await.context("cannot refresh the token") {
                Ok(newer) => saved = newer,
                Err(error) if saved.has_expired() || self.is_refused(&saved) => return Err(error),
                Err(error) => {
                    let line = format!("tool server {}: {error:#}; using the previous token", self.server);
                    log!("{}", self.tokens.hide(&line));
                }
            }
            self.tokens.remember(&self.server, saved.secrets());
        }
        let token = saved.access_token().context("the login has expired or was revoked")?;
        Ok(Some(token.to_owned()))
    }

    fn is_refused(&self, saved: &Saved) -> bool {
        saved.access_token() == self.state().refused.as_deref()
    }

    fn needs_refresh(&self, saved: &Saved) -> bool {
        saved.refresh_token().is_some() && (saved.expires_soon() || self.is_refused(saved))
    }

    async fn refresh(&self) -> anyhow::Result<Saved> {
        let locked = self.file.lock().await?;
        let mut saved = self.file.read().await?.context("its file was deleted")?;
        if self.needs_refresh(&saved) {
            // On a full or read-only volume, this fails while the refresh token is still unused.
            locked.write(&saved).await?;
            self.provider.refresh(&mut saved).await?;
            locked.write(&saved).await?;
            // A provider may return the same access token.
            self.state().refused = None;
        }
        Ok(saved)
    }
}
