//! Shows and edits the bindings of a process or draft, as the text of its `bindings.yaml`.

use std::sync::Arc;

use askama::Template;
use axum::extract::{Form, Path, Query, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use quorate_model::admin::{Applied, BindingsQuery, ErrorDetails};
use quorate_service::operations::Viewer;
use quorate_statemachine::catalog::{bindings, read};
use serde::Deserialize;
use serde_json::json;

use super::{Head, catalog};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

#[derive(Template)]
#[template(path = "bindings.html")]
#[expect(clippy::struct_excessive_bools, reason = "independent parts of the page")]
struct BindingsPage {
    frame: Frame,
    /// The header of the process's pages, or `None` if there is only a draft.
    head: Option<Head>,
    name: String,
    title: String,
    may_edit: bool,
    request: String,
    revision: String,
    text: String,
    /// The hash of a draft that is not published yet.
    draft: Option<String>,
    with_draft: bool,
    /// Whether the draft has its own bindings. Then only the page of the draft publishes it.
    has_draft_bindings: bool,
    /// What somebody else has saved meanwhile.
    theirs: Option<String>,
    /// The change that waits for a second person, as a dry run of its confirmation, and who proposed it.
    proposed: Option<(Applied, String)>,
    applied: Option<Applied>,
    is_saved: bool,
    error: Option<ErrorDetails>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct BindingsForm {
    request: String,
    revision: String,
    text: String,
    publish: Option<String>,
    confirm: Option<String>,
    check: bool,
}

#[derive(Deserialize)]
pub(super) struct Options {
    #[serde(default)]
    download: bool,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(options): Query<Options>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let page = page(&web, &visitor, &visitor.viewer().await?, &name).await?;
    Ok(if options.download { download(page.text) } else { html(&page) })
}

pub(super) fn download(text: String) -> Response {
    let name = (header::CONTENT_DISPOSITION, "attachment; filename=\"bindings.yaml\"");
    ([(header::CONTENT_TYPE, "application/yaml; charset=utf-8"), name], text).into_response()
}

pub(super) async fn send(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    Form(form): Form<BindingsForm>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    // Before the change, since owners can remove themselves.
    let viewer = owner.inspector();
    let query = BindingsQuery {
        dry_run: form.check,
        revision: Some(form.revision.clone()),
        publish: form.publish.clone(),
        confirm: form.confirm.clone(),
    };
    let change = visitor.form_change(&form.request, json!(["bindings", name, query, form.text]));
    let (process, text) = (name.clone(), form.text.clone());
    let result = web
        .change(change, async move |operations, id| {
            operations.set_bindings(&owner, id, &process, &query, text.as_bytes()).await
        })
        .await;
    let mut page = page(&web, &visitor, &viewer, &name).await?;
    let mut status = StatusCode::OK;
    match result {
        Ok(applied) => page.applied = Some(applied),
        Err(PageError::Refused(error)) => {
            status = match &*error.code {
                "invalid" => StatusCode::UNPROCESSABLE_ENTITY,
                "conflict" => StatusCode::CONFLICT,
                "retry" => StatusCode::SERVICE_UNAVAILABLE,
                _ => return Err(PageError::Refused(error)),
            };
            page.error = Some(error);
        }
        Err(error) => return Err(error),
    }
    page.is_saved = page.applied.is_some() && !form.check;
    if !page.is_saved && form.confirm.is_none() {
        let present = std::mem::replace(&mut page.text, form.text);
        page.theirs = (page.revision != form.revision).then_some(present);
        page.with_draft = page.draft == form.publish;
    }
    Ok((status, html(&page)).into_response())
}

async fn page(web: &Web, visitor: &Visitor, viewer: &Viewer, name: &str) -> Result<BindingsPage, PageError> {
    let present = web.operations.show_bindings(viewer, name).await?;
    let catalog = catalog(web).await?;
    let draft = read::draft(&catalog, &visitor.caller.org, name)?.map(|row| row.draft.hash);
    let mut proposed = None;
    if let Some(proposal) = &present.proposal {
        let by = web.names(&visitor.caller.org).await.of(&proposal.set.by);
        proposed = web.operations.show_proposal(viewer, name).await?.map(|change| (change, by));
    }
    let title = visitor.clock.titles.process(name);
    Ok(BindingsPage {
        frame: visitor.frame(&format!("Bindings of {title}"), Section::Processes),
        head: present
            .latest
            .as_ref()
            .map(|latest| Head::new(latest, &present.file.bindings.rules.access, visitor, "bindings")),
        name: name.to_owned(),
        title,
        may_edit: visitor.owns(name),
        request: new_request(),
        revision: present.revision(),
        text: present.file.to_yaml(),
        draft: draft.filter(|hash| present.latest.as_ref().is_none_or(|latest| latest.hash != *hash)),
        with_draft: false,
        has_draft_bindings: bindings::of_draft(&catalog, &visitor.caller.org, name)?.is_some(),
        theirs: None,
        proposed,
        applied: None,
        is_saved: false,
        error: None,
    })
}
