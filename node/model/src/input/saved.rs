//! Small files as editors and shells save them.

use super::is_invisible;

/// The text of a file in UTF-8, or in UTF-16 with a byte order mark, which Windows PowerShell writes. `None` for other bytes.
pub fn decode(bytes: &[u8]) -> Option<String> {
    let utf16 = |bytes: &[u8], unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks::<2>();
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok().filter(|_| rest.is_empty())
    };
    match bytes {
        [0xff, 0xfe, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => utf16(rest, u16::from_be_bytes),
        _ => std::str::from_utf8(bytes).ok().map(|text| text.trim_start_matches('\u{feff}').to_owned()),
    }
}

/// An access token without what was copied with it: quotes, the rest of its header, and line breaks.
pub fn token(text: &str) -> String {
    let text = text.replace(is_invisible, "");
    let words = text.split_whitespace().map(|word| word.trim_matches(['"', '\'', '“', '”', '„', '‘', '’', '`']));
    words.skip_while(|word| ["authorization:", "bearer"].iter().any(|part| word.eq_ignore_ascii_case(part))).collect()
}
