//! Keeps the credentials of tool servers out of their answers and logs. A tool can repeat its key, as in `Invalid API key: sk_live_…`.
//!
//! Only its name tells a credential from a setting, and hiding the value of `ROOT=/srv/files` would spoil results. All servers share one
//! list, since one may be able to read the variables or the file of another.
//!
//! An agent writes back what it has read. So a password such as `postgres` is not hidden in answers, where it is mostly a name. And a
//! write with the placeholder is refused, since it would replace the real credential.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use reqwest::Url;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::config::ServerConfig;
use crate::credentials;

const HIDDEN: &str = "[secret]";
const PASSWORD_BYTES_MIN: usize = 8;
/// Maximum length of an ordinary word. A longer run of letters is random, or a passphrase.
const WORD_LETTERS_MAX: usize = 15;
/// The ends of the names of credentials, in lower case, each with the least length of a value. `PROJECT_KEY=PLATFORM` is none.
const NAMES: [(&str, usize); 10] = [
    ("key", 12),
    ("token", 8),
    ("secret", 8),
    ("password", 8),
    ("passwd", 8),
    ("credentials", 8),
    ("authorization", 8),
    ("auth", 8),
    ("cookie", 8),
    ("_pat", 8),
];

/// Maximum number of remembered tokens of one server. A slow call can repeat a token that has been replaced since.
const TOKENS_MAX: usize = 16;

/// The latest OAuth tokens, by server. All clones share them.
#[derive(Clone, Default)]
pub struct Tokens(Arc<Mutex<BTreeMap<String, VecDeque<String>>>>);

impl Tokens {
    pub fn remember<'a>(&self, server: &str, tokens: impl IntoIterator<Item = &'a str>) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let latest = all.entry(server.to_owned()).or_default();
        for token in tokens.into_iter().filter(|token| token.len() >= PASSWORD_BYTES_MIN && !is_word(token)) {
            latest.retain(|other| other != token);
            latest.push_front(token.to_owned());
        }
        latest.truncate(TOKENS_MAX);
    }

    fn all(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).values().flatten().cloned().collect()
    }

    pub fn hide(&self, text: &str) -> String {
        hide_in_text(text, &self.all())
    }
}

#[derive(Clone, Default)]
pub struct Secrets {
    tokens: Tokens,
    /// The longest come first, since one can contain another.
    values: Vec<String>,
    /// Credentials that ordinary data can contain. They are hidden only in logs and in the errors of connections.
    words: BTreeSet<String>,
    /// The settings that have those words.
    weak_settings: BTreeSet<String>,
}

/// Whether a text is an ordinary word, such as `postgres`, `Password` or `CHANGEME`.
fn is_word(text: &str) -> bool {
    let has_one_case = text.chars().skip(1).all(char::is_lowercase) || text.chars().all(char::is_uppercase);
    has_one_case && text.starts_with(char::is_alphabetic) && text.chars().count() <= WORD_LETTERS_MAX
}

/// Unlike for hiding in answers, a credential can be short or a word here.
fn is_credential(name: &str, value: &str) -> bool {
    let lower = name.to_lowercase();
    // AWS rotates the id of a key with its secret.
    let lower = lower.strip_suffix("_id").filter(|rest| rest.ends_with("key")).unwrap_or(&lower);
    let fits = |(end, bytes_min): &(&str, usize)| lower.ends_with(end) && (*end != "key" || value.len() >= *bytes_min);
    NAMES.iter().any(fits) && !std::path::Path::new(value).is_dir()
}

/// A setting as it is with any other credential. They can be within it, as in `https://app:PASSWORD@db/?token=TOKEN`.
pub fn without_credentials(name: &str, value: &str) -> String {
    const SEPARATORS: [char; 4] = [' ', ';', '?', '&'];
    if is_credential(name, value) {
        return HIDDEN.to_owned();
    }
    if let Some((header, _)) = value.split_once(':').filter(|(header, rest)| is_credential(header, rest)) {
        return format!("{header}: {HIDDEN}");
    }
    let hide = |piece: &str| {
        let part = piece.trim_end_matches(SEPARATORS);
        let rest = part.split_once('=').map(|(name, value)| format!("{name}={}", without_credentials(name, value)));
        rest.map_or_else(|| piece.to_owned(), |rest| rest + &piece[part.len()..])
    };
    without_password(value).as_deref().unwrap_or(value).split_inclusive(SEPARATORS).map(hide).collect()
}

/// The text can have variables, so it need not be a valid URL.
fn without_password(text: &str) -> Option<String> {
    let (scheme, rest) = text.split_once("://")?;
    let (account, _) = rest.split('/').next()?.rsplit_once('@')?;
    Some(format!("{scheme}://{}{}", account.split_once(':')?.0, &rest[account.len()..]))
}

impl Secrets {
    pub fn of<'a>(servers: impl Iterator<Item = &'a ServerConfig>, tokens: &Tokens) -> Self {
        let mut secrets = Self { tokens: tokens.clone(), ..Self::default() };
        for (name, value) in std::env::vars_os() {
            if let Some((name, value)) = name.to_str().zip(value.to_str())
                && !credentials::VARIABLES.contains(&name)
            {
                secrets.add(name, value);
            }
        }
        for server in servers {
            for (name, value) in server.env.iter().chain(&server.headers) {
                secrets.add(name, value);
            }
            // As in `--api-key VALUE`, `--api-key=VALUE` and `--header "Authorization: Bearer VALUE"`.
            let mut previous = "";
            for argument in &server.args {
                secrets.add(previous, argument);
                let (name, value) = argument.split_once(['=', ':']).unwrap_or_default();
                secrets.add(name, value);
                previous = argument;
            }
            secrets.add("", server.url.as_deref().unwrap_or_default());
            let client_secret = server.grant.as_ref().and_then(|grant| grant.secret.read().ok());
            if let Some(secret) = client_secret.filter(|secret| secret.len() >= PASSWORD_BYTES_MIN) {
                secrets.add_value("clientSecret", &secret);
            }
        }
        secrets.values.sort_by(|one, other| other.len().cmp(&one.len()).then_with(|| one.cmp(other)));
        secrets.values.dedup();
        secrets
    }

    fn add(&mut self, name: &str, value: &str) {
        if let Some(url) = Url::parse(value).ok().filter(Url::has_host) {
            self.add_password(&url);
            for (name, value) in url.query_pairs() {
                self.add(&name, &value);
            }
        }
        let lower = name.to_lowercase();
        if let Some((_, bytes_min)) = NAMES.iter().find(|(end, _)| lower.ends_with(end)) {
            // A word such as `Bearer` is too short. A path only says where the credential is.
            let is_secret = |word: &&str| word.len() >= *bytes_min && !std::path::Path::new(word).exists();
            for secret in value.split_whitespace().filter(is_secret) {
                self.add_value(name, secret);
            }
        }
    }

    fn add_password(&mut self, url: &Url) {
        let Some(password) = url.password().filter(|password| password.len() >= PASSWORD_BYTES_MIN) else { return };
        let setting = "the password of a URL";
        let names = [url.username(), url.host_str().unwrap_or_default(), url.path().trim_matches('/')];
        if names.contains(&password) {
            self.add_word(setting, password);
        } else if is_word(password) {
            self.add_word(setting, password);
            // Within its URL, the word can only be the credential.
            self.values.push(format!("{}:{password}@", url.username()));
        } else {
            self.add_value(setting, password);
        }
    }

    fn add_value(&mut self, setting: &str, value: &str) {
        if is_word(value) {
            self.add_word(setting, value);
        } else {
            self.values.push(value.to_owned());
        }
    }

    fn add_word(&mut self, setting: &str, word: &str) {
        self.words.insert(word.to_owned());
        self.weak_settings.insert(setting.to_owned());
    }

    pub fn warnings(&self) -> impl Iterator<Item = String> {
        self.weak_settings.iter().map(|setting| {
            format!(
                "Warning: {setting} is an ordinary word or a name, so answers of tools can show it. Use a random value."
            )
        })
    }

    pub fn with(&self, token: Option<String>) -> Cow<'_, Self> {
        let mut secrets = Cow::Borrowed(self);
        if let Some(token) = token {
            secrets.to_mut().values.insert(0, token);
        }
        secrets
    }

    /// Why a tool that may write must not get these arguments.
    pub fn refusal(&self, arguments: &Value) -> Option<String> {
        (!self.current().is_empty() && arguments.to_string().contains(HIDDEN)).then(|| {
            format!(
                "The arguments contain {HIDDEN}, which stands for a hidden credential. Writing it would destroy the real value. \
                 Leave that part out, or change only the text around it."
            )
        })
    }

    /// Hides the secrets in a text for a log, or in the error of a connection.
    pub fn hide(&self, text: &str) -> String {
        self.words.iter().fold(hide_in_text(text, &self.current()), |text, word| text.replace(word, HIDDEN))
    }

    fn current(&self) -> Vec<String> {
        let mut secrets = self.tokens.all();
        secrets.extend_from_slice(&self.values);
        secrets
    }

    /// Hides the secrets in each text of a message. If the message is invalid without them, nothing is left of it.
    pub fn hide_in<T: Default + Serialize + DeserializeOwned>(&self, message: T) -> T {
        let secrets = self.current();
        if secrets.is_empty() {
            return message;
        }
        let mut value = serde_json::to_value(&message).unwrap_or_default();
        if hide_in_value(&mut value, &secrets) { serde_json::from_value(value).unwrap_or_default() } else { message }
    }
}

fn hide_in_text(text: &str, secrets: &[String]) -> String {
    secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret, HIDDEN))
}

/// Returns whether there was a secret.
fn hide_in_value(value: &mut Value, secrets: &[String]) -> bool {
    let has_secret = |text: &str| secrets.iter().any(|secret| text.contains(secret));
    match value {
        Value::String(text) if has_secret(text) => *text = hide_in_text(text, secrets),
        Value::Object(fields) if fields.keys().any(|name| has_secret(name)) => {
            *fields =
                std::mem::take(fields).into_iter().map(|(name, inner)| (hide_in_text(&name, secrets), inner)).collect();
            fields.values_mut().for_each(|inner| _ = hide_in_value(inner, secrets));
        }
        Value::Object(fields) => {
            return fields.values_mut().fold(false, |any, inner| hide_in_value(inner, secrets) | any);
        }
        Value::Array(items) => return items.iter_mut().fold(false, |any, inner| hide_in_value(inner, secrets) | any),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => return false,
    }
    true
}
