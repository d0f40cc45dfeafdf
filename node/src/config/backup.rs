//! Settings of the backup.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_adapters::object_storage;
use quorate_service::backup::{BackupCipher, BackupOptions, SECRET_BYTES_MIN};
use serde::Deserialize;
use serde_json::Value;

use super::{ConfigError, Errors};

/// Stands for the choice to have no backup, or no key.
pub const NONE: &str = "none";
const DAY_S: u64 = 24 * 3600;

/// The backup. All nodes need the same settings.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupConfig {
    /// A folder or an object store, such as `s3://bucket/prefix`.
    pub url: String,
    /// How often new writes are stored, in seconds.
    #[serde(default = "default_interval_s")]
    pub interval_s: u64,
    /// How often the whole state is stored, in seconds.
    #[serde(default = "default_base_every_s")]
    pub base_every_s: u64,
    /// How long it is possible to restore an earlier time, in seconds.
    #[serde(default = "default_keep_s")]
    pub keep_s: u64,
    /// Name of the environment variable with the key that encrypts the backup, or [`NONE`].
    pub key_env: Option<String>,
    /// Names of environment variables with further keys, which only decrypt: earlier ones, and the next one during a rotation.
    /// [`NONE`] accepts files that are not encrypted.
    #[serde(default)]
    pub other_keys_env: Vec<String>,
    /// Lets nodes with empty data folders create a cluster, although the store has the backup of another one or does not answer.
    #[serde(default)]
    pub start_empty: bool,
}

/// Removes `backup: none` from the settings, which then parse as settings without a backup. Returns an error if they make no choice.
pub(super) fn take_choice(settings: &mut Value) -> Option<ConfigError> {
    let message = "required; write backup: { url: s3://my-bucket/quorate, key_env: BACKUP_KEY }, or backup: none if you can \
                   afford to lose all data";
    let backup = settings.as_object_mut()?.entry("backup").or_insert(Value::Null);
    if backup.is_object() {
        return None;
    }
    (backup.take() != NONE).then(|| ConfigError::new("backup", message))
}

fn default_interval_s() -> u64 {
    60
}

fn default_base_every_s() -> u64 {
    DAY_S
}

fn default_keep_s() -> u64 {
    14 * DAY_S
}

impl BackupConfig {
    pub(super) fn validate(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        if let Err(error) = object_storage::validate(&self.url) {
            errors.add("backup.url", error);
        }
        let ranges = [
            ("interval_s", self.interval_s, (1, DAY_S)),
            ("base_every_s", self.base_every_s, (60, 30 * DAY_S)),
            ("keep_s", self.keep_s, (DAY_S, 3660 * DAY_S)),
        ];
        for (name, value, (min, max)) in ranges {
            if value < min || value > max {
                errors.add(format!("backup.{name}"), format!("is {value}, but must be from {min} to {max}"));
            }
        }
        if self.key_env.is_none() {
            let message = "required; name the variable with the key, as in key_env: BACKUP_KEY. To store all data and the signing \
                           keys as plain text, write key_env: none";
            errors.add("backup.key_env", message);
        }
        let own = self.key_env.iter().map(|name| ("backup.key_env", name));
        let all = own.chain(self.other_keys_env.iter().map(|name| ("backup.other_keys_env", name)));
        for (setting, name) in all.filter(|(_, name)| *name != NONE) {
            if environment.get(name).is_none_or(|key| key.len() < SECRET_BYTES_MIN) {
                let message = format!(
                    "the environment variable {name} must hold a key of at least {SECRET_BYTES_MIN} characters"
                );
                errors.add(setting, message);
            }
        }
    }

    /// The options of valid settings.
    pub fn options(&self, environment: impl Fn(&str) -> Option<String>) -> BackupOptions {
        let key_in = |name: &str| environment(name).filter(|_| name != NONE);
        let key = self.key_env.as_deref().and_then(key_in);
        let others = self.other_keys_env.iter().map(|name| key_in(name));
        BackupOptions {
            url: self.url.clone(),
            seal: Arc::new(BackupCipher::new(key.as_deref()).with_other_keys(others)),
            interval: Duration::from_secs(self.interval_s),
            base_every: Duration::from_secs(self.base_every_s),
            keep: Duration::from_secs(self.keep_s),
            start_empty: self.start_empty,
        }
    }
}
