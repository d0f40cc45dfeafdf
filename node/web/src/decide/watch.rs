//! Tells an open page at once when somebody else decides, or the data change.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Extension, Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use quorate_http::http::serve::Stopping;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// Maximum duration of a long poll. Then the page asks again. Proxies close requests that take longer.
const WAIT_MAX: Duration = Duration::from_secs(25);

#[derive(Deserialize)]
pub(super) struct Shown {
    /// The snapshot of the run data that the page shows.
    #[serde(default)]
    snapshot: String,
}

/// Answers with `closed` or `changed` as soon as it is true, or with `open` after a while.
pub(super) async fn changes(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path((run, item)): Path<(String, String)>,
    Query(shown): Query<Shown>,
    stopping: Option<Extension<Stopping>>,
) -> Result<Response, PageError> {
    let stopping = stopping.map_or_default(|Extension(stopping)| stopping);
    let subscription = web.api.subscribe(&visitor.caller, [format!("run://{run}")].into()).await?;
    let end = Instant::now() + WAIT_MAX;
    let state = loop {
        let view = web.get_run(&visitor.caller, &run).await?;
        match view.work_item(&item) {
            None => break "closed",
            Some(open) if open.snapshot != shown.snapshot => break "changed",
            Some(_) => {}
        }
        let has_news = tokio::select! {
            biased;
            () = stopping.0.cancelled() => false,
            () = sleep_until(end) => false,
            changed = subscription.changed() => changed.is_some(),
        };
        if !has_news {
            break "open";
        }
    };
    Ok(([(header::CONTENT_TYPE, "application/json")], json!({ "state": state }).to_string()).into_response())
}
