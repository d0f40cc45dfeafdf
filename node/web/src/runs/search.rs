//! The search of runs.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Query, RawQuery, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::{FoundRun, RunQuery};
use quorate_model::sentence::title;
use quorate_proto::{FeatureLevels, Refusal, RunId};
use quorate_service::api::envelope::invalid;
use quorate_service::operations::typed;
use quorate_statemachine::shard::search_terms::TERMS_PER_RUN_MAX;

use super::super::Web;
use super::super::error::PageError;
use super::super::frame::{Frame, Section, html};
use super::super::time::{Clock, Moment};
use super::super::visitor::Visitor;
use super::moves::{Tag, Who};
use super::name;

const LIMIT: usize = 50;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs", get(show))
}

#[derive(Template)]
#[template(path = "runs.html")]
struct RunsPage {
    frame: Frame,
    query: RunQuery,
    /// The address of the runs on which this person has acted.
    mine: String,
    runs: Vec<Row>,
    /// The address of the next page.
    next: Option<String>,
    /// What a text can find.
    limit: String,
    /// The address at which an operator cancels the open runs of the searched version.
    cancel: Option<String>,
}

impl RunsPage {
    /// For templates.
    fn is_state(&self, state: &str) -> bool {
        self.query.state.as_deref().unwrap_or_default() == state
    }
}

struct Row {
    id: String,
    name: String,
    process: String,
    is_test: bool,
    tag: Tag,
    outcome: Option<String>,
    steps: String,
    who: Vec<Who>,
    due: Option<Moment>,
    started: Moment,
}

impl Row {
    fn new(run: FoundRun, clock: &Clock) -> Self {
        let moment = |text: &str| clock.moment(Timestamp::parse(text).unwrap_or(Timestamp(0)));
        let due = run.open.iter().filter_map(|step| step.due.as_deref()).min();
        Self {
            name: name(&run),
            process: title(&run.process),
            is_test: run.mode == "test",
            tag: Tag::of_run(&run),
            steps: run.open.iter().map(|step| title(&step.id)).collect::<Vec<_>>().join(", "),
            who: run.open.iter().map(Who::of).collect(),
            due: due.map(moment),
            started: moment(&run.started_at),
            outcome: run.outcome,
            id: run.id,
        }
    }
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    RawQuery(text): RawQuery,
    query: Result<Query<RunQuery>, axum::extract::rejection::QueryRejection>,
) -> Result<Response, PageError> {
    let Query(mut query) = query.map_err(|error| invalid(vec![error.body_text()]))?;
    if let Some(run) = query.q.as_deref().and_then(|text| text.trim().parse::<RunId>().ok()) {
        return Ok(Redirect::to(&format!("/runs/{run}")).into_response());
    }
    if text.is_none_or(|text| text.is_empty()) {
        query.state = Some("open".to_owned());
    }
    let limit = query.limit.unwrap_or(LIMIT).clamp(1, LIMIT);
    let found = web.api.search_runs(&visitor.caller.org, &query, limit).await?;
    let runs = found.items.iter().map(|item| Ok(Row::new(typed(item)?, &visitor.clock)));
    let mut runs = runs.collect::<Result<Vec<_>, Refusal>>()?;
    let names = web.names(&visitor.caller.org).await;
    for who in runs.iter_mut().flat_map(|run| &mut run.who) {
        who.use_name(&names);
    }
    Ok(html(&RunsPage {
        frame: visitor.frame("Runs", Section::Runs),
        runs,
        limit: text_limit(web.api.groups().feature_level()),
        next: found.next.map(|cursor| address(&query, &cursor)),
        cancel: cancel_address(&query).filter(|_| visitor.caller.operator),
        mine: format!("/runs?person={}", utf8_percent_encode(visitor.name(), NON_ALPHANUMERIC)),
        query,
    }))
}

fn text_limit(level: u32) -> String {
    if level < FeatureLevels::SEARCH_TERMS {
        return "Until the upgrade of the server is complete, it covers the first 8 words of each input, and accents count.".to_owned();
    }
    format!(
        "It covers {TERMS_PER_RUN_MAX} different words of a run, from the start of each input. In Chinese and similar scripts, each letter counts as a word."
    )
}

fn cancel_address(query: &RunQuery) -> Option<String> {
    let (process, version) = (query.process.as_deref()?, query.version_number().ok()??);
    Some(format!("/stuck/cancel?process={}&version={version}", utf8_percent_encode(process, NON_ALPHANUMERIC)))
}

/// The address of the page after a cursor.
fn address(query: &RunQuery, cursor: &str) -> String {
    let limit = query.limit.map(|limit| limit.to_string());
    let given = [
        ("q", &query.q),
        ("process", &query.process),
        ("version", &query.version),
        ("state", &query.state),
        ("outcome", &query.outcome),
        ("person", &query.person),
        ("after", &query.after),
        ("before", &query.before),
        ("limit", &limit),
    ];
    let given = given.into_iter().filter_map(|(name, text)| Some((name, text.as_deref()?)));
    let parts = given
        .chain([("cursor", cursor)])
        .map(|(name, text)| format!("{name}={}", utf8_percent_encode(text, NON_ALPHANUMERIC)));
    format!("/runs?{}", parts.collect::<Vec<_>>().join("&"))
}
