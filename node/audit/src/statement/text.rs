//! Turns the bytes of a statement into text.

use anyhow::{Context, ensure};
use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

/// Maximum length of an XML declaration.
const DECLARATION_BYTES_MAX: usize = 100;

/// The text has line feeds only.
pub(super) fn decode(bytes: &[u8], given: Option<&'static Encoding>) -> anyhow::Result<(String, &'static Encoding)> {
    let is_document = [&b"PK\x03\x04"[..], b"\xd0\xcf\x11\xe0", b"%PDF"].iter().any(|start| bytes.starts_with(start));
    ensure!(!is_document, "it is a workbook, an archive or a PDF; unpack an archive, or save the statement as CSV");
    let (encoding, mark_bytes) = Encoding::for_bom(bytes).unwrap_or_else(|| match (given, bytes) {
        (Some(given), _) => (given, 0),
        (None, [_, 0, ..]) => (UTF_16LE, 0),
        (None, [0, ..]) => (UTF_16BE, 0),
        (None, _) if std::str::from_utf8(bytes).is_ok() => (UTF_8, 0),
        (None, _) => (declared_encoding(bytes).unwrap_or(WINDOWS_1252), 0),
    });
    let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark_bytes..]);
    let text =
        text.with_context(|| format!("it is not valid {}; save it again, or set --encoding", encoding.name()))?;
    // DOS ends a file with Ctrl-Z.
    let text = text.trim_end_matches(['\u{1a}', '\0']);
    ensure!(!text.trim().is_empty(), "it is empty");
    Ok((text.replace("\r\n", "\n").replace('\r', "\n"), encoding))
}

/// The encoding that an XML file names.
fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let start = String::from_utf8_lossy(&bytes[..bytes.len().min(DECLARATION_BYTES_MAX)]);
    let (_, rest) = start.strip_prefix("<?xml")?.split_once("encoding")?;
    Encoding::for_label_no_replacement(rest.split(['"', '\'']).nth(1)?.as_bytes())
}
