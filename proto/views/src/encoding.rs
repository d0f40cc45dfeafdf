//! Turns the bytes of a file or a request into text. It never guesses an encoding, since a wrong guess silently changes names and amounts.

use std::fmt;

pub use encoding_rs::{Encoding, UTF_8, WINDOWS_1252};

/// Why bytes are not text. The message quotes none of them, since they can be a secret.
#[derive(Debug)]
pub enum NotText {
    Invalid { line: usize, encoding: &'static Encoding },
    Nul { line: usize },
}

/// Decodes by the byte order mark, or else by the `declared` encoding, or else as UTF-8. The text has no byte order mark.
pub fn decode(bytes: &[u8], declared: Option<&'static Encoding>) -> Result<String, NotText> {
    let (text, encoding, has_errors) = declared.unwrap_or(UTF_8).decode(bytes);
    let line_of = |c: char| text.find(c).map(|at| text[..at].matches('\n').count() + 1);
    // UTF-16 without a mark can be valid UTF-8.
    if let Some(line) = line_of('\0') {
        return Err(NotText::Nul { line });
    }
    if has_errors {
        return Err(NotText::Invalid { line: line_of(char::REPLACEMENT_CHARACTER).unwrap_or(1), encoding });
    }
    Ok(text.into_owned())
}

impl fmt::Display for NotText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Invalid { line, encoding } => write!(f, "line {line} is not {}", encoding.name())?,
            Self::Nul { line } => {
                write!(f, "line {line} has a NUL character, like binary data or UTF-16 without a byte order mark")?;
            }
        }
        f.write_str("; save it as UTF-8")
    }
}

impl std::error::Error for NotText {}
