//! The events that a run holds, and the buttons that send one.

use std::collections::BTreeSet;
use std::sync::Arc;

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Process, StepKind};
use axum::Router;
use axum::extract::{Form, Path, State};
use axum::response::Redirect;
use axum::routing::post;
use quorate_model::admin::{FoundRun, HeldEvent};
use quorate_service::api::{DEPTH_MAX, Names};
use quorate_statemachine::shard::data::hex;
use serde::Deserialize;
use sha2::{Digest, Sha256};

use crate::Web;
use crate::error::PageError;
use crate::time::Moment;
use crate::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs/{run}/events", post(send))
}

pub(super) struct Events {
    pub(super) held: Vec<Row>,
    /// The names for which steps of the process wait. Empty if the visitor may not send events.
    pub(super) sendable: BTreeSet<String>,
}

pub(super) struct Row {
    pub(super) event: HeldEvent,
    pub(super) by: String,
    pub(super) at: Moment,
}

impl Events {
    pub(super) fn new(run: &FoundRun, process: Option<&Process>, visitor: &Visitor, names: &Names) -> Self {
        let held = run.held_events.iter().map(|event| Row {
            by: names.of(&event.by),
            at: visitor.clock.exact(Timestamp::parse(&event.at).unwrap_or_default()),
            event: event.clone(),
        });
        let steps = process.filter(|_| visitor.owns(&run.process)).into_iter().flat_map(|process| &process.steps);
        let sendable =
            steps.filter_map(
                |step| if let StepKind::WaitFor { event, .. } = &step.kind { Some(event.clone()) } else { None },
            );
        Self { held: held.collect(), sendable: sendable.collect() }
    }
}

#[derive(Deserialize)]
struct Sent {
    name: String,
    #[serde(default)]
    data: String,
    request: String,
}

async fn send(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Form(form): Form<Sent>,
) -> Result<Redirect, PageError> {
    let mut arguments = Object::new();
    arguments.set("runId", run.as_str()).set("name", form.name);
    if !form.data.trim().is_empty() {
        let Ok(data @ Value::Object(_)) = json::parse(form.data.as_bytes(), DEPTH_MAX) else {
            let message = r#"The data must be a JSON object, such as {"amount": 120}. Go back and correct it, or leave it empty."#;
            return Err(PageError::refused("invalid", message));
        };
        arguments.set("data", data);
    }
    // A double click sends one event. Another button of the same page sends another one.
    let content = hex(&Sha256::digest(arguments.to_string())[..8]);
    arguments.set("requestId", format!("{run}:{}-{content}", form.request));
    let _: serde::de::IgnoredAny = web.call(&visitor.caller, "send_event", &arguments).await?;
    Ok(Redirect::to(&format!("/runs/{run}")))
}
