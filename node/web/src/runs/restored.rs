//! What is left after a restore, the runs that wait for an owner, and their confirmation.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use quorate_model::admin::{ConfirmRuns, RestoreTaskKind, RestoredQuery, RestoredRun, RestoredRuns, WaitingStep};
use quorate_model::view::allowed::Allowed;
use quorate_proto::actions::ActionsOf;
use quorate_service::api::Names;
use serde::Deserialize;
use serde_json::json;

use super::restore_checklist::Checklist;
use crate::Web;
use crate::error::PageError;
use crate::form::FormData;
use crate::frame::{Frame, Section, html};
use crate::visitor::{Visitor, new_request};

/// Maximum size of one run's actions. Larger ones are only counted.
const ACTION_BYTES_MAX: u64 = 32 << 10;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/restored", get(show).post(confirm))
}

#[derive(Template)]
#[template(path = "restored.html")]
struct RestoredPage {
    frame: Frame,
    checklist: Checklist,
    rows: Vec<Row>,
    next: Option<String>,
    asked: Asked,
    request: String,
}

struct Row {
    run: String,
    name: String,
    process: String,
    key: Option<String>,
    requester: String,
    steps: Vec<Step>,
    backup: Vec<String>,
    unknown_calls: u32,
    /// What the agents would do after a confirmation.
    calls: String,
    /// Why the visitor may not confirm it.
    refused: Option<String>,
}

struct Step {
    title: String,
    needs_check: bool,
    /// The id of its work item, once the run has reached it.
    item: Option<String>,
}

impl Row {
    fn new(
        RestoredRun { run, key, steps, backup, unknown_calls, refused }: RestoredRun,
        calls: String,
        names: &Names,
    ) -> Self {
        let titles = names.titles(&run.process);
        let step = |WaitingStep { id, needs_check }| {
            let item = run.open.iter().find(|open| open.id == id).and_then(|open| open.work_item.clone());
            Step { title: titles.step(&id), needs_check, item }
        };
        Self {
            name: run.name(&titles),
            process: titles.process(&run.process),
            key,
            requester: names.of(&run.started_by),
            steps: steps.into_iter().map(step).collect(),
            backup,
            unknown_calls,
            calls,
            refused,
            run: run.id,
        }
    }
}

/// The page, and how many runs were confirmed just now.
#[derive(Deserialize)]
struct Asked {
    cursor: Option<String>,
    confirmed: Option<usize>,
    #[serde(default)]
    failed: usize,
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(asked): Query<Asked>,
) -> Result<Response, PageError> {
    let query = RestoredQuery { cursor: asked.cursor.clone(), ..RestoredQuery::default() };
    let checklist = Checklist::read(&web, &visitor).await?;
    let found = match web.operations.restored_runs(&visitor.inspector().await?, &query).await {
        // The checklist says why.
        Err(_) if checklist.has(RestoreTaskKind::Unknown) => RestoredRuns::default(),
        found => found?,
    };
    let names = web.names(&visitor.caller.org).await;
    let of_run = |item: &RestoredRun| Some(ActionsOf { run: item.run.id.parse().ok()?, item: None });
    let wanted: Vec<_> = found.items.iter().filter_map(of_run).collect();
    let actions = web.api.actions_of_several(&visitor.caller, &wanted, ACTION_BYTES_MAX).await?;
    let row = |item: RestoredRun| {
        let own = of_run(&item).and_then(|of| actions.get(&of));
        Row::new(item, own.map_or_default(|own| Allowed::of_run(own, &visitor.clock).summary()), &names)
    };
    Ok(html(&RestoredPage {
        frame: visitor.frame("After a restore", Section::Runs),
        checklist,
        rows: found.items.into_iter().map(row).collect(),
        next: found.next,
        asked,
        request: new_request(),
    }))
}

async fn confirm(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(form): Form<Vec<(String, String)>>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    let form: FormData = form.into_iter().collect();
    if form.all("run").is_empty() {
        return Err(PageError::refused("invalid", "Choose the runs to confirm.".to_owned()));
    }
    let note = form.one("note").unwrap_or_default().to_owned();
    let input = ConfirmRuns { runs: form.all("run").to_vec(), note, dry_run: false };
    let change = visitor.form_change(form.one("request").unwrap_or_default(), json!(["confirm_runs", input]));
    let done = web.change(change, async move |operations, id| operations.confirm_runs(&owner, id, input).await).await?;
    let failed = done.runs.iter().filter(|result| result.error.is_some()).count();
    Ok(Redirect::to(&format!("/restored?confirmed={}&failed={failed}", done.runs.len() - failed)).into_response())
}
