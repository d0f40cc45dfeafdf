//! Changes of many runs at once. Each is first tried without effect. That page has the form that makes the change.

use std::collections::BTreeMap;
use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::rejection::PathRejection;
use axum::extract::{Form, Path, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use futures_util::future::join_all;
use quorate_model::admin::{CancelRuns, RemindRequest, RunQuery, RunReminder, WorkQuery};
use quorate_proto::RunId;
use serde::Deserialize;
use serde_json::json;

use super::super::Web;
use super::super::error::{PageError, no_page};
use super::super::form::FormData;
use super::super::frame::{Frame, Section, html};
use super::super::visitor::{Visitor, new_request};
use super::work::read_query;

/// One operation cancels at most this many runs at once.
const RUNS_PER_REQUEST: usize = 100;
/// One page cancels the runs of this many requests.
const REQUESTS_MAX: usize = 10;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/stuck/{change}", get(try_change).post(change))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Change {
    Cancel,
    /// Reminds the people who are to act.
    Remind,
}

/// Id of each run, and why it is not changed.
type Results = Vec<(String, Option<String>)>;

impl Change {
    async fn send(self, web: &Web, visitor: &Visitor, form: &FormData, dry_run: bool) -> Result<Results, PageError> {
        let (runs, key) = (form.all("run"), form.one("request").unwrap_or_default());
        if self == Self::Remind {
            let owner = visitor.owner().await?;
            let input = RemindRequest { runs: runs.to_vec(), dry_run };
            let change = visitor.form_change(key, json!(["remind", input]));
            let found =
                web.change(change, async move |operations, id| operations.remind(&owner, id, input).await).await?;
            let reason = |run: &RunReminder| run.reason.clone().unwrap_or_else(|| "Nobody is to act on it.".to_owned());
            let result = |run: RunReminder| (run.run.clone(), run.items.is_empty().then(|| reason(&run)));
            return Ok(found.runs.into_iter().map(result).collect());
        }
        let reason = form.one("reason").unwrap_or_default();
        let mut results = Vec::new();
        if runs.is_empty() || runs.len() > RUNS_PER_REQUEST * REQUESTS_MAX {
            return Err(PageError::refused(
                "invalid",
                format!("Choose 1 to {} runs.", RUNS_PER_REQUEST * REQUESTS_MAX),
            ));
        }
        for runs in runs.chunks(RUNS_PER_REQUEST) {
            let owner = visitor.owner().await?;
            let input = CancelRuns { runs: runs.to_vec(), reason: reason.to_owned(), dry_run };
            let change = visitor.form_change(key, json!(["cancel_runs", input]));
            let found =
                web.change(change, async move |operations, id| operations.cancel_runs(&owner, id, input).await).await?;
            results.extend(found.runs.into_iter().map(|result| (result.run, result.error.map(|error| error.message))));
        }
        Ok(results)
    }
}

/// Adds the open runs of the version that the form names. Returns whether there may be more.
async fn add_version(web: &Web, visitor: &Visitor, form: &mut FormData) -> Result<bool, PageError> {
    let WorkQuery { process, version, .. } = read_query(form)?;
    let owner = visitor.owner().await?;
    let mut query = RunQuery {
        process,
        version: version.map(|number| number.to_string()),
        state: Some("open".to_owned()),
        limit: Some(RUNS_PER_REQUEST),
        ..RunQuery::default()
    };
    for _ in 0..REQUESTS_MAX {
        let page = web.operations.search_runs(&owner.inspector(), &query).await?;
        for run in page.items {
            form.add("run".to_owned(), run.id);
        }
        query.cursor = page.next;
        if query.cursor.is_none() {
            break;
        }
    }
    Ok(query.cursor.is_some())
}

#[derive(Template)]
#[template(path = "bulk.html")]
struct BulkPage {
    frame: Frame,
    is_cancel: bool,
    is_done: bool,
    good: Vec<Run>,
    bad: Vec<Run>,
    /// Whether the chosen version may have more open runs.
    has_more: bool,
    request: String,
}

struct Run {
    id: String,
    name: String,
    /// Why it is not changed.
    reason: String,
}

impl BulkPage {
    async fn new(
        web: &Web,
        visitor: &Visitor,
        change: Change,
        results: Results,
        is_done: bool,
    ) -> Result<Self, PageError> {
        let known = web.names(&visitor.caller.org).await;
        let names = join_all(results.iter().map(async |(id, _)| {
            let run: RunId = id.parse().ok()?;
            let found = web.api.find_run(&visitor.caller, run).await.ok()?;
            Some((id.clone(), found.name(&known.titles(&found.process))))
        }));
        let names: BTreeMap<_, _> = names.await.into_iter().flatten().collect();
        let runs = results.into_iter().map(|(id, reason)| {
            let name = names.get(&id).unwrap_or(&id).clone();
            (reason.is_none(), Run { id, name, reason: reason.unwrap_or_default() })
        });
        let (good, bad): (Vec<_>, Vec<_>) = runs.partition(|(is_good, _)| *is_good);
        let title = if change == Change::Cancel { "Cancel runs" } else { "Remind people" };
        Ok(Self {
            frame: visitor.frame(title, Section::Runs),
            is_cancel: change == Change::Cancel,
            is_done,
            good: good.into_iter().map(|(_, run)| run).collect(),
            bad: bad.into_iter().map(|(_, run)| run).collect(),
            has_more: false,
            request: new_request(),
        })
    }
}

async fn try_change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    change: Result<Path<Change>, PathRejection>,
    Query(chosen): Query<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let Ok(Path(change)) = change else { return Err(no_page().await) };
    let mut chosen: FormData = chosen.into_iter().collect();
    let is_version = chosen.filled("version").is_some();
    let has_more = is_version && add_version(&web, &visitor, &mut chosen).await?;
    let results = match chosen.all("run") {
        [] if is_version => Vec::new(),
        [] => return Ok(Redirect::to("/stuck").into_response()),
        _ => change.send(&web, &visitor, &chosen, true).await?,
    };
    let page = BulkPage::new(&web, &visitor, change, results, false).await?;
    Ok(html(&BulkPage { has_more, ..page }))
}

async fn change(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    change: Result<Path<Change>, PathRejection>,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let Ok(Path(change)) = change else { return Err(no_page().await) };
    let form: FormData = form.into_iter().collect();
    let results = change.send(&web, &visitor, &form, false).await?;
    if results.iter().all(|(_, reason)| reason.is_none()) {
        let done = if change == Change::Cancel { "cancelled" } else { "reminded" };
        return Ok(Redirect::to(&format!("/stuck?{done}={}", results.len())).into_response());
    }
    Ok(html(&BulkPage::new(&web, &visitor, change, results, true).await?))
}
