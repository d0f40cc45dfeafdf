//! Reads settings from environment variables: `QUORATE_LEASE_S` is `lease_s`, `QUORATE_LOG__FORMAT` is `log.format`.
//!
//! A value is parsed as YAML unless the setting is a string: `QUORATE_ALLOWED_HOSTS='[a.example, b.example]'`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::parse::{empty, parse_yaml};
use super::{Config, ConfigError, LoadedConfig};

const PREFIX: &str = "QUORATE_";
/// Variables with this prefix that are not settings of a node.
const NOT_SETTINGS: [&str; 6] =
    ["QUORATE_CACHE", "QUORATE_CLIENT_SECRET", "QUORATE_CONFIG", "QUORATE_FILES", "QUORATE_SERVER", "QUORATE_TOKEN"];

/// Overrides the settings of the file with those of the environment.
pub(super) fn apply(settings: &mut Value, environment: &BTreeMap<String, String>, loaded: &mut LoadedConfig) {
    let secrets = secret_names(settings, environment);
    for (name, text) in environment {
        let Some(rest) = name.strip_prefix(PREFIX) else { continue };
        if NOT_SETTINGS.contains(&name.as_str()) || secrets.contains(name) {
            continue;
        }
        let path = rest.to_lowercase();
        let string = Value::String(text.clone());
        // Parses settings with only this one, so that no separate list of settings is needed.
        let mut probe = empty();
        set(&mut probe, &path, string.clone());
        match serde_json::from_value::<Config>(probe) {
            // A string setting gets the text unchanged, even if it is a YAML number such as `123`.
            Ok(_) => set(settings, &path, string),
            // Only a warning: Kubernetes sets variables such as QUORATE_PORT for a service named quorate.
            Err(error) if error.to_string().starts_with("unknown field") => {
                loaded.warnings.push(ConfigError::new(name, "unknown setting; ignored"));
            }
            Err(_) => set(settings, &path, parse_yaml(text).unwrap_or(string)),
        }
    }
}

/// The variables with secrets: the values of all settings that end in `_env`. Their names may start with the prefix too.
fn secret_names(settings: &Value, environment: &BTreeMap<String, String>) -> Vec<String> {
    let mut names = Vec::new();
    add_secret_names(settings, &mut names);
    for (variable, text) in environment.iter().filter(|(variable, _)| variable.starts_with(PREFIX)) {
        if variable.ends_with("_ENV") {
            names.push(text.clone());
        } else if let Ok(section) = parse_yaml(text) {
            add_secret_names(&section, &mut names);
        }
    }
    names
}

fn add_secret_names(settings: &Value, names: &mut Vec<String>) {
    for item in settings.as_array().into_iter().flatten() {
        add_secret_names(item, names);
    }
    for (key, value) in settings.as_object().into_iter().flatten() {
        match value.as_str() {
            Some(name) if key.ends_with("_env") => names.push(name.to_owned()),
            Some(_) | None => add_secret_names(value, names),
        }
    }
}

/// Replaces parents that are not objects.
fn set(settings: &mut Value, path: &str, value: Value) {
    let mut setting = settings;
    for name in path.split("__") {
        if !setting.is_object() {
            *setting = empty();
        }
        setting = &mut setting[name];
    }
    *setting = value;
}
