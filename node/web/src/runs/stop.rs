//! The person who started a run asks the operators to stop it, and they can decline.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Form, Path, State};
use axum::http::Method;
use axum::response::Redirect;
use axum::routing::post;
use quorate_model::admin::FoundRun;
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
    send(&web, &visitor, &run, "request-stop", &form).await
}

async fn decline(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Reason>,
) -> Result<Redirect, PageError> {
    send(&web, &visitor, &run, "decline-stop", &form).await
}

async fn send(web: &Web, visitor: &Visitor, run: &str, action: &str, form: &Reason) -> Result<Redirect, PageError> {
    let run: RunId = run.parse().map_err(|_| run_not_found())?;
    let (path, body) = (format!("/admin/v1/runs/{run}/{action}"), json!({ "reason": form.reason }).to_string());
    let _: FoundRun = web.change(&visitor.caller, (Method::POST, &path), &form.request, body).await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}
