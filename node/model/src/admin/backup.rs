//! Bodies of the backup API.

use std::collections::BTreeMap;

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
    /// The other stores that the cluster still needs, since they have intent records.
    #[serde(default)]
    pub earlier_stores: Vec<String>,
    /// Why the node that answers does not act, such as a restored cluster that has replaced this one.
    #[serde(default)]
    pub problems: Vec<String>,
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

/// What the last restore or recovery has undone, as far as the backup knows.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// Whether schedules, messages, deletion and steps with writing tools wait for the release.
    pub held: bool,
    /// When the command ran (RFC 3339).
    pub at: String,
    /// The id of the cluster that the data are from.
    pub source: String,
    /// `null` after a recovery.
    pub restored_to: Option<String>,
    /// Nothing is known about later writes. `null`: a recovery had no backup.
    pub backup_end: Option<String>,
    /// Where a copy may send. `null`: this cluster is no copy.
    pub copy_sends_to: Option<Vec<String>>,
    /// Whether the protections after the restored time were applied again.
    pub protections: bool,
    /// The stores that the cluster takes over when maintenance mode ends, by the name of their setting.
    pub stores: BTreeMap<String, String>,
    /// The number of items of each kind. `items` has at most 5,000 of each.
    pub counts: BTreeMap<String, u64>,
    pub items: Vec<UndoneEntry>,
    /// Why the list may be incomplete.
    pub problems: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UndoneEntry {
    pub number: u32,
    /// `protection`, `lost_run`, `decision`, `tool_call`, `step`, `message` or `schedule`.
    pub kind: String,
    pub organization: Option<String>,
    pub process: Option<String>,
    pub run: Option<String>,
    /// When it happened (RFC 3339).
    pub at: Option<String>,
    pub text: String,
    /// Whether it is duplicated when maintenance mode ends. Only such an item can be skipped.
    pub repeats: bool,
    pub skipped: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkipRequest {
    /// The numbers of 1 to 500 items.
    pub items: Vec<u32>,
}
