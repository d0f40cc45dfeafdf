//! Shows characters that take no space or reorder their neighbours. With U+202E before it, `3021` reads as `1203`.

use std::fmt::Write as _;

use agentprocess::json::Object;

/// The text with `[U+202E]` in place of each such character, and of each control character that `is_kept` refuses.
pub fn visible_but(text: &str, is_kept: impl Fn(char) -> bool) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return text.to_owned();
    }
    let mut shown = String::with_capacity(text.len());
    let mut can_join = false;
    for c in text.chars() {
        let is_hidden = is_hidden(c) && !is_kept(c);
        // Persian, Indic scripts and emoji need these after a letter or a symbol.
        let is_joiner = can_join && matches!(c, '\u{200c}' | '\u{200d}' | '\u{fe0e}' | '\u{fe0f}');
        if is_hidden && !is_joiner {
            _ = write!(shown, "[U+{:04X}]", u32::from(c));
        } else {
            shown.push(c);
        }
        can_join = (!is_hidden && c >= '\u{600}') || (is_joiner && c == '\u{fe0f}');
    }
    shown
}

/// Makes the invisible characters of a one-line text visible.
pub fn visible(text: &str) -> String {
    visible_but(text, |_| false)
}

/// Keeps tabs and line ends, with LF for CR LF. A CR alone is marked, since it lets a terminal overwrite the line.
pub fn visible_lines(text: &str) -> String {
    let is_kept = |c| matches!(c, '\n' | '\t');
    if text.contains('\r') { visible_but(&text.replace("\r\n", "\n"), is_kept) } else { visible_but(text, is_kept) }
}

/// JSON with an escape for each hidden character and each unusual space. Unlike `[U+202E]`, no text can imitate an escape.
pub fn exact_json(values: &Object) -> String {
    let json = values.to_string();
    // JSON has escapes for the other control characters of ASCII.
    if json.is_ascii() && !json.contains('\x7f') {
        return json;
    }
    let mut shown = String::new();
    for c in json.chars() {
        if c != ' ' && (is_hidden(c) || c.is_whitespace()) {
            for unit in c.encode_utf16(&mut [0; 2]) {
                _ = write!(shown, "\\u{unit:04x}");
            }
        } else {
            shown.push(c);
        }
    }
    shown
}

/// Control characters, Unicode's default ignorable code points, and others that have no glyph.
fn is_hidden(c: char) -> bool {
    c.is_control()
        || matches!(c,
            '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}'..='\u{1160}' | '\u{17b4}'..='\u{17b5}' | '\u{180b}'..='\u{180f}'
            | '\u{200a}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{2800}' | '\u{3164}'
            | '\u{e000}'..='\u{f8ff}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffc}'
            | '\u{13430}'..='\u{1343f}' | '\u{1bca0}'..='\u{1bca3}' | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hidden_characters_get_their_code_and_other_scripts_stay() {
        assert_eq!(
            visible("DE\u{202e}3021\u{200d}\n\u{1b}\u{e0041}"),
            "DE[U+202E]3021[U+200D][U+000A][U+001B][U+E0041]"
        );
        assert_eq!(visible_lines("\ta\r\r\nب\u{200c}\u{200c}"), "\ta[U+000D]\nب\u{200c}[U+200C]");
        for text in ["Müller 支払い שלום", "می\u{200c}خواهم", "❤\u{fe0f}\u{200d}🔥", "4\u{202f}800\u{a0}€"]
        {
            assert_eq!(visible(text), text);
        }
    }
}
