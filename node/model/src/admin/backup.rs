//! Bodies of the backup API.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How far the cluster is backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupStatus {
    /// The setting `backup.url`.
    pub url: String,
    /// Name of the cluster's folder in the store.
    pub cluster: String,
    /// Every write that was answered before this time is in the backup (RFC 3339). `null`: the first backup is not complete yet.
    pub through: Option<String>,
    /// The cluster can be restored as of any time since then (RFC 3339).
    pub since: Option<String>,
    pub groups: Vec<GroupBackup>,
}

/// How far a Raft group is backed up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct GroupBackup {
    /// `catalog`, or the number of the shard.
    pub group: String,
    pub through: Option<String>,
    pub since: Option<String>,
}

/// All nodes were asked to back up their groups now.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupRequested {
    /// The backup is complete when `through` of its status is not earlier (RFC 3339).
    pub at: String,
}
