//! Writes compact JSON text, either as given or in the canonical form, which is the input of all hashes.

use std::fmt::{Display, Formatter, Result, Write};

use super::plain::plain_length;
use super::{Object, Value};

const USUAL_BYTES: usize = 128;

/// Writes compact JSON. Numbers keep their text, and keys keep their order.
impl Display for Value {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write_value(f, self, false)
    }
}

impl Display for Object {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write_members(f, self.iter(), false)
    }
}

/// Formats a value as RFC 8785 canonical JSON, extended to numbers that a double cannot hold (NUM-COMPARE).
///
/// Equal values have the same canonical form, and different values have different forms.
pub fn canonical(value: &Value) -> String {
    let mut out = String::with_capacity(USUAL_BYTES);
    // Writing to a String cannot fail.
    let _ = write_canonical(&mut out, value);
    out
}

/// Writes the same text as [`canonical`] to `out`. A hash function can read it without a copy in memory.
pub fn write_canonical(out: &mut impl Write, value: &Value) -> Result {
    write_value(out, value, true)
}

fn write_value(out: &mut impl Write, value: &Value, canonical: bool) -> Result {
    match value {
        Value::Null => out.write_str("null"),
        Value::Bool(b) => out.write_str(if *b { "true" } else { "false" }),
        Value::Number(n) if canonical => out.write_str(&n.canonical()),
        Value::Number(n) => out.write_str(n.as_str()),
        Value::String(s) => write_string(out, s),
        Value::Array(items) => {
            out.write_char('[')?;
            for (i, item) in items.iter().enumerate() {
                out.write_str(if i == 0 { "" } else { "," })?;
                write_value(out, item, canonical)?;
            }
            out.write_char(']')
        }
        Value::Object(object) if canonical => {
            let mut members: Vec<_> = object.iter().collect();
            // RFC 8785 sorts by UTF-16 code units, which differs from code point order above U+FFFF.
            members.sort_by(|(a, _), (b, _)| a.encode_utf16().cmp(b.encode_utf16()));
            write_members(out, members, canonical)
        }
        Value::Object(object) => write_members(out, object.iter(), canonical),
    }
}

fn write_members<'a>(
    out: &mut impl Write,
    members: impl IntoIterator<Item = (&'a str, &'a Value)>,
    canonical: bool,
) -> Result {
    out.write_char('{')?;
    for (i, (key, value)) in members.into_iter().enumerate() {
        out.write_str(if i == 0 { "" } else { "," })?;
        write_string(out, key)?;
        out.write_char(':')?;
        write_value(out, value, canonical)?;
    }
    out.write_char('}')
}

/// Writes a string in quotes. Escapes only the characters that RFC 8785 §3.2.2.2 requires.
fn write_string(out: &mut impl Write, text: &str) -> Result {
    out.write_char('"')?;
    let mut rest = text;
    loop {
        let plain = plain_length(rest.as_bytes());
        out.write_str(&rest[..plain])?;
        let Some(byte) = rest.as_bytes().get(plain) else { return out.write_char('"') };
        rest = &rest[plain + 1..];
        match byte {
            b'"' => out.write_str("\\\"")?,
            b'\\' => out.write_str("\\\\")?,
            0x08 => out.write_str("\\b")?,
            0x0c => out.write_str("\\f")?,
            b'\n' => out.write_str("\\n")?,
            b'\r' => out.write_str("\\r")?,
            b'\t' => out.write_str("\\t")?,
            // No short escape exists.
            _ => write!(out, "\\u{byte:04x}")?,
        }
    }
}
