//! The nodes and shards, with the planner's next step, and the limits of the operator's organization.

mod blockers;
mod overview;
mod question;

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use quorate_model::admin::{LimitStatus, size_text};
use quorate_service::operations::OperatedBy;

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::time::Moment;
use super::visitor::Visitor;

use overview::Overview;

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
    limits: [Limit; 2],
    /// `None` for operators of an organization that does not manage the nodes.
    overview: Option<Overview>,
    /// Whether the setting `operated_by` names the organization that does.
    has_operated_by: bool,
}

/// A row of the limits.
struct Limit {
    name: &'static str,
    used: String,
    /// `None`: no limit.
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
    let limits = web.operations.limits(&visitor.auditor()?).await?;
    let overview = match web.operations.status_reader(&visitor.caller) {
        Ok(reader) => {
            let mut status = web.operations.cluster_status(&reader).await;
            blockers::remove_repeats(&mut status);
            // Without a leader of the catalog, there is no plan, and the status says so.
            let plan = web.operations.cluster_plan(&reader).await.ok();
            Some(Overview::new(&status, plan.as_ref()))
        }
        Err(_) => None,
    };
    Ok(html(&Page {
        frame: visitor.frame("Cluster", Section::Cluster),
        at: visitor.clock.moment(web.now()),
        organization: limits.organization,
        limits: [
            Limit::new("Open runs", limits.open_runs, with_commas),
            Limit::new("Stored data", limits.stored_bytes, size_text),
        ],
        overview,
        has_operated_by: matches!(*web.operations.operated_by.get(), OperatedBy::Setting(_)),
    }))
}

/// Such as `1,204`.
fn with_commas(number: u64) -> String {
    let digits = number.to_string();
    let parts: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    parts.join(",")
}
