//! Reads the text of a statement.

use anyhow::{anyhow, ensure};
use quorate_views::encoding::{Encoding, UTF_8, decode};

use super::xml::declared_encoding;

/// The text has line feeds only. `given` is the option `--encoding`.
pub(super) fn read(
    mut bytes: Vec<u8>,
    given: Option<&'static Encoding>,
) -> anyhow::Result<(String, &'static Encoding)> {
    let is_document = [&b"PK\x03\x04"[..], b"\xd0\xcf\x11\xe0", b"%PDF"].iter().any(|start| bytes.starts_with(start));
    ensure!(!is_document, "it is a workbook, an archive or a PDF; unpack an archive, or save the statement as CSV");
    let declared = given.or_else(|| declared_encoding(&bytes));
    let encoding = Encoding::for_bom(&bytes).map_or(declared.unwrap_or(UTF_8), |(marked, _)| marked);
    // Some systems pad a file to the size of a block.
    if encoding.is_ascii_compatible() {
        while bytes.pop_if(|byte| *byte == 0).is_some() {}
    }
    let text = decode(&bytes, declared)
        .map_err(|error| anyhow!("{error}, or name its encoding with --encoding, such as windows-1252 or utf-16le"))?;
    drop(bytes);
    // DOS ends a file with Ctrl-Z.
    let text = text.trim_end_matches('\u{1a}');
    ensure!(!text.trim().is_empty(), "it is empty");
    Ok((text.replace("\r\n", "\n").replace('\r', "\n"), encoding))
}
