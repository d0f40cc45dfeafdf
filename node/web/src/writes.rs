//! The stop button: lists, starts and ends the pauses of writes.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use quorate_model::admin::{ListedPause, WritesChange, WritesChanged};
use quorate_proto::pauses::PauseScope;
use quorate_service::api::Names;
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Moment;
use crate::visitor::{Visitor, new_request};

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/writes", get(show).post(change))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PauseForm {
    request: String,
    resume: bool,
    scope: String,
    name: String,
    reason: String,
}

#[derive(Template)]
#[template(path = "writes.html")]
struct WritesPage {
    frame: Frame,
    rows: Vec<Row>,
    /// The names and titles of the visitor's processes.
    owned: Vec<(String, String)>,
    changed: Option<WritesChanged>,
    /// Why the change was not executed, or is not confirmed.
    problem: Option<String>,
    form: PauseForm,
    request: String,
}

struct Row {
    since: Moment,
    /// The title of a process, or the name of a tool or an agent.
    title: String,
    may_resume: bool,
    pause: ListedPause,
}

fn title(names: &Names, process: &str) -> String {
    names.titles(process).process(process)
}

/// One sentence for each pause that concerns a process, or a run of it that `starter` has started.
pub(super) async fn notices(
    web: &Web,
    visitor: &Visitor,
    process: &str,
    starter: Option<&str>,
) -> Result<Vec<String>, PageError> {
    let pauses = web.operations.pauses_of(&visitor.caller.org, process, starter).await?;
    let titled = PauseScope::Process(visitor.clock.titles.process(process));
    Ok(pauses
        .iter()
        .map(|scope| if scope.process().is_some() { titled.sentence() } else { scope.sentence() })
        .collect())
}

impl WritesPage {
    async fn read(web: &Web, visitor: &Visitor) -> Result<Self, PageError> {
        let pauses = web.operations.list_pauses(&visitor.inspector().await?).await?.items;
        let names = web.names(&visitor.caller.org).await;
        let row = |pause: ListedPause| Row {
            title: match &pause.name {
                Some(name) if pause.scope == "process" => title(&names, name),
                name => name.clone().unwrap_or_default(),
            },
            since: visitor.clock.exact(Timestamp::parse(&pause.since).unwrap_or_default()),
            may_resume: visitor.caller.operator
                || (pause.scope == "process" && pause.name.as_deref().is_some_and(|name| visitor.owns(name))),
            pause,
        };
        let frame = visitor.frame("Paused writes", Section::Processes);
        Ok(Self {
            owned: frame.owned.iter().map(|name| (name.clone(), title(&names, name))).collect(),
            frame,
            rows: pauses.into_iter().map(row).collect(),
            changed: None,
            problem: None,
            form: PauseForm::default(),
            request: new_request(),
        })
    }
}

async fn show(State(web): State<Arc<Web>>, visitor: Visitor) -> Result<Response, PageError> {
    Ok(html(&WritesPage::read(&web, &visitor).await?))
}

/// Answers with the page and not with a redirect, since only this request knows that all shards have the change.
async fn change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<PauseForm>,
) -> Result<Response, PageError> {
    let (owner, is_resume) = (visitor.owner().await?, form.resume);
    let input = WritesChange { scope: form.scope.clone(), name: Some(form.name.clone()), reason: form.reason.clone() };
    let change = visitor.form_change(&form.request, json!(["change_writes", is_resume, input]));
    let changed = web.change(change, async move |operations, id| {
        if is_resume {
            operations.resume_writes(&owner, id, &input).await
        } else {
            operations.pause_writes(&owner, id, &input).await
        }
    });
    let error = match changed.await {
        Ok(mut changed) => {
            if form.scope == "process" {
                let titled = PauseScope::Process(title(&web.names(&visitor.caller.org).await, form.name.trim()));
                changed.message = titled.confirmation(changed.paused);
            }
            return Ok(html(&WritesPage { changed: Some(changed), ..WritesPage::read(&web, &visitor).await? }));
        }
        Err(PageError::Refused(error)) if error.code != "forbidden" => error,
        Err(error) => return Err(error),
    };
    let status = match error.code.as_str() {
        "retry" => StatusCode::SERVICE_UNAVAILABLE,
        "conflict" => StatusCode::CONFLICT,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    };
    let form = if is_resume { PauseForm::default() } else { form };
    let page = WritesPage { problem: Some(error.message), form, ..WritesPage::read(&web, &visitor).await? };
    Ok((status, html(&page)).into_response())
}
