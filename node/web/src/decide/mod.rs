//! One decision with all that it needs, at `/runs/{run}/items/{item}`.
//!
//! Opening the page never decides. What a person typed is shown again if the decision was not accepted, or the data have
//! changed since the page was made.

mod amend;
mod approval;
mod ballot;
mod briefing;
mod calls;
mod changes;
mod comments;
mod files;
mod issues;
mod page;
mod pending_call;
mod proposal;
mod quotes;
mod send;
mod start_form;
#[cfg(test)]
mod tests;
mod upload;
mod watch;

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{get, post};
use quorate_model::admin::ErrorDetails;
use serde::Deserialize;

use super::Web;
use super::error::PageError;
use super::form::FormData;
use super::inbox::filter::{Address, Filter};
use super::inbox::following;
use super::item::decided::{self, AfterDecision, CORRECTED, ClosedWorkItem};
use super::item::run::Run;
use super::item::take;
use super::tour::is_tour;
use super::visible::visible_html;
use super::visitor::Visitor;

use page::{Page, SubmittedForm};
pub(super) use send::receive;
use start_form::start_form;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/runs/{run}/items/{item}", get(show).post(decide))
        .route("/runs/{run}/items/{item}/changes", get(watch::changes))
        .route("/runs/{run}/items/{item}/take", post(take::post))
        .route("/runs/{run}/files/{file}", get(files::get))
        .route("/runs/{run}/comments", get(comments::show).post(comments::send))
        .route("/runs/{run}/calls", get(calls::show).post(calls::send))
        .route("/uploads", post(upload::post))
}

#[derive(Deserialize)]
struct Shown {
    /// Shows the item's own form, even if a tool call holds up its step.
    choices: Option<String>,
    /// See [`amend::UNTICKED`].
    #[serde(default)]
    unticked: String,
}

async fn show(
    State(web): State<Arc<Web>>,
    mut visitor: Visitor,
    Path((run, id)): Path<(String, String)>,
    Query(list): Query<Address>,
    Query(after): Query<AfterDecision>,
    Query(shown): Query<Shown>,
) -> Result<Response, PageError> {
    let run = Run::read(&web, &visitor.caller, &run).await?;
    visitor.clock.titles.clone_from(&run.titles);
    let Some(item) = run.item(&id) else { return decided::page(&web, &visitor, &run, &id, None).await };
    let done = web.done(&visitor.caller, &after).await;
    if item.view.is_escalated() && shown.choices.is_none() {
        let found = web.api.run_calls(&visitor.caller, run.id()?, None).await?;
        if calls::hold_up(&found, &run, &item) {
            let mut page = calls::CallsPage::new(&web, &visitor, &run, &found).await?;
            page.done = done;
            return Ok(visible_html(&page));
        }
    }
    let mut draft =
        SubmittedForm { posted: start_form(&run, &item, &visitor.clock, done.is_some()), ..SubmittedForm::default() };
    draft.posted.set(amend::UNTICKED.to_owned(), shown.unticked);
    Ok(visible_html(&Page::new(&web, &visitor, (&run, &item), draft, (done, &list.into())).await?))
}

async fn decide(
    State(web): State<Arc<Web>>,
    mut visitor: Visitor,
    Path((run_id, id)): Path<(String, String)>,
    Query(list): Query<Address>,
    bodies: send::Bodies,
    request: Request,
) -> Result<Response, PageError> {
    let list = Filter::from(list);
    let mut run = Run::read(&web, &visitor.caller, &run_id).await?;
    visitor.clock.titles.clone_from(&run.titles);
    let caller = &visitor.caller;
    let (mut posted, issues) = send::receive(&web, caller, &run_id, &bodies, request).await?;
    let is_correction = send::decision(&posted) == Some(CORRECTED);
    let mut refused = ErrorDetails { code: "not_accepted".to_owned(), message: String::new(), issues };
    if let Some(item) = run.item(&id).filter(|_| !posted.asks_to_show()) {
        if send::decision(&posted).is_none() {
            refused.issues.push("decision: missing".to_owned());
        }
        refused.issues.extend(send::warnings(&web, &visitor, (&run, &item), &mut posted).await?);
        if let Some(stopped) = approval::unseen(&web, &visitor, (&run, &item), &posted).await? {
            refused = stopped;
        } else if refused.issues.is_empty() {
            let next = following(&web, &visitor, &list, &id).await;
            match send::decide(&web, &visitor, &run_id, &item, &posted).await {
                Ok(()) if is_correction => {}
                Ok(()) => return Ok(continue_after(&visitor, &run, &id, &list, next.as_deref())),
                Err(PageError::Refused(error)) if is_about_the_form(&error.code) => refused = error,
                Err(error) => return Err(error),
            }
            run = Run::read(&web, caller, &run_id).await?;
        }
    }
    let Some(item) = run.item(&id) else {
        return after_closing(&web, &visitor, (&run, &id), &list, &posted).await;
    };
    let status = match &*refused.code {
        "retry" => StatusCode::SERVICE_UNAVAILABLE,
        "stale" | "conflict" | approval::UNSEEN => StatusCode::CONFLICT,
        _ if refused.issues.is_empty() => StatusCode::OK,
        _ => StatusCode::UNPROCESSABLE_ENTITY,
    };
    let message = match &*refused.code {
        "retry" => "The server could not say whether your decision was taken. Send it again: it counts once.",
        "conflict" if refused.issues == ["no_action"] => refused.message.as_str(),
        "conflict" => "This form was sent before with other answers. Check them, and send it again.",
        "stale" => "The data changed while you were reading. Nothing was decided.",
        approval::UNSEEN => refused.message.as_str(),
        _ => "",
    };
    let is_repeat = refused.code == "retry";
    let issues = if refused.code == "conflict" { Vec::new() } else { refused.issues };
    let draft = SubmittedForm { posted, issues, message: message.to_owned(), is_repeat };
    let page = Page::new(&web, &visitor, (&run, &item), draft, (None, &list)).await?;
    Ok((status, visible_html(&page)).into_response())
}

/// Answers a form whose item is closed: by this correction, by the first click of a double click, or by somebody else.
async fn after_closing(
    web: &Web,
    visitor: &Visitor,
    (run, id): (&Run, &str),
    list: &Filter,
    posted: &FormData,
) -> Result<Response, PageError> {
    let decision = send::decision(posted);
    let closed =
        ClosedWorkItem::read(web, &visitor.caller, id).await?.filter(|closed| closed.is_by(&visitor.caller, decision));
    let is_approved = closed.as_ref().is_some_and(|closed| !closed.is_amended()) && decision == Some("approved");
    let has_other_ticks = is_approved && amend::has_other_ticks(web, visitor, id, posted).await?;
    let Some(closed) = closed.filter(|_| !has_other_ticks) else {
        return decided::page(web, visitor, run, id, Some(send::note(posted).unwrap_or_default())).await;
    };
    let Some(successor) = closed.successor(run).filter(|_| decision == Some(CORRECTED)) else {
        return Ok(continue_after(visitor, run, id, list, None));
    };
    let address = list.add_to(&successor, id);
    let unticked = amend::unticked_positions(web, visitor, id, posted).await?;
    let address = if unticked.is_empty() { address } else { format!("{address}&{}={unticked}", amend::UNTICKED) };
    Ok(Redirect::to(&address).into_response())
}

/// Whether the person can mend it in the form, or send it again.
fn is_about_the_form(code: &str) -> bool {
    matches!(code, "invalid" | "not_accepted" | "stale" | "conflict" | "retry")
}

/// The next item of the list opens by itself, or else the list, and says what was done. The tour stays with its run.
fn continue_after(visitor: &Visitor, run: &Run, decided: &str, list: &Filter, next: Option<&str>) -> Response {
    if is_tour(visitor, &run.view.run.process) {
        return Redirect::to(&format!("/runs/{}", run.view.run.id)).into_response();
    }
    Redirect::to(&list.add_to(next.unwrap_or("/"), decided)).into_response()
}
