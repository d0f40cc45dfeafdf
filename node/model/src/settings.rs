//! Errors in the settings.

use std::fmt::{self, Write as _};

use crate::input::is_invisible;

/// An error or a warning about one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// The setting, such as `auth.issuers[0].audience`.
    pub path: String,
    /// The error and its fix.
    pub message: String,
}

impl ConfigError {
    pub fn new(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self { path: path.into(), message: message.into() }
    }
}

/// Writes invisible characters like `<U+200B>`.
impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for c in self.path.chars().chain(": ".chars()).chain(self.message.chars()) {
            if invisible_name(c).is_some() {
                write!(f, "<U+{:04X}>", u32::from(c))?;
            } else {
                f.write_char(c)?;
            }
        }
        Ok(())
    }
}

/// The name of a character that people cannot see, or cannot tell from an ordinary space.
pub fn invisible_name(c: char) -> Option<&'static str> {
    match c {
        '\u{a0}' | '\u{202f}' => Some("no-break space"),
        '\u{ad}' => Some("soft hyphen"),
        '\u{200b}' => Some("zero-width space"),
        '\u{feff}' => Some("byte order mark"),
        _ if is_invisible(c) => Some("formatting mark"),
        _ if c.is_whitespace() && !c.is_ascii() => Some("Unicode space"),
        _ => None,
    }
}

#[derive(Default)]
pub struct Errors(Vec<ConfigError>);

impl Errors {
    pub fn add(&mut self, path: impl Into<String>, message: impl Into<String>) {
        self.0.push(ConfigError::new(path, message));
    }

    pub fn into_vec(self) -> Vec<ConfigError> {
        self.0
    }
}
