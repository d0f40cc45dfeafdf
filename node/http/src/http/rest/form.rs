//! Inputs and files as `multipart/form-data`, which `curl -F` sends.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use agentprocess::{FieldType, IssueList, ValueSchema, truncate_for_issue};
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, FromRequest as _, Multipart, Request};
use axum::http::HeaderMap;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use quorate_service::api::envelope::invalid;
use quorate_service::api::{StartFields, ToolId};
use quorate_views::server;
use serde::de::IgnoredAny;

use super::client::{Client, refuse_encoded};
use super::failure::Failure;
use crate::http::upload::{Upload, encoded_file_name};

pub(super) const ANY_TYPE: &str = "application/octet-stream";
const PARTS_MAX: usize = 1000;

pub(super) struct Part {
    name: String,
    file_name: Option<String>,
    content_type: String,
    content: Bytes,
}

impl Part {
    pub(super) fn file(&self) -> Option<Upload<'_>> {
        Some(Upload { name: self.file_name.as_deref()?, content_type: &self.content_type, content: &self.content })
    }

    /// A form has an empty field for what a person leaves out. Only a text can be empty.
    fn is_left_out(&self, fields: &StartFields) -> bool {
        let declared = fields.inputs.declared.iter().find(|field| field.name == self.name);
        let is_text = |schema: &ValueSchema| schema.kind == FieldType::String && schema.one_of.is_none();
        self.content.is_empty()
            && self.file_name.as_deref().is_none_or(str::is_empty)
            && declared.is_some_and(|field| !is_text(&field.schema) || fields.files.contains(&self.name))
    }

    /// The JSON of a text. A text that does not fit its type stays a string, so that the tool reports it.
    fn json(&self, fields: &StartFields) -> String {
        let text = String::from_utf8_lossy(&self.content);
        let kind = fields.inputs.declared.iter().find(|field| field.name == self.name).map(|field| field.schema.kind);
        let is_json =
            matches!(kind, Some(FieldType::Number | FieldType::Boolean | FieldType::List | FieldType::Object));
        if is_json && serde_json::from_str::<IgnoredAny>(&text).is_ok() {
            return text.into_owned();
        }
        Value::from(&*text).to_string()
    }
}

pub(super) async fn parts(headers: &HeaderMap, body: Bytes) -> Result<Vec<Part>, Failure> {
    let damaged = || Failure::issue("body: not valid multipart/form-data; let your client set the header Content-Type");
    let mut request = Request::new(axum::body::Body::from(body));
    request.headers_mut().clone_from(headers);
    // The reader of the body has checked its size.
    DefaultBodyLimit::disable().apply(&mut request);
    let mut form = Multipart::from_request(request, &()).await.map_err(|_| damaged())?;
    let mut parts = Vec::new();
    while let Some(field) = form.next_field().await.map_err(|_| damaged())? {
        if parts.len() == PARTS_MAX {
            return Err(Failure::issue(format!("body: over {PARTS_MAX} parts")));
        }
        let name = field.name().map_or_default(decode_name);
        refuse_encoded(field.headers())?;
        let file_name = encoded_file_name(field.headers()).or_else(|| field.file_name().map(decode_name));
        let content_type = field.content_type().unwrap_or(ANY_TYPE).to_owned();
        parts.push(Part { name, file_name, content_type, content: field.bytes().await.map_err(|_| damaged())? });
    }
    Ok(parts)
}

/// .NET writes a name that is not ASCII as in an e-mail (RFC 2047), and aiohttp with percent signs.
fn decode_name(sent: &str) -> String {
    let is_word = sent.get(..10).is_some_and(|start| start.eq_ignore_ascii_case("=?utf-8?B?"));
    let decoded = if is_word {
        sent[10..].strip_suffix("?=").and_then(|text| STANDARD.decode(text).ok())
    } else {
        // A client that encodes leaves no space, no other letters, and no percent sign without its digits.
        let has_digits =
            |rest: &str| rest.get(..2).is_some_and(|digits| digits.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_encoded = sent.bytes().all(|byte| byte.is_ascii_graphic()) && sent.split('%').skip(1).all(has_digits);
        is_encoded.then(|| percent_decode_str(sent).collect())
    };
    let text = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
    text.filter(|text| !text.contains(char::is_control)).unwrap_or_else(|| sent.to_owned())
}

/// Uploads the files of a form, and returns its inputs as JSON. The same form with the same `request` id gets the same file ids.
pub(super) async fn inputs(
    client: &Client,
    version: Option<u32>,
    request: &str,
    body: Bytes,
) -> Result<String, Failure> {
    let mut parts = parts(&client.headers, body).await?;
    let text_bytes = |part: &Part| part.name.len() + part.file_name.as_ref().map_or(part.content.len(), String::len);
    client.check_length(parts.iter().map(text_bytes).sum())?;
    let fields = client.api.start_fields(&client.sender.caller.org, &client.path("process"), version).await?;
    parts.retain(|part| !part.is_left_out(&fields));
    check(&parts, &fields)?;
    let mut members = Vec::new();
    for part in parts {
        let value = match part.file() {
            Some(file) => upload(client, request, &part.name, &file).await?,
            None => part.json(&fields),
        };
        members.push(format!("{}:{value}", Value::from(part.name)));
    }
    Ok(format!("{{{}}}", members.join(",")))
}

fn check(parts: &[Part], fields: &StartFields) -> Result<(), Failure> {
    let mut issues = IssueList::default();
    let mut names = BTreeSet::new();
    for part in parts {
        let name = truncate_for_issue(&part.name);
        if !names.insert(&part.name) {
            issues.add(format!("inputs.{name}: set twice; send a list as JSON, and one file for each input"));
        } else if part.file_name.is_some() && !fields.files.contains(&part.name) {
            issues.add(format!("inputs.{name}: takes no file; send text, or list it under files in the bindings"));
        } else if part.file_name.is_none() && str::from_utf8(&part.content).is_err() {
            issues.add(format!("inputs.{name}: not UTF-8; convert the text, or send a file with its file name"));
        }
    }
    if issues.is_empty() { Ok(()) } else { Err(invalid(issues.into_vec()).into()) }
}

/// Returns the id of the file as JSON.
async fn upload(client: &Client, request: &str, input: &str, file: &Upload<'_>) -> Result<String, Failure> {
    // A refused start leaves its id free, also for other callers.
    let arguments = file.arguments(&file.request_id(&format!("{request}\n{}", client.sender.caller.id)));
    let stored = client.call(ToolId::Upload, arguments).await.map_err(|mut failure| {
        for issue in &mut failure.error.issues {
            *issue = format!("inputs.{input}: {}", issue.trim_start_matches("file: "));
        }
        failure
    })?;
    let stored: serde_json::Value = serde_json::from_str(stored.data()).map_err(|_| Failure::internal())?;
    Ok(stored[server::Upload::ID].to_string())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_name_of_a_file_is_decoded_only_if_it_was_encoded() {
        for sent in ["=?utf-8?B?UHLDvGZ1bmcgNy5wZGY=?=", "Pr%C3%BCfung%207.pdf", "Prüfung 7.pdf"] {
            assert_eq!(super::decode_name(sent), "Prüfung 7.pdf");
        }
        for own in ["100%.pdf", "Rabatt 5%20.pdf", "5%de.pdf", "a%0Ab", "=?utf-8?B?#?=", "請求書%41.pdf"] {
            assert_eq!(super::decode_name(own), own);
        }
    }
}
