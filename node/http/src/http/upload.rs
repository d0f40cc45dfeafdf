//! Turns a file of an HTTP request into a call of `upload`.

use agentprocess::json::Value;
use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use sha2::{Digest, Sha256};

pub fn is_multipart(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).map(|kind| kind.as_bytes().to_ascii_lowercase());
    kind.is_some_and(|kind| kind.starts_with(b"multipart/form-data"))
}

pub struct Upload<'a> {
    pub name: &'a str,
    pub content_type: &'a str,
    pub content: &'a [u8],
}

impl Upload<'_> {
    /// For a file of the form with this id. Sending the form twice stores its files once.
    pub fn request_id(&self, form: &str) -> String {
        let mut hash = Sha256::new();
        for part in [form.as_bytes(), self.name.as_bytes(), self.content_type.as_bytes(), self.content] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        agentprocess::hex(&hash.finalize())
    }

    /// As JSON text.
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
