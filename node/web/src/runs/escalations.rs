//! Operators give steps back to the agents: a group of escalations, or a step whose claim is stuck.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Form, Path, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use futures_util::future::join_all;
use quorate_model::admin::{EndClaimRequest, EscalationGroup, ReturnGroupRequest, ReturnedGroup};
use quorate_model::sentence::quantity;
use quorate_proto::RunId;
use quorate_service::api::Names;
use quorate_service::operations::Owner;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::{Clock, Moment};
use crate::visitor::{Visitor, new_request};

/// The page of a group names this many of its runs.
const RUNS_SHOWN: usize = 20;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/escalations", get(list))
        .route("/escalations/{group}", get(try_return).post(return_group))
        .route("/runs/{run}/end-claim", post(end_claim))
}

#[derive(Template)]
#[template(path = "escalations.html")]
struct ListPage {
    frame: Frame,
    groups: Vec<Group>,
    /// The number of escalated steps, such as “3 steps”.
    total: String,
    has_more: bool,
    done: Done,
}

#[derive(Template)]
#[template(path = "escalation_group.html")]
struct GroupPage {
    frame: Frame,
    group: Group,
    /// The number of steps in the group, such as “3 steps”.
    steps: String,
    /// Ids and names of the oldest runs.
    runs: Vec<(String, String)>,
    other_runs: usize,
    request: String,
}

struct Group {
    found: EscalationGroup,
    /// The names of the process and the step.
    title: String,
    since: Moment,
}

impl Group {
    fn new(found: EscalationGroup, clock: &Clock, names: &Names) -> Self {
        let titles = names.titles(&found.process);
        let title = format!("{}, {}", titles.process(&found.process), titles.step(&found.step));
        Self { title, since: clock.moment(Timestamp::parse(&found.first).unwrap_or_default()), found }
    }
}

/// How many steps were returned just now, and how many were not.
#[derive(Deserialize)]
struct Done {
    returned: Option<usize>,
    #[serde(default)]
    failed: usize,
}

async fn list(State(web): State<Arc<Web>>, visitor: Visitor, Query(done): Query<Done>) -> Result<Response, PageError> {
    let found = web.operations.escalation_groups(&visitor.inspector().await?).await?;
    let names = web.names(&visitor.caller.org).await;
    Ok(html(&ListPage {
        frame: visitor.frame("Escalations", Section::Runs),
        total: quantity(found.groups.iter().map(|group| group.count as u64).sum(), "step"),
        groups: found.groups.into_iter().map(|group| Group::new(group, &visitor.clock, &names)).collect(),
        has_more: found.has_more,
        done,
    }))
}

/// Shows the result of a dry run, with the form that makes the change.
async fn try_return(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(id): Path<String>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    let groups = web.operations.escalation_groups(&owner.inspector()).await?.groups;
    let group = groups.into_iter().find(|group| group.id == id);
    let group = group.ok_or_else(|| PageError::not_found("This group has no open escalation any more."))?;
    let (request, until) = (new_request(), Some(group.last.clone()));
    let input = ReturnGroupRequest { note: String::new(), until, limit: Some(RUNS_SHOWN), dry_run: true };
    let ReturnedGroup { returned, failed, .. } = send(&web, &visitor, &request, id, input).await?;
    let oldest: Vec<_> = returned.into_iter().chain(failed.into_iter().map(|step| step.run)).collect();
    let runs = join_all(oldest.into_iter().map(|run| with_name(&web, &owner, run))).await;
    let names = web.names(&visitor.caller.org).await;
    Ok(html(&GroupPage {
        frame: visitor.frame("Return steps", Section::Runs),
        steps: quantity(group.count as u64, "step"),
        other_runs: group.count.saturating_sub(runs.len()),
        group: Group::new(group, &visitor.clock, &names),
        runs,
        request,
    }))
}

async fn with_name(web: &Web, owner: &Owner, run: String) -> (String, String) {
    let found = web.operations.show_run(&owner.inspector(), &run).await;
    let names = web.names(&owner.org).await;
    (run.clone(), found.map_or(run, |found| found.name(&names.titles(&found.process))))
}

async fn send(
    web: &Web,
    visitor: &Visitor,
    request: &str,
    group: String,
    input: ReturnGroupRequest,
) -> Result<ReturnedGroup, PageError> {
    let owner = visitor.owner().await?;
    let change = visitor.form_change(request, json!(["return_group", group, input]));
    web.change(change, async move |operations, id| operations.return_group(&owner, id, &group, input).await).await
}

#[derive(Deserialize)]
struct ReturnForm {
    note: String,
    /// The time of the newest escalation that the operator has seen.
    until: String,
    request: String,
}

async fn return_group(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(group): Path<String>,
    Form(form): Form<ReturnForm>,
) -> Result<Response, PageError> {
    let input = ReturnGroupRequest { note: form.note, until: Some(form.until), limit: None, dry_run: false };
    let done = send(&web, &visitor, &form.request, group, input).await?;
    let (returned, failed) = (done.returned.len(), done.failed.len());
    Ok(Redirect::to(&format!("/escalations?returned={returned}&failed={failed}")).into_response())
}

#[derive(Deserialize)]
struct EndClaimForm {
    step: String,
    holder: String,
    reason: String,
    request: String,
}

async fn end_claim(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<EndClaimForm>,
) -> Result<Redirect, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let owner = visitor.owner().await?;
    let input = EndClaimRequest { step: form.step, holder: Some(form.holder), reason: form.reason, dry_run: false };
    let change = visitor.form_change(&form.request, json!(["end_claim", run.to_string(), input]));
    web.change(change, async move |operations, id| operations.end_claim(&owner, id, &run.to_string(), input).await)
        .await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}
