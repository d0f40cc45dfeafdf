//! Splits a file into frontmatter and body (FM-DELIM, BODY-EXACT).

use crate::model::Issue;

/// Maximum size of a `PROCESS.md` file, in bytes (JSON-LIMITS).
pub const FILE_BYTES_MAX: usize = 1 << 20;

/// The line of the file on which the frontmatter starts, after the opening `---` line.
pub(crate) const FRONTMATTER_LINE: usize = 2;

/// How other kinds of files start, and what to do with them.
const OTHER_FILES: [(&[u8], &str); 6] = [
    (b"PK\x03\x04", "this is an archive or an office document; unpack PROCESS.md, or save it as plain text in UTF-8"),
    (b"\x1f\x8b", "this is an archive; unpack PROCESS.md"),
    (b"%PDF-", "this is a PDF; save the process as plain text in UTF-8"),
    (b"{\\rtf", "this is rich text; save it as plain text in UTF-8"),
    (b"\xff\xfe", "this is UTF-16; save it as UTF-8"),
    (b"\xfe\xff", "this is UTF-16; save it as UTF-8"),
];

pub(crate) struct Parts<'a> {
    /// The text between the two `---` lines. All line breaks are converted to `\n`.
    pub frontmatter: String,
    /// The text after the closing `---` line, exactly as written.
    pub body: &'a str,
}

pub(crate) fn split(file: &[u8]) -> Result<Parts<'_>, Issue> {
    let issue = |path: &str, message: &str| Issue { path: path.to_owned(), message: message.to_owned(), line: None };
    if let Some((_, message)) = OTHER_FILES.iter().find(|(start, _)| file.starts_with(start)) {
        return Err(issue("file", message));
    }
    let text = std::str::from_utf8(file).map_err(|error| {
        let line = file[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        issue("file", &format!("not valid UTF-8 in line {line}; save it as UTF-8"))
    })?;
    if text.contains('\0') {
        return Err(issue("file", "holds a NUL character; remove it"));
    }
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let (first, mut rest) = split_line(text);
    if !is_delimiter(first) {
        return Err(issue(
            "frontmatter",
            &format!("the file must start with --- on a line of its own{}", start_hint(text)),
        ));
    }
    let inner = rest;
    while !rest.is_empty() {
        let start = inner.len() - rest.len();
        let (next, after) = split_line(rest);
        if is_delimiter(next) {
            // YAML treats all three line breaks alike. Convert them here, so that multi-line text is the same as well.
            let frontmatter = inner[..start].replace("\r\n", "\n").replace('\r', "\n");
            return Ok(Parts { frontmatter, body: after });
        }
        rest = after;
    }
    Err(issue("frontmatter", "no closing --- on a line of its own"))
}

/// What to do about the start of a text that was pasted from a chat or a word processor.
fn start_hint(text: &str) -> &'static str {
    let start = text.trim_start();
    if start.starts_with("```") || start.starts_with("~~~") {
        "; remove the code fence before and after the text"
    } else if start.starts_with(['—', '–']) {
        "; replace the dash by three hyphens"
    } else if start.starts_with("---") && start.len() < text.len() {
        "; remove the blank lines and spaces before it"
    } else if ["<!DOCTYPE", "<!doctype", "<html"].iter().any(|tag| start.starts_with(tag)) {
        "; this is a web page, so download the raw file"
    } else if text.lines().zip(text.lines().skip(1)).any(|(line, next)| line.starts_with("```") && is_delimiter(next)) {
        "; keep only the text inside the code fence"
    } else {
        ""
    }
}

/// Returns the first line and the text after its newline.
fn split_line(text: &str) -> (&str, &str) {
    text.split_once('\n').unwrap_or((text, ""))
}

fn is_delimiter(line: &str) -> bool {
    let line = line.strip_suffix('\r').unwrap_or(line);
    line.strip_prefix("---").is_some_and(|rest| rest.chars().all(|c| matches!(c, ' ' | '\t')))
}
