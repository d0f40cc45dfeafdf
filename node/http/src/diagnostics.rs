//! What support needs to know about a node besides its status: its settings without secrets, and its latest log lines.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, Mutex, PoisonError};

use quorate_model::admin::NodeDiagnostics;
use reqwest::Url;
use serde_json::Value;
use tracing_subscriber::fmt::MakeWriter;

const LOG_BYTES_MAX: usize = 1 << 20;
const HIDDEN: &str = "(hidden)";
/// Settings with URLs that are public. The path of any other URL can be a secret, as in the addresses of chat webhooks.
const PUBLIC_URLS: [&str; 5] = ["public_url", "issuer", "audience", "jwks_url", "allowed_origins"];

#[derive(Clone, Default)]
pub struct Diagnostics {
    /// The node's settings, without secrets.
    settings: Value,
    log: RecentLog,
}

impl Diagnostics {
    pub fn new(settings: &Value, log: RecentLog) -> Self {
        Self { settings: without_secrets("", settings), log }
    }

    /// `commit`: the commit that this node was built from.
    pub fn report(&self, commit: &str) -> NodeDiagnostics {
        let version = env!("CARGO_PKG_VERSION").to_owned();
        NodeDiagnostics {
            version,
            commit: Some(commit.to_owned()),
            settings: self.settings.clone(),
            log: self.log.lines(),
        }
    }
}

/// The settings name environment variables and files that hold secrets. This also hides what could be one by mistake.
fn without_secrets(name: &str, value: &Value) -> Value {
    let is_secret = name == "jwks" || ["secret", "password", "token", "api_key"].iter().any(|end| name.ends_with(end));
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => value.clone(),
        _ if is_secret => HIDDEN.into(),
        Value::Array(items) => items.iter().map(|item| without_secrets(name, item)).collect(),
        Value::Object(settings) => {
            settings.iter().map(|(name, value)| (name.clone(), without_secrets(name, value))).collect()
        }
        Value::String(text) => match Url::parse(text) {
            Ok(url)
                if url.has_host() && (url.path() != "/" || url.query().is_some()) && !PUBLIC_URLS.contains(&name) =>
            {
                format!("{}/{HIDDEN}", url.origin().ascii_serialization()).into()
            }
            Ok(_) | Err(_) => value.clone(),
        },
    }
}

/// The latest lines of the log, in memory. Clones share them.
#[derive(Clone, Default)]
pub struct RecentLog(Arc<Mutex<Lines>>);

#[derive(Default)]
struct Lines {
    lines: VecDeque<String>,
    bytes: usize,
}

impl RecentLog {
    /// Returns the recent log lines, oldest first.
    pub fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).lines.iter().cloned().collect()
    }
}

impl io::Write for RecentLog {
    /// The log writes each line at once.
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut recent = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        recent.lines.push_back(String::from_utf8_lossy(line).trim_end().to_owned());
        recent.bytes += line.len();
        while recent.bytes > LOG_BYTES_MAX
            && let Some(oldest) = recent.lines.pop_front()
        {
            recent.bytes = recent.bytes.saturating_sub(oldest.len() + 1);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl<'a> MakeWriter<'a> for RecentLog {
    type Writer = Self;

    fn make_writer(&'a self) -> Self {
        self.clone()
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::io::Write as _;

    use serde_json::json;

    use super::*;

    #[test]
    fn settings_keep_what_helps_and_lose_what_could_be_secret() {
        let settings = json!({
            "lease_s": 600, "public_url": "https://q.example.com/quorate",
            "notifications": { "webhook_url": "https://hooks.example.com/T0/canary", "secret_env": "HOOK_SECRET" },
            "auth": { "issuers": [{ "issuer": "https://login.example.com/realms/a", "jwks": { "keys": ["canary"] } }] },
            "later": { "client_secret": "canary", "password": ["canary"], "join_token_file": "/etc/token" },
        });
        let expected = json!({
            "lease_s": 600, "public_url": "https://q.example.com/quorate",
            "notifications": { "webhook_url": "https://hooks.example.com/(hidden)", "secret_env": "HOOK_SECRET" },
            "auth": { "issuers": [{ "issuer": "https://login.example.com/realms/a", "jwks": "(hidden)" }] },
            "later": { "client_secret": "(hidden)", "password": "(hidden)", "join_token_file": "/etc/token" },
        });
        assert_eq!(Diagnostics::new(&settings, RecentLog::default()).settings, expected);
    }

    #[test]
    fn the_log_keeps_the_latest_lines() {
        let mut log = RecentLog::default();
        let line = "x".repeat(LOG_BYTES_MAX / 4);
        for number in 0..9 {
            log.write_all(format!("{number}{line}\n").as_bytes()).unwrap();
        }
        let first: Vec<_> = log.lines().iter().map(|line| line[..1].to_owned()).collect();
        assert_eq!(first, ["6", "7", "8"]);
    }
}
