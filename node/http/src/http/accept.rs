//! Decides whether the SDK would accept a tool call.
//!
//! The SDK gets the calls that it would refuse, and writes the error itself. `tests/sdk.rs` compares both, so that an update
//! of the SDK shows where they differ.

use axum::http::header::{self, HeaderMap};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_service::api::{Tool, extension_tools};
use rmcp::model::{ProtocolVersion, RequestId, RequestMetaObject};
use rmcp::transport::common::http_header::{
    BASE64_HEADER_PREFIX, BASE64_HEADER_SUFFIX, HEADER_MCP_METHOD, HEADER_MCP_NAME, HEADER_MCP_PROTOCOL_VERSION,
    JSON_MIME_TYPE,
};

use super::json_rpc::ToolCall;

/// A call that the SDK would pass to its tool.
pub struct McpCall {
    pub id: RequestId,
    pub tool: &'static Tool,
    /// Results have a type since revision 2026-07-28 of the protocol.
    pub has_result_type: bool,
}

impl McpCall {
    /// Returns `None` if the SDK would refuse the call, or there is no such tool.
    pub fn accept(headers: &HeaderMap, call: &ToolCall<'_>, tools: &'static [Tool]) -> Option<Self> {
        let (id, meta) = call.id_and_meta()?;
        let tool = tools.iter().chain(extension_tools()).find(|tool| tool.name == call.name())?;
        let version = accepted_version(headers, &meta, "tools/call", Some(tool.name))?;
        Some(Self { id, tool, has_result_type: !version.has_initialize() })
    }
}

/// The protocol version of a request, if the SDK would accept its headers and metadata. `name` is that of its tool.
pub fn accepted_version(
    headers: &HeaderMap,
    meta: &RequestMetaObject,
    method: &str,
    name: Option<&str>,
) -> Option<&'static ProtocolVersion> {
    let version = version(headers, meta)?;
    let names = |name| single(headers, HEADER_MCP_NAME).is_some_and(|header| encodes(header, name));
    let has_standard_headers =
        version.has_initialize() || (single(headers, HEADER_MCP_METHOD) == Some(method) && name.is_none_or(names));
    let is_accepted = accepts_json(headers)
        && has_json_body(headers)
        && has_standard_headers
        && meta.missing_required_keys(version).is_empty();
    is_accepted.then_some(version)
}

/// The protocol version in the header. Metadata may repeat it, but not differ.
fn version(headers: &HeaderMap, meta: &RequestMetaObject) -> Option<&'static ProtocolVersion> {
    let versions = ProtocolVersion::KNOWN_VERSIONS;
    match (headers.get(HEADER_MCP_PROTOCOL_VERSION), meta.protocol_version()) {
        (Some(header), stated) => {
            let version = versions.iter().find(|version| header == version.as_str())?;
            stated.is_none_or(|stated| stated == *version).then_some(version)
        }
        // Clients before 2025-06-18 send no header.
        (None, None) => versions.first(),
        (None, Some(_)) => None,
    }
}

/// The value of a header that must not be repeated.
fn single<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let value = values.next()?.to_str().ok()?;
    values.next().is_none().then_some(value)
}

/// Checks for a text in a header, plain or in base64.
fn encodes(header: &str, text: &str) -> bool {
    let base64 = header.strip_prefix(BASE64_HEADER_PREFIX).and_then(|rest| rest.strip_suffix(BASE64_HEADER_SUFFIX));
    base64.map_or(header == text, |base64| BASE64_STANDARD.decode(base64).is_ok_and(|bytes| bytes == text.as_bytes()))
}

/// The SDK requires that a client also accepts event streams. Every response here is JSON, so JSON is enough.
pub fn accepts_json(headers: &HeaderMap) -> bool {
    let mut values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    let is_json = |part: &[u8]| part.eq_ignore_ascii_case(JSON_MIME_TYPE.as_bytes());
    let accepts = |value: &str| value.as_bytes().windows(JSON_MIME_TYPE.len()).any(is_json) || value.contains("*/*");
    !headers.contains_key(header::ACCEPT) || values.any(accepts)
}

pub fn has_json_body(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let essence = content_type.split(';').next().unwrap_or_default();
    essence.trim().eq_ignore_ascii_case(JSON_MIME_TYPE)
}
