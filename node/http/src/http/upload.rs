//! Turns a file of an HTTP request into a call of `upload`.

use agentprocess::json::Value;
use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode;
use quorate_views::encoding::{Encoding, WINDOWS_1252, decode};
use sha2::{Digest, Sha256};

pub fn is_multipart(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(|kind| kind.as_bytes().to_ascii_lowercase());
    kind.is_some_and(|kind| kind.starts_with(b"multipart/form-data"))
}

/// The name of the file in a part of a form, if it is in `filename*` (RFC 8187) or in Latin-1. The parser of forms reads neither.
pub fn encoded_file_name(part: &HeaderMap) -> Option<String> {
    let disposition = part.get(header::CONTENT_DISPOSITION)?.as_bytes();
    let name = if let Some(extended) = parameter(disposition, "filename*") {
        let mut parts = extended.splitn(3, |byte| *byte == b'\'');
        let (charset, _language, name) = (parts.next()?, parts.next()?, parts.next()?);
        decode(&percent_decode(name).collect::<Vec<_>>(), Encoding::for_label(charset)).ok()?
    } else {
        let name = parameter(disposition, "filename").filter(|name| str::from_utf8(name).is_err())?;
        decode(name, Some(WINDOWS_1252)).ok()?
    };
    Some(name.replace(char::is_control, "\u{fffd}"))
}

/// The value of a parameter of a header, without its quotes.
fn parameter<'a>(header: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let is_end = |byte: &u8| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        *byte == b';' && !is_quoted
    };
    header.split(is_end).find_map(|part| {
        let (own, rest) = part.split_at(part.iter().position(|byte| *byte == b'=')?);
        let value = rest[1..].trim_ascii();
        let unquoted = value.strip_prefix(b"\"").and_then(|value| value.strip_suffix(b"\""));
        own.trim_ascii().eq_ignore_ascii_case(name.as_bytes()).then_some(unquoted.unwrap_or(value))
    })
}

pub struct Upload<'a> {
    pub name: &'a str,
    pub content_type: &'a str,
    pub content: &'a [u8],
}

impl Upload<'_> {
    /// Derives the upload's request id from the form's id and the file, so that sending the form twice stores its files once.
    pub fn request_id(&self, form: &str) -> String {
        let mut hash = Sha256::new();
        for part in [form.as_bytes(), self.name.as_bytes(), self.content_type.as_bytes(), self.content] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        agentprocess::hex(&hash.finalize())
    }

    /// Returns the arguments of the upload call as JSON text.
    pub fn arguments(&self, request_id: &str) -> String {
        let [name, content_type, id] = [self.name, self.content_type, request_id].map(Value::from);
        let mut text =
            format!(r#"{{"fileName":{name},"contentType":{content_type},"requestId":{id},"contentBase64":""#);
        let end = "\"}";
        text.reserve_exact(self.content.len().div_ceil(3) * 4 + end.len());
        STANDARD.encode_string(self.content, &mut text);
        text + end
    }
}
