//! Backups of a running cluster in a folder or an object store
//! (`docs/contributors/adr/backup-and-recovery.md`).
//!
//! The leader of each group regularly stores the new log entries ([`log`]), and sometimes the whole state ([`base`]). A restore
//! ([`restore`]) takes the last state before a time, and applies the entries up to that time.

mod base;
pub mod contract;
mod hold;
mod log;
mod monitor;
mod new_cluster;
mod ownership;
pub mod recovery;
mod related;
mod repair;
pub mod restore;
mod restored_node;
mod run;
mod seal;
mod storage;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};

pub use monitor::BackupMonitor;
pub use new_cluster::{NewClusterGuard, is_unused};
pub use ownership::{Stores, Takeover, TakeoverConsent, owner, read_owners};
pub use restore::RestoreOptions;
pub use restored_node::RestoredNode;
pub use run::Backup;
pub use seal::{BackupCipher, SECRET_BYTES_MIN};
pub use storage::{GroupProgress, Storage, StorageError, clusters, folder};

#[derive(Clone)]
pub struct BackupOptions {
    /// A folder or an object store, such as `s3://bucket/prefix`.
    pub url: String,
    pub seal: Arc<BackupCipher>,
    /// How often new log entries are stored.
    pub interval: Duration,
    /// How often the whole state is stored.
    pub base_every: Duration,
    /// How long it is possible to restore an earlier time.
    pub keep: Duration,
    /// A node may create a cluster without a look at the store.
    pub start_empty: bool,
}

/// Whether a time is from a clock that has jumped ahead. Those of healthy nodes differ by far less.
fn is_in_future(at: Timestamp, now: Timestamp) -> bool {
    at > now.plus(Span(3_600_000))
}

/// Why something was not backed up.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("{0}")]
    Group(String),
}

impl From<quorate_raft::groups::Unavailable> for BackupError {
    fn from(error: quorate_raft::groups::Unavailable) -> Self {
        Self::Group(error.0)
    }
}
