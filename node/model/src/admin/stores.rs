//! Why the cluster may not act, and the decisions that end it.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Why the cluster does not act on other systems, or does so without its guarantee.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct BlockerStatus {
    /// `replaced`, `held`, `unconfirmed`, `store_emptied`, `store_fails`, `no_create_only`, `earlier_store` or `store_waived`.
    pub reason: String,
    /// The nodes that report it.
    pub nodes: Vec<u64>,
    /// The reason in words.
    pub cause: String,
    /// The URL of the store that causes it.
    pub store: Option<String>,
    /// The store's own error.
    pub error: Option<String>,
    /// The work that waits.
    pub waiting: String,
    /// What to do. `command` completes its last sentence.
    pub advice: String,
    pub command: String,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct WaiveRequest {
    pub url: String,
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoreWaiver {
    pub url: String,
    /// What can happen twice.
    pub risk: String,
    /// Whether the store is `backup.url`. Then the override ends once it works again.
    pub temporary: bool,
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MoveRequest {
    /// The URL of the earlier store.
    pub from: String,
    /// `next` of the previous answer.
    pub after: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[schema(as = MovedAnnouncements)]
pub struct MovedIntentRecords {
    /// The number of objects in this part.
    pub copied: u64,
    /// Send it as `after` to go on. `null`: the cluster no longer needs the earlier store.
    pub next: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReclaimRequest {
    #[serde(default)]
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Reclaimed {
    /// The id of the cluster whose takeover is undone.
    pub from: String,
    pub dry_run: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReleaseRequest {
    /// The id of the old cluster. With it, you state that this cluster is lost or stopped.
    pub replaces: String,
}
