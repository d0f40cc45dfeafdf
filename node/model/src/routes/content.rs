//! The bodies of requests and responses. Every type with a schema is JSON. The types here are the exceptions.

use agentprocess::json;
use quorate_proto::{Code, Refusal};
use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::openapi::Object;
use utoipa::{PartialSchema, ToSchema};

use super::description::{Description, JSON};

const DEPTH_MAX: usize = 16;

/// How the server limits the size of a body.
#[derive(Clone, Copy)]
pub enum BodyKind {
    /// A body that is too large is refused.
    Json,
    /// Only the start of a file that is too large is kept. Its parser then reports the limit.
    File,
}

impl BodyKind {
    pub fn invalid(issue: String) -> Refusal {
        Refusal::new(Code::Invalid, "The request body is invalid.").with_issues(vec![issue])
    }
}

/// The body of a request.
pub trait Body: Sized {
    const KIND: BodyKind;

    fn into_bytes(self) -> serde_json::Result<Vec<u8>>;

    fn read(bytes: &[u8]) -> Result<Self, Refusal>;

    fn describe(operation: &mut Description);
}

/// The body of a successful response.
pub trait ResponseBody: Sized {
    const CONTENT_TYPE: &'static str;

    fn into_text(self) -> serde_json::Result<String>;

    fn read(text: String) -> serde_json::Result<Self>;

    fn describe(operation: &mut Description) {
        let media_type = Self::CONTENT_TYPE.trim_end_matches("; charset=utf-8");
        operation.answer(media_type, String::schema());
    }
}

impl<T: ToSchema + Serialize + DeserializeOwned> Body for T {
    const KIND: BodyKind = BodyKind::Json;

    fn into_bytes(self) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&self)
    }

    /// An empty body means `{}`. Duplicate keys are an error, for example two groups for one role.
    fn read(bytes: &[u8]) -> Result<Self, Refusal> {
        let text = if bytes.is_empty() { b"{}" } else { bytes };
        json::parse(text, DEPTH_MAX).map_err(|error| BodyKind::invalid(error.to_string()))?;
        serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(text))
            .map_err(|error| BodyKind::invalid(error.to_string()))
    }

    fn describe(operation: &mut Description) {
        let schema = operation.reference::<T>();
        operation.body(&[JSON], &schema, None);
    }
}

impl<T: ToSchema + Serialize + DeserializeOwned> ResponseBody for T {
    const CONTENT_TYPE: &'static str = JSON;

    fn into_text(self) -> serde_json::Result<String> {
        serde_json::to_string(&self)
    }

    fn read(text: String) -> serde_json::Result<Self> {
        serde_json::from_str(&text)
    }

    fn describe(operation: &mut Description) {
        let schema = operation.reference::<T>();
        operation.answer(JSON, schema);
    }
}

/// A `PROCESS.md`.
#[derive(Clone)]
pub struct ProcessUpload(pub Vec<u8>);

impl Body for ProcessUpload {
    const KIND: BodyKind = BodyKind::File;

    fn into_bytes(self) -> serde_json::Result<Vec<u8>> {
        Ok(self.0)
    }

    fn read(bytes: &[u8]) -> Result<Self, Refusal> {
        Ok(Self(bytes.to_vec()))
    }

    fn describe(operation: &mut Description) {
        operation.body(&["text/markdown", "application/octet-stream"], &String::schema(), Some("The PROCESS.md"));
    }
}

/// A `bindings.yaml`.
#[derive(Clone)]
pub struct BindingsUpload(pub Vec<u8>);

impl Body for BindingsUpload {
    const KIND: BodyKind = BodyKind::File;

    fn into_bytes(self) -> serde_json::Result<Vec<u8>> {
        Ok(self.0)
    }

    fn read(bytes: &[u8]) -> Result<Self, Refusal> {
        Ok(Self(bytes.to_vec()))
    }

    fn describe(operation: &mut Description) {
        operation.request_header("If-Match", "The `ETag` of the bindings that you have seen");
        operation.body(&[JSON], &Object::new().into(), Some("The fields of a bindings.yaml, as JSON or YAML"));
    }
}

/// The fields of a `bindings.yaml`, as JSON or YAML.
pub struct BindingsText(pub String);

impl ResponseBody for BindingsText {
    const CONTENT_TYPE: &'static str = JSON;

    fn into_text(self) -> serde_json::Result<String> {
        Ok(self.0)
    }

    fn read(text: String) -> serde_json::Result<Self> {
        Ok(Self(text))
    }

    fn describe(operation: &mut Description) {
        operation.answer(JSON, Object::new().into());
        operation.response_header("ETag", "For `If-Match`");
    }
}

pub struct Csv(pub String);

impl ResponseBody for Csv {
    const CONTENT_TYPE: &'static str = "text/csv; charset=utf-8";

    fn into_text(self) -> serde_json::Result<String> {
        Ok(self.0)
    }

    fn read(text: String) -> serde_json::Result<Self> {
        Ok(Self(text))
    }
}

pub struct Markdown(pub String);

impl ResponseBody for Markdown {
    const CONTENT_TYPE: &'static str = "text/markdown; charset=utf-8";

    fn into_text(self) -> serde_json::Result<String> {
        Ok(self.0)
    }

    fn read(text: String) -> serde_json::Result<Self> {
        Ok(Self(text))
    }
}

/// An export. It can have any length, so the server and most clients stream it.
pub struct JsonLines(pub String);

impl ResponseBody for JsonLines {
    const CONTENT_TYPE: &'static str = "application/x-ndjson";

    fn into_text(self) -> serde_json::Result<String> {
        Ok(self.0)
    }

    fn read(text: String) -> serde_json::Result<Self> {
        Ok(Self(text))
    }
}
