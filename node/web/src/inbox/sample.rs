//! The first item of a newcomer: a run of an example process that asks the person who starts it.

use std::sync::Arc;

use axum::extract::{Form, State};
use axum::response::Redirect;
use quorate_model::view::RunView;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read;
use quorate_statemachine::rights;
use serde::Deserialize;
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::visitor::{Visitor, new_request};

/// The name of the sample process in `examples/`.
const PROCESS: &str = "order-check";

/// A request id for the sample. Only `quorate dev` offers it, while it has the process, and not to auditors.
pub(super) fn offer(web: &Web, catalog: &GroupState, visitor: &Visitor) -> Result<Option<String>, PageError> {
    let latest = read::latest(catalog, &visitor.caller.org, PROCESS);
    let has_process = latest.map_err(|error| PageError::internal(&error.to_string()))?.is_some();
    let may_start = rights::change(&visitor.caller).is_ok();
    Ok((has_process && may_start && !web.dev_people.is_empty()).then(new_request))
}

#[derive(Deserialize)]
pub(super) struct Start {
    request: String,
}

pub(super) async fn start(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Form(Start { request }): Form<Start>,
) -> Result<Redirect, PageError> {
    let inputs = json!({ "item": "Six plants for the office", "price": 84.5 });
    let arguments = json!({ "process": PROCESS, "inputs": inputs, "mode": "test", "requestId": request });
    let started: RunView = web.call(&visitor.caller, "start_run", &arguments).await?;
    let item = started.work_items.first().map(|item| format!("/runs/{}/items/{}", started.run.id, item.id));
    Ok(Redirect::to(item.as_deref().unwrap_or("/")))
}
