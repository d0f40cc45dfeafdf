//! A draft: what it needs, what it changes, and its publication.

use std::collections::BTreeMap;
use std::sync::Arc;

use askama::Template;
use axum::extract::{Form, Path, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::{Draft, ErrorDetails, PublishRequest};
use quorate_model::bindings::{WritingTools, sentences};
use quorate_model::view::shown::FormatWithTitles;
use quorate_service::operations::DraftPreview;
use quorate_statemachine::catalog::read;
use serde_json::json;

use super::bindings::{RoleForm, chosen, groups};
use super::changes::{Change, compare};
use super::lines::{Line, difference};
use super::workflow::compare_workflows;
use super::{Maps, catalog, damaged, writing_tools};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Moment;
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "draft.html")]
struct DraftPage {
    frame: Frame,
    request: String,
    title: String,
    draft: Draft,
    imported: Moment,
    /// The number that the version will have.
    number: u32,
    roles: RoleForm,
    escalations: String,
    /// Whether a step belongs to the person who starts the run.
    needs_person: bool,
    changes: Vec<Change>,
    lines: Vec<Line>,
    maps: Maps,
    writes: WritingTools,
    actions: Vec<String>,
    /// Whether the draft's bindings have issues.
    has_issues: bool,
    has_triggers: bool,
    /// Why it was not published.
    error: Option<ErrorDetails>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    Ok(html(&page(&web, &visitor, &name, None).await?))
}

/// `sent` is a form that was refused, and the reason.
async fn page(
    web: &Web,
    visitor: &Visitor,
    name: &str,
    sent: Option<(BTreeMap<String, String>, ErrorDetails)>,
) -> Result<DraftPage, PageError> {
    let DraftPreview { draft, row, bindings: file } =
        web.operations.preview_draft(&visitor.viewer().await?, name).await?;
    let (catalog, org) = (catalog(web).await?, &visitor.caller.org);
    let latest = match draft.latest_version {
        Some(number) => read::version(&catalog, org, name, number).map_err(|fatal| damaged(&fatal))?,
        None => None,
    };
    let source = match &latest {
        Some(latest) => {
            read::source(&catalog, org, name, latest.number).map_err(|fatal| damaged(&fatal))?.unwrap_or_default()
        }
        None => String::new(),
    };
    let process = &row.draft.process;
    let (form, mut error) = sent.unzip();
    let has_triggers = file.has_triggers();
    let (bound, escalations) = match &form {
        Some(form) => (chosen(form), form.get("escalations").cloned()),
        None => (file.roles, file.escalations),
    };
    let mut issues = error.as_mut().map_or_default(|error| std::mem::take(&mut error.issues));
    let controls = &file.bindings.rules.controls;
    let titles = &controls.titles;
    let writes = writing_tools(process, controls, visitor);
    let roles = RoleForm::new(process, titles, groups(web, visitor).await?, &bound, &mut issues);
    if let Some(error) = &mut error {
        error.issues = issues;
    }
    let title = titles.process(name);
    Ok(DraftPage {
        frame: visitor.frame(&format!("Publish {title}"), Section::Processes),
        request: new_request(),
        title,
        imported: visitor.clock.moment(row.imported_at),
        number: draft.latest_version.unwrap_or_default() + 1,
        roles,
        escalations: escalations.unwrap_or_default(),
        needs_person: process.initiator_step().is_some(),
        changes: latest.as_ref().map_or_default(|latest| {
            [compare(&latest.process, process), compare_workflows(process, &source, &row.draft.source)].concat()
        }),
        lines: if latest.is_some() { difference(&source, &row.draft.source) } else { Vec::new() },
        maps: Maps::new(process, None, controls, titles, Some(&writes)),
        writes,
        actions: sentences::actions(&controls.tools, &FormatWithTitles(&visitor.clock, titles)),
        has_issues: draft.bindings.as_ref().is_some_and(|bindings| !bindings.issues.is_empty()),
        has_triggers,
        draft,
        error,
    })
}

pub(super) async fn publish(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    Form(form): Form<BTreeMap<String, String>>,
) -> Result<Response, PageError> {
    let field = |name: &str| form.get(name).map(|value| value.trim()).filter(|value| !value.is_empty());
    let (caller, process) = (visitor.publisher().await?, name.clone());
    let input = PublishRequest {
        roles: chosen(&form),
        escalations: field("escalations").map(str::to_owned),
        hash: field("hash").map(str::to_owned),
    };
    let change = visitor.form_change(field("request").unwrap_or_default(), json!(["publish", process, input]));
    let published =
        web.change(change, async move |operations, id| operations.publish(&caller, id, &process, input).await).await;
    let error = match published {
        Ok(published) if !published.created && !published.changes.is_empty() => {
            return Ok(Redirect::to(&format!("/processes/{name}")).into_response());
        }
        Ok(published) => {
            let address = format!("/processes/{name}?published={}", published.version.version);
            return Ok(Redirect::to(&address).into_response());
        }
        Err(PageError::Refused(error)) => error,
        Err(error) => return Err(error),
    };
    let status = match &*error.code {
        "invalid" => StatusCode::UNPROCESSABLE_ENTITY,
        "conflict" => StatusCode::CONFLICT,
        _ => return Err(PageError::Refused(error)),
    };
    let page = page(&web, &visitor, &name, Some((form, error))).await?;
    Ok((status, html(&page)).into_response())
}
