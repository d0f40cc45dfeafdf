//! The webhooks of a process: the latest deliveries, and the messages that wait for their receivers.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::extract::{Form, Path, Query, State};
use axum::response::{IntoResponse, Redirect, Response};
use quorate_model::admin::WebhookStatus;
use serde::Deserialize;

use super::{Head, catalog, version};
use crate::Web;
use crate::error::PageError;
use crate::frame::{Frame, Section, html};
use crate::time::Clock;
use crate::visitor::Visitor;

#[derive(Template)]
#[template(path = "webhooks.html")]
struct WebhooksPage<'a> {
    frame: Frame,
    process: Head,
    status: WebhookStatus,
    may_change: bool,
    notice: Option<&'static str>,
    clock: &'a Clock,
}

impl WebhooksPage<'_> {
    fn time(&self, at: &str) -> String {
        Timestamp::parse(at).map_or_default(|at| self.clock.exact(at).text)
    }
}

#[derive(Deserialize)]
pub(super) struct Options {
    done: Option<String>,
}

pub(super) async fn show(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    Query(options): Query<Options>,
    visitor: Visitor,
) -> Result<Response, PageError> {
    let status = web.operations.webhooks(&visitor.inspector().await?, &name).await?;
    let row = version(&catalog(&web).await?, &visitor, &name, None)?;
    let process = Head::read(&web, &row, &visitor, "webhooks").await?;
    let frame = visitor.frame(&format!("Webhooks of {}", process.title), Section::Processes);
    let notice = match options.done.as_deref() {
        Some("retry") => Some("The waiting messages are being sent. Reload this page to see the result."),
        Some("discard") => Some("The message is discarded."),
        Some(_) | None => None,
    };
    Ok(html(&WebhooksPage { frame, process, status, may_change: visitor.owns(&name), notice, clock: &visitor.clock }))
}

#[derive(Deserialize)]
pub(super) struct Repair {
    webhook: String,
    /// The id of the message to discard. `None`: send all messages again.
    discard: Option<String>,
}

pub(super) async fn repair(
    State(web): State<Arc<Web>>,
    Path(name): Path<String>,
    visitor: Visitor,
    Form(form): Form<Repair>,
) -> Result<Response, PageError> {
    let owner = visitor.owner().await?;
    let done = if let Some(id) = &form.discard {
        web.operations.discard_message(&owner, &name, &form.webhook, id).await?;
        "discard"
    } else {
        web.operations.retry_webhook(&owner, &name, &form.webhook).await?;
        "retry"
    };
    Ok(Redirect::to(&format!("/processes/{name}/webhooks?done={done}")).into_response())
}
