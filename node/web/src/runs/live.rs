//! Keeps the page of an open run current, and says when no agent asks for its work.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use axum::Router;
use axum::extract::{Extension, Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use quorate_http::http::serve::Stopping;
use quorate_model::admin::FoundRun;
use quorate_proto::RunId;
use quorate_statemachine::shard::refuse::run_not_found;
use serde::Deserialize;
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::backend::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// Maximum duration of a long poll. Then the page asks again. Proxies close requests that take longer.
const WAIT_MAX: Duration = Duration::from_secs(25);
/// The interval of the check for agents, which come and go without a change of the run. It reads no shard.
const AGENT_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A node knows only the agents that call it. Those of other nodes get this long to claim a step.
const CLAIM_TIME: Span = Span(3000);

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/runs/{run}/changes", get(changes))
}

/// The data of `live.html`.
pub(super) struct LiveUpdates {
    /// Answers when the page is out of date.
    pub(super) address: String,
    /// The command that starts a worker, shown if a step is ready and no agent has asked for it lately.
    pub(super) worker_command: Option<String>,
}

impl LiveUpdates {
    /// Read `revision` before the rest of the page, so that no change is missed.
    pub(super) fn new(web: &Web, visitor: &Visitor, run: &FoundRun, revision: u64) -> Self {
        let lacks_agent = lacks_agent(web, visitor, run);
        Self {
            address: format!("/runs/{}/changes?revision={revision}&lacks_agent={lacks_agent}", run.id),
            worker_command: lacks_agent.then(|| worker_command(web, visitor, run)),
        }
    }
}

fn lacks_agent(web: &Web, visitor: &Visitor, run: &FoundRun) -> bool {
    // A paused step has `fires`.
    run.open.iter().any(|step| step.state == "ready" && step.fires.is_none())
        && Timestamp::parse(&run.updated_at).is_some_and(|at| at.plus(CLAIM_TIME) <= web.now())
        && !web.api.agent_asked_lately(&visitor.caller.org, &run.process)
        // Another agent may not help then.
        && web.api.block_reason().is_none()
}

fn worker_command(web: &Web, visitor: &Visitor, run: &FoundRun) -> String {
    let filter = format!("--mode {} --process {}", run.mode, run.process);
    let model = "--model MODEL --base-url URL";
    if !visitor.is_dev {
        return format!("quorate worker --server {}/mcp --token-file FILE {filter} {model}", web.public_url);
    }
    // In a clone, the program is not on the PATH.
    let mut program =
        std::env::args_os().next().and_then(|path| path.into_string().ok()).unwrap_or_else(|| "quorate".into());
    if !program.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c)) {
        program = format!("'{}'", program.replace('\'', r"'\''"));
    }
    let has_script = run.process == "supplier-onboarding" && std::path::Path::new("examples/screen").exists();
    let executor = if has_script { "-- examples/screen" } else { model };
    format!("{program} worker {filter} {executor}")
}

#[derive(Deserialize)]
struct Shown {
    revision: u64,
    lacks_agent: bool,
}

/// Answers as soon as the run differs from the page, or else after [`WAIT_MAX`].
async fn changes(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Path(run): Path<String>,
    Query(shown): Query<Shown>,
    stopping: Option<Extension<Stopping>>,
) -> Result<Response, PageError> {
    let id: RunId = run.parse().map_err(|_| run_not_found())?;
    let stopping = stopping.map_or_default(|Extension(stopping)| stopping);
    let subscription = web.api.subscribe(&visitor.caller, [format!("run://{id}")].into()).await?;
    let end = Instant::now() + WAIT_MAX;
    let changed = 'wait: loop {
        if web.api.run_revision(&visitor.caller, id).await? != shown.revision {
            break true;
        }
        let run = web.api.find_run(&visitor.caller, id).await?;
        while lacks_agent(&web, &visitor, &run) == shown.lacks_agent {
            tokio::select! {
                biased;
                () = stopping.0.cancelled() => break 'wait false,
                () = sleep_until(end) => break 'wait false,
                Some(_) = subscription.changed() => continue 'wait,
                () = sleep(AGENT_CHECK_INTERVAL) => {}
            }
        }
        break true;
    };
    Ok(([(header::CONTENT_TYPE, "application/json")], json!({ "changed": changed }).to_string()).into_response())
}
