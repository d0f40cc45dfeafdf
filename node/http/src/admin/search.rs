//! The search of runs, and the runs that are stuck.

use std::sync::Arc;

use agentprocess::json::Object;
use axum::Json;
use axum::extract::State;
use quorate_model::admin::{ErrorBody, FoundRun, RunPage, RunQuery, StuckCause, StuckRuns};
use quorate_proto::{Refusal, RunId};
use quorate_service::api::Names;
use quorate_service::api::envelope::retry;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::de::DeserializeOwned;

use super::Admin;
use super::assignees::people;
use super::error::AdminError;
use super::extract::{Operator, PathParams, QueryParams};

const LIMIT: usize = 50;
const LIMIT_MAX: usize = 100;

/// Finds runs by words of their inputs, process, version, state, outcome, people and age.
#[utoipa::path(
    get, path = "/admin/v1/runs", tag = "runs", params(RunQuery),
    responses(
        (status = 200, body = RunPage),
        (status = 409, body = ErrorBody, description = "The search has a version, and the cluster uses feature level 1"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn search(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    QueryParams(query): QueryParams<RunQuery>,
) -> Result<Json<RunPage>, AdminError> {
    let limit = query.limit.unwrap_or(LIMIT).clamp(1, LIMIT_MAX);
    let found = admin.backend.runs().search_runs(&caller.org, &query, limit).await?;
    let names = admin.backend.names(&caller.org).await;
    Ok(Json(run_page(&found.items, found.next, &names)?))
}

pub(super) fn run_page(runs: &[Object], next: Option<String>, names: &Names) -> Result<RunPage, Refusal> {
    let items = runs.iter().map(typed).collect::<Result<Vec<FoundRun>, _>>()?;
    let people = people(items.iter().flat_map(FoundRun::people), |who| names.find(who));
    Ok(RunPage { items, next, people })
}

/// Shows a run, and who is to act.
#[utoipa::path(
    get, path = "/admin/v1/runs/{run}", tag = "runs", params(("run" = String, Path, description = "Id of the run")),
    responses((status = 200, body = FoundRun), (status = 404, body = ErrorBody))
)]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
    PathParams(run): PathParams<String>,
) -> Result<Json<FoundRun>, AdminError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    Ok(Json(typed(&admin.backend.runs().find_run(&caller.org, run).await?)?))
}

/// Lists steps that do not go on without help, by cause.
#[utoipa::path(get, path = "/admin/v1/runs/stuck", tag = "runs", responses((status = 200, body = StuckRuns)))]
pub(super) async fn stuck(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
) -> Result<Json<StuckRuns>, AdminError> {
    let found = admin.backend.runs().stuck_steps(&caller.org).await?;
    let names = admin.backend.names(&caller.org).await;
    let causes = found.into_iter().map(|found| {
        let steps = found.items.iter().filter_map(|item| item.as_object()).map(typed).collect::<Result<_, _>>()?;
        Ok(StuckCause { cause: found.cause.to_owned(), group: found.group, steps, has_more: found.has_more })
    });
    let causes = causes.collect::<Result<Vec<_>, Refusal>>()?;
    let steps = causes.iter().flat_map(|cause| &cause.steps);
    let people = people(steps.flat_map(|step| step.run.people()), |who| names.find(who));
    Ok(Json(StuckRuns { causes, people }))
}

/// Reads an answer of the API.
pub fn typed<T: DeserializeOwned>(object: &Object) -> Result<T, Refusal> {
    serde_json::from_str(&object.to_string())
        .map_err(|error| retry(&format!("unexpected answer of the shard: {error}")))
}
