//! Imports a `PROCESS.md` as a draft, from a file or a text field. Shows each issue below its line.

use std::sync::Arc;

use agentprocess::Document;
use askama::Template;
use axum::extract::State;
use axum::extract::multipart::{Multipart, MultipartError};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::{Draft, ImportQuery};
use quorate_proto::Code;
use serde_json::json;

use super::lines::{Issue, Line, issue, with_issues};
use super::{new_request, refused};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::visitor::Visitor;

#[derive(Template)]
#[template(path = "import.html")]
struct Import {
    frame: Frame,
    request: String,
    text: String,
    issues: Vec<Issue>,
    /// The file with its issues. Empty before the first try.
    lines: Vec<Line>,
}

impl Import {
    fn new(visitor: &Visitor, text: String, issues: Vec<Issue>) -> Self {
        let lines = if issues.is_empty() { Vec::new() } else { with_issues(&text, &issues) };
        let frame = visitor.frame("Import a process", Section::Processes);
        Self { frame, request: new_request(), text, issues, lines }
    }
}

pub(super) async fn show(visitor: Visitor) -> Result<Response, PageError> {
    visitor.publisher().await?;
    Ok(html(&Import::new(&visitor, String::new(), Vec::new())))
}

/// The fields of the form. A chosen file counts more than the text.
#[derive(Default)]
struct Sent {
    request: String,
    text: String,
    file: Vec<u8>,
}

pub(super) async fn import(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    form: Multipart,
) -> Result<Response, PageError> {
    visitor.publisher().await?;
    let Sent { request, text, file } = read(form).await?;
    let file = match String::from_utf8(file) {
        Ok(file) => file,
        Err(error) => {
            // The library says what kind of file this is.
            let issues = Document::read(error.as_bytes()).err().unwrap_or_default();
            return Ok(not_imported(&visitor, text, issues.iter().map(|found| issue(&found.to_string())).collect()));
        }
    };
    // Browsers send the line ends of a text field as CR LF.
    let text = if file.is_empty() { text.replace("\r\n", "\n") } else { file };
    let imported = import_draft(&web, &visitor, &request, text.clone()).await;
    let error = match imported {
        Ok(draft) => return Ok(Redirect::to(&format!("/drafts/{}", draft.process)).into_response()),
        Err(PageError::Refused(error)) if !error.issues.is_empty() => error,
        Err(error) => return Err(error),
    };
    Ok(not_imported(&visitor, text, error.issues.iter().map(|text| issue(text)).collect()))
}

pub(super) async fn import_draft(
    web: &Web,
    visitor: &Visitor,
    request: &str,
    text: String,
) -> Result<Draft, PageError> {
    let publisher = visitor.publisher().await?;
    let change = visitor.form_change(request, json!(["import_draft", text]));
    web.change(change, async move |operations, id| {
        operations.import_draft(&publisher, id, &ImportQuery { folder: None }, text.as_bytes()).await
    })
    .await
}

fn not_imported(visitor: &Visitor, text: String, issues: Vec<Issue>) -> Response {
    (StatusCode::UNPROCESSABLE_ENTITY, html(&Import::new(visitor, text, issues))).into_response()
}

async fn read(mut form: Multipart) -> Result<Sent, PageError> {
    let unreadable = |error: MultipartError| {
        refused(Code::Invalid, &format!("The file could not be read: {}. It may be too large.", error.body_text()))
    };
    let mut sent = Sent::default();
    while let Some(field) = form.next_field().await.map_err(unreadable)? {
        let name = field.name().unwrap_or_default().to_owned();
        let bytes = field.bytes().await.map_err(unreadable)?;
        match &*name {
            "request" => sent.request = String::from_utf8_lossy(&bytes).into_owned(),
            "text" => sent.text = String::from_utf8_lossy(&bytes).into_owned(),
            "file" => sent.file = bytes.to_vec(),
            _ => {}
        }
    }
    Ok(sent)
}
