//! Describes this node for support.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::NodeDiagnostics;

use super::Admin;
use super::extract::NodeOperator;

/// Returns the version of this node, its settings without secrets, and its latest log lines. For `quorate debug bundle`.
#[utoipa::path(
    get, path = "/admin/v1/diagnostics", tag = "cluster",
    responses((status = 200, body = NodeDiagnostics))
)]
pub(super) async fn show(State(admin): State<Arc<Admin>>, NodeOperator(_): NodeOperator) -> Json<NodeDiagnostics> {
    let (version, settings) = (env!("CARGO_PKG_VERSION").to_owned(), admin.diagnostics.settings.clone());
    let commit = Some(admin.diagnostics.commit.to_owned());
    Json(NodeDiagnostics { version, commit, settings, log: admin.diagnostics.log.lines() })
}
