//! One run: who is to act, its map, timeline, data and files.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentprocess::map::{self, MapOptions, RunMarks};
use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use quorate_http::admin::json_lines;
use quorate_model::admin::FoundRun;
use quorate_model::sentence::title;
use quorate_model::view::Change;
use quorate_proto::{Refusal, RunId};
use quorate_service::operations::typed;
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::Deserialize;
use serde_json::json;

use super::super::backend::{Web, read_view};
use super::super::error::PageError;
use super::super::frame::{Frame, Section, html};
use super::super::time::{Clock, Moment};
use super::super::visitor::Visitor;
use super::marks::marks;
use super::moves::{Move, Tag, moves};
use super::timeline::{Entry, entries};
use super::values::{Datum, Evidence, data, evidence, files};
use super::{name, new_request};

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/runs/{run}", get(show))
        .route("/runs/{run}/cancel", post(cancel))
        .route("/runs/{run}/record", get(record))
}

#[derive(Deserialize)]
struct Choice {
    /// Shows the changes before this revision.
    before: Option<u64>,
    /// Shows all details.
    print: Option<String>,
}

#[derive(Template)]
#[template(path = "run.html")]
struct RunPage {
    frame: Frame,
    run: FoundRun,
    name: String,
    process: String,
    tag: Tag,
    started: Moment,
    started_by: String,
    note: String,
    moves: Vec<Move>,
    /// SVG, which escapes its texts itself. None if the process is unknown.
    maps: Vec<String>,
    timeline: Vec<TimelineRow>,
    /// Steps without an entry in the timeline. The map links to all steps.
    other_steps: Vec<(String, String)>,
    earlier: Option<u64>,
    data: Vec<Datum>,
    evidence: Vec<Evidence>,
    snapshot: String,
    is_open: bool,
    is_requester: bool,
    is_printed: bool,
    printed: Moment,
    request: String,
}

struct TimelineRow {
    /// Only the first row of each day has it.
    day: String,
    time: String,
    datetime: String,
    /// The latest entry of each step has an address.
    anchor: Option<String>,
    entry: Entry,
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Query(choice): Query<Choice>,
) -> Result<Response, PageError> {
    let id: RunId = run.parse().map_err(|_| run_not_found())?;
    let caller = &visitor.caller;
    // This one fires due timers, so it comes first.
    let view = web.get_run(caller, &run).await?;
    let found = async { typed::<FoundRun>(&web.api.find_run(&caller.org, id).await?) };
    let (found, journal) = tokio::try_join!(found, web.api.last_changes(&caller.org, id, choice.before))?;
    let changes: Vec<Change> = journal.changes.iter().map(read_view).collect::<Result<_, _>>()?;
    let process = web.process(&caller.org, &found).await?;
    let maps = process.as_ref().map_or_else(Vec::new, |process| {
        let marks: RunMarks = marks(process, &view, &changes);
        let process = &crate::prose::without_markdown(process);
        let map = |narrow| map::svg(process, &MapOptions { narrow, standalone: false, run: Some(&marks) });
        vec![map(false), map(true)]
    });
    let names = web.names(&caller.org).await;
    let mut timeline = rows(entries(&changes, found.started_by_agent, &names), &visitor.clock);
    let mut moves = moves(&found, caller, &visitor.clock);
    let actors = timeline.iter_mut().filter_map(|row| row.entry.who.as_mut());
    for who in actors.chain(moves.iter_mut().map(|next| &mut next.who)) {
        who.use_name(&names);
    }
    let shown: BTreeSet<_> = timeline.iter().filter_map(|row| row.anchor.clone()).collect();
    let steps = process.iter().flat_map(|process| &process.steps).filter(|step| !shown.contains(&step.id));
    let files = web.api.file_infos(&caller.org, &files(&view.data)).await?;
    let ended = view.run.ended.as_ref();
    let name = name(&found);
    let moment = |text: &str| visitor.clock.exact(Timestamp::parse(text).unwrap_or(Timestamp(0)));
    Ok(html(&RunPage {
        frame: visitor.frame(&name, Section::Runs),
        name,
        process: title(&found.process),
        tag: Tag::of_run(&found),
        started: moment(&found.started_at),
        started_by: names.of(&found.started_by),
        note: ended.and_then(|ended| ended.note.clone()).unwrap_or_default(),
        moves,
        maps,
        timeline,
        other_steps: steps.map(|step| (step.id.clone(), title(&step.id))).collect(),
        earlier: journal.next,
        data: data(&view.data, &visitor.clock),
        evidence: evidence(&view.data, &files, &names),
        snapshot: quorate_statemachine::shard::data::snapshot(&view.data.json),
        is_open: ended.is_none(),
        is_requester: !found.started_by_agent && view.run.started_by == caller.id,
        is_printed: choice.print.is_some(),
        printed: visitor.clock.exact(web.now()),
        request: new_request()?,
        run: found,
    }))
}

fn rows(entries: Vec<Entry>, clock: &Clock) -> Vec<TimelineRow> {
    let (mut seen, mut last_day) = (BTreeSet::new(), String::new());
    let rows = entries.into_iter().map(|entry| {
        let Moment { datetime, text } = clock.exact(entry.at);
        let (day, time) = text.rsplit_once(", ").unwrap_or((&text, ""));
        let is_new = last_day != day;
        day.clone_into(&mut last_day);
        let anchor = entry.step.clone().filter(|step| seen.insert(step.clone()));
        TimelineRow {
            day: if is_new { day.to_owned() } else { String::new() },
            time: time.to_owned(),
            datetime,
            anchor,
            entry,
        }
    });
    rows.collect()
}

#[derive(Deserialize)]
struct Cancel {
    reason: String,
    request: String,
}

async fn cancel(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Cancel>,
) -> Result<Redirect, PageError> {
    let arguments = json!({ "runId": run, "reason": form.reason, "requestId": format!("{run}:{}", form.request) });
    let _: serde::de::IgnoredAny = web.call(&visitor.caller, "cancel", &arguments).await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}

/// The signed record, which `quorate audit verify` checks.
async fn record(State(web): State<Arc<Web>>, visitor: Visitor, Path(run): Path<String>) -> Result<Response, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let lines = async { web.operations.run_record(&visitor.operator()?, &run.to_string()).await };
    let Ok(lines) = lines.await else {
        let message = "The record of this run is not available. Only operators can export it, while the run exists.";
        return Err(PageError::not_found(message));
    };
    let disposition = format!("attachment; filename=\"{run}.jsonl\"");
    Ok(([(header::CONTENT_DISPOSITION, disposition)], json_lines(lines)).into_response())
}

impl Web {
    /// The version of a run. `None` if this node does not know it yet.
    async fn process(&self, org: &str, run: &FoundRun) -> Result<Option<agentprocess::Process>, PageError> {
        let state = self.catalog().await.map_err(Refusal::from)?;
        let version = catalog::version(&state, org, &run.process, run.version);
        let version = version.map_err(|error| PageError::internal(&error.to_string()))?;
        Ok(version.map(|version| version.process))
    }
}
