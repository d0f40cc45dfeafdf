//! The runs that a person has started: where each is, who is to act, and why one was rejected.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use quorate_model::admin::{FoundRun, RunQuery};
use quorate_proto::Refusal;
use quorate_proto::controls::Controls;
use quorate_statemachine::catalog::bindings;
use serde::Deserialize;

use super::row::{Row, rows};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::lists::with_query;
use crate::visitor::Visitor;

/// The index has all runs on which a person has acted. A page reads up to so many of them, until it has `ROWS_MIN` of their own.
const READS_MAX: usize = 10;
const RUNS_PER_READ: usize = 50;
const ROWS_MIN: usize = 20;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/requests", get(show))
}

#[derive(Deserialize)]
struct Place {
    cursor: Option<String>,
}

#[derive(Template)]
#[template(path = "requests.html")]
struct Page {
    frame: Frame,
    requests: Vec<Request>,
    next: Option<String>,
}

struct Request {
    row: Row,
    is_asked: bool,
    can_withdraw: bool,
}

/// Whether the bindings let the requester cancel the run now. The shard decides again.
pub(super) fn can_withdraw(run: &FoundRun, controls: &Controls) -> bool {
    !run.open.is_empty() && run.open.iter().all(|step| controls.withdraw_at.contains(&step.id))
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(Place { cursor }): Query<Place>,
) -> Result<Response, PageError> {
    let caller = &visitor.caller;
    let mut query = RunQuery { person: Some(visitor.name().to_owned()), cursor, ..RunQuery::default() };
    let mut own = Vec::new();
    for _ in 0..READS_MAX {
        let found = web.api.search_runs(caller, &query, RUNS_PER_READ).await?;
        own.extend(found.items.into_iter().filter(|run| !run.started_by_agent && run.started_by == caller.id));
        query.cursor = found.next;
        if query.cursor.is_none() || own.len() >= ROWS_MIN {
            break;
        }
    }
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let mut requests = Vec::new();
    for row in rows(&web, &visitor, own).await? {
        let rules = bindings::rules(&catalog, &caller.org, &row.run.process)?;
        let can_withdraw = rules.is_some_and(|found| can_withdraw(&row.run, &found.rules.controls));
        requests.push(Request {
            is_asked: row.run.questions.iter().any(|question| question.is_for(caller)),
            can_withdraw,
            row,
        });
    }
    let next = query.cursor.map(|cursor| with_query("/requests", [("cursor", &*cursor)]));
    Ok(html(&Page { frame: visitor.frame("My requests", Section::Requests), requests, next }))
}
