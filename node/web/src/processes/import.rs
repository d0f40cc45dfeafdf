//! Imports a `PROCESS.md` and its `bindings.yaml` as a draft, from files or text fields. Shows each issue below its line.

use std::sync::Arc;

use askama::Template;
use axum::extract::State;
use axum::extract::multipart::{Multipart, MultipartError};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::{Draft, ImportQuery};
use quorate_model::bindings::text_of;
use quorate_proto::Code;
use quorate_service::operations::SentBindings;
use quorate_workflow::read_process;
use serde_json::json;

use super::lines::{Issue, Line, issue, with_issues};
use super::refused;
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "import.html")]
struct Import {
    frame: Frame,
    request: String,
    text: String,
    issues: Vec<Issue>,
    /// The file with its issues. Empty before the first try.
    lines: Vec<Line>,
    bindings: String,
    bindings_issues: Vec<String>,
}

impl Import {
    fn new(visitor: &Visitor, text: String, issues: Vec<Issue>) -> Self {
        let lines = if issues.is_empty() { Vec::new() } else { with_issues(&text, &issues) };
        let frame = visitor.frame("Import a process", Section::Processes);
        Self {
            frame,
            request: new_request(),
            text,
            issues,
            lines,
            bindings: String::new(),
            bindings_issues: Vec::new(),
        }
    }
}

pub(super) async fn show(visitor: Visitor) -> Result<Response, PageError> {
    visitor.publisher().await?;
    Ok(html(&Import::new(&visitor, String::new(), Vec::new())))
}

/// The fields of the form. A chosen file counts more than the text.
#[derive(Default)]
struct ImportForm {
    request: String,
    text: String,
    file: Vec<u8>,
    bindings: String,
    bindings_file: Vec<u8>,
}

pub(super) async fn import(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    form: Multipart,
) -> Result<Response, PageError> {
    visitor.publisher().await?;
    let ImportForm { request, text, file, bindings, bindings_file } = read(form).await?;
    // Browsers send the line ends of a text field as CR LF.
    let file = if file.is_empty() { text.replace("\r\n", "\n").into_bytes() } else { file };
    let issues = read_process(None, &file).err().unwrap_or_default();
    let issues = issues.iter().map(|found| issue(&found.to_string())).collect();
    let mut page = Import::new(&visitor, String::from_utf8(file).unwrap_or(text), issues);
    match text_of(if bindings_file.is_empty() { bindings.as_bytes() } else { &bindings_file }) {
        Ok(text) => page.bindings = text,
        Err(issue) => {
            page.bindings = bindings;
            page.bindings_issues.push(issue.to_string());
        }
    }
    if page.issues.is_empty() && page.bindings_issues.is_empty() {
        let sent =
            (!page.bindings.trim().is_empty()).then(|| SentBindings { text: page.bindings.clone(), seen_number: None });
        match import_draft(&web, &visitor, &request, page.text.clone(), sent).await {
            Ok(draft) => return Ok(Redirect::to(&format!("/drafts/{}", draft.process)).into_response()),
            Err(PageError::Refused(error)) if error.code == Code::Invalid.as_str() && !error.issues.is_empty() => {
                page.bindings_issues = error.issues;
            }
            Err(error) => return Err(error),
        }
    }
    Ok((StatusCode::UNPROCESSABLE_ENTITY, html(&page)).into_response())
}

pub(super) async fn import_draft(
    web: &Web,
    visitor: &Visitor,
    request: &str,
    text: String,
    bindings: Option<SentBindings>,
) -> Result<Draft, PageError> {
    let publisher = visitor.publisher().await?;
    let change = visitor.form_change(request, json!(["import_draft", text, bindings.as_ref().map(|sent| &sent.text)]));
    web.change(change, async move |operations, id| {
        operations.import_with_bindings(&publisher, id, &ImportQuery { folder: None }, text.as_bytes(), bindings).await
    })
    .await
}

async fn read(mut form: Multipart) -> Result<ImportForm, PageError> {
    let unreadable = |error: MultipartError| {
        refused(Code::Invalid, &format!("The file could not be read: {}. It may be too large.", error.body_text()))
    };
    let mut sent = ImportForm::default();
    while let Some(field) = form.next_field().await.map_err(unreadable)? {
        let name = field.name().unwrap_or_default().to_owned();
        let bytes = field.bytes().await.map_err(unreadable)?;
        match &*name {
            "request" => sent.request = String::from_utf8_lossy(&bytes).into_owned(),
            "text" => sent.text = String::from_utf8_lossy(&bytes).into_owned(),
            "file" => sent.file = bytes.to_vec(),
            "bindings" => sent.bindings = String::from_utf8_lossy(&bytes).into_owned(),
            "bindings_file" => sent.bindings_file = bytes.to_vec(),
            _ => {}
        }
    }
    Ok(sent)
}
