//! The search of runs.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Query, RawQuery, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::RunQuery;
use quorate_model::sentence::quantity;
use quorate_proto::{Refusal, RunCount, RunId};
use quorate_service::api::envelope::invalid;
use quorate_statemachine::shard::lists::call_terms::TERMS_PER_CALL_MAX;
use quorate_statemachine::shard::search_terms::TERMS_PER_RUN_MAX;

use super::super::Web;
use super::super::error::PageError;
use super::super::form::people_list;
use super::super::frame::{Frame, Section, html};
use super::super::lists::with_query;
use super::super::visitor::Visitor;
use super::filter::{Vocabulary, address, as_person};
use super::row::{Row, rows};

const LIMIT: usize = 50;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs", get(show))
}

#[derive(Template)]
#[template(path = "runs.html")]
struct RunsPage {
    frame: Frame,
    /// The search as it was typed.
    query: RunQuery,
    /// The first page lists the open runs. Nobody has chosen that state, so a search from there finds all runs.
    is_first_page: bool,
    /// The titles that the form suggests.
    processes: Vec<String>,
    outcomes: Vec<String>,
    /// The list of people to pick from, as HTML.
    people: String,
    /// The time zone of the form's days.
    zone: String,
    /// The number of results on all pages, such as “61 runs”.
    total: Option<String>,
    address: String,
    /// The address of the CSV file.
    export: String,
    /// The address of the runs on which this person has acted.
    mine: String,
    runs: Vec<Row>,
    next: Option<String>,
    /// What a text can find.
    limit: String,
    /// The address at which an operator cancels the open runs of the searched version.
    cancel: Option<String>,
}

impl RunsPage {
    /// Whether the folded part of the form has a value.
    fn has_more_filters(&self) -> bool {
        let RunQuery { process, version, outcome, after, before, refused_call, .. } = &self.query;
        let limits_text = !self.is_state("") && self.query.q.as_deref().is_some_and(|text| !text.is_empty());
        limits_text
            || *refused_call
            || [process, version, outcome, after, before].into_iter().flatten().any(|text| !text.is_empty())
    }

    /// Whether the search filters by this state.
    fn is_state(&self, state: &str) -> bool {
        self.query.state.as_deref().filter(|_| !self.is_first_page).unwrap_or_default() == state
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
    let is_first_page = text.is_none_or(|text| text.is_empty());
    if is_first_page {
        query.state = Some("open".to_owned());
    }
    // Only ended runs have an outcome.
    if query.outcome.as_deref().is_some_and(|outcome| !outcome.trim().is_empty())
        && query.state.as_deref() == Some("open")
    {
        query.state = Some("ended".to_owned());
    }
    let org = &visitor.caller.org;
    let catalog = web.catalog().await.map_err(Refusal::from)?;
    let vocabulary = Vocabulary::read(&catalog, org, &query)?;
    let meant = vocabulary.query(&query, &visitor.clock);
    let found = web.api.search_runs(&visitor.caller, &meant, query.limit.unwrap_or(LIMIT).clamp(1, LIMIT)).await?;
    let runs = found.items;
    let is_only_page = query.cursor.is_none() && found.next.is_none();
    if is_only_page
        && runs.is_empty()
        && let Some(other) = vocabulary.second_reading(&query).or(as_person(&web, &visitor, &query).await)
    {
        return Ok(Redirect::to(&address("/runs", &other, None)).into_response());
    }
    let on_page = RunCount { runs: runs.len(), has_more: false };
    let count =
        async { if is_only_page { Some(on_page) } else { web.api.count_found_runs(&visitor.caller, &meant).await } };
    let (rows, count) = tokio::join!(rows(&web, &visitor, runs), count);
    let people = people_list(&web, &visitor).await;
    Ok(html(&RunsPage {
        frame: visitor.frame("Runs", Section::Runs),
        runs: rows?,
        processes: vocabulary.processes.iter().map(|name| vocabulary.title(name)).collect(),
        outcomes: vocabulary.outcomes.into_iter().collect(),
        people,
        zone: visitor.clock.zone_name().to_owned(),
        total: count.map(total),
        export: address("/runs.csv", &query, None),
        limit: text_limit(),
        next: found.next.map(|cursor| address("/runs", &query, Some(&cursor))),
        cancel: cancel_address(&meant).filter(|_| visitor.owns(meant.process.as_deref().unwrap_or_default())),
        mine: with_query("/runs", [("person", visitor.name())]),
        address: address("/runs", &query, None),
        query,
        is_first_page,
    }))
}

fn text_limit() -> String {
    format!(
        "It covers {TERMS_PER_RUN_MAX} different words of a run, from the start of each input, and {TERMS_PER_CALL_MAX} of each tool call. In Chinese and similar scripts, each letter counts as a word."
    )
}

fn cancel_address(query: &RunQuery) -> Option<String> {
    let (process, version) = (query.process.as_deref()?, query.version_number().ok()??);
    Some(format!("/stuck/cancel?process={}&version={version}", utf8_percent_encode(process, NON_ALPHANUMERIC)))
}

fn total(count: RunCount) -> String {
    let runs = quantity(count.runs as u64, "run");
    if count.has_more { format!("At least {runs}") } else { runs }
}
