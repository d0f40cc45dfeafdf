//! Tells the tools about changes of the key ring.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::GroupId;
use quorate_raft::raft::RaftGroups;

use crate::api::Api;

const INTERVAL: Duration = Duration::from_millis(300);

/// Reads this node's replica of the catalog after each change. Runs until it is dropped.
pub(super) async fn follow(api: Arc<Api>, groups: Arc<RaftGroups>) {
    let mut read_at = None;
    loop {
        let applied = groups.all_stats().first().map(|catalog| catalog.applied);
        if applied != read_at
            && let Ok(catalog) = groups.local_state(GroupId::Catalog)
        {
            match api.update_keys(&catalog) {
                Ok(()) => read_at = applied,
                Err(error) => tracing::error!(%error, "cannot read the signing keys from the catalog"),
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
