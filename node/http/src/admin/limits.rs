//! Shows what an organization uses of its limits.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{LimitStatus, OrganizationLimits};

use super::Admin;
use super::error::AdminError;
use super::extract::Operator;

/// Shows the limits of this organization, and what it uses of them.
#[utoipa::path(get, path = "/admin/v1/limits", tag = "limits", responses((status = 200, body = OrganizationLimits)))]
pub(super) async fn show(
    State(admin): State<Arc<Admin>>,
    Operator(caller): Operator,
) -> Result<Json<OrganizationLimits>, AdminError> {
    let (used, limits) = admin.backend.usage(&caller.org).await?;
    Ok(Json(OrganizationLimits {
        organization: caller.org.clone(),
        open_runs: LimitStatus { used: used.open_runs, limit: limits.open_runs },
        stored_bytes: LimitStatus { used: used.stored_bytes, limit: limits.stored_bytes },
    }))
}
