//! `GET /files/{id}?…` serves a file by signed URL, without a token (FILE-URL).

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::http::header::{self, HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Response};
use quorate_service::api::{FileBody, FileError};

use super::tools::Tools;
use super::transfer;

pub const PDF: &str = "application/pdf";

pub struct Files {
    pub tools: Arc<dyn Tools>,
    /// How long a transfer may stall. See [`transfer::TransferDeadline::new`].
    pub stall_timeout: Duration,
}

/// Serves a file as an attachment, so that an uploaded document never runs as a page of this server.
pub async fn get(State(files): State<Arc<Files>>, Path(id): Path<String>, RawQuery(query): RawQuery) -> Response {
    match Arc::clone(&files.tools).file(&id, query.as_deref().unwrap_or_default()).await {
        Ok(file) => serve(file, files.stall_timeout),
        Err(error) => refuse(&error),
    }
}

/// Serves a file to somebody who has signed in. Browsers may show images, plain text and PDF files, and nothing that could run in
/// the origin of the pages.
pub fn show(mut file: FileBody, stall_timeout: Duration) -> Response {
    let Some(content_type) = preview_type(&file.content_type) else { return serve(file, stall_timeout) };
    content_type.clone_into(&mut file.content_type);
    let mut response = serve(file, stall_timeout);
    response.headers_mut().insert(header::CONTENT_DISPOSITION, HeaderValue::from_static("inline"));
    if content_type == PDF {
        // The viewers of browsers have an origin of their own, but do not start in a sandbox.
        let policy = HeaderValue::from_static("default-src 'none'; object-src 'self'; frame-ancestors 'self'");
        response.headers_mut().insert(header::CONTENT_SECURITY_POLICY, policy);
        response.headers_mut().insert(header::X_FRAME_OPTIONS, HeaderValue::from_static("SAMEORIGIN"));
    }
    response
}

/// The media type of a file that browsers may show. `None` if it could run something, such as HTML or SVG.
pub fn preview_type(content_type: &str) -> Option<&'static str> {
    let essence = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    let known = ["image/png", "image/jpeg", "image/gif", "image/webp", PDF].into_iter().find(|known| *known == essence);
    known.or_else(|| (essence == "text/plain").then_some("text/plain; charset=utf-8"))
}

fn serve(file: FileBody, stall_timeout: Duration) -> Response {
    let mut headers = HeaderMap::new();
    let content_type = HeaderValue::from_str(&file.content_type).ok().filter(|_| is_media_type(&file.content_type));
    let fallback = HeaderValue::from_static("application/octet-stream");
    headers.insert(header::CONTENT_TYPE, content_type.unwrap_or(fallback));
    if let Ok(disposition) = HeaderValue::from_str(&disposition(&file.file_name)) {
        headers.insert(header::CONTENT_DISPOSITION, disposition);
    }
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static("default-src 'none'; sandbox"));
    headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("private, no-store"));
    (headers, transfer::body(file.parts, file.length, stall_timeout)).into_response()
}

/// A wrong signature and a missing file get the same response, so that nobody can find out which files exist.
fn refuse(error: &FileError) -> Response {
    let (status, text) = match error {
        FileError::NotSigned | FileError::Missing => (StatusCode::NOT_FOUND, "no such file\n"),
        FileError::Expired => (StatusCode::FORBIDDEN, "this address has expired; read the run again for a new one\n"),
        FileError::Damaged => {
            tracing::error!("a stored file does not match its recorded hash");
            (StatusCode::INTERNAL_SERVER_ERROR, "the stored bytes no longer match the recorded hash\n")
        }
        FileError::Unavailable(reason) => {
            tracing::warn!(reason, "cannot read a file");
            (StatusCode::SERVICE_UNAVAILABLE, "the file cannot be read now; try again\n")
        }
    };
    (status, text).into_response()
}

/// Checks for `type/subtype`, with or without parameters.
fn is_media_type(text: &str) -> bool {
    let token =
        |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_alphanumeric() || b"!#$&^_.+-".contains(&b));
    let essence = text.split(';').next().unwrap_or_default().trim();
    essence.split_once('/').is_some_and(|(kind, subtype)| token(kind) && token(subtype))
}

/// Names the file twice: in ASCII for old clients, and exactly (RFC 6266, RFC 8187).
fn disposition(name: &str) -> String {
    let plain: String = name
        .chars()
        .map(|c| if c == ' ' || (c.is_ascii_graphic() && !"\"\\/%".contains(c)) { c } else { '_' })
        .collect();
    let mut exact = String::new();
    for byte in name.bytes() {
        if byte.is_ascii_alphanumeric() || b"!#$&+-.^_`|~".contains(&byte) {
            exact.push(char::from(byte));
        } else {
            let _ = write!(exact, "%{byte:02X}");
        }
    }
    format!("attachment; filename=\"{plain}\"; filename*=UTF-8''{exact}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_names_are_escaped_in_the_header() {
        for (name, header) in [
            ("report.pdf", r#"attachment; filename="report.pdf"; filename*=UTF-8''report.pdf"#),
            (
                "a\"; x=\"b\r\nSet-Cookie: c",
                r#"attachment; filename="a_; x=_b__Set-Cookie: c"; filename*=UTF-8''a%22%3B%20x%3D%22b%0D%0ASet-Cookie%3A%20c"#,
            ),
            ("../../etc/passwd", r#"attachment; filename=".._.._etc_passwd"; filename*=UTF-8''..%2F..%2Fetc%2Fpasswd"#),
            ("Prüfung €.txt", r#"attachment; filename="Pr_fung _.txt"; filename*=UTF-8''Pr%C3%BCfung%20%E2%82%AC.txt"#),
        ] {
            assert_eq!(disposition(name), header);
        }
    }

    #[test]
    fn only_what_cannot_run_is_shown() {
        for (text, shown) in [
            ("image/PNG", Some("image/png")),
            ("image/jpeg; a=b", Some("image/jpeg")),
            ("text/plain; charset=utf-7", Some("text/plain; charset=utf-8")),
            ("text/html", None),
            ("image/svg+xml", None),
            ("application/pdf", Some(PDF)),
            ("text/xml", None),
            ("image/png,text/html", None),
            ("", None),
        ] {
            assert_eq!(preview_type(text), shown, "{text}");
        }
    }

    #[test]
    fn only_valid_media_types_are_served() {
        for (text, is) in
            [("text/plain", true), ("text/plain; charset=utf-8", true), ("text", false), ("a/b/c", false), ("", false)]
        {
            assert_eq!(is_media_type(text), is, "{text}");
        }
    }
}
