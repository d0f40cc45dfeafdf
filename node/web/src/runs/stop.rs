//! The person who started a run asks the operators to stop it, and they can decline.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Form, Path, State};
use axum::response::Redirect;
use axum::routing::post;
use quorate_model::admin::StopReason;
use quorate_proto::RunId;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs/{run}/request-stop", post(request)).route("/runs/{run}/decline-stop", post(decline))
}

#[derive(Deserialize)]
struct Reason {
    reason: String,
    request: String,
}

async fn request(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Reason>,
) -> Result<Redirect, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let human = visitor.human()?;
    let input = StopReason { reason: form.reason };
    let change = visitor.form_change(&form.request, json!(["request_stop", run.to_string(), input]));
    web.change(change, async move |operations, id| operations.request_stop(&human, id, &run.to_string(), input).await)
        .await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}

async fn decline(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Reason>,
) -> Result<Redirect, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let owner = visitor.owner().await?;
    let input = StopReason { reason: form.reason };
    let change = visitor.form_change(&form.request, json!(["decline_stop", run.to_string(), input]));
    web.change(change, async move |operations, id| operations.decline_stop(&owner, id, &run.to_string(), input).await)
        .await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}
