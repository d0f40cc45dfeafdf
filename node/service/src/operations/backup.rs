//! Shows the backup, and starts one.

use futures_util::future::BoxFuture;
use quorate_model::admin::{BackupRequested, BackupStatus};
use quorate_proto::Code;

use super::{BackupStarter, OperationError, Operations};

pub trait ClusterBackup: Send + Sync {
    /// Reads the store. An error says why that is not possible.
    fn status(&self) -> BoxFuture<'_, Result<BackupStatus, String>>;
    /// Asks all nodes to back up their groups now. Returns the time of the request.
    fn request(&self) -> BoxFuture<'_, String>;
}

impl Operations {
    /// Shows how far the cluster is backed up.
    pub async fn backup_status(&self, _: &BackupStarter) -> Result<BackupStatus, OperationError> {
        let status = self.backup()?.status().await;
        let status =
            status.map_err(|error| OperationError::new(Code::Retry, format!("The backup cannot be read: {error}")))?;
        let earlier_stores = self.stores.iter().flat_map(|stores| stores.earlier_urls()).collect();
        Ok(BackupStatus { earlier_stores, ..status })
    }

    /// Asks all nodes to back up their groups now, without waiting for `backup.interval_s`.
    pub async fn request_backup(&self, _: &BackupStarter) -> Result<BackupRequested, OperationError> {
        Ok(BackupRequested { at: self.backup()?.request().await })
    }

    fn backup(&self) -> Result<&dyn ClusterBackup, OperationError> {
        if crate::standing::is_copy(&**self.api.groups()) {
            let message = "This cluster is a copy, and writes to no store. So it has no backup.";
            return Err(OperationError::new(Code::NotFound, message));
        }
        let message = "This cluster has no backup. To add one, set backup.url on all nodes.";
        self.backup.as_deref().ok_or_else(|| OperationError::new(Code::NotFound, message))
    }
}
