//! Removes secrets from text. Services repeat them in their errors, such as "incorrect API key: …".

use std::cmp::Reverse;

use reqwest::Url;
use serde_json::{Map, Value};

/// Libraries read their credentials from variables with these words in their names.
const SECRET_WORDS: [&str; 5] = ["SECRET", "PASSWORD", "TOKEN", "KEY", "CREDENTIAL"];
/// A shorter value that only may be a secret, such as `true`, is also a part of ordinary text.
const GUESSED_BYTES_MIN: usize = 8;

pub(super) struct Secrets(Vec<String>);

impl Secrets {
    /// `settings` is the file with the environment.
    pub(super) fn new(settings: &Value, token: Option<&str>) -> Self {
        let mut secrets = Self(token.map(str::to_owned).into_iter().collect());
        secrets.add_named(settings);
        let organizations = settings["organizations"].as_object().into_iter().flat_map(Map::values);
        let groups = organizations.filter_map(|organization| organization["members"].as_object());
        let addresses = groups.flat_map(Map::values).filter_map(Value::as_array).flatten();
        for url in addresses.chain([&settings["notifications"]["webhook_url"]]).filter_map(Value::as_str) {
            secrets.add_url(url, true);
        }
        for name in ["url", "base_url"] {
            secrets.add_url(settings["evaluator"][name].as_str().unwrap_or_default(), false);
        }
        for (name, value) in crate::commands::environment::variables() {
            let name = name.to_uppercase();
            let is_name = ["_ENV", "_FILE", "_PATH"].iter().any(|suffix| name.ends_with(suffix));
            if name.ends_with("_PROXY") {
                secrets.add_url(&value, false);
            } else if !is_name && SECRET_WORDS.iter().any(|word| name.contains(word)) {
                secrets.add_guessed(&value);
            }
        }
        secrets.0.retain(|secret| !secret.is_empty());
        // One secret can contain another.
        secrets.0.sort_by_key(|secret| Reverse(secret.len()));
        secrets
    }

    pub(super) fn hide(&self, text: &str) -> String {
        self.0.iter().fold(text.to_owned(), |text, secret| text.replace(secret.as_str(), "[hidden]"))
    }

    /// Adds the values of the variables that settings such as `password_env` name.
    fn add_named(&mut self, settings: &Value) {
        for (name, value) in settings.as_object().into_iter().flatten() {
            if name.ends_with("_env") {
                self.0.extend(value.as_str().and_then(super::environment));
            }
            self.add_named(value);
        }
        for item in settings.as_array().into_iter().flatten() {
            self.add_named(item);
        }
    }

    fn add_url(&mut self, url: &str, has_secret_path: bool) {
        let Ok(url) = Url::parse(url) else { return };
        self.0.extend(url.password().map(str::to_owned));
        self.add_guessed(url.query().unwrap_or_default());
        for (_, value) in url.query_pairs() {
            self.add_guessed(&value);
        }
        if has_secret_path && url.has_host() {
            self.add_guessed(url.path());
            self.add_guessed(url.path().rsplit('/').next().unwrap_or_default());
        }
    }

    fn add_guessed(&mut self, value: &str) {
        if value.len() >= GUESSED_BYTES_MIN {
            self.0.push(value.to_owned());
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn urls_of_channels_and_the_token_are_hidden() {
        let members = ["mira@example.com", "slack+https://chat.example/services/T1/abcdefgh12"];
        let settings = json!({
            "organizations": { "acme": { "members": { "finance": members } } },
            "notifications": { "webhook_url": "https://hooks.example/in?sig=0123456789" },
        });
        let secrets = Secrets::new(&settings, Some("a.b.c"));
        let text = "mira@example.com: chat.example/services/T1/abcdefgh12, hook abcdefgh12, sig 0123456789, a.b.c";
        assert_eq!(secrets.hide(text), "mira@example.com: chat.example[hidden], hook [hidden], sig [hidden], [hidden]");
    }
}
