//! The schedules on the page of a process.

use std::sync::Arc;

use axum::extract::{Form, Path, State};
use axum::response::Redirect;
use quorate_model::admin::ScheduleStatus;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::Web;
use crate::error::PageError;
use crate::visitor::{Visitor, new_request};

/// The data of the template `schedules.html`.
#[derive(Default)]
pub(super) struct Schedules {
    pub(super) items: Vec<ScheduleStatus>,
    /// The id of a change. `None` if the visitor may only read.
    pub(super) request: Option<String>,
}

impl Schedules {
    pub(super) async fn read(web: &Web, visitor: &Visitor, process: &str) -> Result<Self, PageError> {
        if !visitor.inspects(process) {
            return Ok(Self::default());
        }
        let items = web.operations.list_schedules(&visitor.inspector().await?, process).await?.items;
        Ok(Self { items, request: visitor.owns(process).then(new_request) })
    }
}

#[derive(Deserialize)]
pub(super) struct ScheduleForm {
    request: String,
    schedule: String,
    change: Change,
    /// The missed time whose run starts.
    at: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Change {
    Pause,
    Resume,
    Run,
}

pub(super) async fn change(
    State(web): State<Arc<Web>>,
    Path(process): Path<String>,
    visitor: Visitor,
    Form(ScheduleForm { request, schedule, change, at }): Form<ScheduleForm>,
) -> Result<Redirect, PageError> {
    let owner = visitor.owner().await?;
    let form = visitor.form_change(&request, json!(["schedule", process, schedule, change, at]));
    let next = web.change(form, async move |operations, id| {
        if change == Change::Run {
            let started = operations.run_schedule(&owner, id, &process, &schedule, at.as_deref()).await;
            return started.map(|started| format!("/runs/{}", started.run));
        }
        operations.pause_schedule(&owner, id, &process, &schedule, change == Change::Pause).await?;
        Ok(format!("/processes/{process}#schedules"))
    });
    Ok(Redirect::to(&next.await?))
}
