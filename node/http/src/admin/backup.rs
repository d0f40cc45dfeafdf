//! Shows the backup, and starts one.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use quorate_model::admin::{BackupRequested, BackupStatus, ErrorBody};
use quorate_proto::Code;

use super::error::AdminError;
use super::extract::{EmptyChange, NodeOperator};
use super::{Admin, ClusterBackup};

/// Shows how far the cluster is backed up. Any node can answer.
#[utoipa::path(
    get, path = "/admin/v1/backup", tag = "backup",
    responses(
        (status = 200, body = BackupStatus),
        (status = 404, body = ErrorBody, description = "The cluster has no backup: set backup.url"),
    )
)]
pub(super) async fn status(
    State(admin): State<Arc<Admin>>,
    NodeOperator(_): NodeOperator,
) -> Result<Json<BackupStatus>, AdminError> {
    let status = admin.backup()?.status().await;
    status.map(Json).map_err(|error| AdminError::new(Code::Retry, format!("The backup cannot be read: {error}")))
}

/// Asks all nodes to back up their groups now, without waiting for `backup.interval_s`.
#[utoipa::path(
    post, path = "/admin/v1/backup", tag = "backup",
    responses(
        (status = 200, body = BackupRequested),
        (status = 404, body = ErrorBody, description = "The cluster has no backup: set backup.url"),
        (status = 422, body = ErrorBody),
    )
)]
pub(super) async fn request(
    State(admin): State<Arc<Admin>>,
    NodeOperator(_): NodeOperator,
    EmptyChange(_): EmptyChange,
) -> Result<Json<BackupRequested>, AdminError> {
    Ok(Json(BackupRequested { at: admin.backup()?.request().await }))
}

impl Admin {
    fn backup(&self) -> Result<&dyn ClusterBackup, AdminError> {
        let message = "This cluster has no backup. To add one, set backup.url on all nodes.";
        self.backup.as_deref().ok_or_else(|| AdminError::new(Code::NotFound, message))
    }
}
