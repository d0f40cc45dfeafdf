//! Where the calls of a tool server land. An approver sees that, and a change asks a person again.
//!
//! For example: `npx -y @acme/files ${ROOT}, in /srv/shop (settings 3f2a1c9b)`. The start is the entry as the file has it, so it shows
//! the value of no variable. The hash covers those values, the variables of a program and the headers, except for credentials.
//!
//! Each change of this text asks a person about all open actions.

use serde_json::json;
use sha2::{Digest, Sha256};

use super::config::ServerConfig;
use super::secrets::{Secrets, without_credentials};
use crate::log::shorten;

/// The entry and the folder each have at most this many, which is within the server's limit.
const PART_CHARS: usize = 400;
const HASH_BYTES: usize = 4;
/// The length from which a word may be a secret key that no name reveals, as in the path of some URLs. It still counts in the hash.
const KEY_CHARS_MIN: usize = 20;
const KEY_DIGITS_MIN: usize = 3;

pub fn of(config: &ServerConfig, secrets: &Secrets) -> String {
    let folder = config.command.as_ref().map(|_| {
        let folder = std::path::absolute(config.cwd.as_deref().unwrap_or(".".as_ref())).unwrap_or_default();
        folder.display().to_string()
    });
    let target = config.url.iter().chain(&config.command).chain(&config.args);
    let settings = config.env.iter().chain(&config.headers);
    let settings: Vec<_> = settings.map(|(name, value)| [name.clone(), without_credentials(name, value)]).collect();
    let grant = config.grant.as_ref().map(|grant| (grant.url.as_str(), &grant.parameters));
    let all = json!([words_without_credentials(target), folder, settings, grant]);
    let hash = agentprocess::hex(&Sha256::digest(all.to_string())[..HASH_BYTES]);

    let written = secrets.hide(&words_without_credentials(config.written.iter()).join(" "));
    let place = folder.map_or_default(|folder| format!(", in {}", shorten(&folder, PART_CHARS)));
    let text = format!("{}{place} (settings {hash})", shorten(&without_keys(&written), PART_CHARS));
    text.replace(char::is_control, " ")
}

/// The word before a value can be its name, as in `--api-key VALUE`.
fn words_without_credentials<'a>(words: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut previous = "";
    let hide = |word: &'a String| {
        let name = std::mem::replace(&mut previous, word);
        without_credentials(if name.starts_with('-') && !name.contains('=') { name } else { "" }, word)
    };
    words.map(hide).collect()
}

fn without_keys(text: &str) -> String {
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c);
    let shown = |piece: &str| {
        let word = piece.trim_end_matches(is_separator);
        let is_key = word.len() >= KEY_CHARS_MIN && word.matches(char::is_numeric).count() >= KEY_DIGITS_MIN;
        if is_key { piece.replace(word, "…") } else { piece.to_owned() }
    };
    text.split_inclusive(is_separator).map(shown).collect()
}
