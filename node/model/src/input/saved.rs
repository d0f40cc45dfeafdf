//! Tokens as people copy and save them.

use super::is_invisible;

/// An access token without what was copied with it: quotes, the rest of its header, and line breaks.
pub fn token(text: &str) -> String {
    let text = text.replace(is_invisible, "");
    let words = text.split_whitespace().map(|word| word.trim_matches(['"', '\'', '“', '”', '„', '‘', '’', '`']));
    words.skip_while(|word| ["authorization:", "bearer"].iter().any(|part| word.eq_ignore_ascii_case(part))).collect()
}
