//! The file with the tokens of one login. It is not beside `mcp.json`, where git or a file tool would find it.

use std::fs::TryLockError;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use oauth2::TokenResponse as _;
use rmcp::transport::auth::{AuthorizationMetadata, StoredCredentials};
use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};
use tokio::fs::{self, DirBuilder, File};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, sleep};

const FOLDER_VARIABLE: &str = "QUORATE_TOOL_LOGINS";
/// Time limit for getting the file's lock. It is longer than a token refresh by another process.
const LOCK_TIMEOUT: Duration = Duration::from_secs(45);
const LOCK_INTERVAL: Duration = Duration::from_millis(25);

#[derive(Deserialize, Serialize)]
pub struct Saved {
    /// The provider's metadata as of the sign-in, so that a tool server cannot send the refresh token elsewhere.
    pub provider: AuthorizationMetadata,
    /// The resource indicator of RFC 8707.
    pub resource: String,
    pub client_secret: Option<String>,
    /// The credentials. They have no tokens once the provider has rejected the refresh token.
    pub credentials: StoredCredentials,
}

impl Saved {
    pub fn access_token(&self) -> Option<&str> {
        Some(self.credentials.token_response.as_ref()?.access_token().secret())
    }

    pub fn refresh_token(&self) -> Option<&str> {
        Some(self.credentials.token_response.as_ref()?.refresh_token()?.secret())
    }

    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let response = self.credentials.token_response.as_ref();
        let id_token = response.and_then(|response| response.extra_fields().0.get("id_token")?.as_str());
        [self.access_token(), self.refresh_token(), id_token, self.client_secret.as_deref()].into_iter().flatten()
    }

    pub fn expires_soon(&self) -> bool {
        self.lifetime().is_some_and(|lifetime| self.age() >= lifetime / 4 * 3)
    }

    pub fn has_expired(&self) -> bool {
        self.lifetime().is_some_and(|lifetime| self.age() >= lifetime)
    }

    fn lifetime(&self) -> Option<Duration> {
        self.credentials.token_response.as_ref()?.expires_in()
    }

    fn age(&self) -> Duration {
        let received = Duration::from_secs(self.credentials.token_received_at.unwrap_or_default());
        UNIX_EPOCH.elapsed().unwrap_or_default().saturating_sub(received)
    }
}

/// The file of a saved login. It has no path if no variable names a folder.
pub struct LoginFile(Option<PathBuf>);

/// Dropping it, or the end of the process, releases the lock.
pub struct LockedLoginFile<'a> {
    pub path: &'a Path,
    _lock: std::fs::File,
}

fn folder() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let configuration = variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")));
    variable(FOLDER_VARIABLE).or_else(|| Some(configuration?.join("quorate/tool-logins")))
}

fn folder_of(file: &Path) -> &Path {
    file.parent().unwrap_or(file)
}

async fn create_private(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(0o600).open(path).await
}

async fn lock(path: &Path) -> io::Result<std::fs::File> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder_of(path)).await?;
    let file = create_private(path).await?.into_std().await;
    let deadline = Instant::now() + LOCK_TIMEOUT;
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => sleep(LOCK_INTERVAL).await,
            Err(TryLockError::WouldBlock) => return Err(io::Error::other("another process keeps the lock")),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
}

impl LoginFile {
    /// An entry with another URL gets another file, and so never the token of the old one.
    pub fn of(server: &str, url: &str) -> Self {
        let hash = agentprocess::hex(&Sha256::digest(json!([server, url]).to_string())[..16]);
        let name: String = server.chars().filter(char::is_ascii_alphanumeric).take(64).collect();
        Self(folder().map(|folder| folder.join(format!("{name}-{hash}.json"))))
    }

    /// Reads the saved login, or returns `None` if there is no such file.
    pub async fn read(&self) -> anyhow::Result<Option<Saved>> {
        let Some(path) = &self.0 else { return Ok(None) };
        // A service may be unable to enter its home folder. That must not stop servers without a login.
        if !fs::try_exists(folder_of(path)).await.unwrap_or(false) {
            return Ok(None);
        }
        let text = match fs::read(path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.with_context(|| format!("cannot read {}", path.display()))?,
        };
        // Without the cause, which can quote a token.
        serde_json::from_slice(&text).ok().with_context(|| format!("{} is damaged", path.display()))
    }

    pub async fn lock(&self) -> anyhow::Result<LockedLoginFile<'_>> {
        let advice = format!("{FOLDER_VARIABLE} must name a writable folder");
        let path = self.0.as_deref().with_context(|| format!("without HOME, {advice}"))?;
        let file = lock(&path.with_extension("lock")).await;
        Ok(LockedLoginFile { path, _lock: file.with_context(|| format!("cannot lock {} ({advice})", path.display()))? })
    }
}

impl LockedLoginFile<'_> {
    /// Replaces the file in one step, so that readers need no lock.
    pub async fn write(&self, saved: &Saved) -> anyhow::Result<()> {
        let new = self.path.with_extension("new");
        let write = async {
            let mut file = create_private(&new).await?;
            file.write_all(&serde_json::to_vec(saved)?).await?;
            file.flush().await?;
            file.sync_all().await?;
            fs::rename(&new, self.path).await?;
            File::open(folder_of(self.path)).await?.sync_all().await
        };
        write.await.with_context(|| format!("cannot write {}", self.path.display()))
    }
}
