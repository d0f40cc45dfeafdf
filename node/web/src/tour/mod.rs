//! The tour of `quorate dev`: one expense claim with an agent, a rejection and an approval, on the ordinary pages.
//!
//! The tour keeps no state. Its [`Guide`] follows from the run. The first tour publishes the process, which starts the scripted
//! agent of `quorate dev`.

use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::post;
use quorate_model::admin::{ImportQuery, PublishRequest};
use quorate_model::view::RunView;
use quorate_proto::Refusal;
use quorate_service::operations::Operator;
use quorate_statemachine::catalog::read as catalog;
use serde_json::json;
use uuid::Uuid;

use crate::backend::{FormChange, Web};
use crate::error::PageError;
use crate::session::with_cookies;
use crate::visitor::Visitor;

/// The name of the only process that the scripted agent works on.
pub const TOUR_PROCESS: &str = "expense-claim-tour";
const SOURCE: &str = include_str!("PROCESS.md");
const CLAIM: &str = "field.purpose=Conference+in+Lisbon&field.hotel=372.45&field.minibar=38.20";
const FINANCE: &str = "g_finance";

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/tour", post(start))
}

/// Signs in as the requester, and opens the filled start form. Only `quorate dev` has these people.
async fn start(State(web): State<Arc<Web>>) -> Result<Response, PageError> {
    let requester = web.dev_person("mira@example.com").await?;
    let latest = catalog::latest(&web.catalog().await.map_err(Refusal::from)?, &requester.org, TOUR_PROCESS);
    if latest.map_err(|error| PageError::internal(&error.to_string()))?.is_none() {
        publish(&web).await?;
    }
    let form = Redirect::to(&format!("/processes/{TOUR_PROCESS}/start?{CLAIM}"));
    Ok(with_cookies(form.into_response(), web.start_session(requester, None).await?))
}

async fn publish(web: &Web) -> Result<(), PageError> {
    let caller = Arc::new(web.dev_person("ops@example.com").await?);
    let request = Uuid::new_v4().to_string();
    let operator = Operator::new(&caller)?.publisher();
    web.change(FormChange::new(&caller, &request, json!("import")), |operations, id| async move {
        operations.import_draft(&operator, id, &ImportQuery { folder: None }, SOURCE.as_bytes()).await
    })
    .await?;
    let operator = Operator::new(&caller)?.publisher();
    let roles = [("finance".to_owned(), FINANCE.to_owned())].into();
    web.change(FormChange::new(&caller, &request, json!("publish")), |operations, id| async move {
        operations.publish(&operator, id, TOUR_PROCESS, PublishRequest { roles, ..PublishRequest::default() }).await
    })
    .await?;
    Ok(())
}

#[derive(Clone, Copy)]
pub(super) enum Stage {
    Start = 1,
    Work,
    Reject,
    Rework,
    Approve,
    Record,
}

/// The data of `tour_guide.html`, which tells the visitor what to do next.
pub(super) struct Guide {
    pub(super) stage: Stage,
    /// The address of the open approval, unless the visitor is there and can decide.
    pub(super) approval: Option<String>,
}

impl Guide {
    pub(super) fn for_start(visitor: &Visitor, process: &str) -> Option<Self> {
        is_tour(visitor, process).then_some(Self { stage: Stage::Start, approval: None })
    }

    /// `None` also if the run has left the path of the tour.
    pub(super) fn for_run(visitor: &Visitor, view: &RunView) -> Option<Self> {
        let item = view.work_items.first();
        if !is_tour(visitor, &view.run.process) || item.is_some_and(|item| item.kind != "approve") {
            return None;
        }
        let was_rejected = view.data.all_records().any(|(_, record)| record.decision.as_deref() == Some("rejected"));
        let stage = match (item, was_rejected) {
            _ if view.run.has_ended() => Stage::Record,
            (None, false) => Stage::Work,
            (Some(_), false) => Stage::Reject,
            (None, true) => Stage::Rework,
            (Some(_), true) => Stage::Approve,
        };
        Some(Self { stage, approval: item.map(|item| format!("/runs/{}/items/{}", view.run.id, item.id)) })
    }

    pub(super) fn for_decision(visitor: &Visitor, view: &RunView) -> Option<Self> {
        let Self { stage, approval } = Self::for_run(visitor, view)?;
        Some(Self { stage, approval: approval.filter(|_| !visitor.caller.groups.contains(FINANCE)) })
    }

    pub(super) fn position(&self) -> String {
        format!("Tour, {} of {}", self.stage as u8, Stage::Record as u8)
    }
}

pub(super) fn is_tour(visitor: &Visitor, process: &str) -> bool {
    visitor.is_dev && process == TOUR_PROCESS
}
