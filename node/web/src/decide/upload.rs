//! Files of a form that the script of the page sends one by one, before the form.

use std::sync::Arc;

use axum::Json;
use axum::extract::{Query, Request, State};
use quorate_model::view::AsView;
use quorate_proto::released_texts::EVIDENCE_ISSUE;
use quorate_views::server::DescribeAnswer;
use serde::{Deserialize, Serialize};

use super::send::{Bodies, receive};
use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

#[derive(Serialize)]
pub(super) struct Uploaded {
    files: Vec<String>,
    issues: Vec<String>,
}

#[derive(Deserialize)]
pub(super) struct Target {
    #[serde(default)]
    run: String,
}

pub(super) async fn post(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(target): Query<Target>,
    bodies: Bodies,
    request: Request,
) -> Result<Json<Uploaded>, PageError> {
    let (posted, issues) = receive(&web, &visitor.caller, &target.run, &bodies, request).await?;
    let issues = issues.iter().map(|issue| issue.trim_start_matches(EVIDENCE_ISSUE).to_owned()).collect();
    Ok(Json(Uploaded { files: posted.all("uploaded").to_vec(), issues }))
}

/// The size that a file may have.
pub(super) struct Limit {
    pub(super) bytes: u64,
}

impl Limit {
    pub(super) async fn read(web: &Web, visitor: &Visitor) -> Result<Self, PageError> {
        let AsView::<DescribeAnswer>(described) = web.call(&visitor.caller, "describe", &"{}").await?;
        Ok(Self { bytes: described.max_upload_bytes.unwrap_or(0) })
    }

    /// Formats the size limit, rounded down so that a file of this size fits.
    pub(super) fn text(&self) -> String {
        let units = [(1_000_000, "MB"), (1000, "kB")];
        let (size, unit) = units.into_iter().find(|(size, _)| self.bytes >= *size).unwrap_or((1, "bytes"));
        format!("{} {unit}", self.bytes / size)
    }
}
