//! The nodes and shards, with the planner's next step, and the limits of the operator's organization.

mod blockers;
mod overview;
mod question;

use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use quorate_model::admin::{LimitStatus, size_text};
use quorate_service::operations::OperatedBy;
use tokio::time::timeout;

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::time::Moment;
use super::visitor::Visitor;

use overview::Overview;

/// The limits and the plan need leaders. After this time, the page shows the status without them.
const LEADER_WAIT: Duration = Duration::from_secs(2);

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/cluster", get(show))
        .route("/cluster/nodes/{node}/{action}", get(question::ask).post(question::change))
}

#[derive(Template)]
#[template(path = "cluster.html")]
struct Page {
    frame: Frame,
    at: Moment,
    organization: String,
    /// The organization's usage limits, or `None` if a shard does not answer.
    limits: Option<[Limit; 2]>,
    /// The overview of the nodes. `None` for operators of an organization that does not manage them.
    overview: Option<Overview>,
    /// Whether the setting `operated_by` names the organization that does.
    has_operated_by: bool,
}

struct Limit {
    name: &'static str,
    used: String,
    /// The highest allowed value, or `None` if there is no limit.
    highest: Option<String>,
    percent: u64,
}

impl Limit {
    fn new(name: &'static str, LimitStatus { used, limit }: LimitStatus, text: fn(u64) -> String) -> Self {
        let percent = limit.map_or(0, |limit| used.saturating_mul(100) / limit.max(1)).min(100);
        Self { name, used: text(used), highest: limit.map(text), percent }
    }
}

async fn show(State(web): State<Arc<Web>>, visitor: Visitor) -> Result<Response, PageError> {
    visitor.operator()?;
    let auditor = visitor.auditor()?;
    let (limits, overview) =
        tokio::join!(timeout(LEADER_WAIT, web.operations.limits(&auditor)), read_overview(&web, &visitor));
    Ok(html(&Page {
        frame: visitor.frame("Cluster", Section::Cluster),
        at: visitor.clock.moment(web.now()),
        organization: visitor.caller.org.clone(),
        limits: limits.ok().and_then(Result::ok).map(|limits| {
            [
                Limit::new("Open runs", limits.open_runs, with_commas),
                Limit::new("Stored data", limits.stored_bytes, size_text),
            ]
        }),
        overview,
        has_operated_by: matches!(*web.operations.operated_by.get(), OperatedBy::Setting(_)),
    }))
}

async fn read_overview(web: &Web, visitor: &Visitor) -> Option<Overview> {
    let reader = web.operations.status_reader(&visitor.caller).ok()?;
    let plan = timeout(LEADER_WAIT, web.operations.cluster_plan(&reader));
    let (mut status, plan) = tokio::join!(web.operations.cluster_status(&reader), plan);
    blockers::remove_repeats(&mut status);
    Some(Overview::new(&status, plan.ok().and_then(Result::ok).as_ref()))
}

/// Formats a number with thousands separators, such as `1,204`.
fn with_commas(number: u64) -> String {
    let digits = number.to_string();
    let parts: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    parts.join(",")
}
